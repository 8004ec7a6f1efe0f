package leader

import (
	"context"
	"time"

	"raftmaster/cluster/internal/eventloop"
	"raftmaster/transport/wait"
)

// quiesceTimeout bounds the wait for a silent worker, a hung disk or a blocked event loop. The usual wait is two
// commits and two round trips.
const quiesceTimeout = time.Second

// Quiesce prepares a planned change of leader. It stops the scheduler, and waits until the workers have received what
// is placed and their receipts are committed. The next leader could not tell whether such a launch had been sent, and
// so could not repeat that of a driver (ADR 0036). Requests are still served.
//
// It fails after a second, or when ctx is done. Even then, nothing is placed until resume is called.
func (s *Service) Quiesce(ctx context.Context) (resume func(), err error) {
	s.Post(func() { s.core.Load().quiescing++ })
	resume = func() { s.Post(func() { s.core.Load().quiescing-- }) }

	ctx, cancel := context.WithTimeout(ctx, quiesceTimeout)
	defer cancel()
	for {
		launching, err := eventloop.Call(ctx, s.loop, func() bool { return s.core.Load().launching() })
		if err != nil || !launching {
			return resume, err
		}
		if !wait.Sleep(ctx, time.Millisecond) {
			return resume, ctx.Err()
		}
	}
}

// launching reports whether any placement is between its proposal and the commit of its receipt.
func (c *Core) launching() bool {
	t := c.term
	return t != nil && t.planner.inFlight+t.launcher.inFlight > 0
}
