package admin

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// countingLeader counts the calls of Status.
type countingLeader struct {
	Leader
	local leader.Status
	err   error
	calls int
}

func (l *countingLeader) Status(context.Context) (leader.Status, error) {
	l.calls++
	return l.local, l.err
}

func (l *countingLeader) ClearExclusions(_ context.Context, workerID, _ string) (int, error) {
	n := len(l.local.DriverExclusions[workerID])
	l.local.DriverExclusions = nil
	return n, nil
}

func addWorker(t *testing.T, n *fakeNode, i int) {
	t.Helper()
	host := fmt.Sprint("host", i)
	n.apply(t, fsm.RegisterWorker{
		ID: fmt.Sprint("worker-", i), Host: host, Port: 1, Address: fsm.Address{Host: host, Port: 1},
		Cores: 4, MemoryMB: 4096,
	})
}

func newClusterOf(t *testing.T, workers int) (*Backend, *fakeNode, *countingLeader) {
	t.Helper()
	n := newNode()
	for i := range workers {
		addWorker(t, n, i)
	}
	b := newBackend(n, leader.Status{})
	l := &countingLeader{local: leader.Status{Leading: true, Term: n.status.Term}}
	b.cfg.Leader = l
	return b, n, l
}

func TestSmallClusterIsReadAfresh(t *testing.T) {
	b, n, _ := newClusterOf(t, largeCluster-1)
	b.Recent()
	addWorker(t, n, largeCluster)
	_, c := b.Recent()
	assert.Len(t, c.Workers, largeCluster, "workers")
}

func TestReadingOfLargeClusterIsShared(t *testing.T) {
	const workers = largeCluster + 1
	b, n, l := newClusterOf(t, workers)
	b.Recent()
	addWorker(t, n, workers)
	_, c := b.Recent()
	assert.Len(t, c.Workers, workers, "the state was copied twice")
	assert.Len(t, b.Cluster().Workers, workers+1, "the API misses an applied change")
	assert.Equal(t, workers+1, b.Status().Counts.WorkersByState["ALIVE"])
	b.Explain()
	assert.Equal(t, 1, l.calls, "calls to the leader service")

	later := b.cfg.Now().Add(readingLifetime)
	b.cfg.Now = func() time.Time { return later }
	_, c = b.Recent()
	assert.Len(t, c.Workers, workers+1, "the reading did not expire")
	assert.Equal(t, 2, l.calls)
}

func TestReadingIsNotKeptTooLong(t *testing.T) {
	b, n, l := newClusterOf(t, largeCluster+1)
	l.err = errors.New("busy")
	b.local()
	l.err = nil
	assert.True(t, b.local().Leading, "a failed read was reused")

	n.set(func(s *node.Status) { s.Term++ })
	l.local.Term++
	l.local.Awaited = []leader.Awaited{{Kind: "worker", ID: "worker-0"}}
	l.local.DriverExclusions = map[string][]fsm.WireVersionSet{"worker-0": {0b10000}}
	assert.NotNil(t, b.Status().Takeover, "the reading of the previous term hides the takeover")
	l.local.Awaited = nil
	assert.Nil(t, b.Status().Takeover, "the reading hides the end of the takeover")

	result, err := b.ClearExclusions(t.Context(), adminapi.ClearExclusionsRequest{Worker: "worker-0"})
	require.NoError(t, err)
	assert.Len(t, result.Pairs, 1)
	assert.Empty(t, b.Exclusions())
}
