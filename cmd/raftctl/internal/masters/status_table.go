package masters

import (
	"cmp"
	"fmt"
	"slices"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

// To add a field to "raftctl status":
//
//  1. Add it to adminapi.Status (transport/adminapi/status.go). That alone puts it in the JSON output.
//  2. Fill it in where cluster/master/admin builds the Status.
//  3. Add a column to raftTable or storageTable for a value per master, or a row to summaryTable.

// statusTable prints the text output of "status". At least one master of s must have responded. others only
// complete the rows of their masters.
func statusTable(t *ctl.Table, s ctl.ClusterStatus, others []adminapi.Status, problem error, verbose bool) {
	best := s.Best().Value
	verdict(t, statusSummary(s, problem))
	for _, alarm := range s.Alarms() {
		t.Linef("ALARM %s", alarm)
	}
	for _, text := range attention(s) {
		t.Linef("Needs attention: %s", text)
	}
	timeoutWarning(t, s.Statuses())
	statuses := append(s.Statuses(), others...)
	raftTable(t, statuses)
	otherMemberRows(t, best, statuses, problem)
	if verbose {
		storageTable(t, statuses)
	}
	t.Row()
	for _, f := range ctl.Failures(s) {
		t.Field("Unreachable", "%s: %s", f.Endpoint, f.Error)
	}
	summaryTable(t, best, verbose)
	refusalRows(t, s.Statuses())
	t.Notef("answered by %s (%s)", best.Address, best.State)
}

// verdict prints the first lines of "status" and "health".
func verdict(t *ctl.Table, s adminapi.Summary) {
	t.Linef("%s", s.String())
	if s.Next != "" {
		t.Linef("To do: %s", s.Next)
	}
}

func raftTable(t *ctl.Table, statuses []adminapi.Status) {
	t.Row()
	t.Row("MASTER", "STATE", "ROLE", "TERM", "COMMIT", "APPLIED", "UPTIME", "VERSION")
	for _, st := range statuses {
		state := st.State
		if st.Replaying {
			state = "REPLAYING"
		}
		commit := ""
		if st.CommitIndex > 0 {
			commit = fmt.Sprint(st.CommitIndex)
		}
		uptime := ctl.Since(st.StartedMillis, st.NowMillis)
		t.Row(st.Address, state, st.Role, st.Term, commit, st.AppliedIndex, uptime, st.Version)
	}
}

// otherMemberRows continues raftTable with the members that were not queried or did not respond, as the most up-to-date
// master sees them.
func otherMemberRows(t *ctl.Table, best adminapi.Status, statuses []adminapi.Status, problem error) {
	for _, p := range best.Quorum.Peers {
		listed := func(st adminapi.Status) bool { return st.NodeID == p.NodeID || st.Address == p.Address }
		if p.Member && !slices.ContainsFunc(statuses, listed) {
			t.Row(p.Address, peerState(p, problem), p.Role, "", "", "", "", p.Version)
		}
	}
}

// peerState derives the state of a master from what another knows of it, or returns "". problem is the result of
// CheckHealth, which has asked the leader whether it serves.
func peerState(p adminapi.Peer, problem error) string {
	switch {
	case !p.Reachable:
		return "UNREACHABLE"
	case ctl.CodeOf(problem) == ctl.ExitNoLeader:
		return ""
	case p.Role == adminapi.RoleLeader:
		return adminapi.StateAlive
	}
	return adminapi.StateStandby
}

func storageTable(t *ctl.Table, statuses []adminapi.Status) {
	t.Row()
	t.Row("MASTER", "LAST INDEX", "LOG ENTRIES", "LOG", "SINCE SNAPSHOT", "SNAPSHOTS", "FREE", "DATA DIRECTORY")
	for _, st := range statuses {
		t.Row(st.Address, st.LastLogIndex, st.LogEntries, ctl.Bytes(st.LogBytes), ctl.Bytes(st.UncoveredBytes),
			ctl.Bytes(st.SnapshotBytes), ctl.Bytes(st.DiskFreeBytes), st.DataDir)
	}
}

// summaryTable prints the cluster-wide values as the most up-to-date master reports them.
func summaryTable(t *ctl.Table, st adminapi.Status, verbose bool) {
	leader := st.Leader
	if leader == nil {
		leader = &adminapi.Leader{Address: "none"}
	}
	t.Field("Cluster", "%s  id %s", st.ClusterURL, st.ClusterID)
	t.Field("Leader", "%s  %s", leader.Address, leader.WebURL)
	t.Row("Quorum", st.Quorum.Text())
	if st.StateKnown() {
		stateRows(t, st, verbose)
	} else {
		t.Field("State", "not loaded yet by %s", st.Address)
	}
	if verbose {
		for _, note := range st.Notes {
			t.Row("Security", note)
		}
	} else if len(st.Notes) > 0 {
		t.Field("Security", "%s; see raftctl status --verbose or raftctl security check",
			ctl.Count(len(st.Notes), "warning"))
	}
}

// stateRows continues summaryTable with the values that come from the replicated state.
func stateRows(t *ctl.Table, st adminapi.Status, verbose bool) {
	if upgrade := pendingUpgrade(st); verbose || upgrade != "" {
		t.Row("Protocol", ctl.Notes(fmt.Sprint("version ", st.ProtocolVersion), upgrade))
	}
	c := st.Counts
	t.Row("Workers", ctl.Tally(c.WorkersByState))
	t.Row("Applications", ctl.Tally(c.AppsByState))
	t.Row("Drivers", ctl.Tally(c.DriversByState))
	if c.ParkedExecutors > 0 {
		t.Field("Executors", "%d (%d parked)", c.Executors, c.ParkedExecutors)
	} else {
		t.Row("Executors", c.Executors)
	}
	if c.CoresOvercommitted > 0 {
		t.Field("Cores", "%d of %d booked, and %d overcommitted", c.CoresUsed, c.Cores, c.CoresOvercommitted)
	} else {
		t.Field("Cores", "%d of %d booked", c.CoresUsed, c.Cores)
	}
	t.Field("Memory", "%s of %s booked", ctl.Memory(c.MemoryUsedMB), ctl.Memory(c.MemoryMB))
	if takeover := st.Takeover; takeover != nil {
		t.Field("Takeover", "term %d, waiting for %s", takeover.Term, ctl.Count(len(takeover.Awaited), "peer"))
		for _, p := range takeover.Awaited {
			t.Field("  waiting for", "%s %s at %s for another %s (%s)", p.Kind, p.ID, p.Address,
				ctl.Since(st.NowMillis, p.DeadlineMillis), ctl.Count(p.Attempts, "attempt"))
		}
	}
}

// pendingUpgrade returns the next step of an upgrade to a higher protocol version, or "" if there is none.
func pendingUpgrade(st adminapi.Status) string {
	highest := st.ProtocolVersion
	for _, p := range st.Quorum.Peers {
		if p.Member {
			highest = max(highest, p.ProtocolVersion)
		}
	}
	if highest == st.ProtocolVersion {
		return ""
	}
	var outdated, down []string
	for _, p := range st.Quorum.Peers {
		if !p.Member {
			continue
		}
		if p.ProtocolVersion == highest {
			if !p.Reachable {
				down = append(down, p.Address)
			}
			continue
		}
		release := p.Version
		if release == "" {
			release = "unknown"
		}
		outdated = append(outdated, fmt.Sprintf("%s (release %s)", p.Address, release))
	}
	if len(outdated) > 0 {
		return fmt.Sprintf("version %d requires upgrading %s", highest, ctl.List(outdated))
	}
	if len(down) > 0 {
		return fmt.Sprintf("version %d requires starting %s", highest, ctl.List(down))
	}
	return fmt.Sprintf("all masters support version %d; they can be rolled back until you run raftctl upgrade finalize",
		highest)
}

// timeoutWarning reports masters with different failover timeouts. That is safe, but the shortest among the voters
// limits every leader's lease, so a longer one does not have its intended effect.
func timeoutWarning(t *ctl.Table, statuses []adminapi.Status) {
	differs := func(st adminapi.Status) bool { return st.FailoverMillis != statuses[0].FailoverMillis }
	if !slices.ContainsFunc(statuses, differs) {
		return
	}
	var timeouts []string
	for _, st := range statuses {
		timeouts = append(timeouts, st.Address+" has "+ctl.Duration(st.FailoverMillis))
	}
	t.Notef("WARNING: failover timeouts differ: %s; use the same --failover-timeout everywhere", ctl.List(timeouts))
}

// refusalRows prints the latest refusals. Peers contact all masters, so equal ones are shown once.
func refusalRows(t *ctl.Table, statuses []adminapi.Status) {
	const maxRows = 5
	var all []adminapi.Refusal
	for _, st := range statuses {
		all = append(all, st.Refusals...)
	}
	slices.SortStableFunc(all, func(a, b adminapi.Refusal) int { return cmp.Compare(b.LastMillis, a.LastMillis) })
	shown := map[string]bool{}
	for _, r := range all {
		key := r.Source + ": " + r.Reason
		if !shown[key] && len(shown) < maxRows {
			t.Field("Refused", "%s (%s, last %s ago)", key, ctl.Count(r.Count, "time"),
				ctl.Since(r.LastMillis, statuses[0].NowMillis))
		}
		shown[key] = true
	}
	if more := len(shown) - maxRows; more > 0 {
		t.Field("Refused", "%d more; see raftctl events", more)
	}
}
