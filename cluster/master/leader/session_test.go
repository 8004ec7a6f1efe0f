package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkrpc"
)

// The steps follow the diagrams in the package comment.
func TestWorkerSessionStates(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	want := func(step string, state sessionState, link linkState) *workerSession {
		t.Helper()
		s := w.core.term.workers.sessions[fw.id]
		require.Equal(t, state, s.state, step)
		require.Equal(t, link, s.link, step)
		require.Equal(t, lifeOpen, s.life, step)
		require.Equal(t, s.await != nil, s.owesResponse(), "%s: await is %v in state %d", step, s.await, s.state)
		return s
	}
	want("registered", sessionActive, linkUp)

	w.failover()
	want("takeover", sessionAwaited, linkUp)
	fw.online()
	fw.schedulerState()
	want("reported", sessionActive, linkUp)

	w.net.reach[fw.addr] = sparkrpc.ProbeTrue
	fw.close()
	want("connection closed, probe positive", sessionQueried, linkDown)
	fw.online()
	fw.schedulerState()
	old := want("reported again", sessionActive, linkUp)

	w.heartbeating = nil
	w.advance(workerSilence + 2*time.Second)
	assert.True(t, old.ended(), "life = %d after the timeout, want %d", old.life, lifeEnded)
	want("timed out", sessionAwaited, linkUp)
	fw.register()
	want("registered after it was DEAD", sessionUnreconciled, linkUp)
}
