package ctl

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

// conflictRetryDelay gives a leader change time to finish. Two masters respond at different moments, so both can report
// leadership without ever leading at once.
const conflictRetryDelay = 300 * time.Millisecond

// optionalTimeout is the delay that OtherStatuses causes if a firewall hides a member from this machine.
const optionalTimeout = 250 * time.Millisecond

// Master is the response of one endpoint to a status request.
type Master = adminapi.Result[adminapi.Status]

// ClusterStatus holds the status of several masters, in endpoint order.
type ClusterStatus []Master

// Status queries the configured endpoints. If none responds, it returns an error as well as the status.
func (e *Env) Status(ctx context.Context) (ClusterStatus, error) {
	return e.settle(ctx, e.Client.Statuses)
}

// CheckedStatus is like Status, but each master first tests its disk and its links.
func (e *Env) CheckedStatus(ctx context.Context) (ClusterStatus, error) {
	return e.settle(ctx, e.Client.CheckedStatuses)
}

// MemberStatus is like Status, but also queries the members that have no configured endpoint. While no configured
// endpoint responds, it uses the members found by earlier calls. A master with several endpoints appears once.
func (e *Env) MemberStatus(ctx context.Context) (ClusterStatus, error) {
	return e.settle(ctx, func(ctx context.Context) []Master {
		s := ClusterStatus(e.Client.Statuses(ctx))
		if s.Best() != nil {
			e.discovered = nil
			for _, p := range s.otherMembers() {
				e.discovered = append(e.discovered, p.WebURL)
			}
		}
		return append(s.distinct(), adminapi.Each(e.discovered, func(endpoint string) (adminapi.Status, error) {
			return e.Client.Status(ctx, endpoint)
		})...)
	})
}

// otherMembers returns the members that have a web UI and are not in s. At least one master must have responded.
func (s ClusterStatus) otherMembers() (others []adminapi.Peer) {
	for _, p := range s.Best().Value.Quorum.Peers {
		known := func(m Master) bool { return m.Endpoint == p.WebURL || m.Value.NodeID == p.NodeID }
		if p.Member && p.WebURL != "" && !slices.ContainsFunc(s, known) {
			others = append(others, p)
		}
	}
	return others
}

// OtherStatuses queries the members that are not in s, for optional details. It sends no token, and omits a member that
// does not respond within optionalTimeout. At least one master in s must have responded.
func (e *Env) OtherStatuses(ctx context.Context, s ClusterStatus) []adminapi.Status {
	up := slices.DeleteFunc(s.otherMembers(), func(p adminapi.Peer) bool { return !p.Reachable })
	client := &adminapi.Client{Timeout: min(e.Timeout, optionalTimeout), HTTP: e.Client.HTTP}
	for _, p := range up {
		client.Endpoints = append(client.Endpoints, p.WebURL)
	}
	var statuses []adminapi.Status
	for i, m := range client.Statuses(ctx) {
		if m.Err == nil && m.Value.NodeID == up[i].NodeID { // from here, the URL may lead to another master
			statuses = append(statuses, m.Value)
		}
	}
	return statuses
}

// distinct returns s without the repeated responses of one process.
func (s ClusterStatus) distinct() (out ClusterStatus) {
	for _, m := range s {
		same := func(o Master) bool { return o.Value.NodeID == m.Value.NodeID && o.Value.BootID == m.Value.BootID }
		if m.Err != nil || !slices.ContainsFunc(out, same) {
			out = append(out, m)
		}
	}
	return out
}

// settle repeats the query once if its result shows a conflict.
func (e *Env) settle(ctx context.Context, query func(context.Context) []Master) (ClusterStatus, error) {
	s := ClusterStatus(query(ctx))
	if s.Conflict() != nil && wait.Sleep(ctx, conflictRetryDelay) {
		s = query(ctx)
	}
	e.indirect = s.indirectEndpoints(len(e.Client.Endpoints))
	return s, UnreachableError(e, s)
}

// Endpoints returns the queried endpoints.
func (s ClusterStatus) Endpoints() []string {
	var endpoints []string
	for _, m := range s {
		endpoints = append(endpoints, m.Endpoint)
	}
	return endpoints
}

// Statuses returns the statuses of the masters that responded. The result is never nil.
func (s ClusterStatus) Statuses() []adminapi.Status {
	out := []adminapi.Status{}
	for _, m := range s {
		if m.Err == nil {
			out = append(out, m.Value)
		}
	}
	return out
}

// Best returns the master with the most recent state: the leader, or else the one that has applied the most entries. It
// returns nil if no master responded.
func (s ClusterStatus) Best() *Master {
	if leader := adminapi.LeaderAmong(s); leader != nil {
		return leader
	}
	var best *Master
	for _, m := range s {
		if m.Err == nil && (best == nil || knowsMore(m.Value, best.Value)) {
			best = &m
		}
	}
	return best
}

// knowsMore reports whether a is the better source. A master that has loaded its state beats all that have not.
func knowsMore(a, b adminapi.Status) bool {
	if a.StateKnown() != b.StateKnown() {
		return a.StateKnown()
	}
	if !a.StateKnown() {
		return newestMembersFirst(a, b) < 0
	}
	return a.AppliedIndex > b.AppliedIndex
}

// newestMembersFirst orders masters by the length of their logs, in which the changes of membership are recorded.
func newestMembersFirst(a, b adminapi.Status) int { return cmp.Compare(b.LastLogIndex, a.LastLogIndex) }

// Conflict returns an error if the masters belong to different clusters or more than one holds a lease. An ALIVE master
// without a lease does not count: one with a hung disk cannot step down even long after it was replaced.
func (s ClusterStatus) Conflict() error {
	var clusters, members, leaders []string
	for _, m := range s {
		st := m.Value
		if m.Err == nil && st.ClusterID != "" {
			clusters = append(clusters, st.ClusterID)
			members = append(members, fmt.Sprintf("%s (%s) is in %s", st.Address, m.Endpoint, st.ClusterID))
		}
		if m.Err == nil && st.Serving() {
			leaders = append(leaders, fmt.Sprintf("%s (term %d)", st.Address, st.Term))
		}
	}
	if len(Distinct(clusters)) > 1 {
		return ExitUnhealthy.Errorf("the masters belong to different clusters: %s\n"+
			"next: pass the --endpoints of one cluster, or %s", List(members), adminapi.OtherClusterAdvice)
	}
	leaders = Distinct(leaders)
	if len(leaders) > 1 {
		return ExitUnhealthy.Errorf("more than one master is ALIVE: %s\n"+
			"next: retry; if this persists, keep all logs and data directories and stop the master with the lower term",
			List(leaders))
	}
	return nil
}

// Problem returns the first line of the message of Conflict, or "".
func (s ClusterStatus) Problem() string { return FirstLine(NewFailure(s.Conflict()).Error) }

// FirstLine returns text up to its first line break.
func FirstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// Alarms returns each distinct alarm once, prefixed by the masters that report it.
func (s ClusterStatus) Alarms() []string {
	masters := map[string][]string{}
	for _, st := range s.Statuses() {
		for _, a := range st.Alarms {
			masters[a.Text] = append(masters[a.Text], st.Address)
		}
	}
	var alarms []string
	for _, text := range slices.Sorted(maps.Keys(masters)) {
		alarms = append(alarms, List(Distinct(masters[text]))+": "+text)
	}
	return alarms
}

// CheckHealth returns the most important problem of the cluster, or nil. It determines the exit code of "status".
func (e *Env) CheckHealth(ctx context.Context, s ClusterStatus) error {
	if err := s.Conflict(); err != nil {
		return err
	}
	if _, err := e.FindLeader(ctx, s); err != nil {
		return err
	}
	if err := PartialError(e, s); err != nil {
		return err
	}
	for _, st := range s.Statuses() {
		if st.Quorum.Tolerance < 0 {
			return ExitUnhealthy.Errorf("%s has no writable quorum: %s", st.Address, st.Quorum.Text())
		}
		if len(st.Alarms) > 0 {
			return ExitUnhealthy.Errorf("%s has an alarm: %s", st.Address, st.Alarms[0].Text)
		}
	}
	if summary := adminapi.Summarize(s.Best().Value); summary.Level != adminapi.LevelOK {
		return ExitUnhealthy.Errorf("%s", summary.Text)
	}
	return nil
}

// Summary returns the console's health line, as the most up-to-date master sees it. If that master sees no fault, it
// describes problem, the error of the command, so that the verdict agrees with the exit code.
func (s ClusterStatus) Summary(problem error) (summary adminapi.Summary) {
	if best := s.Best(); best != nil {
		summary = adminapi.Summarize(best.Value)
	}
	seesNoFault := summary.Level == "" || summary.Level == adminapi.LevelOK
	if problem != nil && seesNoFault {
		return adminapi.Summary{Level: adminapi.LevelWarn, Verdict: "Unhealthy", Text: FirstLine(problem.Error())}
	}
	return summary
}
