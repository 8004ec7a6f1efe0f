package leader

import "time"

const (
	// A pacer starts up to paceBurst tasks at once, and after that paceStep tasks every paceInterval.
	paceBurst    = 64
	paceStep     = 10
	paceInterval = 20 * time.Millisecond
	// While more than paceBurst worker registrations await their commit, a pacer skips up to maxSkippedSteps steps. The
	// limit is needed because a worker may get no work until its release has been requested.
	maxSkippedSteps = 15
)

// pacer is a token bucket for background tasks that each open a connection. When thousands of workers register at once,
// the registrations are served first.
type pacer struct {
	clock   *termClock
	backlog func() int // the number of worker registrations that await their commit

	tokens    int
	queue     []func()
	refilling bool
	skipped   int // steps since the bucket was last full
}

func newPacer(clock *termClock, backlog func() int) *pacer {
	return &pacer{clock: clock, backlog: backlog, tokens: paceBurst}
}

// do runs task now, or when its turn comes within this term.
func (p *pacer) do(task func()) {
	if !p.refilling {
		p.refilling = true
		p.clock.after(paceInterval, p.refill)
	}
	p.queue = append(p.queue, task)
	p.runQueued()
}

func (p *pacer) yielding() bool {
	return p.backlog() > paceBurst && p.skipped < maxSkippedSteps
}

func (p *pacer) runQueued() {
	for p.tokens > 0 && len(p.queue) > 0 && !p.yielding() {
		task := p.queue[0]
		p.queue[0] = nil // The array would keep the task, and with it a session.
		p.queue = p.queue[1:]
		p.tokens--
		task()
	}
}

func (p *pacer) refill() {
	if p.yielding() {
		p.skipped++
	} else {
		p.tokens = min(p.tokens+paceStep, paceBurst)
		p.runQueued()
	}
	p.refilling = p.tokens < paceBurst || len(p.queue) > 0
	if p.refilling {
		p.clock.after(paceInterval, p.refill)
	} else {
		p.skipped = 0
	}
}
