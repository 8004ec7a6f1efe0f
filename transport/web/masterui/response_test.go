package masterui

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
)

// manyApps adds n applications and n workers to a fixture.
func manyApps(f *fixture, n int) {
	for i := range n {
		f.state.cluster.Apps = append(f.state.cluster.Apps,
			adminapi.App{ID: fmt.Sprintf("app-%06d", i), Name: "<&> " + strings.Repeat("n", 40), Active: i%2 == 0,
				State: "RUNNING", Resources: []adminapi.ResourceRequest{{Name: "gpu", Amount: 1}}})
		f.state.cluster.Workers = append(f.state.cluster.Workers,
			adminapi.Worker{ID: fmt.Sprintf("worker-%d", i), State: adminapi.StateAlive, Cores: 2,
				Resources: []adminapi.Resource{{
					Name: "gpu", Addresses: []string{"0", "1"}, UsedAddresses: []string{"1"},
				}}})
	}
}

func TestStreamedListsMatchEncodingJSON(t *testing.T) {
	for _, n := range []int{0, 1, 2, 500} {
		f := newFixture(leaderStatus())
		manyApps(f, n)
		for range n {
			f.events.add(adminapi.Event{Kind: "worker", Message: "m"})
			f.state.executors = append(f.state.executors, adminapi.Executor{AppID: "a"})
		}
		src := adminapi.Source{Node: "10.0.0.1:7077", State: adminapi.StateAlive, Term: 7, AppliedIndex: 42}
		events := f.events.All()
		for path, v := range map[string]any{
			"/v1/apps": adminapi.AppsResponse{Source: src, Total: n, Apps: notNil(f.state.cluster.Apps)},
			"/v1/workers": adminapi.WorkersResponse{
				Source: src, Total: n, DrainedHosts: []string{}, Workers: notNil(f.state.cluster.Workers),
			},
			"/v1/executors": adminapi.ExecutorsResponse{Source: src, Total: n, Executors: notNil(f.state.executors)},
			"/v1/events": adminapi.EventsResponse{
				HostNames: adminapi.HostNames{}, Node: "10.0.0.1:7077", Events: notNil(events),
			},
		} {
			want, err := json.MarshalIndent(v, "", "  ")
			if err != nil {
				t.Fatal(err)
			}
			checkStreamed(t, f, path, string(want)+"\n")
		}
	}
}

// checkStreamed requests path uncompressed, compressed and with HEAD.
func checkStreamed(t *testing.T, f *fixture, path, want string) {
	t.Helper()
	plain := f.get(path)
	if got := plain.Body.String(); got != want {
		t.Errorf("%s: %d bytes differ from the %d expected", path, len(got), len(want))
	}
	req := httptest.NewRequest(http.MethodGet, path, nil)
	req.Header.Set("Accept-Encoding", "gzip")
	if w := f.do(req); len(want) >= 1024 {
		zr, err := gzip.NewReader(w.Body)
		if err != nil {
			t.Fatal(err)
		}
		if got := drain(t, zr); got != want {
			t.Errorf("%s compressed: %d bytes differ from the %d expected", path, len(got), len(want))
		}
	}
	if w := f.do(httptest.NewRequest(http.MethodHead, path, nil)); w.Code != http.StatusOK || w.Body.Len() != 0 {
		t.Errorf("HEAD %s: %d, %d bytes", path, w.Code, w.Body.Len())
	}
}

func TestStreamedSparkJSONMatchesWholeObject(t *testing.T) {
	f := newFixture(leaderStatus())
	manyApps(f, 300)
	var whole strings.Builder
	full := masterState("spark://10.0.0.1:7077", adminapi.StateAlive, f.state.cluster, f.opts.Now())
	if err := uibase.WriteJSON(&whole, full); err != nil || !json.Valid([]byte(whole.String())) {
		t.Fatalf("invalid JSON: %v", err)
	}
	checkStreamed(t, f, "/json/", whole.String())
}

// With all slots taken, lists are rejected after a short wait, while probes are still served.
func TestSaturatedListsReturn503(t *testing.T) { synctest.Test(t, testSaturatedListsReturn503) }

func testSaturatedListsReturn503(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Metrics = prometheus.NewRegistry()
	h := NewHandler(f.opts)
	for i := range maxLists {
		if !h.lists.Anonymous.Acquire(context.Background(), fmt.Sprintf("192.0.2.%d", i), 0) {
			t.Fatal("free slot not granted")
		}
	}
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w
	}
	lists := []string{"/", "/json/", "/json/workers", "/v1/status", "/v1/workers", "/v1/apps",
		"/v1/executors", "/v1/events"}
	for _, path := range lists {
		if w := get(path); w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") != "1" ||
			!strings.Contains(w.Body.String(), adminapi.CodeBusy) {
			t.Errorf("%s: %d, Retry-After %q, %s", path, w.Code, w.Header().Get("Retry-After"), w.Body)
		}
	}
	for _, path := range []string{"/healthz", "/readyz", "/leader", "/v1/leader", "/v1/health",
		"/v1/peers", "/metrics"} {
		if w := get(path); w.Code != http.StatusOK {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
	mustContain(t, get("/metrics").Body.String(), "raftmaster_http_busy_total 8",
		"raftmaster_http_connections_refused_total 0")
	h.lists.Anonymous.Release("192.0.2.0")
	for range 2 { // each request releases the slot
		if w := get("/v1/apps"); w.Code != http.StatusOK {
			t.Errorf("with a free slot: %d", w.Code)
		}
	}
}

// stuckConn simulates a client that stops reading after a number of bytes.
type stuckConn struct {
	httptest.ResponseRecorder
	deadlines []time.Time
	taken     int
	stuck     int
}

func (s *stuckConn) SetWriteDeadline(t time.Time) error {
	s.deadlines = append(s.deadlines, t)
	return nil
}

func (s *stuckConn) Write(b []byte) (int, error) {
	if s.taken+len(b) > s.stuck {
		return 0, context.DeadlineExceeded
	}
	s.taken += len(b)
	return len(b), nil
}

// Every chunk has its own write deadline. A failed write aborts the connection and releases the slot.
func TestEachChunkHasADeadline(t *testing.T) {
	f := newFixture(leaderStatus())
	manyApps(f, 1000)
	h := NewHandler(f.opts)
	for _, path := range []string{"/v1/apps", "/json/"} {
		w := &stuckConn{ResponseRecorder: *httptest.NewRecorder(), stuck: 3*uibase.ChunkBytes + 1}
		start := time.Now()
		aborted := func() (v any) {
			defer func() { v = recover() }()
			h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
			return nil
		}()
		if err, _ := aborted.(error); !errors.Is(err, http.ErrAbortHandler) {
			t.Errorf("%s: recovered %v, want ErrAbortHandler", path, aborted)
		}
		if len(w.deadlines) < 3 || w.taken == 0 {
			t.Errorf("%s: %d deadlines for %d bytes", path, len(w.deadlines), w.taken)
		}
		for _, d := range w.deadlines {
			if d.Before(start.Add(uibase.ChunkTimeout)) || d.After(time.Now().Add(uibase.ChunkTimeout)) {
				t.Errorf("%s: a deadline %v after the start", path, d.Sub(start))
			}
		}
	}
	for range maxListsPerIP {
		if !h.lists.Anonymous.Acquire(t.Context(), "192.0.2.1", 0) {
			t.Error("an aborted request still holds its slot")
		}
	}
}
