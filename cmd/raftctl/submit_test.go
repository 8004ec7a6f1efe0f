package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/submit"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

const jar = "--class a.Main http://h/j.jar"

// fakeGateway is a REST gateway. driver-1 advances to the next state with each status request; driver-2 has finished.
type fakeGateway struct {
	url string

	mu           sync.Mutex
	states       []string
	submissions  []string
	dropResponse bool // to submissions
}

func startGateway(t *testing.T, states ...string) *fakeGateway {
	g := &fakeGateway{states: states}
	g.url = serve(t, nil, g.ServeHTTP)
	return g
}

func (g *fakeGateway) received() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.submissions
}

func (g *fakeGateway) flags() string { return "--gateway rest --masters " + g.url }

func (g *fakeGateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	g.mu.Lock()
	defer g.mu.Unlock()
	action, id, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/submissions/"), "/")
	respond := func(kind string, success bool, fields string) {
		fmt.Fprintf(w, `{"action":"%sResponse","success":%t,"submissionId":%q,"serverSparkVersion":"4.3.0"%s}`, kind,
			success, id, fields)
	}
	switch {
	case action == "create":
		if id, g.submissions = "driver-1", append(g.submissions, string(body)); err != nil || g.dropResponse {
			panic(http.ErrAbortHandler)
		}
		respond("CreateSubmission", true, `,"message":"Driver successfully submitted as driver-1"`)
	case action == "kill":
		respond("KillSubmission", true, `,"message":"Kill request for driver-1 submitted"`)
	case action == "killall":
		respond("KillAllSubmission", true, `,"message":"Kill request for all drivers submitted"`)
	case id == "driver-1":
		respond("SubmissionStatus", true,
			`,"driverState":"`+g.states[0]+`","workerId":"worker-1","workerHostPort":"h:1"`)
		g.states = g.states[min(1, len(g.states)-1):]
	default:
		if id == "driver-2" {
			respond("SubmissionStatus", true, `,"driverState":"FINISHED"`)
		} else {
			respond("SubmissionStatus", false, "")
		}
	}
}

func TestSubmit(t *testing.T) {
	t.Setenv("SPARK_FORWARDED", "yes")
	g := startGateway(t, "SUBMITTED")
	masters := serveText(t, http.StatusNotFound, "") + "," + g.url
	at(t).run("submit --masters", masters,
		"--driver-memory 700m --driver-cores 2 --conf spark.x=1=2 --env A=b --java-modules", jar, "--not -a flag").
		ok("driver-1 was accepted by "+strings.TrimPrefix(g.url, "http://"),
			"next: raftctl driver-status --gateway rest --masters "+masters+" driver-1 --wait")
	var body any
	require.NoError(t, json.Unmarshal([]byte(strings.Join(g.received(), "")), &body))
	for _, want := range []string{
		"[--not -a flag]", "A:b", "SPARK_FORWARDED:yes", "spark.driver.memory:700m",
		"spark.driver.cores:2", "spark.x:1=2",
		"--add-opens=java.base/sun.nio.ch=ALL-UNNAMED", "clientSparkVersion:4.3.0",
	} {
		assert.Contains(t, fmt.Sprint(body), want)
	}
	// A Python program may have its own --class argument.
	at(t).run("submit", g.flags(), "http://h/app.py --class a").ok("driver-1 was accepted")
}

func TestSubmitPython(t *testing.T) {
	t.Setenv("PYSPARK_PYTHON", "/env/python")
	g := startGateway(t, `FAILED","message":"Exception from the cluster:\n`+
		`java.lang.Exception: script exited with status 7: E: x\nTraceback\n  File`)
	r := at(t).run("submit --wait --py-files http://h/a.zip,/b.py --conf spark.authenticate=true", g.flags(),
		"--conf spark.authenticate.secret=0123456789abcdef0123456789abcdef http://h/app.py first")
	require.EqualValues(t, 7, r.code, r.stderr)
	require.Contains(t, r.stdout, "  script exited with status 7: E: x\nTraceback\n  File\n", r.stderr)
	for _, want := range []string{
		`"-c","spark.submit.pyFiles=http://h/a.zip,file:/b.py"`, `"spark.app.name":"app.py"`, "sun.nio.ch",
		`"spark.authenticate.secret=${env:_SPARK_AUTH_SECRET}","http://h/app.py","first"]`,
		`"PYSPARK_PYTHON":"/env/python"`,
	} {
		assert.Contains(t, g.received()[0], want)
	}
}

func TestSubmitJSON(t *testing.T) {
	t.Parallel()
	g := startGateway(t, "RUNNING", "FINISHED")
	r := at(t).run("-o json submit --wait --poll 1ms --masters", g.url, jar).
		ok("submitted as driver-1", "driver-1 RUNNING on worker-1", "driver-1 FINISHED on worker-1")
	want := strings.ReplaceAll(`{
  "id": "driver-1",
  "message": "Driver successfully submitted as driver-1",
  "master": "HOST",
  "server_version": "4.3.0",
  "gateway": "rest",
  "status": {
    "id": "driver-1",
    "found": true,
    "state": "FINISHED",
    "worker_id": "worker-1",
    "worker_address": "h:1",
    "message": "",
    "master": "HOST"
  }
}
`, "HOST", strings.TrimPrefix(g.url, "http://"))
	assert.Equal(t, want, r.stdout)
}

func TestLostSubmissionIsNotRetried(t *testing.T) {
	t.Parallel()
	g := startGateway(t, "RUNNING")
	g.dropResponse = true
	at(t).run("submit", g.flags(), jar).expect(ctl.ExitTimeout, "a.Main", "before submitting again")
	assert.Len(t, g.received(), 1, "submissions")
}

func TestWaitExitCodes(t *testing.T) {
	t.Parallel()
	const wait = "driver-status driver-1 --wait --poll 1ms"
	c, admin := newFakeCluster(t)
	for state, code := range map[string]ctl.ExitCode{
		"FINISHED": ctl.ExitOK, "FAILED": ctl.ExitError, "ERROR": ctl.ExitError, "KILLED": ctl.ExitUnhealthy,
	} {
		at(t).run(wait, startGateway(t, "RUNNING", state).flags()).expect(code, state, "worker-1 (h:1)")
		c[0].cluster.Drivers = []adminapi.Driver{{ID: "driver-1", State: state, WorkerID: "worker-1", Worker: "h:1"}}
		admin.run(wait).expect(code, state, "worker-1 (h:1)")
	}
	at(t).await(wait+" --wait-timeout 50ms "+startGateway(t, "RUNNING").flags(), ctl.ExitTimeout,
		"has not finished", "raftctl kill driver driver-1")
}

func TestGatewayStatusAndKill(t *testing.T) {
	t.Parallel()
	s, gateway := at(t), startGateway(t, "RUNNING").flags()
	s.run("driver-status driver-1", gateway).ok("State RUNNING", "answered by ")
	s.run("driver-status driver-9", gateway).expect(ctl.ExitError, "driver driver-9 not found", "raftctl drivers")
	s.run("kill driver driver-1", gateway).expect(ctl.ExitRefused, "Kill driver driver-1 (RUNNING on worker-1)?",
		"--yes")
	s.run("kill driver driver-1 --dry-run", gateway).ok("would kill driver driver-1")
	s.run("kill driver driver-1 --yes", gateway).ok("Kill request for driver-1 submitted")
	s.run("kill driver driver-9 --yes", gateway).expect(ctl.ExitError, "not found")
	s.run("kill driver --all --yes", gateway).ok("Kill request for all drivers")
}

func TestGatewayErrors(t *testing.T) {
	t.Parallel()
	g := startGateway(t, "RUNNING")
	c, cluster := newFakeCluster(t)
	s, rest := at(t), "submit --masters "+g.url
	const dead = "submit --masters spark://127.0.0.1:1"
	s.run(rest, "--class a").expect(ctl.ExitUsage, "missing argument")
	s.run(rest, "--class a", t.TempDir()).expect(ctl.ExitUsage, "directory")
	s.run(rest, "http://h/j.jar").expect(ctl.ExitUsage, "main class")
	s.run(rest, "http://h/j.jar --class a").expect(ctl.ExitUsage, "--class must precede")
	s.run(rest, "--driver-memory 512", jar).expect(ctl.ExitUsage, "means bytes")
	s.run(rest, "--conf x", jar).expect(ctl.ExitUsage, "KEY=VALUE")
	s.run(rest, "--leader-timeout 0s", jar).expect(ctl.ExitUsage, "--leader-timeout")
	s.run(rest, "--gateway rpc", jar).expect(ctl.ExitUsage, "spark://")
	s.run("submit --gateway admin", jar).expect(ctl.ExitUsage, "rest or rpc")
	s.run("submit --gateway yarn", jar).expect(ctl.ExitUsage, `"yarn"`)
	s.run("driver-status x --masters", g.url).expect(ctl.ExitUsage, "--endpoints")
	s.run("driver-status ../x", g.flags()).expect(ctl.ExitUsage, "../x")
	s.run("submit --masters", c[0].url, jar).expect(ctl.ExitError, "next: check --masters")
	s.run("submit --masters", strings.Replace(c[0].url, "http", "spark", 1), jar).expect(ctl.ExitError, "HTTP", "7077")
	s.await(dead+" --spark-version 4.3.0 --leader-timeout 300ms "+jar, ctl.ExitNoLeader, "connection refused",
		"next:")
	s.run(dead, "--spark-version 2.4", jar).expect(ctl.ExitUsage, "2.4")
	cluster.run("submit --gateway rpc", jar).expect(ctl.ExitUsage, "next: pass --spark-version")
	cluster.run("submit --gateway rest", jar).expect(ctl.ExitError, "no master has the REST gateway enabled")
	assert.Empty(t, g.received(), "submissions")
}

func TestWaitFollowsRelaunch(t *testing.T) {
	t.Parallel()
	c, cluster := newFakeCluster(t, withWorkloads)
	g := startGateway(t, "RUNNING", "RELAUNCHING")
	cluster.run("submit --supervise --wait --poll 1ms", g.flags(), jar).ok("driver-1 RELAUNCHING", "driver-2 FINISHED",
		"Driver driver-2")
	c[0].cluster.Drivers[0].State = "FINISHED"
	cluster.run("driver-status driver-1 --wait --poll 1ms").ok("driver-1 RELAUNCHING", "Driver driver-2")
	wait := "driver-status driver-1 --wait --poll 1ms " + g.flags()
	cluster.run(wait).ok("Driver driver-2")

	// Without the admin API of this cluster, the new ID is unknown.
	at(t).run(wait).expect(ctl.ExitUnhealthy, "unknown ID",
		"--endpoints", "raftctl driver-status "+g.flags()+" NEW-ID --wait")
	_, other := newFakeCluster(t)
	other.run(wait).expect(ctl.ExitUnhealthy, "the driver is unknown at")
	spark := serveText(t, http.StatusOK, `{"activedrivers":[
		{"id":"driver-4","mainclass":"a.Main","cores":1,"memory":512,"starttime":"2000"},
		{"id":"driver-5","mainclass":"a.Main","cores":2,"memory":512,"starttime":"2000"},
		{"id":"driver-0","mainclass":"a.Main","cores":1,"memory":512,"starttime":"999"}],
	"completeddrivers":[
		{"id":"driver-1","mainclass":"a.Main","cores":1,"memory":512,"starttime":"1000"},
		{"id":"driver-3","mainclass":"b.Main","cores":1,"memory":512,"starttime":"2000"}]}`)
	at(t, spark).run(wait).expect(ctl.ExitUnhealthy, "same class and size: driver-4\n")
}

// Given only the cluster port, raftctl finds the Spark version by itself.
func TestRPCAloneFollowsRelaunch(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	first, masters := c.startWorker(), "--masters spark://"+c.Masters[0].String()
	done := make(chan result, 1)
	go func() { done <- at(t).run("submit --supervise --wait --poll 20ms", masters, jar) }()
	driverOn := func(w *testpeer.Worker) string {
		eventually.True(t, "a driver on "+w.ID(), func() bool { return len(w.Drivers()) == 1 })
		return w.Drivers()[0]
	}
	before, second := driverOn(first), c.startWorker()
	first.Close()
	after := driverOn(second)
	at(t).run("kill driver --gateway rpc --yes", masters, after).ok()
	(<-done).expect(ctl.ExitUnhealthy, "driver "+before+" is KILLED")

	id := decode[submit.Submission](at(t).run("-o json submit --spark-version 4.1.0", masters, jar).ok()).ID
	c.run("driver-status", id).ok("Release 4.1.0\n")
	at(t).run("submit", masters, jar, strings.Repeat("x", 600<<10)).expect(ctl.ExitUsage, "shorten its arguments")
}

// The REST gateway gets a JWS, but never an admin token.
func TestRESTGatewayGetsJWS(t *testing.T) {
	t.Parallel()
	const jws = "eyJhbGciOiJIUzI1NiJ9.e30.c2ln"
	url := serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("Authorization") {
		case "Bearer " + jws:
			fmt.Fprint(w, `{"action":"SubmissionStatusResponse","success":true,"driverState":"RUNNING"}`)
		case "":
			http.Error(w, "Authorization header is missing.", http.StatusForbidden)
		default:
			t.Error("the gateway received another token")
		}
	})
	line := "driver-status driver-1 --gateway rest --masters " + url
	admin := func() shell { return at(t).setenv("RAFTCTL_TOKEN", "admin-0123456789") }
	admin().run(line).expect(ctl.ExitError, "header is missing", "--rest-token-file")
	admin().run(line, "--rest-token-file", writeFile(t, "jws", jws)).expect(ctl.ExitOK, "RUNNING")
	admin().setenv("RAFTCTL_REST_TOKEN", jws).run(line).expect(ctl.ExitOK, "RUNNING")
	at(t).setenv("RAFTCTL_TOKEN", jws).run(line).expect(ctl.ExitOK, "RUNNING")
}
