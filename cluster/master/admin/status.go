package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// contactWindow is how recently a peer must have responded to count as reachable while its watch connection is down.
const contactWindow = 2 * time.Second

// Status implements masterui.State.
func (b *Backend) Status() adminapi.Status { return b.status(b.reading()) }

func (b *Backend) status(r *reading) adminapi.Status {
	st := b.statusWithoutAttention(r)
	if st.StateKnown() {
		st.Attention = slices.Clone(r.attention())
	}
	return st
}

func (b *Backend) statusWithoutAttention(r *reading) adminapi.Status {
	st := b.Brief()
	view := b.view()
	st.StateIndex = view.Index()
	st.StateDigest = view.Digest().String()
	st.Counts = counts(view.Totals())
	st.Refusals = b.cfg.Refusals.Recent(b.cfg.Now())
	st.LeaderChanges = []adminapi.LeaderChange{}
	for _, record := range view.LeaderHistory() {
		st.LeaderChanges = append(st.LeaderChanges, adminapi.LeaderChange{
			Term: record.Term, Index: record.Index, NodeID: record.NodeID, Address: peerByID(st, record.NodeID).Address,
			TimeMillis: record.AtMillis, Reason: record.Reason, LeaderlessMillis: record.LeaderlessMillis,
		})
	}
	if !st.Serving() {
		return st
	}
	// Drills and migrations time the end of a takeover, so a reading is trusted only once it is over.
	complete := r.alive && r.term == st.Term && takeover(st.Term, r.local()) == nil
	if !complete {
		st.Takeover = takeover(st.Term, b.readLocal())
	}
	return st
}

// Check implements masterui.State.
func (b *Backend) Check(ctx context.Context) { b.cfg.Node.Check(ctx) }

// Brief implements masterui.State. It is the one place where node.Status is converted to adminapi.Status.
func (b *Backend) Brief() adminapi.Status {
	// The role alone is not enough: a deposed leader may not have noticed, and cannot step down while its disk hangs.
	confirmed := b.cfg.Alive() && b.cfg.Node.ConfirmLeadership()
	ns := b.cfg.Node.Status()
	st := b.cfg.Static
	st.NodeID = ns.NodeID
	st.BootID = ns.BootID
	st.Address = ns.Address
	st.ClusterID = ns.ClusterID
	st.Role = strings.ToLower(string(ns.Role))
	st.Term = ns.Term
	st.Stalled = ns.Stalled
	st.Fenced = ns.Fenced
	st.Transferring = ns.Transferring
	st.CommitIndex = ns.CommitIndex
	st.AppliedIndex = ns.AppliedIndex
	st.Replaying = ns.Replaying
	st.LastLogIndex = ns.LastLogIndex
	st.SnapshotIndex = ns.SnapshotIndex
	st.DataDir = ns.DataDir
	st.DiskFreeBytes = ns.DiskFreeBytes
	st.LogBytes = ns.LogBytes
	st.SnapshotBytes = ns.SnapshotBytes
	st.UncoveredBytes = ns.UncoveredBytes
	if ns.FirstLogIndex > 0 && ns.FirstLogIndex <= ns.LastLogIndex {
		st.LogEntries = ns.LastLogIndex - ns.FirstLogIndex + 1
	}
	st.ProtocolVersion = int(ns.ProtocolVersion)
	st.NowMillis = b.cfg.Now().UnixMilli()
	st.Notes = b.cfg.Notes()
	st.WeakSecret = b.cfg.WeakSecret
	for _, a := range ns.Alarms {
		st.Alarms = append(st.Alarms, adminapi.Alarm{Code: string(a.Code), Text: a.Text})
	}
	st.Alarms = append(st.Alarms, b.cfg.Alarms()...)
	if budget := b.view().LargestBudget(); budget.Crowded() {
		st.Alarms = append(st.Alarms, adminapi.Alarm{
			Code: adminapi.AlarmStateBudget, Text: "the memory budget is running out: " + budget.String(),
		})
	}
	if l := b.deadlock.Load(); l != nil {
		st.Alarms = append(st.Alarms, adminapi.Alarm{
			Code: adminapi.AlarmDriversHoldCluster, Text: l.text + ". " + l.next,
		})
	}
	if n := b.workersTaken.Load(); n > 0 {
		st.Alarms = append(st.Alarms, adminapi.Alarm{
			Code: adminapi.AlarmWorkersTaken,
			Text: fmt.Sprintf("most workers (%d) stopped sending heartbeats but still respond; if their "+
				"spark.worker.timeout is longer than the masters', give the masters the same value; otherwise "+
				"another cluster may have taken them: find its master in a worker's log, and stop the cluster that "+
				"should not run", n),
		})
	}
	if alarm := b.deviceAlarm.Load(); alarm != nil {
		st.Alarms = append(st.Alarms, *alarm)
	}
	if st.StateKnown() {
		st.WorkerOutage = workerOutage(b.view())
	}
	st.Quorum = quorum(ns)
	if l := ns.Leader; l.NodeID != "" {
		st.Leader = &adminapi.Leader{NodeID: l.NodeID, Address: l.Address, WebURL: l.WebURL}
	}
	st.LeaseValid = confirmed && ns.Role == node.RoleLeader
	st.State = adminapi.StateStandby
	if st.LeaseValid {
		st.State = adminapi.StateAlive
	}
	return st
}

// Quorum returns the Quorum of Brief. Unlike Brief, it never waits for other masters.
func (b *Backend) Quorum() adminapi.Quorum { return quorum(b.cfg.Node.Status()) }

func quorum(ns node.Status) adminapi.Quorum {
	q := adminapi.Quorum{Peers: []adminapi.Peer{}}
	for _, p := range ns.Peers {
		q.Peers = append(q.Peers, peerStatus(p, ns))
	}
	counted := 0
	for _, p := range q.Peers {
		if !p.Voter {
			continue
		}
		if p.Counts() {
			counted++
		}
		q.Voters++
		if p.Reachable {
			q.Reachable++
			if !p.Unwritable {
				q.Writable++
			}
		}
	}
	q.Needed = q.Voters/2 + 1
	// Voters that are not in sync, as during an election, leave no tolerance. They are missing for a quorum only if
	// they are down, cannot write or hold up commits.
	q.Tolerance = counted - q.Needed
	if !ns.Stalled {
		q.Tolerance = max(q.Tolerance, min(0, q.Writable-q.Needed))
	}
	return q
}

func peerStatus(p node.Peer, ns node.Status) adminapi.Peer {
	out := adminapi.Peer{
		NodeID: p.NodeID, Address: p.Address, WebURL: p.WebURL, RESTURL: p.RESTURL, Member: p.Member, Voter: p.Voter,
		Version: p.Version, ProtocolVersion: int(p.ProtocolVersion), Problem: p.Problem, Unwritable: p.Unwritable,
		OutOfSync: p.OutOfSync, PartitionedFrom: p.PartitionedFrom, PeerDetails: adminapi.PeerDetails(p.Details),
		SyncMillis: p.SyncTime.Milliseconds(), SlowDisk: p.SlowDisk, Replaced: p.Replaced,
		Self:              p.NodeID == ns.NodeID && p.Address == ns.Address,
		LastContactMillis: adminapi.Unknown, Lag: adminapi.Unknown,
	}
	contact := p.LastContact
	heardAsLeader := p.Address == ns.Leader.Address && ns.LastContact >= 0
	switch {
	case out.Self:
		contact = 0
	case heardAsLeader && (contact < 0 || ns.LastContact < contact):
		contact = ns.LastContact
	}
	if contact >= 0 {
		out.LastContactMillis = contact.Milliseconds()
	}
	window := contactWindow
	if p.ClosedFor > 0 && !p.Connected {
		// The process has exited, unless it still responds behind a firewall that rejects new connections. The window
		// is halved because its last message may be read after its port was found closed.
		window = min(window, p.ClosedFor/2)
	}
	recent := contact >= 0 && contact < window
	replaced := slices.ContainsFunc(ns.Peers, func(o node.Peer) bool {
		return o.Address == p.Address && o.NodeID != p.NodeID && o.Connected
	})
	out.Reachable = p.Connected || recent && !replaced

	out.Role = peerRole(out, ns)
	// Only the leader knows what each peer has acknowledged.
	if ns.Role == node.RoleLeader && (out.Self || p.MatchIndex > 0) {
		out.Lag = int64(p.Lag)
	}
	return out
}

func peerRole(p adminapi.Peer, ns node.Status) string {
	switch {
	case p.Self:
		return strings.ToLower(string(ns.Role))
	case ns.Leader.NodeID == "":
		return adminapi.RoleUnknown
	case p.NodeID == ns.Leader.NodeID:
		return adminapi.RoleLeader
	case p.Member && p.Reachable:
		return adminapi.RoleFollower
	}
	return adminapi.RoleUnknown
}

// peerByID returns the peer with the given node ID, or the zero value.
func peerByID(st adminapi.Status, nodeID string) adminapi.Peer {
	var found adminapi.Peer
	for _, p := range st.Quorum.Peers {
		if p.NodeID == nodeID && !found.Member {
			found = p
		}
	}
	return found
}

// takeover returns the progress of a takeover, or nil if it is complete.
func takeover(term uint64, local leader.Status) *adminapi.Takeover {
	t := &adminapi.Takeover{Term: term, StartedMillis: local.ElectedAt.UnixMilli()}
	for _, a := range local.Awaited {
		if a.Dead {
			continue // a DEAD worker is notified too, but the takeover does not wait for it
		}
		t.Awaited = append(t.Awaited, adminapi.Awaited{
			Kind: a.Kind, ID: a.ID, Address: a.Address, DeadlineMillis: a.Deadline.UnixMilli(), Attempts: a.Attempts,
		})
		t.DeadlineMillis = max(t.DeadlineMillis, a.Deadline.UnixMilli())
	}
	if len(t.Awaited) == 0 {
		return nil
	}
	return t
}

func counts(t fsm.Totals) adminapi.Counts {
	const completed = "COMPLETED" // all final states together
	return adminapi.Counts{
		WorkersByState: map[string]int{
			"ALIVE": t.Workers.Alive, "DEAD": t.Workers.Dead, "DECOMMISSIONED": t.Workers.Decommissioned,
		},
		AppsByState: map[string]int{"WAITING": t.AppsWaiting, "RUNNING": t.AppsRunning, completed: t.AppsCompleted},
		DriversByState: map[string]int{
			"SUBMITTED": t.DriversWaiting, "RUNNING": t.DriversRunning, completed: t.DriversCompleted,
		},
		WaitingDrivers:  t.DriversWaiting,
		Executors:       t.ExecutorsLaunching + t.ExecutorsRunning + t.ExecutorsDecommissioned + t.ExecutorsParked,
		ParkedExecutors: t.ExecutorsParked,
		Cores:           t.Cores, CoresUsed: t.CoresUsed, CoresOvercommitted: t.CoresOvercommitted,
		MemoryMB: t.MemoryMB, MemoryUsedMB: t.MemoryUsedMB,
	}
}
