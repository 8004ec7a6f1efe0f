package master_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// post sends a request to the master's web port without following redirects.
func (m *member) post(path, contentType, body string) (status int, response string, head http.Header) {
	req, err := http.NewRequest(http.MethodPost, m.WebURL()+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error(), nil
	}
	req.Header.Set("Content-Type", contentType)
	client := *web
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return do(&client, req)
}

func (m *member) form(path string, values url.Values) (status int, response string, head http.Header) {
	return m.post(path, "application/x-www-form-urlencoded", values.Encode())
}

// operate calls the admin API and fails the test unless the call succeeds.
func (m *member) operate(t testing.TB, path string, req any, out any) {
	t.Helper()
	body, err := json.Marshal(req)
	require.NoError(t, err)
	status, response, _ := m.post(path, "application/json", string(body))
	require.Equal(t, http.StatusOK, status, "%s: %s", path, response)
	require.NoError(t, json.Unmarshal([]byte(response), out))
}

// A local script kills an application with Spark's form, which notifies its driver. A standby changes nothing and names
// the leader.
func TestB112_G74_KillOverHTTP(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	c.readyWorker(sparkmsg.WireE, 2)
	a := c.readyApp(sparkmsg.WireE, 2)
	c.waitRunning(a, 2)
	l := c.leader()
	kill := url.Values{"id": {a.ID()}, "terminate": {"true"}}
	for _, m := range c.standbys() {
		status, response, _ := m.form("/app/kill/", kill)
		assert.Equal(t, http.StatusConflict, status)
		assert.Contains(t, response, l.WebURL())
		status, response, _ = m.post("/v1/kill", "application/json", fmt.Sprintf(`{"kind":"app","id":%q}`, a.ID()))
		assert.Equal(t, http.StatusConflict, status)
		assert.Contains(t, response, l.WebURL())
	}
	app, _ := l.Server().State().Application(a.ID())
	require.Equal(t, fsm.AppRunning, app.State)
	status, response, head := l.form("/app/kill/", kill)
	require.Equal(t, http.StatusFound, status, response)
	require.Equal(t, "/", head.Get("Location"), response)
	wait(t, a.Log(), "ApplicationRemoved")
	app, _ = l.Server().State().Application(a.ID())
	assert.Equal(t, fsm.AppKilled, app.State)
	status, page := l.get("/app/?appId=" + url.QueryEscape(a.ID()))
	assert.Equal(t, http.StatusOK, status, "the page of the killed application")
	assert.Contains(t, page, "KILLED")
	var cleared adminapi.ClearResult
	l.operate(t, "/v1/clear", adminapi.ClearRequest{}, &cleared)
	_, ok := l.Server().State().Application(a.ID())
	require.False(t, ok, "the application remains after clear")
	assert.Equal(t, 1, cleared.Apps)
}

// A drained worker gets no executors, and why-waiting reports the drain. After an undrain the application runs.
func TestS34_S35_DrainOverHTTP(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	w := c.readyWorker(sparkmsg.WireE, 2)
	l := c.leader()
	var change adminapi.WorkerChange
	l.operate(t, "/v1/drain", adminapi.DrainRequest{Worker: w.ID(), On: true, IdleOnly: true}, &change)
	require.Equal(t, 1, change.Changed)
	a := c.readyApp(sparkmsg.WireE, 1)
	var why adminapi.WhyResponse
	eventually.True(t, "why-waiting to report the drain", func() bool {
		l.getJSON(t, "/v1/why-waiting?id="+url.QueryEscape(a.ID()), &why)
		return why.Limit == adminapi.LimitDrain && why.Waiting
	})
	assert.Empty(t, l.executorIDs(a.ID()), "the drained worker got executors")
	l.operate(t, "/v1/drain", adminapi.DrainRequest{Worker: w.ID()}, &change)
	c.waitRunning(a, 1)
}

// executorIDs returns the ids of an application's executors.
func (m *member) executorIDs(appID string) (out []int) {
	m.Server().State().ExecutorsOfApp(appID, func(e *fsm.Executor) bool { out = append(out, e.ID); return true })
	return out
}

// POST /workers/kill/ decommissions the workers of a host and notifies them. The next leader knows it and places
// nothing there.
func TestS33_DecommissionSurvivesTheLeader(t *testing.T) {
	t.Parallel()
	slow(t)
	c := start(t, 3, func(cfg *config.Config) { cfg.Deploy.DecommissionEnabled = true })
	w := c.readyWorker(sparkmsg.WireE, 2)
	host := w.Address().Host
	l := c.leader()
	status, response, _ := l.form("/workers/kill/", url.Values{"host": {"nowhere"}})
	assert.Equal(t, http.StatusNotFound, status, "no match: %s", response)
	for _, m := range c.standbys() {
		status, response, _ := m.form("/workers/kill/", url.Values{"host": {host}})
		assert.Equal(t, http.StatusConflict, status, "a standby")
		assert.Contains(t, response, l.WebURL())
	}
	status, response, _ = l.form("/workers/kill/", url.Values{"host": {strings.ToUpper(host)}})
	require.Equal(t, http.StatusOK, status, response)
	require.Empty(t, response)
	wait(t, w.Log(), "DecommissionWorker")
	l.Kill()
	next := c.leader()
	c.waitAttached(next)
	x, ok := next.Server().State().Worker(w.ID())
	require.True(t, ok, "the next leader does not know the worker")
	require.Equal(t, fsm.WorkerDecommissioned, x.State)
	a := c.readyApp(sparkmsg.WireE, 1)
	var why adminapi.WhyResponse
	eventually.True(t, "the application to be reported as waiting", func() bool {
		next.getJSON(t, "/v1/why-waiting?id="+url.QueryEscape(a.ID()), &why)
		return why.Waiting && why.Limit == adminapi.LimitDecommission
	})
	assert.Empty(t, next.executorIDs(a.ID()), "the decommissioned worker got executors")
	c.unregister(a)
}

func TestDrainOutlastsWorkerRestart(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	old := c.readyWorker(sparkmsg.WireE, 2)
	l, host := c.leader(), old.Address().Host
	var change adminapi.WorkerChange
	l.operate(t, "/v1/drain", adminapi.DrainRequest{Worker: old.ID(), On: true}, &change)
	old.kill()
	w := c.worker(sparkmsg.WireE, 2, func(cfg *testpeer.WorkerConfig) { cfg.Host, cfg.Port = host, workerPort+1 })
	wait(t, w.Log(), "RegisteredWorker")
	entry, _ := l.Server().State().Worker(w.ID())
	require.True(t, entry.Draining, "the restarted worker is not drained")
	a := c.readyApp(sparkmsg.WireE, 1)
	l.operate(t, "/v1/drain", adminapi.DrainRequest{Worker: host}, &change)
	c.waitRunning(a, 1)
}
