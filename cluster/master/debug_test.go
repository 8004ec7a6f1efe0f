package master_test

import (
	"net/http"
	"runtime"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Requests from browsers and through proxies are rejected; a local operator gets every part.
func TestDebugIsForOperators(t *testing.T) {
	t.Parallel()
	m := start(t, 1).leader()
	get := func(path string, header http.Header) (int, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, m.WebURL()+path, nil)
		require.NoError(t, err)
		req.Header = header
		status, body, _ := do(web, req)
		return status, body
	}
	status, list := m.get("/v1/debug")
	require.Equal(t, http.StatusOK, status, list)
	for part, want := range map[string]string{
		"config": m.Config.DataDir, "disk": `"path": "raft.db"`, "goroutines": "goroutine ", "heap": "\x1f\x8b",
		"log": "Bound MasterWebUI", "process": runtime.Version(), "raft": m.Server().Node().NodeID(),
	} {
		assert.Contains(t, list, strconv.Quote(part), "the list lacks %s", part)
		status, body := m.get("/v1/debug/" + part)
		assert.Equal(t, http.StatusOK, status, part)
		assert.Contains(t, body, want, part)
		for _, header := range []http.Header{
			{"Origin": {"http://evil"}}, {"Sec-Fetch-Site": {"cross-site"}}, {"X-Forwarded-For": {"10.0.0.9"}},
		} {
			status, _ := get("/v1/debug/"+part, header)
			assert.Equal(t, http.StatusForbidden, status, "%s with %v", part, header)
		}
	}
	for _, path := range []string{"/v1/debug/unknown", "/debug/pprof/heap"} {
		status, _ := m.get(path)
		assert.Equal(t, http.StatusNotFound, status, path)
	}
}
