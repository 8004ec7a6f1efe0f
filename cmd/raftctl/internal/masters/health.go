package masters

import (
	"cmp"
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
		Example: "  until raftctl health > /dev/null 2>&1; do sleep 1; done",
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

func checkHealth(ctx context.Context, env *ctl.Env) error {
	s, err := env.CheckedStatus(ctx)
	if err != nil {
		return err
	}
	r := healthResult{Errors: ctl.Failures(s), Problem: s.Problem()}
	r.Healthy = len(r.Errors) == 0 && r.Problem == ""
	for _, m := range s {
		if m.Err == nil {
			h := adminapi.HealthOf(m.Value)
			q := m.Value.Quorum
			r.Masters = append(r.Masters, masterHealth{m.Endpoint, h, q})
			r.Healthy = r.Healthy && h.Ready && q.Tolerance >= q.Voters-q.Needed &&
				!slices.ContainsFunc(h.Alarms, func(a adminapi.Alarm) bool { return !a.Advisory() })
		}
	}
	if _, err = env.FindLeader(ctx, s); err == nil && !r.Healthy {
		err = ctl.ExitUnhealthy.Errorf("not all masters are healthy")
	}
	err = cmp.Or(s.Conflict(), err)
	r.Summary = s.Summary(err)
	return cmp.Or(env.Print(r, r.table), err)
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
		tolerance := cmp.Or(ctl.If(m.Tolerance < 0, "no quorum"), strconv.Itoa(m.Tolerance))
		reduced := m.Ready && m.Tolerance < m.Voters-m.quorum.Needed
		reason := ctl.Notes(m.Reason, ctl.If(reduced, m.quorum.Text()),
			ctl.If(len(m.Alarms) > 0, ctl.Count(len(m.Alarms), "alarm")))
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
