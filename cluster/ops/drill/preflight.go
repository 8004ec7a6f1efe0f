package drill

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftmaster/transport/adminapi"
)

const (
	// maxHeartbeatAge is the age of its last heartbeat beyond which a worker could time out during a failover.
	maxHeartbeatAge = 40 * time.Second
	// maxListed bounds the workers and peers named in problems.
	maxListed = 10
)

// preflight checks that the cluster can tolerate one more fault. The drill's own locks are ignored.
func (d *runner) preflight(ctx context.Context) (*clusterStatus, []Check) {
	s, err := discover(ctx, d.Client, d.Endpoints, adminapi.CheckedStatusPath)
	if err != nil {
		return s, []Check{{Name: "masters", Detail: oneLine(err)}}
	}
	if s.leader == nil {
		return s, []Check{{Name: "leader", Detail: "no leader holds a valid lease (see raftctl status)"}}
	}
	var checks []Check
	add := func(name string, problems []string, format string, args ...any) {
		detail := fmt.Sprintf(format, args...)
		if len(problems) > 0 {
			detail = oneLine(strings.Join(problems, "; "))
		}
		checks = append(checks, Check{name, len(problems) == 0, detail})
	}
	add("leader", nil, "%s, term %d", s.leader.Address, s.leader.status.Term)
	add("masters", s.unhealthy(), "%d voters ready and caught up, no alarms", len(s.members))
	q := s.quorum()
	checks = append(checks, Check{"tolerance", q.Tolerance > 0, q.Votes().Text()})
	disabled := causes{}
	var busy, unknown []string
	for _, m := range s.members {
		disabled.add(m.Address, m.drillErr)
		if c := m.drill.Lock; c != nil && c.Drill != d.id {
			busy = append(busy, fmt.Sprintf("%s is locked by %s from %s", m.Address, c.By, c.Caller))
		}
		if f := m.drill.Fault; f != nil {
			busy = append(busy, fmt.Sprintf("%s has an active fault: %s by %s", m.Address, f.Kind, f.By))
		}
	}
	add("drill API", disabled.list(), "enabled on every voter")
	if reason := s.leader.drill.CannotPause; d.Kind == PauseLeader && reason != "" {
		add("pause", []string{reason + "; pause the container instead"}, "")
	}
	for _, name := range append([]string{d.Target}, d.Peers...) {
		if s.find(name) == nil {
			unknown = append(unknown, fmt.Sprintf("no voter has the ID or address %q (voters: %s)",
				name, strings.Join(s.addresses(), ", ")))
		}
	}
	add("target", unknown, "found")
	if len(d.stopped(s)) > 0 {
		detail := d.supervisorWarning(s)
		if detail == "" {
			detail = "a supervisor restarts stopped masters"
		}
		add("restart", nil, "%s", detail)
	}
	add("no other drill", busy, "no lock and no fault on any master")
	v, err := get[adminapi.WorkersResponse](ctx, d.Client, s.leader.WebURL, "/v1/workers")
	live := slices.DeleteFunc(v.Workers, func(w adminapi.Worker) bool { return w.State == "DEAD" })
	atRisk := workersAtRisk(live, s.leader.status.NowMillis)
	if err != nil {
		atRisk = []string{"list workers: " + err.Error()}
	}
	add("workers", atRisk, "%d live, none at risk", len(live))
	if d.TestApp != nil {
		if err := d.TestApp.CheckCredentials(ctx, s.leader.Address); err != nil {
			add("test application", []string{err.Error() + "; pass --properties-file or --no-test-app"}, "")
		}
	}
	return s, checks
}

// failures describes the checks that failed. The result is never nil.
func failures(checks []Check) []string {
	out := []string{}
	for _, c := range checks {
		if !c.OK {
			out = append(out, c.Name+": "+c.Detail)
		}
	}
	return out
}

// unhealthy lists the reasons why the masters are not ready for a fault.
func (s *clusterStatus) unhealthy() (out []string) {
	leader := s.leader.status
	for _, m := range s.members {
		if problem := m.problem(leader); problem != "" {
			out = append(out, m.Address+" "+problem)
		}
	}
	if leader.Transferring {
		out = append(out, "a leadership transfer is in progress")
	}
	if leader.Takeover != nil {
		out = append(out, fmt.Sprintf("a takeover is in progress: waiting for %d peers", len(leader.Takeover.Awaited)))
	}
	return out
}

// problem returns why a master is not ready for a fault, by its own status and the leader's, or "".
func (m *member) problem(leader adminapi.Status) string {
	h := adminapi.HealthOf(m.status)
	p := peerOf(leader, m.NodeID)
	switch {
	case m.err != nil:
		return "is unreachable: " + m.err.Error()
	case m.status.ClusterID != leader.ClusterID:
		return "belongs to another cluster"
	case !h.Ready:
		return "is not ready: " + h.Reason
	case len(h.Alarms) > 0:
		return "has an alarm: " + h.Alarms[0].Text
	case !p.Reachable:
		return "is not in contact with the leader"
	case !p.InSync():
		reason := p.OutOfSync
		if reason == "" {
			reason = p.Problem
		}
		return fmt.Sprintf("is %d entries behind: %s", p.Lag, reason)
	}
	return ""
}

// quorum returns the leader's view of the quorum without the voters that did not respond. The leader itself counts a
// voter on a dead machine until a timeout expires.
func (s *clusterStatus) quorum() adminapi.Quorum {
	q := s.leader.status.Quorum
	for _, m := range s.members {
		if p := peerOf(s.leader.status, m.NodeID); m.err != nil && p.Reachable {
			q.Reachable--
			if p.Counts() {
				q.Tolerance--
			}
		}
	}
	return q
}

// stopped returns the masters whose processes the drill may stop.
func (d *runner) stopped(s *clusterStatus) []*member {
	switch {
	case d.Kind == KillLeader && d.Rounds == 1 && s.leader != nil:
		return []*member{s.leader}
	case d.Kind == KillLeader, d.Kind == RollingRestart, d.Kind == All:
		return s.members
	}
	return nil
}

// supervisorWarning names the masters that the drill may stop and that have no known supervisor, or returns "".
func (d *runner) supervisorWarning(s *clusterStatus) string {
	var names []string
	for _, m := range d.stopped(s) {
		if m.err == nil && m.drillErr == nil && m.drill.Supervisor == "" {
			names = append(names, m.Address)
		}
	}
	if names == nil {
		return ""
	}
	return "WARNING: no supervisor detected for " + strings.Join(names, ", ") + ": be ready to restart by hand"
}

// workersAtRisk lists those of the live workers that a failover could lose.
func workersAtRisk(workers []adminapi.Worker, nowMillis int64) (out []string) {
	for _, w := range workers {
		age := time.Duration(nowMillis-w.LastHeartbeatMillis) * time.Millisecond
		switch {
		case w.Note != "" && !w.Draining:
			out = append(out, w.ID+": "+w.Note)
		case w.LastHeartbeatMillis > 0 && age > maxHeartbeatAge:
			out = append(out, fmt.Sprintf("%s: no heartbeat for %.0f s", w.ID, age.Seconds()))
		}
	}
	if n := len(out); n > maxListed {
		out = append(out[:maxListed], fmt.Sprintf("and %d more", n-maxListed))
	}
	return out
}
