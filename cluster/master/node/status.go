package node

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
)

// Role is the Raft role of a node.
type Role string

// Roles.
const (
	RoleLeader    Role = "LEADER"
	RoleFollower  Role = "FOLLOWER"
	RoleCandidate Role = "CANDIDATE"
	RoleFresh     Role = "FRESH" // has not joined a cluster yet
	RoleRemoved   Role = "REMOVED"
	RoleStopped   Role = "STOPPED" // Raft has shut down
)

// Status is a node's local view of itself and its peers.
type Status struct {
	NodeID, ClusterID, BootID string
	Address                   string
	Role                      Role
	// Leader is the zero value if no leader is known.
	Leader Peer
	// Peers lists every known master, including this one, sorted by address.
	Peers []Peer

	Term uint64
	// CommitIndex is 0 until a leader has sent it. AppliedIndex is the last entry that the state machine has applied.
	CommitIndex, AppliedIndex   uint64
	FirstLogIndex, LastLogIndex uint64
	SnapshotIndex               uint64
	// ProtocolVersion is the version that the cluster uses.
	ProtocolVersion fsm.ProtocolVersion

	// LastContact is the time since a leader last contacted this node. It is 0 on the leader and negative if never.
	LastContact  time.Duration
	Transferring bool
	// Replaying is set while the state machine restores a snapshot or works off a backlog of committed entries, and
	// after a start until the node has caught up with the leader.
	Replaying bool
	// Stalled is set while AlarmCommitStalled is raised.
	Stalled bool
	// Fenced is set if the cluster was recovered or restored without this node. It does not serve even if elected.
	Fenced bool

	DataDir string
	// LogBytes and SnapshotBytes are sizes on disk. DiskFreeBytes is the free space of the file system.
	// They are negative if unknown.
	LogBytes, SnapshotBytes, DiskFreeBytes int64
	// UncoveredBytes is the size of the entries after the last snapshot, accurate to about 1 MiB.
	UncoveredBytes int64

	// RefusedConnections counts the incoming connections from other masters that this process has refused.
	RefusedConnections uint64
	// Alarms are sorted by text.
	Alarms []Alarm
	Digest DigestStatus
}

// Peer describes a master as seen by this node.
type Peer struct {
	// NodeID is empty for a non-member that has never been connected.
	NodeID  string
	Address string
	// BootID changes with every start of the process.
	BootID          string
	WebURL, RESTURL string
	Version         string
	// ProtocolVersion is the highest version that the peer supports, or 0 if it has never been connected.
	ProtocolVersion fsm.ProtocolVersion
	// Member and Voter describe the peer in the latest Raft configuration.
	Member, Voter bool
	// Replaced is set if the peer runs on an old data directory of this cluster, and another member has its address.
	Replaced bool

	// Connected is set while the watch connection is up, and always for this node.
	Connected bool
	// ClosedFor is the time for which every dial has found the port closed, or 0 if the last one did not.
	ClosedFor time.Duration
	// Unwritable is set if the peer cannot write its log, and so cannot acknowledge entries.
	Unwritable bool
	// Problem is one line on why the peer is unreachable, refused or unhealthy. It is empty otherwise.
	Problem string
	// OutOfSync is the reason why a member could not commit the next entry. It is empty if it could.
	OutOfSync string
	// PartitionedFrom is the address of a voter that this one cannot exchange entries with, although both are in sync.
	// The voters for which both fields are empty all reach each other.
	PartitionedFrom string
	// SyncTime is how long a sync of the peer's disk takes, or 0 if unknown. SlowDisk is set if that is too long for
	// a failover that depends on this peer to end in time.
	SyncTime time.Duration
	SlowDisk bool
	// CannotJoin is set if the master at this address belongs to another cluster, or its release is too old.
	CannotJoin error

	// LastContact is the time since the last message from the peer. It is negative if there was none, and 0 for this
	// node.
	LastContact time.Duration
	// MatchIndex is the last entry known to be on the peer's disk, and Lag its distance from the end of the log. Only
	// the leader knows them.
	MatchIndex, Lag uint64
	Details         raftnet.Details
}

// raftStats is the result of Raft.Stats, the only source of some figures.
type raftStats map[string]string

func (s raftStats) uint(key string) uint64 {
	v, _ := strconv.ParseUint(s[key], 10, 64) // Raft formats these with FormatUint
	return v
}

// lastEntry returns the end of the log, or of the snapshot if that is newer.
func (s raftStats) lastEntry() (index, term uint64) {
	if index := s.uint("last_snapshot_index"); index > s.uint("last_log_index") {
		return index, s.uint("last_snapshot_term")
	}
	return s.uint("last_log_index"), s.uint("last_log_term")
}

// Status needs neither a leader nor a quorum. It blocks for at most a second, even if the disk hangs.
func (n *Node) Status() Status {
	r := n.raft()
	progress := n.progress.assess()
	stats := raftStats(r.Stats())
	st := Status{
		NodeID: n.nodeID, ClusterID: n.ClusterID(), BootID: n.bootID, Address: n.cfg.Self, Role: n.role(),
		Term: r.CurrentTerm(), CommitIndex: progress.commit, AppliedIndex: progress.applied,
		Replaying:     progress.reports[n.nodeID].Replaying || progress.catchingUp,
		SnapshotIndex: stats.uint("last_snapshot_index"), ProtocolVersion: n.View().ProtocolVersion(), LastContact: -1,
		Transferring: n.transfers.active.Load(), Fenced: n.admission.isFenced(),
		DataDir: n.cfg.DataDir, RefusedConnections: n.conns.refused.Load(), Digest: n.digests.lastStatus(),
		Alarms: append(n.alarms.list(), n.admission.alarms()...),
	}
	if err := progress.cannotServe; err != nil {
		st.Alarms = append(st.Alarms, Alarm{AlarmCannotServe, n.cfg.Self + " cannot serve: " + err.Error()})
	}
	st.LastLogIndex, _ = stats.lastEntry()
	st.UncoveredBytes = n.store.BytesAfter(st.SnapshotIndex)
	if st.Role == RoleLeader {
		st.LastContact = 0
	} else if t := r.LastContact(); !t.IsZero() {
		st.LastContact = time.Since(t)
	}
	st.Peers = n.peerStatus(progress, st.LastLogIndex)
	st.Leader.NodeID, st.Leader.Address = n.Leader()
	for i, p := range st.Peers {
		report := progress.reports[p.NodeID]
		st.Peers[i].Details = report.Details
		st.Peers[i].SyncTime = syncTime(report.WriteTime)
		st.Peers[i].SlowDisk = report.WriteTime >= n.cfg.quickWrite()
		if p.NodeID != "" && p.NodeID == st.Leader.NodeID {
			st.Leader = p
		}
	}
	n.disk.addUsage(&st)
	n.addReplacementAlarm(&st)
	if slices.ContainsFunc(st.Alarms, func(a Alarm) bool { return a.Code == AlarmRemoved }) {
		st.Role = RoleRemoved
	}
	st.Stalled = slices.ContainsFunc(st.Alarms, func(a Alarm) bool { return a.Code == AlarmCommitStalled })
	slices.SortFunc(st.Alarms, func(a, b Alarm) int { return cmp.Compare(a.Text, b.Text) })
	return st
}

func (n *Node) role() Role {
	switch n.raft().State() {
	case raft.Leader:
		return RoleLeader
	case raft.Candidate:
		return RoleCandidate
	case raft.Shutdown:
		return RoleStopped
	}
	if n.ClusterID() == "" {
		return RoleFresh
	}
	return RoleFollower
}

func peerFromHello(addr string, h raftnet.Hello) Peer {
	return Peer{
		NodeID: h.NodeID, Address: addr, BootID: h.BootID, WebURL: h.WebURL, RESTURL: h.RESTURL, Version: h.Release,
		ProtocolVersion: fsm.ProtocolVersion(h.MaxVersion), Unwritable: h.Disk.Unwritable, LastContact: -1,
	}
}

// peerStatus merges the peer table with the Raft configuration.
func (n *Node) peerStatus(progress *assessment, lastIndex uint64) []Peer {
	local := n.hello()
	self := peerFromHello(n.cfg.Self, local)
	self.Connected = true
	self.LastContact = 0
	peers := []Peer{self}
	for _, p := range n.peers.list() {
		status := peerFromHello(p.addr, p.hello)
		status.Connected = p.conn != nil
		status.Problem = p.problem()
		status.CannotJoin = p.checkJoin(local)
		status.Replaced = n.admission.isReplaced(p)
		if !p.closedSince.IsZero() {
			status.ClosedFor = time.Since(p.closedSince)
		}
		if !p.heardAt.IsZero() {
			status.LastContact = time.Since(p.heardAt)
		}
		peers = append(peers, status)
	}
	members := n.members()
	for _, s := range members {
		id, addr := string(s.ID), n.addressOf(s)
		i := slices.IndexFunc(peers, func(p Peer) bool {
			return p.Address == addr && (p.NodeID == id || p.NodeID == "")
		})
		if i < 0 { // another node has taken the member's address, or it has not been dialed yet
			i = len(peers)
			peers = append(peers, Peer{Address: addr, LastContact: -1})
		}
		p := &peers[i]
		p.NodeID = id
		p.Member = true
		p.Voter = s.Suffrage == raft.Voter
		p.OutOfSync = "joined a moment ago"
		if v, assessed := progress.verdicts[id]; assessed {
			p.OutOfSync = v.reason
		}
		if other := progress.partitioned[id]; other != "" {
			p.PartitionedFrom = n.addressOf(members.find(other))
		}
		if !progress.leading {
			continue
		}
		if ack, ok := n.lease.follower(s.ID); ok {
			if since := n.now() - ack.received; p.LastContact < 0 || since < p.LastContact {
				p.LastContact = since
			}
			p.MatchIndex = ack.match
		} else if id == n.nodeID {
			p.MatchIndex = lastIndex
		}
		p.Lag = lastIndex - min(lastIndex, p.MatchIndex)
	}
	slices.SortFunc(peers, func(a, b Peer) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.NodeID, b.NodeID))
	})
	return peers
}
