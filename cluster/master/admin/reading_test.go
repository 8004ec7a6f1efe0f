package admin

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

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
	if _, c := b.Recent(); len(c.Workers) != largeCluster {
		t.Errorf("%d workers", len(c.Workers))
	}
}

func TestReadingOfLargeClusterIsShared(t *testing.T) {
	const workers = largeCluster + 1
	b, n, l := newClusterOf(t, workers)
	b.Recent()
	addWorker(t, n, workers)
	if _, c := b.Recent(); len(c.Workers) != workers {
		t.Error("the state was copied twice")
	}
	if len(b.Cluster().Workers) != workers+1 || b.Status().Counts.WorkersByState["ALIVE"] != workers+1 {
		t.Error("the API misses an applied change")
	}
	b.Explain()
	if l.calls != 1 {
		t.Errorf("the leader service was asked %d times", l.calls)
	}

	later := b.cfg.Now().Add(readingLifetime)
	b.cfg.Now = func() time.Time { return later }
	if _, c := b.Recent(); len(c.Workers) != workers+1 || l.calls != 2 {
		t.Error("the reading did not expire")
	}
}

func TestReadingIsNotKeptTooLong(t *testing.T) {
	b, n, l := newClusterOf(t, largeCluster+1)
	l.err = errors.New("busy")
	b.local()
	l.err = nil
	if !b.local().Leading {
		t.Error("a failed read was reused")
	}

	n.set(func(s *node.Status) { s.Term++ })
	l.local.Term++
	l.local.Awaited = []leader.Awaited{{Kind: "worker", ID: "worker-0"}}
	l.local.DriverExclusions = map[string][]fsm.WireVersionSet{"worker-0": {0b10000}}
	if b.Status().Takeover == nil {
		t.Error("the reading of the previous term hides the takeover")
	}
	l.local.Awaited = nil
	if b.Status().Takeover != nil {
		t.Error("the reading hides the end of the takeover")
	}

	result, err := b.ClearExclusions(t.Context(), adminapi.ClearExclusionsRequest{Worker: "worker-0"})
	if err != nil || len(result.Pairs) != 1 || len(b.Exclusions()) != 0 {
		t.Errorf("cleared %v, %v; %v remain", result.Pairs, err, b.Exclusions())
	}
}
