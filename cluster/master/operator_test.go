package master_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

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
	if err != nil {
		t.Fatal(err)
	}
	status, response, _ := m.post(path, "application/json", string(body))
	if status != http.StatusOK {
		t.Fatalf("%s: %d %s", path, status, response)
	}
	if err := json.Unmarshal([]byte(response), out); err != nil {
		t.Fatal(err)
	}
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
		if status, response, _ := m.form("/app/kill/", kill); status != http.StatusConflict ||
			!strings.Contains(response, l.WebURL()) {
			t.Errorf("a standby answered the form with %d %s", status, response)
		}
		status, response, _ := m.post("/v1/kill", "application/json", fmt.Sprintf(`{"kind":"app","id":%q}`, a.ID()))
		if status != http.StatusConflict || !strings.Contains(response, l.WebURL()) {
			t.Errorf("a standby answered %d %s", status, response)
		}
	}
	if app, _ := l.Server().State().Application(a.ID()); app.State != fsm.AppRunning {
		t.Fatalf("%s", app.State)
	}
	if status, response, head := l.form("/app/kill/", kill); status != http.StatusFound || head.Get("Location") != "/" {
		t.Fatalf("%d %s", status, response)
	}
	wait(t, a.Log(), "ApplicationRemoved")
	if app, _ := l.Server().State().Application(a.ID()); app.State != fsm.AppKilled {
		t.Errorf("%s", app.State)
	}
	if status, page := l.get("/app/?appId=" + url.QueryEscape(a.ID())); status != http.StatusOK ||
		!strings.Contains(page, "KILLED") {
		t.Errorf("the page of the killed application: %d", status)
	}
	var cleared adminapi.ClearResult
	l.operate(t, "/v1/clear", adminapi.ClearRequest{}, &cleared)
	if _, ok := l.Server().State().Application(a.ID()); ok || cleared.Apps != 1 {
		t.Errorf("cleared: %+v", cleared)
	}
}

// A drained worker gets no executors, and why-waiting reports the drain. After an undrain the application runs.
func TestS34_S35_DrainOverHTTP(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	w := c.readyWorker(sparkmsg.WireE, 2)
	l := c.leader()
	var change adminapi.WorkerChange
	l.operate(t, "/v1/drain", adminapi.DrainRequest{Worker: w.ID(), On: true, IdleOnly: true}, &change)
	if change.Changed != 1 {
		t.Fatalf("%+v", change)
	}
	a := c.readyApp(sparkmsg.WireE, 1)
	var why adminapi.WhyResponse
	eventually.True(t, "why-waiting to report the drain", func() bool {
		l.getJSON(t, "/v1/why-waiting?id="+url.QueryEscape(a.ID()), &why)
		return why.Limit == adminapi.LimitDrain && why.Waiting
	})
	if got := l.executorIDs(a.ID()); len(got) != 0 {
		t.Errorf("the drained worker got executors: %v", got)
	}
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
	if status, response, _ := l.form("/workers/kill/", url.Values{"host": {"nowhere"}}); status != http.StatusNotFound {
		t.Errorf("no match: %d %s", status, response)
	}
	for _, m := range c.standbys() {
		if status, response, _ := m.form("/workers/kill/", url.Values{"host": {host}}); status != http.StatusConflict ||
			!strings.Contains(response, l.WebURL()) {
			t.Errorf("a standby: %d %s", status, response)
		}
	}
	if status, response, _ := l.form("/workers/kill/",
		url.Values{"host": {strings.ToUpper(host)}}); status != http.StatusOK || response != "" {
		t.Fatalf("%d %s", status, response)
	}
	wait(t, w.Log(), "DecommissionWorker")
	l.Kill()
	next := c.leader()
	c.waitAttached(next)
	if x, ok := next.Server().State().Worker(w.ID()); !ok || x.State != fsm.WorkerDecommissioned {
		t.Fatalf("the next leader has %+v", x)
	}
	a := c.readyApp(sparkmsg.WireE, 1)
	var why adminapi.WhyResponse
	eventually.True(t, "the application to be reported as waiting", func() bool {
		next.getJSON(t, "/v1/why-waiting?id="+url.QueryEscape(a.ID()), &why)
		return why.Waiting && why.Limit == adminapi.LimitDecommission
	})
	if len(next.executorIDs(a.ID())) != 0 {
		t.Errorf("%+v", why)
	}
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
	if entry, _ := l.Server().State().Worker(w.ID()); !entry.Draining {
		t.Fatal("the restarted worker is not drained")
	}
	a := c.readyApp(sparkmsg.WireE, 1)
	l.operate(t, "/v1/drain", adminapi.DrainRequest{Worker: host}, &change)
	c.waitRunning(a, 1)
}
