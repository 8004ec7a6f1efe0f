package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/transport/raftnet"
)

const (
	// minRPCTimeout is the lower bound of the transport's timeout. A slow disk can exceed the failover timeout.
	minRPCTimeout = 2 * time.Second
	// notifyBuffer lets Raft proceed while Hooks.Elected or Hooks.Deposed runs.
	notifyBuffer = 16
)

// instance is one run of Raft on the node's store. Some faults of Raft and of the disk can only be repaired by stopping
// it and starting another (see restartRaft).
type instance struct {
	raft      *raft.Raft
	transport *raftnet.Transport
	hadState  bool // the store was not empty at the start
	// votesFrom is the time on the boot clock until which the instance refuses to vote (ADR 0009).
	votesFrom time.Duration
	reloadMu  sync.Mutex // held while Raft's configuration is read and replaced

	ctx        context.Context // canceled when the instance starts to stop
	cancel     context.CancelFunc
	leaderDone chan struct{} // closed when watchLeadership has returned
	stopped    chan struct{} // closed when Raft has shut down; pending futures never complete after that
}

// startRaft starts an instance and makes it the current one. No other may be running.
func (n *Node) startRaft() error {
	n.store.Attach()
	hadState, err := n.store.HasState()
	if err != nil {
		return err
	}
	snap, err := n.store.NewestSnapshot()
	if err != nil {
		return err
	}
	in := &instance{hadState: hadState, leaderDone: make(chan struct{}), stopped: make(chan struct{})}
	if hadState {
		in.votesFrom = n.now() + n.cfg.FailoverTimeout
	}
	in.transport = n.newTransport(in)
	var transport raft.Transport = in.transport
	if wrap := n.cfg.Faults.wrapTransport; wrap != nil {
		transport = wrap(in.transport)
	}
	notify := make(chan bool, notifyBuffer)
	conf := n.cfg.raftConfig(n.nodeID)
	conf.NotifyCh = notify
	// After a restart within the process, the state machine keeps its state and skips the entries that Raft replays.
	conf.NoSnapshotRestoreOnStart = n.fsm.applied > 0 && n.fsm.applied >= snap.Index
	n.fsm.received = 0
	logs := retainingLog{n.store.Logs(), in.transport}
	in.raft, err = raft.NewRaft(conf, n.fsm, logs, n.store.Stable(), n.store.Snapshots(), transport)
	if err != nil {
		// If the state machine rejected a snapshot, Raft's error does not contain the reason.
		return errors.Join(fmt.Errorf("start Raft on %s: %w", n.cfg.DataDir, err), n.fsm.err(), in.transport.Close())
	}
	in.ctx, in.cancel = context.WithCancel(context.Background())
	n.instance.Store(in)
	n.lease.setVoters(n.nodeID, n.members())
	go n.watchLeadership(in, notify)
	return nil
}

// newTransport creates the transport for an instance. It receives no connections until in is the current instance, so
// its callbacks may use in.raft.
func (n *Node) newTransport(in *instance) *raftnet.Transport {
	return raftnet.NewTransport(raftnet.TransportConfig{
		LocalID:       raft.ServerID(n.nodeID),
		LocalAddress:  n.cfg.Self,
		Logger:        n.cfg.Logger.Named("raft-net"),
		Timeout:       max(4*n.cfg.FailoverTimeout, minRPCTimeout),
		TimeoutNowTTL: n.cfg.FailoverTimeout,
		Now:           n.now,
		Dial:          n.conns.dialRaft,
		Resolve:       n.resolve,
		State:         func() (raft.RaftState, uint64) { return in.raft.State(), in.raft.CurrentTerm() },
		AwaitTurn:     n.silence.awaitTurn,
		OnAck: func(a raftnet.Ack) {
			n.lease.acked(a, n.now())
			n.progress.acked(a)
		},
		Inspect:  func(request any) error { return n.workarounds.inspect(in, request) },
		Spool:    n.spoolSnapshot,
		Snapshot: in.lastSnapshot,
		Replicating: func(id raft.ServerID, term uint64) bool {
			return n.instance.Load() == in && in.leadsIn(term) && n.members().has(string(id))
		},
		Admit: func(request any) error {
			if err := n.workarounds.admit(in, request); err != nil {
				return err
			}
			return n.cfg.Faults.inject(receiveOp{request}, "")
		},
		BeforeSend: func(to raft.ServerID, request any) error {
			if err := n.stalls.checkSend(request); err != nil {
				return err
			}
			if err := n.checkSnapshotTarget(to, request); err != nil {
				return err
			}
			return n.cfg.Faults.inject(sendOp{request}, string(to))
		},
	})
}

// stopRaft stops an instance, unless it is stopped already. The lease ends and Hooks.Deposed is called first. The
// caller holds lifecycleMu and has paused the proposer.
func (n *Node) stopRaft(in *instance) error {
	if in.ctx.Err() != nil {
		return nil
	}
	in.cancel()
	<-in.leaderDone
	defer close(in.stopped)
	var err error
	if n.stopping() {
		err = in.transport.Close() // to the peers, the process is gone from here on
	}
	// Raft never completes proposals that are still in its queue at shutdown. A completed or failed barrier shows
	// that the queue is empty. Raft may be blocked until Detach below, which must come before shutdown times out.
	ctx, cancel := context.WithTimeout(context.Background(), min(4*n.cfg.FailoverTimeout, stopTimeout/2))
	defer cancel()
	if errors.Is(in.wait(ctx, in.raft.Barrier(n.cfg.FailoverTimeout)), context.DeadlineExceeded) {
		n.log.Warn("timed out waiting for Raft to take pending proposals")
	}
	shutdown := in.raft.Shutdown()
	// Raft's goroutines may be blocked in an RPC or on the disk. Release them before waiting.
	err = errors.Join(err, in.transport.Close())
	n.store.Detach()
	return errors.Join(err, shutdown.Error())
}

// restartRaft replaces an instance in the background, unless it has been replaced already. repair, if not nil, runs
// while Raft is down. The state machine keeps its state, and new proposals wait for the next instance.
func (n *Node) restartRaft(old *instance, reason string, repair func() error) {
	n.spawn(func() {
		n.lifecycleMu.Lock()
		defer n.lifecycleMu.Unlock()
		if n.stopping() || old.ctx.Err() != nil {
			return
		}
		n.log.Warn("restarting Raft", "reason", reason)
		n.emit(EventRaftRestarted, n.cfg.Self, reason)
		resume := n.proposer.pause()
		defer resume()
		if err := n.stopRaft(old); err != nil {
			n.log.Warn("Raft stopped with an error", "error", err)
		}
		if repair != nil {
			if err := repair(); err != nil {
				n.halt(fmt.Errorf("restart Raft (%s): %w", reason, err))
				return
			}
		}
		if err := n.startRaft(); err != nil {
			n.halt(fmt.Errorf("restart Raft (%s): %w", reason, err))
			return
		}
		n.campaignIfSoleVoter()
	})
}

// takeSnapshot makes Raft write a snapshot and compact the log, unless nothing has been applied since the last one.
func (in *instance) takeSnapshot(ctx context.Context) error {
	err := in.wait(ctx, in.raft.Snapshot())
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("take snapshot: %w", err)
	}
	return nil
}

// lastSnapshot returns the last entry of the snapshot that Raft has taken or installed last, or zeros.
func (in *instance) lastSnapshot() (index, term uint64) {
	stats := raftStats(in.raft.Stats())
	return stats.uint("last_snapshot_index"), stats.uint("last_snapshot_term")
}

// wait waits for a future, which by itself can be neither canceled nor relied on to complete after a shutdown.
func (in *instance) wait(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-in.stopped:
		return ErrStopped
	}
}

// enqueueTimeout converts the deadline of ctx into the timeout for handing a request to Raft.
func enqueueTimeout(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return max(time.Until(deadline), time.Millisecond)
	}
	return 10 * time.Second
}
