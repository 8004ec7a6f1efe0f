package master_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

const apiOperator, apiReader = "operator-0123456789abcdef", "reader-0123456789abcdef"

// apiChecker makes requests and validates them and their responses against the document that a master serves.
type apiChecker struct {
	t         *testing.T
	doc       *openapi3.T
	token     string
	succeeded map[*openapi3.Operation]bool
}

func newAPIChecker(t *testing.T, m *member) *apiChecker {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, m.WebURL()+"/v1/openapi.json", nil)
	require.NoError(t, err)
	req.SetBasicAuth("", apiReader)
	_, body, _ := do(web, req)
	doc, err := openapi3.NewLoader().LoadFromData([]byte(body))
	require.NoError(t, err)
	for _, schema := range doc.Components.Schemas { // Clients must tolerate new fields, but this test must not.
		schema.Value.AdditionalProperties.Has = new(false)
	}
	return &apiChecker{t, doc, apiOperator, map[*openapi3.Operation]bool{}}
}

// call sends a GET if body is nil and otherwise a POST, with a string as a snapshot and anything else as JSON. It
// returns the body of the response, whose status must be want unless that is 0.
func (a *apiChecker) call(m *member, want int, target string, body any) string {
	a.t.Helper()
	method, mediaType, payload := http.MethodGet, "", ""
	if snapshot, ok := body.(string); ok {
		method, mediaType, payload = http.MethodPost, adminapi.SnapshotContentType, snapshot
	} else if body != nil {
		data, err := json.Marshal(body)
		require.NoError(a.t, err)
		method, mediaType, payload = http.MethodPost, "application/json", string(data)
	}
	req, err := http.NewRequestWithContext(a.t.Context(), method, m.WebURL()+target, strings.NewReader(payload))
	require.NoError(a.t, err)
	req.Header = http.Header{"Content-Type": {mediaType}, "Authorization": {"Bearer " + a.token}}
	status, response, header := do(web, req)
	if want != 0 && status != want {
		a.t.Errorf("%s %s on %s: status %d, want %d: %.300s", method, target, m, status, want, response)
	}
	req.Body = io.NopCloser(strings.NewReader(payload))
	if err := a.validate(req, status, header, response); err != nil { // the error quotes whole schemas
		a.t.Errorf("%s %s on %s does not match the description: %.2000v", method, target, m, err)
	}
	return response
}

func (a *apiChecker) validate(req *http.Request, status int, header http.Header, body string) error {
	path, params := req.URL.Path, map[string]string{}
	if name, ok := strings.CutPrefix(path, "/v1/debug/"); ok && name != "cpu" {
		path, params["name"] = "/v1/debug/{name}", name
	}
	item := a.doc.Paths.Value(path)
	if item == nil || item.GetOperation(req.Method) == nil {
		return fmt.Errorf("%s is not documented", path)
	}
	op := item.GetOperation(req.Method)
	input := &openapi3filter.RequestValidationInput{
		Request: req, PathParams: params,
		Route: &routers.Route{Spec: a.doc, Path: path, PathItem: item, Method: req.Method, Operation: op},
		Options: &openapi3filter.Options{
			AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, IncludeResponseStatus: true,
			ExcludeRequestBody:  req.Header.Get("Content-Type") == adminapi.SnapshotContentType, // There is no decoder.
			ExcludeResponseBody: header.Get("Content-Type") == adminapi.SnapshotContentType,
		},
	}
	if status == http.StatusOK {
		a.succeeded[op] = true
		if err := openapi3filter.ValidateRequest(a.t.Context(), input); err != nil {
			return err
		}
	}
	return openapi3filter.ValidateResponse(a.t.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: input, Status: status, Header: header, Body: io.NopCloser(strings.NewReader(body)),
		Options: input.Options,
	})
}

// readAll requests every documented GET route that needs no parameter.
func (a *apiChecker) readAll(m *member, want int) {
	a.t.Helper()
	for path, item := range a.doc.Paths.Map() {
		needsParameter := item.Get == nil
		for i := 0; !needsParameter && i < len(item.Get.Parameters); i++ {
			needsParameter = item.Get.Parameters[i].Value.Required
		}
		if !needsParameter {
			a.call(m, want, path, nil)
		}
	}
}

// Every operation succeeds at least once, and every response of a leader and a standby matches the document.
func TestResponsesMatchOpenAPI(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	require.NoError(t, os.WriteFile(tokens, []byte("ops operate "+apiOperator+"\nview read "+apiReader), 0o600))
	options := []harness.Option{enableDrills, func(cfg *config.Config) {
		cfg.AdminTokenFile, cfg.Deploy.DecommissionEnabled = tokens, true
	}}
	c := prepare(t, 3, options...)
	c.skipChecks = true // They read without a token.
	c.masters[0].Start()
	a := newAPIChecker(t, c.masters[0])
	a.readAll(c.masters[0], 0) // before the cluster has formed
	c.StartAll()
	c.AwaitFormed()
	leader, standby := c.leader(), c.standbys()[0]
	a.readAll(leader, http.StatusOK)
	empty := a.call(leader, http.StatusOK, "/v1/snapshot", nil)
	a.call(leader, http.StatusOK, "/v1/snapshot/restore?dry_run=true", empty)

	w, ids := populate(c)
	for _, m := range []*member{leader, standby} {
		eventually.True(t, "the state on "+m.String(), func() bool {
			return m.Server().State().Index() >= leader.Server().State().Index()
		})
		checkReads(a, m, w, ids)
	}
	checkErrors(a, leader, standby)
	checkDrills(a, standby)
	checkChanges(a, c, w, ids, &member{c.Add(options...)})

	for path, item := range a.doc.Paths.Map() {
		for method, op := range item.Operations() {
			assert.True(t, a.succeeded[op], "no successful response to %s %s was validated", method, path)
		}
	}
	survivor := c.standbys()[0]
	for _, m := range c.Running() {
		if m != survivor.Master {
			m.Stop()
		}
	}
	a.readAll(survivor, 0)
	a.call(survivor, 0, "/v1/clear", adminapi.ClearRequest{})
}

// workloads holds the IDs of applications and drivers, each in the order running, waiting, completed.
type workloads struct{ apps, drivers []string }

func populate(c *cluster) (*worker, workloads) {
	const wire = sparkmsg.WireE
	dead := c.readyWorker(wire, 1)
	dead.kill()
	w := c.readyWorker(wire, 4)
	finished, running := c.readyApp(wire, 1), c.readyApp(wire, 2)
	eventually.True(c.t, "executors", func() bool { return len(w.Executors()) == 3 })
	w.EndExecutor(finished.ID(), 0, 1)
	finished.Unregister()
	waiting := c.app(wire, 1, func(cfg *testpeer.AppConfig) { cfg.MemoryMB = 1 << 20 })
	ids := workloads{apps: []string{running.ID(), registered(c.t, waiting), finished.ID()}}
	for _, cores := range []int32{1, 100, 1} {
		job := testpeer.DriverJob("org.example.Main", cores, 128, false, c.Addresses()...)
		ids.drivers = append(ids.drivers, c.submit(c.submitter(wire), job))
	}
	eventually.True(c.t, "drivers", func() bool { return len(w.Drivers()) == 2 })
	w.EndDriver(ids.drivers[2], sparkmsg.DriverFailed)
	eventually.True(c.t, "the driver's end", func() bool {
		d, ok := c.leader().Server().State().Driver(ids.drivers[2])
		return ok && d.State.Finished()
	})
	return w, ids
}

func checkReads(a *apiChecker, m *member, w *worker, ids workloads) {
	a.readAll(m, http.StatusOK)
	targets := []string{
		"/v1/status?check=true", "/v1/worker?id=" + w.ID(), "/v1/resolve?kind=app&kind=worker&id=" + w.ID(),
		"/v1/workers?state=alive,dead&sort=-cores&limit=1&page=2", "/v1/apps?since=1h&q=app&state=active",
		"/v1/drivers?state=waiting", "/v1/executors?app=" + ids.apps[0], "/v1/events?after=1&limit=2",
		"/v1/fit?cores=1&memory_mb=512", "/v1/events?kind=worker&failed=true&since=1h",
		"/v1/logs?offset=0&length=100", "/v1/drill/log?after=1", "/v1/debug/config", "/v1/debug/log", "/v1/debug/heap",
		"/v1/debug/cpu?for_millis=1",
	}
	for i := range ids.apps {
		targets = append(targets, "/v1/app?id="+ids.apps[i], "/v1/why-waiting?id="+ids.apps[i],
			"/v1/driver?id="+ids.drivers[i], "/v1/why-waiting?id="+ids.drivers[i])
	}
	for _, target := range targets {
		a.call(m, http.StatusOK, target, nil)
	}
	a.call(m, 0, "/v1/logs?app="+ids.apps[0], nil) // The test worker has no logs.
}

func checkErrors(a *apiChecker, leader, standby *member) {
	for _, target := range []string{"/v1/app", "/v1/workers?sort=x", "/v1/events?after=x", "/v1/app?id=app-"} {
		a.call(leader, http.StatusBadRequest, target, nil)
	}
	for _, target := range []string{"/v1/app?id=x", "/v1/worker?id=x", "/v1/executors?app=x", "/v1/logs?driver=x",
		"/v1/debug/x"} {
		a.call(leader, http.StatusNotFound, target, nil)
	}
	a.call(leader, http.StatusBadRequest, "/v1/kill", map[string]bool{"dryrun": true})
	a.call(leader, http.StatusNotFound, "/v1/kill", adminapi.KillRequest{Kind: adminapi.KindApp, ID: "x"})
	a.call(leader, http.StatusUnsupportedMediaType, "/v1/kill", "not JSON")
	a.call(leader, http.StatusBadRequest, "/v1/snapshot/restore", "not a snapshot")
	a.call(leader, http.StatusConflict, "/v1/peers/remove", adminapi.RemovePeerRequest{Peer: leader.String()})
	a.call(standby, http.StatusConflict, "/v1/clear", adminapi.ClearRequest{})
	a.token = apiReader
	a.call(leader, http.StatusForbidden, "/v1/clear", adminapi.ClearRequest{})
	a.call(leader, http.StatusForbidden, "/v1/snapshot", nil)
	a.token = ""
	a.readAll(leader, http.StatusUnauthorized)
	a.token = apiOperator
}

func checkDrills(a *apiChecker, m *member) {
	lock := adminapi.DrillLockRequest{Drill: "d", By: "test", TTLMillis: adminapi.DrillMaxLockMillis}
	a.call(m, http.StatusOK, "/v1/drill/lock", lock)
	fault := adminapi.DrillFaultRequest{Drill: "d", DurationMillis: 10_000, DelayMillis: 1, DryRun: true}
	for _, kind := range []string{"exit", "restart", "pause", "partition", "full-disk"} {
		a.call(m, http.StatusOK, "/v1/drill/"+kind, fault)
	}
	fault.DryRun = false
	a.call(m, http.StatusOK, "/v1/drill/slow-disk", fault)
	a.call(m, http.StatusOK, "/v1/drill/end", fault)
	a.call(m, http.StatusOK, "/v1/drill/release", adminapi.DrillReleaseRequest{Drill: "d"})
}

func checkChanges(a *apiChecker, c *cluster, w *worker, ids workloads, added *member) {
	leader := c.leader()
	change := func(path string, request any) { a.call(leader, http.StatusOK, path, request) }
	a.call(leader, http.StatusConflict, "/v1/snapshot/restore", a.call(leader, http.StatusOK, "/v1/snapshot", nil))
	change("/v1/kill", adminapi.KillRequest{Kind: adminapi.KindApp, ID: ids.apps[0]})
	change("/v1/kill", adminapi.KillRequest{Kind: adminapi.KindDriver, ID: ids.drivers[0]})
	change("/v1/drain", adminapi.DrainRequest{Worker: w.ID(), On: true})
	change("/v1/sharing/set", adminapi.SharingRequest{Grace: "5m"})
	change("/v1/clear-incompatible", adminapi.ClearExclusionsRequest{Worker: w.ID()})
	change("/v1/decommission", adminapi.DecommissionRequest{Worker: w.ID()})
	change("/v1/log-level", adminapi.LogLevelRequest{Level: "warn", ForMillis: 1})
	change("/v1/upgrade/finalize", adminapi.FinalizeRequest{})
	change("/v1/hand-over", adminapi.HandOverRequest{To: "spark:7077", DryRun: true})
	a.readAll(leader, http.StatusOK)
	change("/v1/clear", adminapi.ClearRequest{})

	id := added.Start().Node().NodeID()
	change("/v1/peers/add", adminapi.AddPeerRequest{NodeID: id, Address: added.String()})
	eventually.True(c.t, "a promotion", func() bool {
		response := a.call(leader, 0, "/v1/peers/promote", adminapi.PromotePeerRequest{Peer: id})
		return !strings.Contains(response, `"error"`)
	})
	change("/v1/peers/remove", adminapi.RemovePeerRequest{Peer: id, Force: true})
	added.Stop()
	change("/v1/transfer-leadership", adminapi.TransferRequest{})
}
