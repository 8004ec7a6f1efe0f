package leader

import "sync/atomic"

// termState says whether a term can serve.
type termState uint8

const (
	termServing termState = iota
	// termNeedsResync lasts from when messages were dropped in a lease lapse until the takeover has been repeated.
	termNeedsResync
	termEnded
)

// leadership knows whether a term may act, and obtains confirmations of that from a majority.
//
// A response that follows from a commit needs none: the commit proves that this master led after the request arrived.
// One that is read from the state has no such proof, and the lease can outlast the election of a successor.
type leadership struct {
	log         *logger
	lease       func() bool              // Deps.Lease
	askMajority func(done func(ok bool)) // Deps.Confirm
	serving     *atomic.Bool             // publishes the state to other goroutines

	state termState
	// The callers of confirm are batched, so that only one call of askMajority is in progress.
	running []func(ok bool) // covered by that call
	next    []func(ok bool) // added since it began
}

func (l *leadership) enter(state termState) {
	l.state = state
	l.serving.Store(state == termServing)
}

func (l *leadership) ended() bool { return l.state == termEnded }

func (l *leadership) needsResync() bool { return l.state == termNeedsResync }

// hasLease reports whether the term may act right now.
func (l *leadership) hasLease() bool { return !l.ended() && l.lease() }

// confirm calls done once, with true if a majority has confirmed this term's leader after the call. Callbacks run in
// the order of the calls.
func (l *leadership) confirm(done func(ok bool)) {
	if !l.hasLease() {
		done(false)
		return
	}
	l.next = append(l.next, keepCause(l.log, done))
	l.startBatch()
}

func (l *leadership) startBatch() {
	if len(l.running) > 0 || len(l.next) == 0 {
		return
	}
	l.running = l.next
	l.next = nil
	l.askMajority(func(ok bool) {
		l.finishBatch(ok) // empty if the term has ended
		l.startBatch()
	})
}

func (l *leadership) finishBatch(ok bool) {
	batch := l.running
	l.running = nil
	for _, done := range batch {
		done(ok)
	}
}

// failConfirmations ends all confirmations with false.
func (l *leadership) failConfirmations() {
	l.running = append(l.running, l.next...)
	l.next = nil
	l.finishBatch(false)
}
