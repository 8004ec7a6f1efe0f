package masterui

import (
	"net/http"
	"strings"
	"testing"

	"raftmaster/transport/adminapi"
)

func TestDiagnosisOutlivesTheWorker(t *testing.T) {
	f := newExitingFixture(t, new(1), serveLogText(unknownHostLog))
	diagnosis, next := NewHandler(f.opts).Diagnose(t.Context(), "app-1")
	if !strings.Contains(diagnosis, "UnknownHostException") || !strings.Contains(next, "spark.driver.host") {
		t.Fatalf("the diagnosis is %q, and the advice %q", diagnosis, next)
	}

	f = newExitingFixture(t, new(1), func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadGateway)
	})
	f.events.add(adminapi.Event{Kind: adminapi.KindDiagnosis, Subject: "app-1", Diagnosis: diagnosis, Next: next})
	if why := askWhy(t, NewHandler(f.opts), ""); why.Exits.Cause != diagnosis || why.Next != next {
		t.Errorf("without the log: %+v: %s", why.Exits, why.Next)
	}
	if again, _ := NewHandler(f.opts).Diagnose(t.Context(), "app-1"); again != "" {
		t.Errorf("%q is renewed without a log", again)
	}
}

func TestOldDiagnosisDoesNotExplainANewExit(t *testing.T) {
	f := newExitingFixture(t, new(1), http.NotFound)
	f.events.add(adminapi.Event{
		TimeMillis: -7 * 3_600_000, Kind: adminapi.KindDiagnosis, Subject: "app-1", Diagnosis: "out of memory",
	})
	if diagnosis, _ := NewHandler(f.opts).Diagnose(t.Context(), "app-1"); diagnosis == "out of memory" {
		t.Error("the exit has the diagnosis of seven hours earlier")
	}
}

func TestDiagnosisOfAnExecutorThatRanForLong(t *testing.T) {
	const line = "java.lang.OutOfMemoryError: Java heap space"
	f := newLogFixture(t, serveLogText(line+"\n"))
	last := &adminapi.RemovedExecutor{WorkerID: "log-worker", ExitStatus: new(52)}
	f.opts.Details = suspectDetails{f.opts.Details.(*fakeDetails), adminapi.Suspects{LastFailed: last}}
	f.opts.Redact = func(s string) string { return s }
	diagnosis, next := NewHandler(f.opts).Diagnose(t.Context(), "app-1")
	if diagnosis != line || !strings.Contains(next, "spark.executor.memory") {
		t.Errorf("the diagnosis is %q, and the advice %q", diagnosis, next)
	}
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
		if quoted := strings.Contains(diagnosis, "UnknownHostException"); quoted != c.quoted {
			t.Errorf("%s: the diagnosis is %q", c.name, diagnosis)
		}
	}
}
