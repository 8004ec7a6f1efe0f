package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/transport/raftnet"
	"raftmaster/transport/wait"
)

// Transfer describes a completed leadership transfer.
type Transfer struct {
	LeaderID, LeaderAddress string
	Took                    time.Duration
}

// transfers runs leadership transfers, one at a time.
type transfers struct {
	*env
	cluster      *clusterState
	lease        *lease
	progress     *progress
	disk         *diskMonitor
	watcher      *watcher
	probe        func(address string, timeout time.Duration) (raftnet.Hello, error)
	awaitBarrier func(*instance) error

	mu      sync.Mutex    // held during a transfer, and after a failed one until the lease is back
	active  atomic.Bool   // suspends the lease
	term    atomic.Uint64 // in which the last transfer began
	holding atomic.Bool   // rejects proposals, so that the target can catch up
	target  atomic.Value  // the node ID of the target while it may be told to campaign, and otherwise ""
	leaving atomic.Bool   // ends the lease for good; set before this node announces its shutdown

	targets queries[string] // asks the leader for the target of its transfer
}

func (t *transfers) suspendsLease() bool { return t.active.Load() || t.leaving.Load() }

func (t *transfers) currentTarget() string {
	id, _ := t.target.Load().(string)
	return id
}

// TransferLeadership transfers leadership to the voter with the given node ID or address, and waits until that voter is
// known to lead. If target is empty, it picks the best voter. After Config.Quiesce the lease is suspended, so that this
// node does not act as the leader meanwhile, and comes back if the transfer fails.
func (n *Node) TransferLeadership(ctx context.Context, target string) (Transfer, error) {
	resume := n.cfg.Quiesce(ctx)
	defer resume()
	return n.transfers.transfer(ctx, target)
}

func (t *transfers) transfer(ctx context.Context, target string) (Transfer, error) {
	if !t.mu.TryLock() {
		return Transfer{}, ErrTransferring
	}
	in, err := t.cluster.leading()
	if err != nil {
		t.mu.Unlock()
		return Transfer{}, err
	}
	term := t.cluster.leaderTerm.Load() // after the check, or it could be from before the election
	start := time.Now()
	to, err := t.chooseTarget(target)
	if err != nil {
		t.mu.Unlock()
		return Transfer{}, err
	}

	t.active.Store(true)
	t.term.Store(term)
	t.holding.Store(true)
	if err := t.awaitCatchUp(ctx, in, to); err != nil {
		t.holding.Store(false)
		t.finish()
		return Transfer{}, fmt.Errorf("transfer leadership to %s: %w", to.Address, err)
	}
	// From here on the target can confirm a TimeoutNow request, even an old one, so a failure must go to resumeLease.
	t.target.Store(string(to.ID))
	err = t.run(ctx, in, to)
	t.target.Store("")
	t.holding.Store(false)
	// A transfer can take effect after Raft has reported it as failed, so the role decides.
	if in.leadsIn(term) {
		if !t.spawn(func() { t.resumeLease(in, to.ID) }) {
			t.finish()
		}
		return Transfer{}, fmt.Errorf("transfer leadership to %s: %w", to.Address, err)
	}
	defer t.finish()
	return t.awaitSuccessor(ctx, start)
}

// awaitSuccessor waits until another node is known to lead.
func (t *transfers) awaitSuccessor(ctx context.Context, start time.Time) (Transfer, error) {
	ctx, cancel := context.WithTimeout(ctx, 4*t.cfg.FailoverTimeout)
	defer cancel()
	for !t.stopping() {
		if id, addr := t.cluster.leader(); id != "" && id != t.nodeID {
			took := time.Since(start)
			t.log.Info("leadership transferred", "to", addr, "took", took)
			return Transfer{LeaderID: id, LeaderAddress: addr, Took: took}, nil
		}
		if !wait.Sleep(ctx, time.Millisecond) {
			return Transfer{}, fmt.Errorf("stepped down, but no new leader is known: %w", ctx.Err())
		}
	}
	return Transfer{}, ErrStopped
}

func (t *transfers) finish() {
	t.active.Store(false)
	t.mu.Unlock()
}

// chooseTarget looks up the named voter. Without a name it prefers, among the voters in contact, one that is in
// sync, then one that reaches the others, then one with a healthy disk, and then the one with the longest log.
func (t *transfers) chooseTarget(name string) (best raft.Server, err error) {
	voters := t.cluster.members().voters().without(t.nodeID)
	if name != "" {
		for _, s := range voters {
			if name == string(s.ID) || name == string(s.Address) || name == t.cluster.addressOf(s) {
				return s, nil
			}
		}
		return best, fmt.Errorf("%w: %q is not another voter of this cluster", ErrUnknownPeer, name)
	}
	a := t.progress.assess()
	var bestRank []uint64
	for _, s := range voters {
		ack, ok := t.lease.follower(s.ID)
		if !ok || t.now()-ack.received >= t.cfg.FailoverTimeout {
			continue
		}
		rank := []uint64{
			oneIf(a.inSync(s.ID)), oneIf(a.partitioned[string(s.ID)] == ""),
			oneIf(t.disk.healthOf(s.ID).Problem == ""), ack.match,
		}
		if slices.Compare(rank, bestRank) > 0 {
			best = s
			bestRank = rank
		}
	}
	if best.ID == "" {
		return best, unsafef("no other voter is in contact")
	}
	return best, nil
}

func oneIf(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// awaitCatchUp waits for up to a failover timeout until the target has the whole log. Raft would do so too, but out of
// the one timeout that it allows for the round trips of TimeoutNow as well. And each of its attempts would stay in the
// replication's queue of one, where a second blocks all writes (hashicorp/raft #696).
func (t *transfers) awaitCatchUp(ctx context.Context, in *instance, to raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.FailoverTimeout)
	defer cancel()
	for in.raft.State() == raft.Leader {
		if ack, _ := t.lease.follower(to.ID); ack.match >= in.raft.LastIndex() {
			return nil
		}
		if wait.Sleep(ctx, time.Millisecond) {
			continue
		}
		if err := in.transport.Replication(to.ID).Err; err != nil {
			return unsafef("%s does not receive entries: %v", t.cluster.addressOf(to), err)
		}
		return fmt.Errorf("the target has not caught up with the log: %w", ctx.Err())
	}
	return ErrNotLeader
}

// run runs Raft's transfer, which takes at most two election timeouts. The result is the error to report if this node
// still leads afterwards.
func (t *transfers) run(ctx context.Context, in *instance, to raft.Server) error {
	future := in.raft.LeadershipTransferToServer(to.ID, t.cluster.resolve(to.ID, to.Address))
	if err := in.wait(ctx, future); err != nil {
		return err
	}
	return errors.New("the target did not take over")
}

// resumeLease ends a failed transfer once Raft accepts writes again.
//
// A target that confirmed the transfer just before it was abandoned may request votes for its own failover timeout
// (raftnet's TimeoutNowTTL), and voters grant those even while they follow this node. The lease must wait that out.
func (t *transfers) resumeLease(in *instance, target raft.ServerID) {
	defer t.finish()
	wait.Sleep(in.ctx, max(t.cfg.FailoverTimeout, t.lease.timeoutOf(target))*11/10)
	if err := t.awaitBarrier(in); err != nil && !t.stopping() {
		t.log.Warn("cannot resume leadership after a failed transfer", "error", err)
	}
}

// confirm reports whether a TimeoutNow request comes from the current leader and that leader is still transferring
// leadership to this node. A delayed request would otherwise depose a leader that has resumed its lease.
//
// Recent contact is not enough: a process that was paused finds old heartbeats next to the request. So the leader is
// asked, unless it has announced its shutdown and so never resumes its lease.
func (t *transfers) confirm(from string) bool {
	leader, addr := t.cluster.leader()
	if leader != from || time.Since(t.cluster.raft().LastContact()) >= t.cfg.FailoverTimeout {
		return false
	}
	p := t.cluster.peers.byID(leader)
	leaving := p.conn != nil && p.goodbyeBoot == p.hello.BootID
	if !leaving && t.askForTarget(leader, addr) != t.nodeID {
		return false
	}
	t.cluster.emit(EventTransfer, addr, "leadership transfer from "+addr)
	return true
}

// askForTarget returns the node to which the leader is transferring leadership, or "". It blocks incoming RPCs for one
// round trip, or for two thirds of a failover timeout if the leader does not respond; the rest is for the vote.
//
// It asks in two ways at once. The watch connection needs no handshake, but only a probe crosses a link that drops
// large packets.
func (t *transfers) askForTarget(leader, addr string) string {
	timeout := t.cfg.FailoverTimeout * 2 / 3
	q := t.targets.begin(leader)
	defer t.targets.end(q)
	t.spawn(func() { t.watcher.send(leader, raftnet.WatchMessage{TransferQuery: q.seq}) })
	t.spawn(func() {
		if remote, err := t.probe(addr, timeout); err == nil && remote.NodeID == leader {
			t.targets.receive(leader, q.seq, remote.TransferTo)
		}
	})
	select {
	case target := <-q.responses:
		return target.value
	case <-time.After(timeout):
		t.log.Warn("timed out confirming a leadership transfer", "leader", addr)
	case <-t.ctx.Done():
	}
	return ""
}

// abdicate transfers leadership because this node is unfit to lead, and reports whether that succeeded.
func (t *transfers) abdicate(target, reason string) bool {
	t.log.Warn("giving up leadership", "reason", reason)
	ctx, cancel := context.WithTimeout(t.ctx, 4*t.cfg.FailoverTimeout)
	defer cancel()
	_, err := t.transfer(ctx, target)
	if err != nil && !errors.Is(err, ErrNotLeader) && !t.stopping() {
		t.log.Warn("failed to give up leadership", "error", err)
	}
	return err == nil
}
