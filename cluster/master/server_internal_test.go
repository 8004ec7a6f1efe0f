package master

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/leader"
	"raftmaster/transport/spark/rest"
)

// A full queue is reported as a failed submission, not as a malformed request.
func TestRESTOfAFullQueue(t *testing.T) {
	got, err := submissionResponse(leader.DriverSubmission{Message: "too many", Full: true})
	if err != nil || got.Success || got.Message != "too many" {
		t.Errorf("full queue: %+v, %v", got, err)
	}
	var invalid *rest.InvalidError
	_, err = submissionResponse(leader.DriverSubmission{Message: "no"})
	if !errors.As(err, &invalid) || invalid.Reason != "no" {
		t.Errorf("invalid submission: %v", err)
	}
}

// A request waits out an election, but not for ever, and not while the master stops.
func TestAwaitLeader(t *testing.T) {
	for name, c := range map[string]struct {
		cancelled, stopping bool
		failures            int
		waits               time.Duration
	}{
		"leader":      {},
		"election":    {failures: 2, waits: 2 * leaderPoll},
		"no leader":   {failures: 1000, waits: leaderWait},
		"client gone": {cancelled: true, failures: 1},
		"stopping":    {stopping: true, failures: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if c.cancelled {
				cancel()
			}
			s, calls, began := new(Server), 0, time.Now()
			s.stopping.Store(c.stopping)
			s.awaitLeader(ctx, func() bool { calls++; return calls > c.failures })
			if time.Since(began) != c.waits {
				t.Errorf("%s: %d calls in %v", name, calls, time.Since(began))
			}
		})
	}
}

// G-65: only the variables that the operator has listed are exposed.
func TestRESTPlaceholders(t *testing.T) {
	t.Setenv("REST_TEST_ZONE", "z")
	t.Setenv("REST_TEST_SECRET", "hunter2")
	s := &Server{cfg: config.Config{REST: config.REST{PlaceholderEnv: []string{"REST_TEST_ZONE", "REST_TEST_UNSET"}}}}
	for name, want := range map[string]string{"REST_TEST_ZONE": "z", "REST_TEST_SECRET": "", "REST_TEST_UNSET": ""} {
		if v, ok := s.placeholder(name); v != want || ok != (want != "") {
			t.Errorf("%s: %q, %v", name, v, ok)
		}
	}
}

// Clients are given a host that they can connect to.
func TestRESTHost(t *testing.T) {
	for _, c := range []struct{ host, advertise, rest, want string }{
		{"0.0.0.0", "a", "0.0.0.0", "a"},
		{"10.0.0.1", "a", "10.0.0.1", "a"},
		{"a", "a", "::", "a"},
		{"a", "a", "[::]", "a"},
		{"a", "a", "127.0.0.1", "127.0.0.1"},
		{"a", "b", "rest.example", "rest.example"},
	} {
		s := &Server{cfg: config.Config{Host: c.host, AdvertiseHost: c.advertise, RESTHost: c.rest}}
		if got := s.restHost(); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// The environment page redacts secrets and shows only the variables with a configured prefix.
func TestEnvironmentIsRedacted(t *testing.T) {
	t.Setenv("REST_TEST_ZONE", "z")
	t.Setenv("REST_TEST_TOKEN", "hunter2")
	s := &Server{cfg: config.Config{
		Properties: map[string]string{
			"spark.x": "y", "spark.my.password": "hunter2", "spark.url": "http://h?token=hunter2",
			"spark.hadoop.fs.azure.account.key.a.dfs.core.windows.net": "hunter2",
			"spark.db": "jdbc:mysql://me:hunter2@db/x", "spark.redaction.regex": config.DefaultRedactionRegex,
		},
		UI: config.UI{VisibleEnvVarPrefixes: []string{"REST_TEST_"},
			CommonUI: config.CommonUI{RedactionRegex: config.DefaultRedactionRegex}},
	}}
	s.redactor, s.levels = s.cfg.Redactor(), newLogLevels(hclog.NewNullLogger(), "a:7077", nil)
	text := fmt.Sprint(s.environmentPage())
	if strings.Contains(text, "hunter2") || strings.Contains(text, "PATH") ||
		!strings.Contains(text, config.DefaultRedactionRegex) ||
		!strings.Contains(text, "{REST_TEST_ZONE z ") || !strings.Contains(text, "{spark.x y ") {
		t.Error(text)
	}
}

func TestFinishesWithin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := make(chan struct{})
		defer close(hung)
		if finishesWithin(time.Second, func() { <-hung }) {
			t.Error("a blocked function is reported as finished")
		}
		if !finishesWithin(time.Second, func() {}) {
			t.Error("a quick function is reported as timed out")
		}
	})
}
