package masters

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func healthCommand(env *ctl.Env) *cobra.Command {
	var live bool
	cmd := &cobra.Command{
		Use: "health", Short: "Check each master; exit with 0 only if all of them are healthy",
		Example: "  timeout 120 sh -c 'until raftctl health; do sleep 2; done'",
	}
	env.Bind(cmd, func(ctx context.Context, _ string) error {
		if live {
			return checkLiveness(ctx, env)
		}
		return checkHealth(ctx, env)
	})
	cmd.Flags().BoolVar(&live, "live", false,
		"only check that the processes respond, ignoring alarms and quorum; for liveness probes")
	return cmd
}

// healthResult is the JSON output of "health".
type healthResult struct {
	Summary adminapi.Summary     `json:"summary"`
	Healthy bool                 `json:"healthy"`
	Masters []masterHealth       `json:"masters"`
	Errors  []ctl.EndpointResult `json:"errors"`
	// Problem is the same as in statusResult.
	Problem string `json:"problem"`
}

type masterHealth struct {
	Endpoint string `json:"endpoint"`
	adminapi.Health
	quorum adminapi.Quorum
}

func (m masterHealth) healthy() bool {
	hasFullTolerance := m.quorum.Tolerance >= m.quorum.Voters-m.quorum.Needed
	hasAlarm := slices.ContainsFunc(m.Alarms, func(a adminapi.Alarm) bool { return !a.Advisory() })
	return m.Ready && hasFullTolerance && !hasAlarm
}

func checkHealth(ctx context.Context, env *ctl.Env) error {
	s, err := env.CheckedStatus(ctx)
	if err != nil {
		return err
	}
	r := healthResult{Errors: ctl.Failures(s), Problem: s.Problem()}
	r.Healthy = len(r.Errors) == 0 && r.Problem == ""
	for _, m := range s {
		if m.Err != nil {
			continue
		}
		h := masterHealth{m.Endpoint, adminapi.HealthOf(m.Value), m.Value.Quorum}
		r.Masters = append(r.Masters, h)
		r.Healthy = r.Healthy && h.healthy()
	}
	problem := healthProblem(ctx, env, s, r.Healthy)
	r.Summary = s.Summary(problem)
	if err := env.Print(r, r.table); err != nil {
		return err
	}
	return problem
}

// healthProblem returns the error that determines the exit code of "health", or nil.
func healthProblem(ctx context.Context, env *ctl.Env, s ctl.ClusterStatus, allHealthy bool) error {
	if err := s.Conflict(); err != nil {
		return err
	}
	if _, err := env.FindLeader(ctx, s); err != nil {
		return err
	}
	if !allHealthy {
		return ctl.ExitUnhealthy.Errorf("not all masters are healthy")
	}
	return nil
}

func (r healthResult) table(t *ctl.Table) {
	verdict(t, r.Summary)
	for _, m := range r.Masters {
		for _, alarm := range m.Alarms {
			t.Linef("ALARM %s: %s", m.Endpoint, alarm.Text)
		}
	}
	t.Row()
	t.Row("ENDPOINT", "READY", "STATE", "ROLE", "TERM", "VOTERS", "TOLERANCE", "REASON")
	for _, m := range r.Masters {
		tolerance := strconv.Itoa(m.Tolerance)
		if m.Tolerance < 0 {
			tolerance = "no quorum"
		}
		reason := m.Reason
		if m.Ready && m.Tolerance < m.Voters-m.quorum.Needed {
			reason = ctl.Notes(reason, m.quorum.Text())
		}
		if len(m.Alarms) > 0 {
			reason = ctl.Notes(reason, ctl.Count(len(m.Alarms), "alarm"))
		}
		t.Row(m.Endpoint, m.Ready, m.State, m.Role, m.Term, fmt.Sprint(m.Reachable, "/", m.Voters), tolerance, reason)
	}
	for _, e := range r.Errors {
		t.Row(e.Endpoint, false, "unreachable", "", "", "", "", e.Error)
	}
}

// livenessResult is the JSON output of "health --live".
type livenessResult struct {
	Alive     bool                 `json:"alive"`
	Endpoints []ctl.EndpointResult `json:"endpoints"`
}

// checkLiveness queries /healthz, which needs no token.
func checkLiveness(ctx context.Context, env *ctl.Env) error {
	r := livenessResult{Alive: true}
	for _, m := range adminapi.GetAll[[]byte](ctx, env.Client, "/healthz") {
		// Workers and Spark's own daemons also respond to this path.
		if m.Err == nil && strings.TrimSpace(string(m.Value)) != adminapi.HealthzMaster {
			m.Err = adminapi.ErrNotMaster
		}
		r.Alive = r.Alive && m.Err == nil
		r.Endpoints = append(r.Endpoints, ctl.NewEndpointResult(m.Endpoint, m.Err))
	}
	err := env.Print(r, func(t *ctl.Table) {
		t.Row("ENDPOINT", "ALIVE", "REASON")
		for _, e := range r.Endpoints {
			t.Row(e.Endpoint, e.OK, e.Error)
		}
	})
	if err == nil && !r.Alive {
		return ctl.ExitUnhealthy.Errorf("not all masters are alive\nnext: %s", ctl.PortHint)
	}
	return err
}
