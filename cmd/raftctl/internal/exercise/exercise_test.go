package exercise

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/ops/canary"
	"raftmaster/cluster/ops/drill"
	"raftmaster/cluster/ops/load"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func mixedReport() *canary.Report {
	granted := []canary.Step{{Name: canary.StepRegistered, Millis: 4}, {Name: canary.StepGranted, Millis: 35}}
	return &canary.Report{
		Leader: "http://a:8080", OK: 1, Failed: 1, Skipped: 1, Millis: 12345, Clean: true,
		Workers: []canary.Worker{
			{
				Address: "w1:7078", Release: "4.3.0", Outcome: canary.OK, TotalMillis: 109,
				Steps: append(granted, canary.Step{Name: canary.StepThreadDump, Millis: 70}),
			},
			{
				Address: "w2:7078", Release: "4.3.0", Outcome: canary.Failed, Failed: canary.StepGranted,
				Reason:      "exit status 1",
				TotalMillis: 39, ExecutorID: "1", Steps: granted, Stderr: "java: \x1b[2Jnot found",
			},
			{Address: "w3:7078", Release: "3.5.9", Outcome: canary.Skipped, Reason: "no free cores"},
		},
	}
}

// render returns the output of table with single spaces between the columns.
func render(table func(*ctl.Table)) string {
	return regexp.MustCompile(` +`).ReplaceAllString(ctl.Render(table), " ")
}

func TestCanaryTable(t *testing.T) {
	const want = `
WORKER SPARK RESULT APP GRANT LAUNCHING RUNNING CONFIG DRIVER BLOCKS LAUNCHED DUMP TOTAL MS FAILED STEP REASON
w1:7078 4.3.0 ok 4 35 - - - - - - 70 109 - -
w2:7078 4.3.0 failed 4 35 - - - - - - - 39 granted exit status 1
w3:7078 3.5.9 not reached - - - - - - - - - - - no free cores

1 ok, 1 failed, 1 not reached of 3 workers at http://a:8080 in 12s; cleanup complete

stderr of executor 1 on w2:7078:
 java: \x1b[2Jnot found
`
	assert.Equal(t, want, "\n"+render(func(t *ctl.Table) { canaryTable(t, mixedReport()) }))
}

func TestCanaryExitCodes(t *testing.T) {
	one := make([]canary.Worker, 1)
	passed := &canary.Report{OK: 1, Workers: one, Clean: true}
	dirty := &canary.Report{OK: 1, Workers: one, Leftovers: "application app-1"}
	failed := &canary.Report{Failed: 1, Workers: one, Clean: true}
	for name, test := range map[string]struct {
		report *canary.Report
		err    error
		code   ctl.ExitCode
		want   string
	}{
		"passed":         {passed, nil, ctl.ExitOK, ""},
		"partial":        {mixedReport(), nil, ctl.ExitUnhealthy, "1 of 3 workers passed"},
		"cleanup failed": {dirty, nil, ctl.ExitUnhealthy, "application app-1"},
		"all failed":     {failed, nil, ctl.ExitError, "no worker passed"},
		"all skipped": {&canary.Report{Skipped: 1, Workers: one, Clean: true}, nil,
			ctl.ExitUnhealthy, "0 of 1"},
		"interrupted":           {passed, context.Canceled, ctl.ExitError, "cleanup is complete"},
		"interrupted and dirty": {dirty, context.Canceled, ctl.ExitUnhealthy, "cleanup is incomplete"},
		"interrupted early":     {nil, context.Canceled, ctl.ExitError, "interrupted"},
		"not registered":        {failed, errors.New("no master"), ctl.ExitError, "no master"},
		"invalid":               {nil, &canary.InvalidError{}, ctl.ExitUsage, ""},
	} {
		got := ctl.NewFailure(canaryError(test.report, test.err))
		assert.Equal(t, test.code, got.ExitCode, name)
		assert.Contains(t, got.Error, test.want, name)
	}
}

func TestLoadTable(t *testing.T) {
	r := &load.Report{Leader: "a:7077", Errors: map[string]int{"connection lost": 2}}
	table := func(t *ctl.Table) { loadTable(t, r) }
	assert.Empty(t, render(table), "without results")
	r.Results = []load.Result{{
		Name: "registrations", Count: 3, Seconds: 0.5, PerSecond: 6,
		LatencyMS: &load.Percentiles{P50: 1.5, P90: 2, P99: 3, Max: 4},
		Master:    &load.Usage{CPUSeconds: 0.25, PerCPUSecond: 12, RSSMB: 42},
	}}
	for _, want := range []string{"registrations 3 0.500 6 1.50 2.00 3.00 4.00 0.25 12 42.0",
		"errors: 2 connection lost", "leader a:7077"} {
		assert.Contains(t, render(table), want)
	}
}

func TestDrillReportListsDamageFirst(t *testing.T) {
	r := &drill.Report{Outcome: drill.Damage, Rounds: make([]drill.Round, 4)}
	for i := range r.Rounds {
		r.Rounds[i] = drill.Round{Number: i + 1, Outcome: drill.Passed}
	}
	last := &r.Rounds[3]
	last.Outcome, last.After.Node = drill.Damage, "a:7077"
	last.Differences = append(slices.Repeat([]drill.Difference{{Explained: true}}, 100),
		drill.Difference{Kind: "executor", Subject: "app/1"})
	got := render(func(t *ctl.Table) { reportTable(t, r) })
	for _, want := range []string{"ROUND KIND", "Round 4:", "101 differences, 1 unexplained\n DAMAGE executor app/1",
		"and 41 more"} {
		assert.Contains(t, got, want)
		assert.NotContains(t, got, "Round 1:")
	}
	err := drillError(r)
	assert.Equal(t, ctl.ExitUnhealthy, ctl.CodeOf(err), "drillError")
	assert.ErrorContains(t, err, "round 4: 1 unexplained difference")
}

// unauthorized is a drill.Client for masters that require a token.
type unauthorized struct{}

func (unauthorized) Get(context.Context, string, string, any) error {
	return &adminapi.Error{Code: adminapi.CodeUnauthorized, HTTPStatus: http.StatusUnauthorized}
}

func (u unauthorized) Post(ctx context.Context, endpoint, path string, _, response any) error {
	return u.Get(ctx, endpoint, path, response)
}

func TestDrillRefusedWithoutTokenNamesTheFlag(t *testing.T) {
	ctx := t.Context()
	for name, request := range map[string]func(drill.Client) error{
		"preflight": func(c drill.Client) error { return c.Get(ctx, "http://a:8080", "/v1/status", nil) },
		"lock":      func(c drill.Client) error { return c.Post(ctx, "http://a:8080", "/v1/drill/lock", nil, nil) },
	} {
		c := &drillClient{env: &ctl.Env{Client: &adminapi.Client{}}, api: unauthorized{}}
		err := request(c)
		assert.Equal(t, adminapi.CodeUnauthorized, adminapi.ErrorCode(err), "%s: request error = %v", name, err)
		got := ctl.NewFailure(c.explain(drillError(&drill.Report{Outcome: drill.Refused})))
		assert.Equal(t, ctl.ExitRefused, got.ExitCode, name)
		assert.Contains(t, got.Error, "\nnext: pass the token in --token-file", name)
		assert.NoError(t, c.explain(drillError(&drill.Report{Outcome: drill.Passed})),
			"%s: error of a passed drill", name)
	}
}
