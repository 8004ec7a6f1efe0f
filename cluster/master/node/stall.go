package node

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// minStall is the lower bound of Config.stallTimeout.
	minStall = 3 * time.Second
	// handOverFactor times the stall timeout is how long a follower is stuck before the leader transfers leadership.
	handOverFactor = 3
)

var errResigned = errors.New("this master gave up leadership because it could not commit")

// stallMonitor acts on replication that makes no progress although heartbeats pass, which Raft does not notice.
//
// A leader that cannot commit resigns. A transfer would fail, because its target needs the whole log. Instead the
// leader stops sending, so that Raft steps down and the followers hold an election, and it does not campaign for one
// stall timeout. If the others cannot elect a leader in that time, it may lead again.
type stallMonitor struct {
	n *Node

	resignedTerm atomic.Uint64
	holdUntil    atomic.Int64 // on the boot clock
	// handedOver holds the IDs of the followers for which this node has transferred leadership. It does so once until
	// the follower is in sync, or leadership would rotate forever.
	handedOver sync.Map

	// The remaining fields are used only by check.
	lastCheck  time.Time
	commit     uint64
	stalled    stopwatch // with pending entries and the same commit index
	suspect    bool      // has resigned, and has not heard a majority since
	stuck      map[raft.ServerID]stopwatch
	handOverAt time.Time // of the last attempt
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

func newStallMonitor(n *Node) *stallMonitor {
	outages := outageLog{silent: make(map[raft.ServerID]stopwatch)}
	return &stallMonitor{n: n, stuck: make(map[raft.ServerID]stopwatch), outages: outages}
}

// mayCampaign returns the reason why this node must not start an election, or nil.
func (m *stallMonitor) mayCampaign() error {
	if m.n.now() < time.Duration(m.holdUntil.Load()) {
		return errResigned
	}
	return m.n.store.Health()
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
		return m.n.store.Hung()
	}
	return nil
}

func (m *stallMonitor) check(a *assessment) {
	n, now := m.n, time.Now()
	if now.Sub(m.lastCheck) > overdueAfter { // this process was paused, which is not the followers' fault
		m.stalled, m.partition = stopwatch{}, stopwatch{}
		clear(m.stuck)
		clear(m.outages.silent)
	}
	m.lastCheck = now
	voters := n.members().voters()
	m.checkCommits(now, a, voters)
	m.checkFollowers(now, a)
	m.outages.check(n, now, a)

	// Small entries may still reach a leader that has resigned. It could then win the next election, and two such
	// masters of five would take turns.
	heard := 0
	for _, s := range voters {
		if _, ok := a.reports[string(s.ID)]; ok {
			heard++
		}
	}
	m.suspect = m.suspect && heard <= len(voters)/2
	if leader, _ := n.Leader(); m.suspect && leader != "" && leader != n.nodeID {
		m.hold()
	}
}

func (m *stallMonitor) hold() { m.holdUntil.Store(int64(m.n.now() + m.n.cfg.stallTimeout())) }

// moving reports whether a follower has received more of the log or of a snapshot within the given time.
func (m *stallMonitor) moving(id raft.ServerID, within time.Duration) bool {
	at := m.n.instance.Load().transport.Replication(id).Progress
	return at != 0 && m.n.now()-at < within
}

// checkCommits updates AlarmCommitStalled, and resigns unless waiting is the better choice.
func (m *stallMonitor) checkCommits(now time.Time, a *assessment, voters members) {
	n, timeout := m.n, m.n.cfg.stallTimeout()
	last, term := n.raft().LastIndex(), a.reports[n.nodeID].Term
	stalledFor := m.stalled.observe(now, a.leading && last > a.commit && a.commit == m.commit)
	m.commit = a.commit

	var unwritable, able, moving, complete int
	var problems []string
	for _, s := range voters {
		id, disk := string(s.ID), n.disk.healthOf(s.ID)
		f, _ := n.progress.follower(s.ID, term, last)
		switch {
		case disk.Unwritable:
			unwritable++
		case a.reports[id].Problem == "" && (id == n.nodeID || n.inContact(s.ID) || a.heardByAny(id)):
			able++
		}
		if id == n.nodeID || f.match >= last {
			complete++
		} else if m.moving(s.ID, timeout) {
			moving++
		}
		if problem := cmp.Or(disk.Problem, a.verdicts[id].reason); problem != "" {
			problems = append(problems, n.addressOf(s)+": "+problem)
		}
	}
	var text string
	switch {
	case a.leading && unwritable > (len(voters)-1)/2:
		text = fmt.Sprintf("%d of %d voters cannot write", unwritable, len(voters))
	case stalledFor >= timeout:
		text = fmt.Sprintf("%d have been waiting for a majority for %v", last-a.commit, stalledFor.Round(time.Second))
	default:
		n.alarms.set(AlarmCommitStalled, "")
		return
	}
	if len(problems) > 0 {
		text += " (" + strings.Join(problems, "; ") + ")"
	}
	n.alarms.set(AlarmCommitStalled, "entries are not committed: "+text)
	n.throttle.Logger(n.log, "stalled").Error("entries are not committed",
		"last_index", last, "commit_index", a.commit, "detail", text)

	// An election does not help if too few voters work, and it would discard a slow transfer that is under way.
	quorum := len(voters)/2 + 1
	advancing := moving > 0 && moving+complete >= quorum
	if stalledFor < timeout || able < quorum || advancing || len(voters) == 1 || m.resignedTerm.Load() == term {
		return
	}
	m.hold()
	m.resignedTerm.Store(term)
	m.suspect = true
	n.log.Warn("giving up leadership", "reason", "entries are not committed", "detail", text)
	n.emit(EventStalled, n.cfg.Self, "gives up leadership: entries are not committed: "+text)
}

// checkFollowers updates the leader's alarms about followers that respond but do not count. If a follower lacks entries
// for no known reason, the cause may be this leader's log or its replication, so it transfers leadership.
func (m *stallMonitor) checkFollowers(now time.Time, a *assessment) {
	n, timeout := m.n, m.n.cfg.stallTimeout()
	var stuck, partitions []string
	members := n.members()
	for _, s := range members.without(n.nodeID) {
		v, d := a.verdicts[string(s.ID)], m.stuck[s.ID]
		recovering := a.reports[string(s.ID)].Replaying || v.behind && m.moving(s.ID, timeout)
		stuckFor := d.observe(now, a.leading && v.reason != "" && n.inContact(s.ID) && !recovering)
		m.stuck[s.ID] = d
		if stuckFor >= timeout {
			stuck = append(stuck, n.addressOf(s)+": "+v.reason)
		}
		if v.reason == "" {
			m.handedOver.Delete(s.ID)
		}
		if v.behind && min(stuckFor, now.Sub(m.handOverAt)) >= handOverFactor*timeout {
			m.handOver(now, a, s)
		}
		if other := a.partitioned[string(s.ID)]; other != "" {
			partitions = append(partitions, n.addressOf(s)+" and "+n.addressOf(members.find(other)))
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

// handOver transfers leadership because of a stuck follower. A transfer that fails does not count as a handover.
func (m *stallMonitor) handOver(now time.Time, a *assessment, stuck raft.Server) {
	n := m.n
	to, err := n.transfers.chooseTarget("")
	if _, done := m.handedOver.Load(stuck.ID); done || err != nil || !a.inSync(to.ID) {
		return
	}
	m.handOverAt = now
	n.spawn(func() {
		if n.abdicate(string(to.ID), "cannot replicate to "+n.addressOf(stuck)) {
			m.handedOver.Store(stuck.ID, true)
		}
	})
}

// raise sets an alarm that lists the items, or clears it if there are none.
func (m *stallMonitor) raise(code AlarmCode, format string, items []string) {
	var text string
	if len(items) > 0 {
		text = fmt.Sprintf(format, strings.Join(items, "; "))
		m.n.throttle.Logger(m.n.log, string(code)).Warn("tolerance is reduced", "detail", text)
	}
	m.n.alarms.set(code, text)
}
