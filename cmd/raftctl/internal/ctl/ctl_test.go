package ctl

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

func TestFindLeaderPrefersLoopback(t *testing.T) {
	leader := func(endpoint, id string, term uint64) Master {
		return Master{Endpoint: endpoint, Value: adminapi.Status{
			NodeID: id, Term: term, State: adminapi.StateAlive, LeaseValid: true,
		}}
	}
	for want, s := range map[string]ClusterStatus{
		"http://127.0.0.1:8080": {leader("http://m1:8080", "a", 7), leader("http://127.0.0.1:8080", "a", 7)},
		"http://localhost:8080": {leader("http://localhost:8080", "a", 7), leader("http://m1:8080", "a", 7)},
		"http://[::1]:8080":     {leader("http://10.0.0.1:8080", "a", 7), leader("http://[::1]:8080", "a", 7)},
		"http://m2:8080":        {leader("http://127.0.0.1:8080", "a", 7), leader("http://m2:8080", "b", 8)},
	} {
		got, err := new(Env).FindLeader(t.Context(), s)
		require.NoError(t, err)
		assert.Equal(t, want, got.Endpoint, "FindLeader")
	}
}

// Under --await-restore the Raft leader is not serving, and is looked up by its node ID.
func TestFindPrefersLoopback(t *testing.T) {
	st := adminapi.Status{NodeID: "a", State: adminapi.StateStandby}
	s := ClusterStatus{{Endpoint: "http://m1:8080", Value: st}, {Endpoint: "http://127.0.0.1:8080", Value: st}}
	got := s.Find("a")
	require.NotNil(t, got)
	assert.Equal(t, s[1].Endpoint, got.Endpoint)
	assert.Nil(t, s.Find("b"))
}

func TestRestoreIsRecommendedOnlyWithRaftLeader(t *testing.T) {
	for want, leader := range map[string]*adminapi.Leader{"snapshot restore": {NodeID: "a"}, "start every master": nil} {
		alarm := adminapi.Alarm{Code: adminapi.AlarmAwaitingRestore, Text: "awaiting a restore"}
		st := adminapi.Status{Leader: leader, Alarms: []adminapi.Alarm{alarm}}
		assert.Contains(t, (ClusterStatus{{Value: st}}).noLeaderHint(), want, "hint with leader %v", leader)
	}
}

func TestTLSHintCoversEveryVerificationError(t *testing.T) {
	assert.NotEmpty(t, TLSHint(&tls.CertificateVerificationError{Err: x509.UnhandledCriticalExtension{}}), "no hint")
}

func TestInterruptCancelsPrompt(t *testing.T) {
	in, keyboard := io.Pipe()
	defer keyboard.Close()
	interrupted := make(chan struct{})
	close(interrupted)
	e := Env{Terminal: Terminal{In: in, Err: io.Discard, InTTY: true, ErrTTY: true}}
	err := e.confirm("Kill?", interrupted)
	assert.Equal(t, ExitRefused, CodeOf(err), "confirm = %v", err)
}

func TestDuration(t *testing.T) {
	for millis, want := range map[int64]string{-1: "-", 1500: "1.5s", 61_400: "1m1s", 3_700_000: "1h2m",
		50 * 3_600_000: "2d"} {
		assert.Equal(t, want, Duration(millis), "Duration(%d)", millis)
	}
}

func TestProgress(t *testing.T) {
	show := func(tty bool) string {
		var out strings.Builder
		p := (&Env{Terminal: Terminal{Err: &out, ErrTTY: tty}}).NewProgress()
		detail := "0/2"
		if tty {
			detail += strings.Repeat("x", 300)
		}
		p.Update("workers", detail, 0)
		p.Update("workers", "2/2", 1)
		p.Update("heartbeats", "failed\a", 0.5)
		p.Close()
		return out.String()
	}
	assert.Equal(t, "workers: 0/2\nheartbeats: failed\\a\n", show(false), "without a terminal")
	got := show(true)
	assert.Contains(t, got, "\rworkers: 0/2", "on a terminal")
	assert.NotRegexp(t, `[\n\a]`, got, "on a terminal")
	assert.LessOrEqual(t, strings.Count(got, "x"), 80, "the line is not cut: %q", got)
}

func TestRefusalsNameTheirCause(t *testing.T) {
	refusal := &adminapi.Error{Code: adminapi.CodeUnauthorized, HTTPStatus: http.StatusForbidden,
		Message: "with spark.authenticate this request requires a credential"}
	got := UnreachableError(new(Env), []adminapi.Result[int]{{Endpoint: "a", Err: refusal}}).Error()
	assert.Regexp(t, `^the masters refused`, got)
	assert.Contains(t, got, "next: start the masters with --token")
}

func TestHintForMasterThatCannotServe(t *testing.T) {
	alarms := []adminapi.Alarm{{Code: adminapi.AlarmCannotServe, Text: "the advice of the alarm"}}
	for name, st := range map[string]adminapi.Status{
		"fenced follower": {Role: adminapi.RoleFollower, Fenced: true, Alarms: alarms},
		"stuck leader":    {Role: adminapi.RoleLeader, Alarms: alarms},
	} {
		require.Equal(t, alarms[0].Text, ClusterStatus{{Value: st}}.noLeaderHint(), name)
	}
}
