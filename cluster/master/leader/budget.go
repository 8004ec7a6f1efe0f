package leader

import (
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// requestBytes is the memory that a waiting request takes besides its message: callbacks, timers and the log entry.
const requestBytes = 1 << 10

// budgetTracker extends the state's budget (fsm.Budget, ADR 0040) to the memory held for peers outside the state. The
// term's tracker covers messages that wait for a commit, a confirmation or a probe. The registration buffer has its
// own.
type budgetTracker struct {
	state func() fsm.View
	held  map[string]int // by source; entries are removed at 0
	total int
	// current is the reservation of the one-way message being handled, until keep takes it.
	current *reservation
}

func newBudgetTracker(state func() fsm.View) *budgetTracker {
	return &budgetTracker{state: state, held: map[string]int{}}
}

// reservation is a part of the budget.
type reservation struct {
	tracker *budgetTracker
	source  string
	size    int
}

// budget returns the budget of a source, including all reservations.
func (t *budgetTracker) budget(source string) fsm.Budget {
	b := t.state().Budget(source)
	b.Used += t.total
	b.Held += t.held[source]
	return b
}

// reserve takes size bytes from the quota of a source, for a request that adds as much to the state. A request that
// adds nothing always succeeds. An error wraps fsm.ErrOverBudget.
func (t *budgetTracker) reserve(source string, size int) (*reservation, error) {
	if size <= 0 {
		return nil, nil
	}
	if b := t.budget(source); !b.Fits(size) {
		return nil, b.Refusal()
	}
	return t.take(source, size), nil
}

// borrow is like reserve for a message as such. A source whose quota is full must still be able to report exits and to
// kill drivers, so only its other reservations count. They may equal the free budget, or a minimum if it is less.
func (t *budgetTracker) borrow(source string, size int) (*reservation, error) {
	b := t.budget(source)
	held := t.held[source]
	if held > 0 && held+size > max(b.Limit-b.Used, b.Limit/256) {
		return nil, b.Refusal()
	}
	return t.take(source, size), nil
}

func (t *budgetTracker) take(source string, size int) *reservation {
	t.total += size
	t.held[source] += size
	if t.held[source] == 0 {
		delete(t.held, source)
	}
	return &reservation{tracker: t, source: source, size: size}
}

// handleWith makes held the current reservation while handle runs, and then releases it unless handle has kept it.
func (t *budgetTracker) handleWith(held *reservation, handle func()) {
	t.current = held
	handle()
	t.keep().release()
}

// keep returns the reservation of the current message, or nil, to a caller that continues to work on the message later.
func (t *budgetTracker) keep() *reservation {
	r := t.current
	t.current = nil
	return r
}

// release returns the bytes to the budget. r may be nil or already released.
func (r *reservation) release() {
	if r != nil && r.size > 0 {
		r.tracker.take(r.source, -r.size)
		r.size = 0
	}
}

// chargeOneWay calls handle for a one-way message of size bytes, unless too many messages of its source are waiting.
func (c *Core) chargeOneWay(conn Conn, name string, size int, handle func()) {
	t := c.term
	if t == nil { // A standby keeps only registrations.
		handle()
		return
	}
	held, err := t.budget.borrow(conn.RemoteHost(), requestBytes+size)
	if err != nil {
		c.log.refused(conn, name, err.Error())
		return
	}
	t.budget.handleWith(held, handle)
}

// chargeAsk is like chargeOneWay for a request, which is charged until it is answered.
func (c *Core) chargeAsk(conn Conn, name string, size int, reply replyFunc, handle func(replyFunc)) {
	if c.term == nil {
		handle(reply)
		return
	}
	held, err := c.term.budget.borrow(conn.RemoteHost(), requestBytes+size)
	if err != nil {
		c.log.refused(conn, name, err.Error())
		reply(nil, err)
		return
	}
	handle(func(resp sparkmsg.Message, err error) {
		held.release()
		reply(resp, err)
	})
}
