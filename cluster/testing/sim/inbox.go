package sim

import "time"

// inbox models the message loop of a Spark endpoint, which handles one message at a time. While the endpoint is
// blocked its process still reads its connections and returns receipts, unlike a paused one. The requests that a master
// repeats meanwhile are all answered later, in order, whoever leads by then.
type inbox struct {
	p *process
	// blockChance is the probability that the endpoint blocks after a message.
	blockChance float64
	blocked     bool
	queue       []func()
}

// post handles a message now, or after those that are waiting.
func (b *inbox) post(handle func()) {
	b.queue = append(b.queue, handle)
	b.drain()
}

func (b *inbox) drain() {
	s := b.p.s
	for !b.blocked && b.p.up && len(b.queue) > 0 {
		handle := b.queue[0]
		b.queue = b.queue[1:]
		handle()
		if !s.healed && s.chance(b.blockChance) {
			b.block()
		}
	}
}

// block usually lasts for a few repetitions of MasterChanged, and sometimes for several terms.
func (b *inbox) block() {
	s := b.p.s
	d := s.exponential(300 * time.Millisecond)
	if s.chance(0.2) {
		d = s.between(time.Second, 8*time.Second)
	}
	d = s.clampToActive(d)
	b.p.tracef("is blocked for %v", d)
	b.blocked = true
	b.p.after(d, func() {
		b.blocked = false
		b.drain()
	})
}
