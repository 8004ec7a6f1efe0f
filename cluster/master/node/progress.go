package node

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/wait"
)

const (
	// syncWindow is how far a master may trail the log, in time, and still be in sync.
	syncWindow = 2 * time.Second
	// overdueAfter is how long a write to the disk or a query for a report may take.
	overdueAfter = syncWindow / 2
	// assessInterval is the period of the assessment, and checkInterval its period during Check.
	assessInterval = 100 * time.Millisecond
	checkInterval  = 10 * time.Millisecond
)

// progress decides which members are in sync, which means that they could commit the next entry (ADR 0033).
//
// Every master sends a raftnet.Report on its watch connections. The leader combines the reports with the followers'
// acknowledgements and puts the result into its own report, which the followers adopt.
type progress struct {
	*env
	cluster      *clusterState
	store        *raftstore.Store
	fsm          *fsmAdapter
	watcher      *watcher
	cannotServe  func() error
	onAssessment func(*assessment)

	changed chan struct{}                  // an input has changed
	report  atomic.Pointer[raftnet.Report] // as last published
	details atomic.Value                   // raftnet.Details
	// firstCommit is the first commit index that a leader has reported to this process, or 0.
	firstCommit atomic.Uint64

	mu        sync.Mutex
	term      uint64 // of followers
	followers map[raft.ServerID]followerProgress
	commit    uint64
	applied   uint64
	applying  catchUp
}

// followerProgress summarizes the appends, but not the heartbeats, that a follower has acknowledged in this term.
type followerProgress struct {
	match   uint64
	ackedAt time.Time
	catchUp catchUp
}

// catchUp tracks whether an index keeps up with another one that grows. It measures the distance in time, because a
// number of entries means nothing without their size and the speed of the link.
type catchUp struct {
	target   uint64
	targetAt time.Time // when the leading index was at target
	levelAt  time.Time // everything that existed at this time has been reached
}

// observe takes a reading and reports whether have has reached the value that want had syncWindow ago.
func (c *catchUp) observe(now time.Time, have, want uint64) bool {
	switch {
	case have >= want:
		*c = catchUp{target: want, targetAt: now, levelAt: now}
	case have >= c.target:
		*c = catchUp{target: want, targetAt: now, levelAt: c.targetAt}
	}
	return now.Sub(c.levelAt) < syncWindow
}

// verdict is the reason why a member is not in sync. The zero value means that it is.
type verdict struct {
	reason string
	// behind is set if the member and its link seem to work, and it only lacks entries.
	behind bool
}

// assessment is this node's view of the progress of all members at one moment.
type assessment struct {
	leading         bool
	cannotServe     error // about this node; see Node.cannotServe
	commit, applied uint64
	catchingUp      bool                      // see observeLeader
	writeTime       time.Duration             // see majorityWriteTime
	reports         map[string]raftnet.Report // the recent ones by node ID, including this node's
	verdicts        map[string]verdict        // by node ID, for every member
	// partitioned holds voters that are in sync but cannot exchange entries with another such voter, whose node ID is
	// the value. The remaining voters that are in sync all reach each other.
	partitioned map[string]string
}

func (a *assessment) inSync(id raft.ServerID) bool {
	v, member := a.verdicts[string(id)]
	return member && v.reason == ""
}

// heardByAny reports whether this node, or a master that it hears, receives the reports of the given one.
func (a *assessment) heardByAny(id string) bool {
	for _, r := range a.reports {
		if slices.Contains(r.Hears, id) {
			return true
		}
	}
	return false
}

// SetDetails sets the details that this node reports to the other masters.
func (n *Node) SetDetails(d raftnet.Details) { n.progress.details.Store(d) }

// acked records an acknowledgement.
func (p *progress) acked(a raftnet.Ack) {
	if a.Match == 0 {
		return // a heartbeat proves nothing about the log
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance(a.Term)
	if a.Term != p.term {
		return
	}
	f, known := p.followers[a.Peer]
	f.match = max(f.match, a.Match)
	f.ackedAt = time.Now()
	p.followers[a.Peer] = f
	if !known {
		signal(p.changed)
	}
}

// forget discards the progress of a follower whose process has been replaced.
func (p *progress) forget(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.followers, id)
}

func (p *progress) advance(term uint64) {
	if term > p.term {
		p.term = term
		clear(p.followers)
	}
}

// follower returns a follower's progress, and whether it keeps up with a log that ends at last.
func (p *progress) follower(id raft.ServerID, term, last uint64) (f followerProgress, keepsUp bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance(term)
	f, known := p.followers[id]
	if known {
		keepsUp = f.catchUp.observe(time.Now(), f.match, last) && time.Since(f.ackedAt) < syncWindow
		p.followers[id] = f
	}
	return f, keepsUp
}

// observeApplied returns the commit index, the last applied index, and whether the state machine has fallen behind.
// Raft's own applied index includes the entries that it has only queued for the state machine.
func (p *progress) observeApplied(r *raft.Raft) (commit, applied uint64, replaying bool) {
	stats := raftStats(r.Stats())
	commit = stats.uint("commit_index")
	applied = stats.uint("applied_index")
	if stats.uint("fsm_pending") > 0 || p.fsm.activity.is(fsmApplying) {
		applied = min(applied, p.fsm.currentView().Index())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if commit == 0 { // Raft forgets it when it is restarted, but the state machine keeps its state
		commit = p.commit
	}
	p.commit = commit
	p.applied = max(applied, min(p.applied, commit)) // the view does not count Raft's own entries
	// The commit index is 0 until the first append after a start.
	return commit, p.applied, commit > 0 && !p.applying.observe(time.Now(), p.applied, commit)
}

// localProblem returns the reason, known without other masters, why this node could not commit the next entry, help
// to elect the next leader, or serve as that leader.
func (p *progress) localProblem(in *instance, a *assessment, replaying bool) string {
	diskErr := p.store.Health()
	switch {
	case p.fsm.err() != nil:
		return "halted"
	case p.left.Load():
		return "shutting down"
	case a.cannotServe != nil:
		return "cannot serve; see its alarm"
	case diskErr != nil:
		cause, _, _ := strings.Cut(diskErr.Error(), "; ") // the alarm has the next step
		return fmt.Sprintf("%.200s", cause)               // the leader's report must hold one reason for each member
	case p.store.PendingWrite() >= overdueAfter+2*p.store.WriteTime(): // it may have had to wait for another
		return "waiting for its disk"
	case replaying:
		return "replaying the log"
	case !a.leading && p.now() < in.votesFrom:
		return "restarted a moment ago and does not vote yet"
	}
	return ""
}

// assess takes all readings. It does not block.
func (p *progress) assess() *assessment {
	in := p.cluster.instance.Load()
	a := &assessment{
		leading:     in.raft.State() == raft.Leader,
		cannotServe: p.cannotServe(),
		reports:     make(map[string]raftnet.Report),
		verdicts:    make(map[string]verdict),
	}
	own := raftnet.Report{Term: in.raft.CurrentTerm(), WriteTime: p.store.WriteTime()}
	own.Details, _ = p.details.Load().(raftnet.Details)
	a.commit, a.applied, own.Replaying = p.observeApplied(in.raft)
	own.Commit = in.raft.CommitIndex() // unlike a.commit, it vouches for this node's log
	if p.fsm.activity.is(fsmRestoring) {
		own.Replaying = true
	}
	own.Problem = p.localProblem(in, a, own.Replaying)
	for _, peer := range p.cluster.peers.list() {
		if peer.reportIsRecent() {
			a.reports[peer.hello.NodeID] = *peer.report
			own.Hears = append(own.Hears, peer.hello.NodeID)
		}
	}
	if a.leading {
		own.Members = make(map[string]string)
	}
	members := p.cluster.members()
	leader, _ := p.cluster.leader()
	for _, s := range members {
		id := string(s.ID)
		var v verdict
		switch {
		case id == p.nodeID && (a.leading || own.Problem != ""):
			v.reason = own.Problem
		case a.leading:
			v = p.judge(in, a, s.ID, own.Term)
		default:
			v = a.leadersVerdict(leader, id, own.Term)
		}
		a.verdicts[id] = v
		if a.leading {
			own.Members[id] = v.reason
		}
	}
	a.reports[p.nodeID] = own
	a.catchingUp = p.observeLeader(a, leader)
	a.writeTime = a.majorityWriteTime(p.nodeID, members.voters())
	a.findPartitions(members.voters())
	return a
}

// observeLeader reports whether this node may still lack entries that were committed before its start. Its own commit
// index cannot tell, because it ends with its own log. Nor can that of the first append, which the leader may have been
// retrying since this node stopped.
//
// The result must stay out of the node's report: a stalled leader does not resign while followers say that they replay.
func (p *progress) observeLeader(a *assessment, leader string) (catchingUp bool) {
	p.firstCommit.CompareAndSwap(0, a.reports[leader].Commit)
	if a.leading || a.commit == 0 {
		return false
	}
	first := p.firstCommit.Load()
	if first == 0 {
		return leader != "" // its report is on the way
	}
	return a.applied < first
}

// leadersVerdict returns the verdict on a member that the leader has reported in the given term.
func (a *assessment) leadersVerdict(leader, id string, term uint64) verdict {
	if leader == "" {
		return verdict{reason: "no leader is known"}
	}
	report := a.reports[leader]
	reason, listed := report.Members[id]
	if !listed || report.Term != term {
		return verdict{reason: "the leader has not confirmed its progress"}
	}
	return verdict{reason: reason}
}

// judge returns the leader's verdict on a follower.
func (p *progress) judge(in *instance, a *assessment, id raft.ServerID, term uint64) verdict {
	f, keepsUp := p.follower(id, term, in.raft.LastIndex())
	peer := p.cluster.peers.byID(string(id))
	err := in.transport.Replication(id).Err
	report, heard := a.reports[string(id)]
	switch {
	case peer.conn == nil:
		return verdict{reason: "not connected"}
	case !heard:
		return verdict{reason: "silent, or its link drops large packets"}
	case report.Problem != "":
		return verdict{reason: report.Problem}
	case !slices.Contains(report.Hears, p.nodeID):
		return verdict{reason: "does not receive the leader's large packets"}
	case err != nil:
		return verdict{reason: fmt.Sprintf("replication fails: %.200s", err), behind: true}
	case !keepsUp || f.ackedAt.Before(peer.connectedAt): // the latter may be from an earlier process
		return verdict{reason: "has not acknowledged the latest entries", behind: true}
	}
	return verdict{}
}

// findPartitions sets voters aside, the one with the most broken links first, until the rest all reach each other. Any
// majority of the rest can elect a leader and commit.
func (a *assessment) findPartitions(voters members) {
	a.partitioned = make(map[string]string)
	voters = slices.DeleteFunc(voters, func(s raft.Server) bool { return !a.inSync(s.ID) })
	hears := func(from, to raft.Server) bool {
		return slices.Contains(a.reports[string(to.ID)].Hears, string(from.ID))
	}
	for {
		var worst raft.ServerID
		var most members
		for _, s := range voters {
			broken := slices.DeleteFunc(voters.without(string(s.ID)), func(o raft.Server) bool {
				return hears(s, o) && hears(o, s)
			})
			if len(broken) > len(most) {
				worst = s.ID
				most = broken
			}
		}
		if most == nil {
			return
		}
		a.partitioned[string(worst)] = string(most[0].ID)
		voters = voters.without(string(worst))
	}
}

// run publishes this node's report whenever it changes, and passes each assessment to onAssessment.
func (p *progress) run() {
	var replayStart time.Time
	tick := time.Tick(assessInterval)
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.changed:
		case <-tick:
		}
		a := p.assess()
		own := a.reports[p.nodeID]
		previous := *p.report.Swap(&own)
		// These change with every entry, and can wait for the next ping. Followers wait for the first commit index.
		if previous.Commit > 0 {
			previous.Commit = own.Commit
		}
		previous.WriteTime = own.WriteTime
		if !reflect.DeepEqual(own, previous) {
			p.watcher.pingAll()
		}
		switch {
		case own.Replaying && replayStart.IsZero():
			replayStart = time.Now()
			p.log.Info("replaying the log", "applied_index", a.applied, "commit_index", a.commit)
		case !own.Replaying && !replayStart.IsZero():
			p.log.Info("log replayed", "applied_index", a.applied, "took", time.Since(replayStart))
			replayStart = time.Time{}
		}
		p.onAssessment(a)
	}
}

// Check tests this node's disk and its links to the other masters, so that a following Status reflects a fault that
// began a moment ago. It also waits for connected members that are about to be in sync, as after an election. It
// returns after two seconds at the latest.
func (n *Node) Check(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, syncWindow)
	defer cancel()
	for _, p := range n.peers.list() {
		if p.conn != nil {
			n.peers.update(p.addr, func(p *peer) {
				if p.queriedAt.IsZero() {
					p.queriedAt = time.Now()
				}
			})
			n.spawn(func() { p.conn.send(raftnet.WatchMessage{ReportQuery: true}) })
		}
	}
	n.disk.testWrite(ctx)
	if n.store.WriteTime() >= n.cfg.quickWrite() {
		n.disk.testWrite(ctx) // one stall does not make a slow disk
	}
	for !n.progress.settled() {
		if !wait.Sleep(ctx, checkInterval) {
			return
		}
	}
}

// settled reports whether every connected member has sent its report and, if there is a leader, counts.
func (p *progress) settled() bool {
	a := p.assess()
	leader, _ := p.cluster.leader()
	for id := range a.verdicts {
		peer := p.cluster.peers.byID(id)
		if id != p.nodeID && peer.conn == nil {
			continue
		}
		if !peer.queriedAt.IsZero() {
			return false
		}
		counts := a.inSync(raft.ServerID(id)) && a.partitioned[id] == ""
		if leader != "" && !counts {
			return false
		}
	}
	return true
}
