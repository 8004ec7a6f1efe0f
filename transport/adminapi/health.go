package adminapi

import (
	"cmp"
	"fmt"
	"slices"
)

// Bodies of /healthz. They differ so that a client can tell a master's port from a worker's.
const (
	HealthzMaster = "ok"
	HealthzWorker = "ok: a worker"
)

// Health is the body of /v1/health and /readyz.
type Health struct {
	// Ready is true for a serving leader that can commit, and for a standby that is in sync with its leader.
	Ready bool `json:"ready"`
	// Reason explains why Ready is false.
	Reason string  `json:"reason"`
	State  string  `json:"state"`
	Role   string  `json:"role"`
	Term   uint64  `json:"term"`
	Leader *Leader `json:"leader"`
	// Voters, Reachable and Tolerance are copied from Quorum.
	Voters    int     `json:"voters"`
	Reachable int     `json:"reachable"`
	Tolerance int     `json:"tolerance"`
	Alarms    []Alarm `json:"alarms"`
}

// HealthOf derives a master's health from its status.
func HealthOf(st Status) Health {
	reason := notReady(st)
	return Health{
		Ready: reason == "", Reason: reason, State: st.State, Role: st.Role, Term: st.Term, Leader: st.Leader,
		Voters: st.Quorum.Voters, Reachable: st.Quorum.Reachable, Tolerance: st.Quorum.Tolerance,
		Alarms: append([]Alarm{}, st.Alarms...),
	}
}

// notReady returns the reason why a master is not ready, or "".
func notReady(st Status) string {
	switch {
	case st.Role == RoleStopped:
		return "this master is stopping"
	case st.ClusterID == "":
		return "this master has not joined a cluster yet; " + NotFormedAdvice
	case st.AlarmText(AlarmRemoved) != "":
		return st.AlarmText(AlarmRemoved)
	case slices.ContainsFunc(st.Quorum.Peers, func(p Peer) bool { return p.Self && !p.Member }):
		return "this master is not a member of the cluster"
	case st.Replaying && st.AppliedIndex >= st.CommitIndex: // a follower's commit index ends with its own log
		return fmt.Sprintf("has not caught up with a leader yet: applied index %d", st.AppliedIndex)
	case st.Replaying:
		return fmt.Sprintf("replaying the log: applied index %d, commit index %d", st.AppliedIndex, st.CommitIndex)
	case st.Serving() && st.Stalled:
		return st.StalledReason()
	case st.Serving():
		return outOfSync(st)
	case st.CannotServe() != "":
		return st.CannotServe()
	case st.Role == RoleLeader:
		return cmp.Or(st.AlarmText(AlarmAwaitingRestore), st.AlarmText(AlarmHandedOver),
			"elected but not serving: the lease has expired, or committed entries are still being applied")
	case st.Leader == nil:
		return fmt.Sprintf("no leader is known: %d of %d voters are reachable, %d are needed",
			st.Quorum.Reachable, st.Quorum.Voters, st.Quorum.Needed)
	case st.Role != RoleFollower:
		return "this master is " + st.Role + ", not a follower"
	}
	for _, p := range st.Quorum.Peers {
		if p.Address == st.Leader.Address && !p.Self && !p.Reachable {
			return "no contact with the leader " + st.Leader.Address
		}
	}
	return outOfSync(st)
}

// CannotServe returns the reason why the master would serve nothing as the leader, with the next step, or "".
func (s Status) CannotServe() string {
	var fallback string
	if s.Fenced { // a master of 0.2.0 raises no alarm for it
		fallback = "fenced: the cluster was recovered or restored without this master; see docs/operations/backup.md"
	}
	return cmp.Or(s.AlarmText(AlarmCannotServe), fallback)
}

// outOfSync returns the reason why the responding master could not commit the next entry, or "".
func outOfSync(st Status) string {
	for _, p := range st.Quorum.Peers {
		if p.Self && p.OutOfSync != "" {
			return "not in sync: " + p.OutOfSync
		}
		if p.Self && !p.Voter { // a rolling update must wait for the promotion
			return st.AlarmText(AlarmReplacementPending)
		}
	}
	return ""
}

// StalledReason returns the text of the commit_stalled alarm, or a generic text if it has not been raised yet.
func (s Status) StalledReason() string {
	return cmp.Or(s.AlarmText(AlarmCommitStalled), "entries are not committed although this leader holds its lease")
}

// AlarmText returns the text of the first alarm with the given code, or "" if none is raised.
func (s Status) AlarmText(code string) string {
	for _, a := range s.Alarms {
		if a.Code == code {
			return a.Text
		}
	}
	return ""
}

// LeaderResponse is the body of /leader and /v1/leader.
type LeaderResponse struct {
	// Node, State, Role and Term describe the responding master.
	Node  string `json:"node"`
	State string `json:"state"`
	Role  string `json:"role"`
	Term  uint64 `json:"term"`
	// IsLeader is true if the responding master is the leader and holds a valid lease.
	IsLeader bool    `json:"is_leader"`
	Leader   *Leader `json:"leader"`
	// LeaderURL is the leader's web URL, or empty if unknown.
	LeaderURL string `json:"leader_url"`
}

// LeaderOf derives a LeaderResponse from a status.
func LeaderOf(st Status) LeaderResponse {
	out := LeaderResponse{
		Node: st.Address, State: st.State, Role: st.Role, Term: st.Term, Leader: st.Leader, IsLeader: st.Serving(),
	}
	if st.Leader != nil {
		out.LeaderURL = st.Leader.WebURL
	}
	return out
}
