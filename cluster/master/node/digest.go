package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
)

const (
	digestInterval = time.Minute
	// digestTimeout is how long the leader waits for the followers' digests.
	digestTimeout = 5 * time.Second
)

// DigestStatus is the result of this node's last comparison as leader. It is the zero value before the first.
type DigestStatus struct {
	Index uint64
	// Digest is the majority's, or empty if no majority agreed.
	Digest string
	// Replied counts the voters that reported a digest, and Agreed those that reported Digest.
	Agreed, Replied int
}

// digests detects replicas whose state has diverged. The leader commits a CheckDigest entry, every replica computes the
// digest of its state when it applies the entry, and the followers send theirs to the leader, which compares them.
type digests struct {
	*env
	cluster   *clusterState
	fsm       *fsmAdapter
	alarms    *alarmSet
	lease     *lease
	watcher   *watcher
	transfers *transfers
	commit    func(context.Context, fsm.Command) (index uint64, err error)

	computed chan struct{} // this node has a new digest
	received chan struct{} // a follower has sent one

	mu     sync.Mutex
	latest map[string]raftnet.Digest // by node ID, including this node's
	status DigestStatus
}

// record stores this node's digest. It runs on the FSM goroutine and must not block.
func (d *digests) record(digest raftnet.Digest) {
	if corrupt := d.cfg.Faults.corruptDigest; corrupt != nil {
		digest.Hash = corrupt(digest.Hash)
	}
	d.receive(d.nodeID, digest)
	signal(d.computed)
}

// receive stores a member's digest.
func (d *digests) receive(nodeID string, digest raftnet.Digest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latest[nodeID] = digest
	signal(d.received)
}

func (d *digests) latestOf(nodeID string) raftnet.Digest {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.latest[nodeID]
}

func (d *digests) lastStatus() DigestStatus {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.status
}

// run sends this node's digests to the leader. As leader, it starts a comparison periodically if the state has changed.
func (d *digests) run() {
	tick := time.Tick(digestInterval)
	for {
		select {
		case <-d.ctx.Done():
			return
		case <-d.computed:
			leader, _ := d.cluster.leader()
			d.watcher.send(leader, raftnet.WatchMessage{Digest: new(d.latestOf(d.nodeID))})
		case <-tick:
			if d.cluster.leaderTerm.Load() == 0 || d.fsm.currentView().Index() == d.lastStatus().Index {
				continue
			}
			if err := d.compare(); err != nil {
				d.log.Warn("failed to compare state digests", "error", err)
			}
		}
	}
}

// compare runs one comparison as leader. Replicas in the minority halt. Without a majority it is unknown which replicas
// are right, so it only raises an alarm.
func (d *digests) compare() error {
	ctx, cancel := context.WithTimeout(d.ctx, 2*digestTimeout)
	defer cancel()
	index, err := d.commit(ctx, fsm.CheckDigest{Meta: newMeta("digest-" + raftstore.NewID())})
	if err != nil {
		return err
	}
	hashes := d.collect(index)
	voters := d.cluster.members().voters()
	counts := make(map[string]int)
	status := DigestStatus{Index: index}
	for id, hash := range hashes {
		if !voters.has(id) {
			continue
		}
		status.Replied++
		counts[hash]++
		if counts[hash] > len(voters)/2 {
			status.Digest = hash
			status.Agreed = counts[hash]
		}
	}
	d.mu.Lock()
	d.status = status
	d.mu.Unlock()

	switch {
	case len(counts) > 1:
		text := fmt.Sprintf("the masters' states differ at entry %d: %v", index, hashes)
		d.log.Error("state digests differ", "index", index, "majority", status.Digest, "digests", fmt.Sprint(hashes))
		d.alarms.set(AlarmStateDiverged, text)
		d.cluster.emit(EventDigest, d.cfg.Self, text)
		if status.Digest != "" {
			majority := raftnet.Digest{Term: d.cluster.raft().CurrentTerm(), Index: index, Hash: status.Digest}
			d.haltMinority(majority, hashes)
		}
	case status.Digest == "":
		return fmt.Errorf("only %d of %d voters reported a digest for entry %d", status.Replied, len(voters), index)
	default:
		d.alarms.set(AlarmStateDiverged, "")
	}
	return nil
}

// collect returns the members' digests at index by node ID. It waits up to digestTimeout for the voters in contact.
func (d *digests) collect(index uint64) map[string]string {
	ctx, cancel := context.WithTimeout(d.ctx, digestTimeout)
	defer cancel()
	hashes := make(map[string]string)
	pending := func(s raft.Server) bool { return hashes[string(s.ID)] == "" && d.lease.inContact(s.ID, d.now()) }
	for {
		members := d.cluster.members()
		for _, s := range members {
			if digest := d.latestOf(string(s.ID)); digest.Index == index {
				hashes[string(s.ID)] = digest.Hash
			}
		}
		if !slices.ContainsFunc(members.voters(), pending) {
			return hashes
		}
		select {
		case <-d.received:
		case <-ctx.Done():
			return hashes
		}
	}
}

// haltMinority makes the followers that disagree with the majority halt. If the leader itself disagrees, it transfers
// leadership to the majority and halts.
func (d *digests) haltMinority(majority raftnet.Digest, hashes map[string]string) {
	if hashes[d.nodeID] == majority.Hash {
		d.watcher.broadcast(raftnet.WatchMessage{MajorityDigest: &majority}, nil)
		return
	}
	for id, hash := range hashes {
		if hash == majority.Hash && d.transfers.abdicate(id, "state has diverged") {
			break
		}
	}
	d.haltIfDiverged(majority)
}

// receiveMajority handles the majority's digest. It counts only if it comes from the leader of the current term.
func (d *digests) receiveMajority(from string, majority raftnet.Digest) {
	if leader, _ := d.cluster.leader(); leader == from && majority.Term == d.cluster.raft().CurrentTerm() {
		d.haltIfDiverged(majority)
	}
}

func (d *digests) haltIfDiverged(majority raftnet.Digest) {
	if own := d.latestOf(d.nodeID); own.Index == majority.Index && own.Hash != majority.Hash {
		d.fsm.halt(fmt.Errorf("%w: the digest at entry %d is %s, not %s; to rejoin, move %s aside for analysis, "+
			"start this master with the full --cluster list and follow raftctl health",
			ErrDiverged, own.Index, own.Hash, majority.Hash, d.cfg.DataDir))
	}
}
