package forward

import (
	"context"
	"net"
	"time"

	"raftmaster/transport/wait"
)

const (
	// leaderWait is how long a request waits for a leader. Spark's clients wait 10 s for a response.
	leaderWait = 4 * time.Second
	leaderPoll = 50 * time.Millisecond
	// acceptTimeout bounds an accepted connection until its request sets another deadline.
	acceptTimeout = 10 * time.Second
)

// A Dialer connects to the leader for a request of the client at "ip:port", and waits for the leader's Accept. It
// returns nil if no other master is ready to serve the request.
type Dialer func(ctx context.Context, client string) net.Conn

// Leader is a master's way to the leader, whichever master that is. All fields are required.
type Leader struct {
	// Dial makes one attempt to connect.
	Dial Dialer
	// IsSelf reports whether this master has taken over as the leader.
	IsSelf func() bool
	// Stopping reports whether this master is stopping, which ends all waiting.
	Stopping func() bool
}

// Await waits out an election. It calls try until that returns true, for up to 4 s, or until ctx is done or the master
// stops. It calls try at least once.
func (l Leader) Await(ctx context.Context, try func() bool) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for !try() && !l.Stopping() {
		if !wait.Sleep(ctx, leaderPoll) {
			return
		}
	}
}

// AwaitDial is a Dialer that waits out an election. It returns nil if this master has to respond itself.
func (l Leader) AwaitDial(ctx context.Context, client string) net.Conn {
	var c net.Conn
	l.Await(ctx, func() bool {
		c = l.Dial(ctx, client)
		return c != nil || l.IsSelf()
	})
	return c
}

// Accept tells the standby at the other end of c that this master leads and is ready for the request.
func Accept(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(acceptTimeout)); err != nil {
		return err
	}
	_, err := c.Write([]byte{1})
	return err
}
