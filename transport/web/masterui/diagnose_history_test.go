package masterui

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

func TestDiagnosisOutlivesTheWorker(t *testing.T) {
	f := newExitingFixture(t, new(1), serveLogText(unknownHostLog))
	diagnosis, next := NewHandler(f.opts).Diagnose(t.Context(), "app-1")
	require.Contains(t, diagnosis, "UnknownHostException")
	require.Contains(t, next, "spark.driver.host")

	f = newExitingFixture(t, new(1), func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadGateway)
	})
	f.events.add(adminapi.Event{Kind: adminapi.KindDiagnosis, Subject: "app-1", Diagnosis: diagnosis, Next: next})
	why := askWhy(t, NewHandler(f.opts), "")
	assert.Equal(t, diagnosis, why.Exits.Cause, "without the log")
	assert.Equal(t, next, why.Next)
	again, _ := NewHandler(f.opts).Diagnose(t.Context(), "app-1")
	assert.Empty(t, again, "%q is renewed without a log", again)
}

func TestOldDiagnosisDoesNotExplainANewExit(t *testing.T) {
	f := newExitingFixture(t, new(1), http.NotFound)
	f.events.add(adminapi.Event{
		TimeMillis: -7 * 3_600_000, Kind: adminapi.KindDiagnosis, Subject: "app-1", Diagnosis: "out of memory",
	})
	diagnosis, _ := NewHandler(f.opts).Diagnose(t.Context(), "app-1")
	assert.NotEqual(t, "out of memory", diagnosis, "the exit has the diagnosis of seven hours earlier")
}

func TestDiagnosisOfAnExecutorThatRanForLong(t *testing.T) {
	const line = "java.lang.OutOfMemoryError: Java heap space"
	f := newLogFixture(t, serveLogText(line+"\n"))
	last := &adminapi.RemovedExecutor{WorkerID: "log-worker", ExitStatus: new(52)}
	f.opts.Details = suspectDetails{f.opts.Details.(*fakeDetails), adminapi.Suspects{LastFailed: last}}
	f.opts.Redact = func(s string) string { return s }
	diagnosis, next := NewHandler(f.opts).Diagnose(t.Context(), "app-1")
	assert.Equal(t, line, diagnosis)
	assert.Contains(t, next, "spark.executor.memory")
}

func TestDiagnosisQuotesOnlyLogsThatEveryReaderMayRead(t *testing.T) {
	protected := func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Page-Token") == "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		serveLogText(unknownHostLog)(w, r)
	}
	for _, c := range []struct {
		name   string
		jwsKey []byte
		quoted bool
	}{
		{"anyone may read the history", nil, false},
		{"readers need a credential", []byte("key"), true},
	} {
		f := newExitingFixture(t, new(1), protected)
		f.opts.Tokens = fakeTokens{byValue: twoTokens}
		f.opts.JWSKey = c.jwsKey
		h := NewHandler(f.opts)
		askWhy(t, h, "look") // what this caller may read is now in the cache
		diagnosis, _ := h.Diagnose(t.Context(), "app-1")
		assert.Equal(t, c.quoted, strings.Contains(diagnosis, "UnknownHostException"),
			"%s: the diagnosis is %q", c.name, diagnosis)
	}
}
