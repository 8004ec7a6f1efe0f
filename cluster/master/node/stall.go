package node

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
)

const (
	// minStall is the lower bound of Config.stallTimeout.
	minStall = 3 * time.Second
	// transferFactor times the stall timeout is how long a follower is stuck before the leader transfers leadership.
	transferFactor = 3
)

var errResigned = errors.New("this master leaves leadership to the others because it could not commit or serve")

// stallMonitor acts on replication that makes no progress although heartbeats pass, which Raft does not notice.
//
// A leader that cannot commit resigns. A transfer would fail, because its target needs the whole log. Instead the
// leader stops sending, so that Raft steps down and the followers hold an election, and it does not campaign for one
// stall timeout. If the others cannot elect a leader in that time, it may lead again. It resigns sooner if
// succession finds a voter that would do better. A leader that cannot serve resigns in the same way.
type stallMonitor struct {
	*env
	cluster    *clusterState
	store      *raftstore.Store
	alarms     *alarmSet
	lease      *lease
	progress   *progress
	disk       *diskMonitor
	transfers  *transfers
	succession *succession
	admission  *admission

	resignedTerm atomic.Uint64
	holdUntil    atomic.Int64 // on the boot clock
	// transferred holds the IDs of the followers for which this node has transferred leadership. It does so once until
	// the follower is in sync, or leadership would rotate forever.
	transferred sync.Map

	// The remaining fields are used only by check.
	lastCheck  time.Time
	commit     uint64
	stalled    stopwatch // with pending entries and the same commit index
	suspect    bool      // has resigned, and has not heard a majority since
	stuck      map[raft.ServerID]stopwatch
	transferAt time.Time // of the last attempt
	partition  stopwatch
	outages    outageLog
}

// stopwatch measures for how long a condition has held.
type stopwatch struct{ since time.Time }

func (d *stopwatch) observe(now time.Time, holds bool) time.Duration {
	if !holds || d.since.IsZero() {
		d.since = now
	}
	return now.Sub(d.since)
}

// mayCampaign returns the reason why this node must not start an election, or nil.
func (m *stallMonitor) mayCampaign() error {
	if m.now() < time.Duration(m.holdUntil.Load()) {
		return errResigned
	}
	return m.store.Health()
}

// checkSend fails outgoing Raft requests that would make or keep this node the leader although it cannot commit.
func (m *stallMonitor) checkSend(request any) error {
	switch r := request.(type) {
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
		return m.mayCampaign()
	case *raft.AppendEntriesRequest:
		if r.Term == m.resignedTerm.Load() {
			return errResigned
		}
		return m.store.Hung()
	}
	return nil
}

func (m *stallMonitor) check(a *assessment) {
	now := time.Now()
	if now.Sub(m.lastCheck) > overdueAfter { // this process was paused, which is not the followers' fault
		m.stalled = stopwatch{}
		m.partition = stopwatch{}
		clear(m.stuck)
		clear(m.outages.silent)
	}
	m.lastCheck = now
	voters := m.cluster.members().voters()
	m.checkCommits(now, a, voters)
	if a.cannotServe != nil {
		m.giveWay(a, voters)
	}
	m.checkFollowers(now, a)
	m.outages.check(now, a)
	if m.suspect {
		m.extendHold(a, voters)
	}
}

// giveWay keeps leadership away from this node, which cannot serve, unless no other voter could take it.
//
// After a stall timeout without a leader it campaigns all the same, because it may have the only log that can win. It
// then resigns as soon as another voter has that log.
func (m *stallMonitor) giveWay(a *assessment, voters members) {
	m.throttle.Logger(m.log, "cannot serve").Error("this master cannot serve", "reason", a.cannotServe)
	if !a.leading {
		if leader, _ := m.cluster.leader(); leader != "" {
			m.hold()
		}
		return
	}
	term := a.reports[m.nodeID].Term
	if term == m.resignedTerm.Load() {
		return
	}
	if m.admission.fenceHasCause() {
		return // a voter that is not fenced would compete with the other cluster for the workers
	}
	last := m.cluster.raft().LastIndex()
	for _, s := range voters.without(m.nodeID) {
		if f, _ := m.progress.follower(s.ID, term, last); f.match >= last && a.inSync(s.ID) {
			m.resign(term, "this master cannot serve", a.cannotServe.Error())
			m.succession.appoint(string(s.ID), term)
			return
		}
	}
}

// extendHold keeps a node that has resigned from campaigning while another leads, until it hears a majority again.
// Small entries may still reach it, so it could win the next election, and two such masters of five would take turns.
func (m *stallMonitor) extendHold(a *assessment, voters members) {
	heard := 0
	for _, s := range voters {
		if _, ok := a.reports[string(s.ID)]; ok {
			heard++
		}
	}
	if heard > len(voters)/2 {
		m.suspect = false
		return
	}
	if leader, _ := m.cluster.leader(); leader != "" && leader != m.nodeID {
		m.hold()
	}
}

func (m *stallMonitor) hold() { m.holdUntil.Store(int64(m.now() + m.cfg.stallTimeout())) }

// timeout returns the stall timeout, lengthened on slow disks so that entries that take their usual time are no stall.
func (m *stallMonitor) timeout(a *assessment) time.Duration {
	return max(m.cfg.stallTimeout(), raftstore.StallWrites*a.writeTime)
}

// moving reports whether a follower has received more of the log or of a snapshot within the given time.
func (m *stallMonitor) moving(id raft.ServerID, within time.Duration) bool {
	at := m.cluster.instance.Load().transport.Replication(id).Progress
	return at != 0 && m.now()-at < within
}

// voterTally counts the voters by what they can contribute to a commit.
type voterTally struct {
	unwritable int      // cannot write their log
	able       int      // work, and are heard by some master
	complete   int      // have the whole log
	moving     int      // lack entries, but are receiving them
	problems   []string // one line for each voter that has one
}

// tally examines the voters of a log that ends at last. They are moving if they have received something within the
// given time.
func (m *stallMonitor) tally(a *assessment, voters members, last uint64, within time.Duration) voterTally {
	term := a.reports[m.nodeID].Term
	var t voterTally
	for _, s := range voters {
		id := string(s.ID)
		disk := m.disk.healthOf(s.ID)
		heard := id == m.nodeID || m.lease.inContact(s.ID, m.now()) || a.heardByAny(id)
		if disk.Unwritable {
			t.unwritable++
		} else if heard && a.reports[id].Problem == "" {
			t.able++
		}
		f, _ := m.progress.follower(s.ID, term, last)
		if id == m.nodeID || f.match >= last {
			t.complete++
		} else if m.moving(s.ID, within) {
			t.moving++
		}
		problem := disk.Problem
		if problem == "" {
			problem = a.verdicts[id].reason
		}
		if problem != "" {
			t.problems = append(t.problems, m.cluster.addressOf(s)+": "+problem)
		}
	}
	return t
}

// checkCommits updates AlarmCommitStalled, and resigns unless waiting is the better choice.
func (m *stallMonitor) checkCommits(now time.Time, a *assessment, voters members) {
	timeout := m.timeout(a)
	last := m.cluster.raft().LastIndex()
	waiting := a.leading && last > a.commit && a.commit == m.commit
	stalledFor := m.stalled.observe(now, waiting)
	m.commit = a.commit
	m.checkSuccession(now, a, voters, stalledFor)

	t := m.tally(a, voters, last, timeout)
	var text string
	switch {
	case a.leading && t.unwritable > (len(voters)-1)/2:
		text = fmt.Sprintf("%d of %d voters cannot write", t.unwritable, len(voters))
	case stalledFor >= timeout:
		text = fmt.Sprintf("%d have been waiting for a majority for %v", last-a.commit, stalledFor.Round(time.Second))
	default:
		m.alarms.set(AlarmCommitStalled, "")
		return
	}
	if len(t.problems) > 0 {
		text += " (" + strings.Join(t.problems, "; ") + ")"
	}
	m.alarms.set(AlarmCommitStalled, "entries are not committed: "+text)
	m.throttle.Logger(m.log, "stalled").Error("entries are not committed",
		"last_index", last, "commit_index", a.commit, "detail", text)

	// An election does not help if too few voters work, and it would discard a slow transfer that is under way.
	quorum := len(voters)/2 + 1
	advancing := t.moving > 0 && t.moving+t.complete >= quorum
	electionHelps := len(voters) > 1 && t.able >= quorum && !advancing
	term := a.reports[m.nodeID].Term
	if stalledFor < timeout || !electionHelps || m.resignedTerm.Load() == term {
		return
	}
	m.resign(term, "entries are not committed", text)
}

// checkSuccession resigns before the stall timeout if this leader's disk or its links hold up writes, and another voter
// would do better. stalledFor is how long the commit index has stood still.
//
// A leader that does not serve yet is left alone. It may still be connecting, and so would each of its successors.
func (m *stallMonitor) checkSuccession(now time.Time, a *assessment, voters members, stalledFor time.Duration) {
	term := m.cluster.leaderTerm.Load()
	if !a.leading || term != a.reports[m.nodeID].Term || term == m.resignedTerm.Load() {
		return
	}
	limit := m.cfg.successionTimeout()
	waited := m.store.PendingWrite()
	detail := fmt.Sprintf("a write to its disk has taken %v so far", waited.Round(time.Millisecond))
	if took := m.store.SlowWrite(); took > 0 && waited < limit {
		waited = limit
		detail = fmt.Sprintf("its disk is slow: each write takes %v", took.Round(time.Millisecond))
	}
	if stalledFor > waited {
		t := m.tally(a, voters, m.cluster.raft().LastIndex(), min(stalledFor, limit))
		if t.moving+t.complete <= len(voters)/2 {
			waited = stalledFor
			detail = fmt.Sprintf("entries have not reached a majority for %v", waited.Round(time.Millisecond))
		}
	}
	if successor := m.succession.find(now, waited, term); successor != "" {
		m.resign(term, "another master can commit sooner", detail)
		m.succession.appoint(successor, term)
	}
}

// resign ends this node's lease and its requests for the rest of the term.
func (m *stallMonitor) resign(term uint64, reason, detail string) {
	m.hold()
	m.resignedTerm.Store(term)
	m.suspect = true
	m.log.Warn("giving up leadership", "reason", reason, "detail", detail)
	m.cluster.emit(EventStalled, m.cfg.Self, "gives up leadership: "+reason+": "+detail)
}

// checkFollowers updates the leader's alarms about followers that respond but do not count. If a follower lacks entries
// for no known reason, the cause may be this leader's log or its replication, so it transfers leadership.
func (m *stallMonitor) checkFollowers(now time.Time, a *assessment) {
	timeout := m.timeout(a)
	var stuck, partitions []string
	members := m.cluster.members()
	for _, s := range members.without(m.nodeID) {
		v := a.verdicts[string(s.ID)]
		recovering := a.reports[string(s.ID)].Replaying || v.behind && m.moving(s.ID, timeout)
		responds := a.leading && m.lease.inContact(s.ID, m.now())
		watch := m.stuck[s.ID]
		stuckFor := watch.observe(now, responds && v.reason != "" && !recovering)
		m.stuck[s.ID] = watch
		if stuckFor >= timeout {
			stuck = append(stuck, m.cluster.addressOf(s)+": "+v.reason)
		}
		if v.reason == "" {
			m.transferred.Delete(s.ID)
		}
		if v.behind && min(stuckFor, now.Sub(m.transferAt)) >= transferFactor*timeout {
			m.transferFor(now, a, s)
		}
		if other := a.partitioned[string(s.ID)]; other != "" {
			partitions = append(partitions, m.cluster.addressOf(s)+" and "+m.cluster.addressOf(members.find(other)))
		}
	}
	if m.partition.observe(now, a.leading && partitions != nil) < timeout {
		partitions = nil
	}
	m.raise(AlarmFollowerStuck, "followers respond but cannot commit entries (%s); check their disks, links and logs",
		stuck)
	m.raise(AlarmLinkBroken, "followers cannot exchange entries (%s), so they could not replace the leader; "+
		"check firewalls and the MTU between them", partitions)
}

// transferFor transfers leadership because of a stuck follower. A transfer that fails is tried again later.
func (m *stallMonitor) transferFor(now time.Time, a *assessment, stuck raft.Server) {
	if _, done := m.transferred.Load(stuck.ID); done {
		return
	}
	to, err := m.transfers.chooseTarget("")
	if err != nil || !a.inSync(to.ID) {
		return
	}
	m.transferAt = now
	m.spawn(func() {
		resume := m.cfg.Quiesce(m.ctx)
		defer resume()
		if m.transfers.abdicate(string(to.ID), "cannot replicate to "+m.cluster.addressOf(stuck)) {
			m.transferred.Store(stuck.ID, true)
		}
	})
}

// raise sets an alarm that lists the items, or clears it if there are none.
func (m *stallMonitor) raise(code AlarmCode, format string, items []string) {
	var text string
	if len(items) > 0 {
		text = fmt.Sprintf(format, strings.Join(items, "; "))
		m.throttle.Logger(m.log, string(code)).Warn("tolerance is reduced", "detail", text)
	}
	m.alarms.set(code, text)
}
