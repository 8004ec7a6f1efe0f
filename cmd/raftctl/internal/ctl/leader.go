package ctl

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/wait"
)

// A leader that the standbys report but that does not serve yet has usually just been elected, so it is polled briefly.
const (
	leaderAttempts   = 10
	leaderRetryDelay = 100 * time.Millisecond
)

// Leader returns the serving leader. It fails if the endpoints disagree about the cluster or its leader.
func (e *Env) Leader(ctx context.Context) (*Master, error) {
	s, err := e.Status(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.Conflict(); err != nil {
		return nil, err
	}
	return e.FindLeader(ctx, s)
}

// FindLeader returns the serving leader among s, or the one that s points to. Unlike adminapi.Client.FindLeader it
// waits for a newly elected leader, and its error diagnoses the cluster.
func (e *Env) FindLeader(ctx context.Context, s ClusterStatus) (*Master, error) {
	if leader := adminapi.LeaderAmong(s); leader != nil {
		return s.Find(leader.Value.NodeID), nil
	}
	if err := UnreachableError(e, s); err != nil {
		return nil, err
	}
	reported := s.ReportedLeader()
	summary := "the cluster has no leader"
	for try := 0; reported != nil && reported.WebURL != "" && try < leaderAttempts; try++ {
		st, err := e.Client.Status(ctx, reported.WebURL)
		if err != nil {
			return nil, e.unreachableLeaderError(s, reported, err)
		}
		if st.Serving() {
			return &Master{Endpoint: reported.WebURL, Value: st}, nil
		}
		reported = st.Leader
		if reported != nil {
			summary = "the cluster has a Raft leader, but no ALIVE master"
		}
		if !wait.Sleep(ctx, leaderRetryDelay) {
			return nil, ctx.Err()
		}
	}
	return nil, s.noLeaderError(summary, s.noLeaderHint())
}

// unreachableLeaderError explains why the leader that s reports did not respond. It has just failed, or its URL does
// not work from here, as when using a tunnel.
func (e *Env) unreachableLeaderError(s ClusterStatus, leader *adminapi.Leader, err error) error {
	problem := fmt.Sprintf("the leader %s is unreachable at %s: %s", leader.Address, leader.WebURL, Reason(err))
	if hint := e.Hint(err); hint != "" {
		return s.noLeaderError(problem, hint)
	}
	hint := "retry in a few seconds if the leader has just failed"
	if !slices.Contains(s.Endpoints(), leader.WebURL) {
		hint = "add a reachable URL of the leader to --endpoints, or " + hint
	}
	return s.noLeaderError(problem, hint)
}

// Find returns the master with the given node ID, or nil. It prefers a loopback endpoint, because a master without a
// token accepts changes only from its own machine.
func (s ClusterStatus) Find(nodeID string) (found *Master) {
	for _, m := range s {
		if m.Err != nil || m.Value.NodeID != nodeID {
			continue
		}
		if u, err := url.Parse(m.Endpoint); err == nil && hosts.Loopback(u.Hostname()) {
			return &m
		}
		if found == nil {
			found = &m
		}
	}
	return found
}

// ReportedLeader returns the leader according to the master with the highest term that knows one, or nil.
func (s ClusterStatus) ReportedLeader() (leader *adminapi.Leader) {
	var term uint64
	for _, st := range s.Statuses() {
		if st.Leader != nil && (leader == nil || st.Term > term) {
			leader = st.Leader
			term = st.Term
		}
	}
	return leader
}

func (s ClusterStatus) voters() (addresses []string) {
	for _, st := range s.Statuses() {
		for _, p := range st.Quorum.Peers {
			if p.Voter {
				addresses = append(addresses, p.Address)
			}
		}
	}
	return Distinct(addresses)
}

// isMember reports whether a master is in its own list of members.
func isMember(st adminapi.Status) bool {
	return slices.ContainsFunc(st.Quorum.Peers, func(p adminapi.Peer) bool { return p.Member && p.NodeID == st.NodeID })
}

func (s ClusterStatus) noLeaderError(problem, hint string) error {
	var responded, failed []string
	for _, st := range s.Statuses() {
		details := fmt.Sprintf("%s, term %d", st.Role, st.Term)
		if !isMember(st) {
			details += ", not a member"
		}
		responded = append(responded, st.Address+" ("+details+")")
	}
	for _, r := range Failures(s) {
		failed = append(failed, r.Endpoint+" ("+r.Error+")")
	}
	return ExitNoLeader.Errorf("%s\n  voters:       %s\n  responded:    %s\n  unreachable:  %s\nnext: %s",
		problem, List(s.voters()), List(responded), List(failed), hint)
}

// noLeaderHint uses each master's view of its peers, so a single endpoint is enough to distinguish an election from a
// lost quorum.
func (s ClusterStatus) noLeaderHint() string {
	members := 0
	hasQuorum := false
	removal := "" // the alarm of a master whose own configuration is outdated
	statuses := s.Statuses()
	slices.SortStableFunc(statuses, newestMembersFirst)
	for _, st := range statuses {
		if st.Leader != nil && st.AlarmText(adminapi.AlarmAwaitingRestore) != "" { // a restore needs a Raft leader
			return "the masters were started with --await-restore; run raftctl migrate or snapshot restore"
		}
		if st.AlarmText(adminapi.AlarmHandedOver) != "" {
			return "the cluster was handed over to Spark's master; see raftctl migrate --help"
		}
		if st.Fenced || st.Role == adminapi.RoleLeader && st.CannotServe() != "" {
			return st.CannotServe()
		}
		if !isMember(st) {
			continue
		}
		if advice := st.RecoveryAdvice(); advice != "" {
			return advice
		}
		if text := st.AlarmText(adminapi.AlarmRemoved); text != "" {
			removal = text
			continue
		}
		members++
		if st.Quorum.Needed > 0 && st.Quorum.Reachable >= st.Quorum.Needed {
			hasQuorum = true
		}
	}
	voters := len(s.voters())
	needed := voters/2 + 1
	switch {
	case voters == 0:
		return adminapi.NotFormed + "; " + adminapi.NotFormedAdvice
	case members == 0 && removal != "":
		return removal
	case members == 0:
		best := s.Best().Value
		return fmt.Sprintf("pass a voter in --endpoints; then stop %s or add it again with raftctl peers add %s",
			best.Address, adminapi.ShellQuote(best.NodeID+"@"+best.Address))
	case members < needed && !hasQuorum:
		return fmt.Sprintf("%d of %d voters responded and %d are needed; start the others or add them to "+
			"--endpoints. If %d data directories are permanently lost, run raftctl recover on a survivor",
			members, voters, needed, voters-needed+1)
	}
	return "a majority is up, so the election should finish within seconds; watch it with raftctl events --follow"
}

// Source is the master that serves a read command.
type Source struct {
	*Master
	Cluster ClusterStatus
	env     *Env
	problem error // the reason why the master's data is not authoritative
}

// Source selects the leader. Without one it selects the most advanced master and warns that the data may be stale.
func (e *Env) Source(ctx context.Context) (*Source, error) {
	s, err := e.Status(ctx)
	if err != nil {
		return nil, err
	}
	if err := PartialError(e, s); err != nil {
		e.Notef("WARNING: %v", err)
	}
	m, problem := e.FindLeader(ctx, s)
	if problem != nil {
		m = s.Best()
	}
	if problem != nil && m.Value.StateKnown() {
		cause := "no leader"
		if s.ReportedLeader() != nil {
			cause = "no response from an ALIVE master"
		}
		e.Notef("WARNING: %s; using the state of %s at index %d, which may be stale",
			cause, m.Value.Address, m.Value.AppliedIndex)
	}
	if conflict := s.Conflict(); conflict != nil {
		problem = conflict
	}
	return &Source{Master: m, Cluster: s, env: e, problem: problem}, nil
}

// Get reads path into v. Only the leader can report that an object does not exist.
func (s *Source) Get(ctx context.Context, path string, v any) error {
	err := s.env.Client.Get(ctx, s.Endpoint, path, v)
	if adminapi.ErrorCode(err) == adminapi.CodeNoLeader && s.problem != nil {
		return CodeOf(s.problem).Errorf("%s: %s\n%w", s.Value.Address, Reason(err), s.problem)
	}
	if adminapi.ErrorCode(err) != adminapi.CodeNotFound {
		return s.env.RequestError(s.Endpoint, err)
	}
	if s.problem != nil {
		return s.problem
	}
	return WithHint(ExitError.Errorf("%s", err.Error()), "list the IDs with raftctl apps, drivers or workers")
}

// Print prints a result and notes its source. It returns an ExitNoLeader error unless the leader gave the result.
func (s *Source) Print(v any, table func(*Table)) error {
	responder := adminapi.Source{Node: s.Value.Address, State: s.Value.State}
	if r, ok := v.(interface{ Responder() adminapi.Source }); ok {
		responder = r.Responder()
	}
	err := s.env.Print(v, func(t *Table) {
		table(t)
		t.Notef("answered by %s (%s)", responder.Node, responder.State)
	})
	if err != nil {
		return err
	}
	if s.problem != nil {
		return s.problem
	}
	if responder.Stale() {
		return ExitNoLeader.Errorf("the standby %s answered, so the result may be stale\nnext: retry", responder.Node)
	}
	return nil
}

// Show reads path from the Source and prints the response.
func Show[T any](ctx context.Context, e *Env, path string, table func(*Table, T)) error {
	src, err := e.Source(ctx)
	if err != nil {
		return err
	}
	var v T
	if err := src.Get(ctx, path, &v); err != nil {
		return err
	}
	return src.Print(v, func(t *Table) { table(t, v) })
}

// Resolve returns the ID of the only application, driver or worker of that kind with the given name or ID prefix.
// Without a leader it returns name and an error.
func (e *Env) Resolve(ctx context.Context, kind, name string) (string, error) {
	leader, err := e.Leader(ctx)
	if err != nil {
		return name, err
	}
	v, err := (&Source{Master: leader, env: e}).Resolve(ctx, name, kind)
	return v.ID, err
}

// Resolve finds the only object with the given name or ID prefix among the kinds, or among all if there are none.
func (s *Source) Resolve(ctx context.Context, name string, kinds ...string) (v adminapi.ResolveResponse, err error) {
	err = s.Get(ctx, "/v1/resolve?"+url.Values{"id": {name}, "kind": kinds}.Encode(), &v)
	return v, err
}

// Leader identifies the master among s that holds the lease, or returns nil.
func (s ClusterStatus) Leader() *adminapi.Leader {
	m := adminapi.LeaderAmong(s)
	if m == nil {
		return nil
	}
	return &adminapi.Leader{NodeID: m.Value.NodeID, Address: m.Value.Address, WebURL: m.Value.WebURL}
}
