package master_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// restResponse holds the fields of any gateway response.
type restResponse struct {
	Status                                     int
	Action, Message, SubmissionID, DriverState string
	WorkerID, WorkerHostPort                   string
	Success                                    bool
}

// rest sends a request to the master's gateway. Status 0 means that there was no response.
func (m *member) rest(t testing.TB, method, path, body string) restResponse {
	t.Helper()
	req, err := http.NewRequest(method, "http://"+m.RESTHostPort()+"/v1/submissions/"+path, strings.NewReader(body))
	if !assert.NoError(t, err) { // some callers are not on the test's goroutine
		return restResponse{}
	}
	status, text, _ := do(web, req)
	a := restResponse{Status: status}
	if err := json.Unmarshal([]byte(text), &a); err != nil {
		a.Message = text
	}
	return a
}

// restBody returns a submission from a client of the given version.
func restBody(version, masterURL string) string {
	return fmt.Sprintf(`{"action":"CreateSubmissionRequest","clientSparkVersion":%q,"appResource":"file:/a.jar",
"mainClass":"a.Main","appArgs":["x"],"environmentVariables":{"SPARK_A":"1"},
"sparkProperties":{"spark.app.name":"n","spark.master":%q,"spark.driver.memory":"512m"}}`, version, masterURL)
}

// launched collects the LaunchDriver messages that workers received.
type launched struct {
	mu   sync.Mutex
	seen map[string]*sparkmsg.LaunchDriver
	on   map[string]string // worker id by driver
}

func (l *launched) note(w *testpeer.Worker, m *sparkmsg.LaunchDriver) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen[m.DriverID], l.on[m.DriverID] = m, w.ID()
}

func (l *launched) get(id string) (*sparkmsg.LaunchDriver, string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen[id], l.on[id]
}

// driverWorker starts a worker that reports its drivers to l.
func (c *cluster) driverWorker(wire sparkmsg.WireVersion, l *launched) *worker {
	c.t.Helper()
	w := c.worker(wire, 4, func(cfg *testpeer.WorkerConfig) { cfg.OnDriver = l.note })
	wait(c.t, w.Log(), "RegisteredWorker")
	return w
}

// TestRESTOfACluster uses the gateways of three masters: spark.master lists all masters (S12), any order of the list
// works (S13), and standbys name the leader and change nothing (S14, G-73, G-74).
func TestRESTOfACluster(t *testing.T) {
	t.Parallel()
	c := start(t, 3, harness.WithREST)
	l := &launched{seen: map[string]*sparkmsg.LaunchDriver{}, on: map[string]string{}}
	b, e, g := c.driverWorker(sparkmsg.WireB, l), c.driverWorker(sparkmsg.WireE, l), c.driverWorker(sparkmsg.WireG, l)
	f := c.driverWorker(sparkmsg.WireF, l)
	leader := c.leader()
	for _, m := range c.masters {
		want := http.StatusServiceUnavailable
		if m == leader {
			want = http.StatusOK
		}
		eventually.True(t, "readyz of "+m.Config.Host, func() bool {
			return m.rest(t, "GET", "readyz", "").Status == want
		})
		eventually.True(t, m.String()+" to learn the leader's gateway", func() bool {
			var st adminapi.Status
			m.getJSON(t, "/v1/status", &st)
			return slices.ContainsFunc(st.Quorum.Peers, func(p adminapi.Peer) bool {
				return st.Leader != nil && p.NodeID == st.Leader.NodeID && p.RESTURL == leader.Server().RESTURL()
			})
		})
	}
	for build, w := range map[[2]string]*worker{{"3.5.9", "2.12"}: b, {"3.5.9", "2.13"}: g, {"4.3.0", "2.13"}: e,
		{"3.3.4", "2.12"}: f} {
		version := build[0]
		body := restBody(version, "spark://"+leader.RESTHostPort())
		// spark-submit sends the Scala version this way.
		body = strings.Replace(body, `"SPARK_A"`, `"SPARK_SCALA_VERSION":"`+build[1]+`","SPARK_A"`, 1)
		id := c.submitEverywhere(t, body)
		eventually.True(t, "the launch of "+id, func() bool { m, _ := l.get(id); return m != nil })
		m, on := l.get(id)
		assert.Equal(t, w.ID(), on, "worker of a driver of %s for Scala %s", version, build[1])
		checkDriver(t, c, m.DriverDesc)
		eventually.True(t, id+" to be charged to the client's address", func() bool {
			d, ok := leader.Server().State().Driver(id)
			return ok && strings.HasPrefix(d.Source, "127.")
		})
		if !slices.ContainsFunc(leader.Server().Events(), func(e adminapi.Event) bool {
			return e.Subject == id && strings.HasPrefix(e.Message, "submitted") && strings.HasPrefix(e.Remote, "127.")
		}) {
			t.Errorf("no event names the client that submitted %s: %+v", id, leader.Server().Events())
		}
		c.statusEverywhere(t, id, w.ID())
		c.killEverywhere(t, id)
		eventually.True(t, id+" to be killed", func() bool {
			a := leader.rest(t, "GET", "status/"+id, "")
			return a.Success && a.DriverState == "KILLED" && a.WorkerID == w.ID() // B-141: the worker is kept
		})
	}
	for _, m := range c.masters {
		a := m.rest(t, "POST", "clear", "")
		assert.Equal(t, 200, a.Status, "clear on %s: %+v", m.Config.Host, a)
		assert.Equal(t, m == leader, a.Success, "clear on %s: %+v", m.Config.Host, a)
	}
	leader.Server().State().CompletedDrivers(func(d *fsm.Driver) bool {
		t.Errorf("%s was not cleared", d.ID)
		return true
	})
}

// submitEverywhere submits once for every order of the masters. Like Spark's client, it tries each master until one
// accepts. It returns the first driver and kills the others.
func (c *cluster) submitEverywhere(t *testing.T, body string) string {
	t.Helper()
	id := ""
	for first := range c.masters {
		for _, k := range []int{1, 2} {
			order := []*member{c.masters[first], c.masters[(first+k)%3], c.masters[(first+2*k)%3]}
			i := slices.IndexFunc(order, func(m *member) bool {
				a := m.rest(t, "POST", "create", body)
				const standby = "Current state is not alive: STANDBY. Can only accept driver submissions in " +
					"ALIVE state."
				if !a.Success && !strings.HasPrefix(a.Message, standby+" The leader is spark://") {
					t.Errorf("%s: got %+v, want success or a standby's refusal that names the leader", m.Config.Host, a)
				}
				if a.Success && id != "" {
					c.killEverywhere(t, a.SubmissionID)
				} else if a.Success {
					id = a.SubmissionID
				}
				return a.Success
			})
			require.GreaterOrEqual(t, i, 0, "no master accepted the driver")
		}
	}
	return id
}

func (c *cluster) killEverywhere(t *testing.T, id string) {
	t.Helper()
	done := 0
	for _, m := range c.masters {
		a := m.rest(t, "POST", "kill/"+id, "")
		if a.Success {
			done++
		} else {
			assert.Regexp(t, `^Current state is not alive: `, a.Message)
		}
	}
	assert.Equal(t, 1, done, "masters that killed %s", id)
}

// statusEverywhere requests the driver's status from every master (S14).
func (c *cluster) statusEverywhere(t *testing.T, id, workerID string) {
	t.Helper()
	for _, m := range c.masters {
		a := m.rest(t, "GET", "status/"+id, "")
		assert.Equal(t, "RUNNING", a.DriverState, "status on %s: %+v", m, a)
		assert.Equal(t, workerID, a.WorkerID, "status on %s", m)
		assert.Regexp(t, fmt.Sprintf(":%d$", workerPort), a.WorkerHostPort, "status on %s", m)
	}
}

// checkDriver verifies that the worker received the submitted description, with all masters in spark.master.
func checkDriver(t *testing.T, c *cluster, d *sparkmsg.DriverDescription) {
	t.Helper()
	cmd := d.Command
	assert.Equal(t, "file:/a.jar", d.JarURL)
	assert.EqualValues(t, 512, d.Mem)
	assert.EqualValues(t, 1, d.Cores)
	assert.Contains(t, cmd.JavaOpts, "-Dspark.master="+c.masters[0].Config.ClusterURL())
	assert.Equal(t, []string{"{{WORKER_URL}}", "{{USER_JAR}}", "a.Main", "x"}, cmd.Arguments)
	assert.Empty(t, cmd.Unread)
}

// A client whose version matches no live worker may use any worker, whose wire version then determines the encoding.
func TestRESTClientOfNoKnownRelease(t *testing.T) {
	t.Parallel()
	c := start(t, 1, harness.WithREST)
	l := &launched{seen: map[string]*sparkmsg.LaunchDriver{}, on: map[string]string{}}
	c.driverWorker(sparkmsg.WireD, l)
	for _, version := range []string{"1.5.0", "3.5.9", "curl"} {
		a := c.leader().rest(t, "POST", "create", restBody(version, ""))
		require.True(t, a.Success, "the submission from %s failed: %+v", version, a)
		eventually.True(t, "the driver of client "+version, func() bool {
			m, _ := l.get(a.SubmissionID)
			return m != nil
		})
		m, _ := l.get(a.SubmissionID)
		checkDriver(t, c, m.DriverDesc)
	}
}

// The next leader knows a committed submission.
func TestRESTAfterFailover(t *testing.T) {
	t.Parallel()
	slow(t)
	c := start(t, 3, harness.WithREST)
	first := c.leader()
	a := first.rest(t, "POST", "create", restBody("4.3.0", "")) // no worker, so it stays queued
	require.True(t, a.Success, "the submission failed: %+v", a)
	first.Stop()
	eventually.True(t, "the next leader to know the driver", func() bool {
		l := c.findLeader()
		return l != nil && l != first && l.rest(t, "GET", "status/"+a.SubmissionID, "").DriverState == "SUBMITTED"
	})
	killed := c.leader().rest(t, "POST", "kill/"+a.SubmissionID, "")
	assert.True(t, killed.Success, "the kill failed: %+v", killed)
}

// If its port is taken, the gateway uses the next one and reports it.
func TestRESTPort(t *testing.T) {
	t.Parallel()
	c := prepare(t, 1, func(cfg *config.Config) {
		harness.WithREST(cfg)
		cfg.PortMaxRetries = 2
	})
	m := c.masters[0]
	taken, err := net.Listen("tcp", fmt.Sprintf("%s:%d", m.Config.Host, harness.RESTPort))
	require.NoError(t, err)
	defer taken.Close()
	c.StartAll()
	c.leader()
	m.Config.RESTPort = harness.RESTPort + 1
	eventually.True(t, "the gateway to be ready", func() bool { return m.rest(t, "GET", "readyz", "").Status == 200 })
	want := fmt.Sprintf("http://%s:%d", m.Config.Host, harness.RESTPort+1)
	var st adminapi.Status
	m.getJSON(t, "/v1/status", &st)
	assert.Equal(t, want, m.Server().RESTURL())
	assert.Equal(t, want, st.RESTURL)
	_, metrics := m.get("/metrics")
	assert.Contains(t, metrics, `raftmaster_rest_requests_total{call="readyz",status="200"} `,
		"the gateway is not in /metrics")
	line := fmt.Sprintf("Started REST server for submitting applications on %s with port %d",
		m.Config.Host, harness.RESTPort+1)
	assert.Contains(t, m.Log(), line)
}

func TestRESTOff(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	m := c.masters[0]
	assert.Zero(t, m.rest(t, "GET", "readyz", "").Status)
	assert.Empty(t, m.Server().RESTURL())
	assert.NotContains(t, m.Log(), "REST server")
}
