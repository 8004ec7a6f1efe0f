package node

import (
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
)

// pendingFuture is a proposal that was still in Raft's queue at shutdown. It completes only when the test ends.
type pendingFuture struct{ testDone <-chan struct{} }

func (f pendingFuture) Error() error {
	<-f.testDone
	return nil
}

type completedFuture struct{ err error }

func (f completedFuture) Error() error { return f.err }

// A future that a stopped Raft never completes must block neither the results of the next instance nor the shutdown.
func TestAbandonedProposalsHaveUnknownOutcome(t *testing.T) {
	var failed []error
	stopped, running := &instance{stopped: make(chan struct{})}, &instance{stopped: make(chan struct{})}
	close(stopped.stopped)
	p := &proposer{
		workarounds: &workarounds{}, inflight: map[string]int{"": 4},
		onFailure: func(_ fsm.Command, err error) { failed = append(failed, err) },
	}
	p.report([]proposal{
		{in: stopped, future: completedFuture{}},
		{in: stopped, future: pendingFuture{t.Context().Done()}},
		{in: stopped, future: completedFuture{}},
	})
	p.report([]proposal{{in: running, future: completedFuture{raft.ErrNotLeader}}})
	want := []error{ErrUnknownOutcome, ErrUnknownOutcome, ErrNotLeader}
	require.Len(t, failed, len(want))
	for i, err := range failed {
		assert.ErrorIs(t, err, want[i], "failure %d", i)
	}
	assert.Empty(t, p.inflight)
}

// Every proposal gets a result, even if the node is killed meanwhile.
func TestEveryProposalGetsResultOnKill(t *testing.T) {
	t.Parallel()
	for range 5 {
		// On a busy machine, applying the backlog can outlast stopTimeout, and Kill would return before the results.
		c := startAll(t, 1, func(cfg *Config) { cfg.Faults.stopTimeout = time.Hour })
		m := c.leader()
		n := m.node
		var senders sync.WaitGroup
		var ids [2][]string
		for i := range ids {
			senders.Go(func() {
				for !n.stopping() {
					cmd := command()
					n.Propose(cmd)
					n.proposer.mu.Lock()
					ended := n.proposer.state == proposerFinished
					n.proposer.mu.Unlock()
					if !ended { // a proposal after the shutdown gets no result
						ids[i] = append(ids[i], cmd.Header().RequestID)
					}
				}
			})
		}
		eventually.True(t, "proposals are applied", func() bool {
			m.mu.Lock()
			defer m.mu.Unlock()
			return len(m.applied) > 200
		})
		gone := m.killAsync()
		select {
		case <-gone:
		case <-time.After(eventually.Timeout):
			t.Fatal("the node did not stop")
		}
		senders.Wait()
		m.mu.Lock()
		lost := 0
		for _, list := range ids {
			for _, id := range list {
				if _, failed := m.failed[id]; !failed && !m.seen[id] {
					lost++
				}
			}
		}
		m.mu.Unlock()
		require.Zero(t, lost, "proposals without a result")
	}
}

func TestProposeFailsOnFollower(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	f := c.followers()[0]
	cmd := command()
	f.node.Propose(cmd)
	eventually.True(t, "the proposal to fail", func() bool { return f.failure(cmd.Header().RequestID) != nil })
	assert.ErrorIs(t, f.failure(cmd.Header().RequestID), ErrNotLeader, "a follower's proposal")
}

func TestFloodOfProposalsOverloadsOnlyItsOwnAccount(t *testing.T) {
	n := &Node{proposer: proposer{inflight: map[string]int{}}} // without goroutines, so nothing completes
	p := &n.proposer
	p.changed = sync.NewCond(&p.mu)
	for range maxInflight + 1 {
		n.Propose(fsm.KillExecutors{})
		n.Propose(fsm.SubmitDriver{Source: "192.0.2.1"})
	}
	n.Propose(fsm.SubmitDriver{Source: "192.0.2.2"})
	n.Propose(fsm.RegisterWorker{Source: "192.0.2.2"})
	n.Propose(fsm.PlaceExecutors{})
	require.Len(t, p.submitted, 2, "only the last proposal of each flood must fail")
	assert.ErrorIs(t, p.submitted[0].err, ErrOverloaded)
	assert.Len(t, p.queued, 2*maxInflight+3)
}
