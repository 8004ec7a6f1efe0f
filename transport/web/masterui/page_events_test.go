package masterui

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

func newTimeline() *fixture {
	f := newFixture(leaderStatus())
	for i := range 312 {
		f.events.add(adminapi.Event{TimeMillis: 1000, Kind: "worker", Subject: fmt.Sprint("worker-", i),
			Message: "registered"})
	}
	for _, e := range []adminapi.Event{
		{Kind: "worker", Subject: "worker-late", Message: "registered"},
		{Kind: "executor", Subject: "app-1/3", Message: "failed", Reason: "on worker-late: <b>", Failure: true},
		{Kind: "operator", Subject: "app-1", Message: "kill", Actor: "oncall"},
	} {
		e.TimeMillis = 3_600_000
		f.events.add(e)
	}
	return f
}

// textOf returns a page with its white space collapsed.
func textOf(t *testing.T, f *fixture, path string) string {
	t.Helper()
	w := f.get(path)
	require.Equal(t, http.StatusOK, w.Code, "%s: %s", path, w.Body)
	return strings.Join(strings.Fields(w.Body.String()), " ")
}

func TestEventsPageFoldsFiltersAndPages(t *testing.T) {
	f := newTimeline()
	for _, path := range []string{"/", "/events/"} {
		mustContain(t, textOf(t, f, path), "312 workers registered", "burst=1-312", "oncall</strong>: kill",
			"/worker/?id=worker-late", `/app/?appId=app-1"`, "&lt;b&gt;")
	}
	for query, rows := range map[string]int{
		"": 4, "kind=worker,operator": 3, "actor=oncall": 1, "subject=worker-late": 2, "failed=true": 1,
		"since=1970-01-01T00:30:00Z": 3, "until=1970-01-01T00:30:00Z": 1, "subject=none": 0,
		"burst=1-312": 50, "burst=1-312&page=7": 12, "burst=2-3": 2,
	} {
		assert.Equal(t, rows, strings.Count(textOf(t, f, "/events/?"+query), `<tr id="event-`), "%s: rows", query)
	}
	for _, query := range []string{"kinds=app", "kind=bogus", "since=soon", "failed=maybe", "page=0", "burst=x"} {
		for _, path := range []string{"/events/?", "/v1/events?"} {
			assert.Equal(t, http.StatusBadRequest, f.get(path+query).Code, "%s%s", path, query)
		}
	}
}

func TestEventsOfApplicationsByName(t *testing.T) {
	f := newFixture(leaderStatus())
	for _, app := range []string{"app-1 etl", "app-2 etl", "app-3 other"} {
		id, name, _ := strings.Cut(app, " ")
		f.events.add(adminapi.Event{Kind: "app", Subject: id, Message: "registered", Name: name})
		for i := range 5 {
			f.events.add(adminapi.Event{Kind: "executor", Subject: fmt.Sprint(id, "/", i), Message: "failed",
				Name: name, User: "ann", Failure: true})
		}
		f.events.add(adminapi.Event{Kind: "app", Subject: id, Message: "failed", Name: name})
	}
	for query, want := range map[string]int{"": 14, "&after=8": 6, "&kind=executor": 10} {
		assert.Equal(t, want, strings.Count(textOf(t, f, "/v1/events?subject=etl"+query), `"seq"`), "%q: events", query)
	}
	mustContain(t, textOf(t, f, "/events/?subject=ann"),
		"10 executors failed: etl (user ann)", "5 executors failed: other (user ann)")
	f.events.add(adminapi.Event{Kind: "diagnosis", Subject: "app-4", Diagnosis: "no <disk>", Next: "Free space."})
	for _, kind := range []string{"app", "driver", "executor", "operator"} {
		f.events.add(adminapi.Event{Kind: kind, Subject: "app-4", Name: "late", User: "bob", Failure: true})
	}
	mustContain(t, visibleText(textOf(t, f, "/events/?subject=bob")), "Application late (user bob)",
		"Driver late (user bob)", "no <disk>", "Next: Free space.")
}

func TestMastersPage(t *testing.T) {
	st := leaderStatus()
	st.Quorum.Peers = []adminapi.Peer{
		{Address: "a:7077", Member: true, Voter: true, Reachable: true, Self: true, Role: adminapi.RoleLeader},
		{Address: "b:7077", WebURL: "http://b:8080", Member: true, Voter: true, Reachable: true, Lag: 3,
			Role: adminapi.RoleFollower, PeerDetails: adminapi.PeerDetails{DiskFreeBytes: 5 << 30,
				CertificateExpiresMillis: 1000, LastBackupMillis: 86_400_000, BackupIntervalMillis: 3_600_000}},
		{Address: "c:7077", Member: true, Voter: true, Problem: "connection refused"},
		{Address: "d:7077", Reachable: true, Role: adminapi.RoleUnknown},
	}
	st.LeaderChanges = []adminapi.LeaderChange{{Term: 4, Address: "b:7077", Reason: "the leader's process exited"},
		{Term: 5, Address: "a:7077"}}
	st.Takeover = &adminapi.Takeover{Term: 5, Awaited: []adminapi.Awaited{{Kind: "worker", ID: "worker-slow"}}}
	f := newFixture(st)
	f.events.add(adminapi.Event{Kind: "takeover", Term: 4, Reason: "2 of 2 reattached in 40ms"})
	f.opts.Environment = func() []EnvironmentSection {
		return []EnvironmentSection{{Rows: []EnvironmentRow{{Name: "--failover-timeout", Value: "2s", Source: "flag"}}}}
	}
	mustContain(t, textOf(t, f, "/masters/"), "lag 3", "5 GiB free", "Expired", "1970-01-02", "http://b:8080/logs/",
		">down<", "Connection refused.", ">not a member<", "process exited", "2 of 2 reattached in 40ms",
		"In progress", "/worker/?id=worker-slow", "--failover-timeout", ">flag<", "Transfer leadership")
}
