package masterui

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
			require.NoError(t, err)
			checkStreamed(t, f, path, string(want)+"\n")
		}
	}
}

// checkStreamed requests path uncompressed, compressed and with HEAD.
func checkStreamed(t *testing.T, f *fixture, path, want string) {
	t.Helper()
	plain := f.get(path)
	got := plain.Body.String()
	assert.Equal(t, want, got, path)
	req := httptest.NewRequest(http.MethodGet, path, nil)
	req.Header.Set("Accept-Encoding", "gzip")
	if w := f.do(req); len(want) >= 1024 {
		zr, err := gzip.NewReader(w.Body)
		require.NoError(t, err)
		got := drain(t, zr)
		assert.Equal(t, want, got, "%s compressed", path)
	}
	w := f.do(httptest.NewRequest(http.MethodHead, path, nil))
	assert.Equal(t, http.StatusOK, w.Code, "HEAD %s", path)
	assert.Zero(t, w.Body.Len(), "HEAD %s", path)
}

func TestStreamedSparkJSONMatchesWholeObject(t *testing.T) {
	f := newFixture(leaderStatus())
	manyApps(f, 300)
	var whole strings.Builder
	full := masterState("spark://10.0.0.1:7077", adminapi.StateAlive, f.state.cluster, f.opts.Now())
	require.NoError(t, uibase.WriteJSON(&whole, full))
	require.True(t, json.Valid([]byte(whole.String())), "invalid JSON")
	checkStreamed(t, f, "/json/", whole.String())
}

// With all slots taken, lists are rejected after a short wait, while probes are still served.
func TestSaturatedListsReturn503(t *testing.T) { synctest.Test(t, testSaturatedListsReturn503) }

func testSaturatedListsReturn503(t *testing.T) {
	f := newFixture(leaderStatus())
	f.opts.Metrics = prometheus.NewRegistry()
	h := NewHandler(f.opts)
	for i := range maxLists {
		require.True(t, h.lists.Anonymous.Acquire(context.Background(), fmt.Sprintf("192.0.2.%d", i), 0),
			"free slot not granted")
	}
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w
	}
	lists := []string{"/", "/json/", "/json/workers", "/v1/status", "/v1/workers", "/v1/apps",
		"/v1/executors", "/v1/events"}
	for _, path := range lists {
		w := get(path)
		assert.Equal(t, http.StatusServiceUnavailable, w.Code, path)
		assert.Equal(t, "1", w.Header().Get("Retry-After"), path)
		assert.Contains(t, w.Body.String(), adminapi.CodeBusy, path)
	}
	for _, path := range []string{"/healthz", "/readyz", "/leader", "/v1/leader", "/v1/health",
		"/v1/peers", "/metrics"} {
		assert.Equal(t, http.StatusOK, get(path).Code, path)
	}
	mustContain(t, get("/metrics").Body.String(), "raftmaster_http_busy_total 8",
		"raftmaster_http_connections_refused_total 0")
	h.lists.Anonymous.Release("192.0.2.0")
	for range 2 { // each request releases the slot
		assert.Equal(t, http.StatusOK, get("/v1/apps").Code, "with a free slot")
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
		err, _ := aborted.(error)
		assert.ErrorIs(t, err, http.ErrAbortHandler, "%s: recovered %v", path, aborted)
		require.GreaterOrEqual(t, len(w.deadlines), 3, path)
		assert.NotZero(t, w.taken, path)
		for _, d := range w.deadlines {
			assert.WithinRange(t, d, start.Add(uibase.ChunkTimeout), time.Now().Add(uibase.ChunkTimeout), path)
		}
	}
	for range maxListsPerIP {
		assert.True(t, h.lists.Anonymous.Acquire(t.Context(), "192.0.2.1", 0),
			"an aborted request still holds its slot")
	}
}
