package fsm

import (
	"fmt"
	"sync/atomic"
)

// Machine is the replicated state machine.
type Machine struct {
	current atomic.Pointer[state]
	sums    *Encoder
}

// NewMachine returns a Machine with the empty state at index 0.
func NewMachine() *Machine { return machineAt(emptyState()) }

func machineAt(s *state) *Machine {
	m := &Machine{sums: NewEncoder()}
	m.current.Store(s)
	return m
}

// Apply applies one log entry. It must be called from one goroutine only, and it panics if index does not increase or
// cmd is not a command value of this package. A rejected command (Result.Err) changes only the index and term. The
// caller must not modify anything that cmd refers to afterwards.
func (m *Machine) Apply(index, term uint64, cmd Command) Result {
	base := m.current.Load()
	r, next := m.apply(base, index, term, cmd)
	if r.Err != nil {
		unchanged := *base
		unchanged.index = index
		unchanged.term = term
		m.current.Store(&unchanged)
		return r
	}
	next.tables.commit()
	m.current.Store(next)
	return r
}

// apply returns the state after a command, with its tables uncommitted, or nil if the command is rejected.
func (m *Machine) apply(base *state, index, term uint64, cmd Command) (Result, *state) {
	if index <= base.index {
		panic(fmt.Sprintf("fsm: index %d applied after %d", index, base.index))
	}
	// The node appends no such command. This makes a test without a node fail if the leader proposes one.
	if err := checkAllowed(cmd, base.globals.ProtocolVersion); err != nil {
		return Result{Err: err}, nil
	}
	t := newTx(base, m.sums, index, term, cmd.Header())
	value, err := commandSpecs[TypeOf(cmd)].apply(t, cmd)
	if err != nil {
		return Result{Err: err}, nil
	}
	if t.replacement != nil {
		return Result{Value: value}, t.replacement
	}
	return Result{Value: value, Effects: t.effects, Events: t.events}, t.finish()
}

// Entry is one command of the log.
type Entry struct {
	Index, Term uint64
	Cmd         Command
}

// ApplyBatch is equivalent to calling Apply for each entry, except that readers see no intermediate state. It is faster
// because B-tree nodes changed by several commands are copied only once, and copying dominates the cost of a command.
func (m *Machine) ApplyBatch(entries []Entry) []Result {
	if results, ok := m.applyTogether(entries); ok {
		return results
	}
	results := make([]Result, len(entries))
	for i, e := range entries {
		results[i] = m.Apply(e.Index, e.Term, e.Cmd)
	}
	return results
}

// applyTogether applies all entries in one table transaction. If any is rejected, it discards the whole transaction,
// because that command's partial writes cannot be separated from those of the earlier ones.
func (m *Machine) applyTogether(entries []Entry) ([]Result, bool) {
	results := make([]Result, len(entries))
	s := m.current.Load()
	for i, e := range entries {
		results[i], s = m.apply(s, e.Index, e.Term, e.Cmd)
		if s == nil {
			return nil, false
		}
	}
	s.tables.commit()
	if len(entries) > 0 {
		m.current.Store(s)
	}
	return results, true
}

// View returns an immutable view of the state in O(1). It is safe for concurrent use.
func (m *Machine) View() View { return View{s: m.current.Load()} }

// Snapshot returns the state for writing in O(1). It is safe for concurrent use.
func (m *Machine) Snapshot() Snapshot { return Snapshot{s: m.current.Load()} }
