package master_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/app"
	"raftmaster/cluster/client/submit"
	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/certtest"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/sparkmsg"
)

func forwarding(cfg *config.Config) { cfg.Forward = true }

func addressesOf(masters ...*member) (list []sparkmsg.Address) {
	for _, m := range masters {
		list = append(list, m.Address())
	}
	return list
}

func (c *cluster) submitterOf(masters ...*member) *testpeer.SubmitClient {
	c.t.Helper()
	s, err := testpeer.NewSubmitClient(testpeer.SubmitConfig{Common: testpeer.Common{
		Host: harness.NewHost(c.t), Masters: addressesOf(masters...), WireVersion: sparkmsg.WireE, Auth: c.Auth(),
	}})
	require.NoError(c.t, err)
	c.t.Cleanup(s.Close)
	return s
}

func count[T any](visit func(func(T) bool)) (n int) {
	for range visit {
		n++
	}
	return n
}

// Whichever masters a peer lists, it is registered once, and follows the next leader.
func TestForwardedRegistrations(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]harness.Option{
		"plain": {forwarding}, "secured": {forwarding, harness.WithSecret("a secret of the cluster")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, 3, options...)
			first, standbys := c.leader(), c.standbys()
			lists := [][]*member{standbys[:1], standbys, c.masters}
			for _, list := range lists {
				masters := addressesOf(list...)
				w := c.worker(sparkmsg.WireE, 2, func(cfg *testpeer.WorkerConfig) { cfg.Masters = masters })
				wait(t, w.Log(), "RegisteredWorker")
				a := c.app(sparkmsg.WireE, 1, func(cfg *testpeer.AppConfig) { cfg.Masters = masters })
				registered(t, a)
				eventually.True(t, "an executor", func() bool { return len(a.Executors()) == 1 })
			}
			first.Stop()
			next := c.leader()
			for _, w := range c.workers {
				eventually.True(t, w.ID()+" to follow", func() bool { m, _ := w.Master(); return m == next.Address() })
			}
			for _, a := range c.apps {
				eventually.True(t, a.ID()+" to follow", func() bool { ok, _ := a.RequestExecutors(1); return ok })
				assert.Len(t, slices.Compact(a.IDs()), 1, "IDs of one application")
			}
			view := next.Server().State()
			apps, _ := view.Counters()
			assert.Equal(t, len(lists), int(apps), "applications")
			assert.Equal(t, len(lists), count(view.Workers), "workers")
		})
	}
}

// Without forwarding, a standby reports the peers that know no other master, until they leave or reach the leader.
func TestStandbyReportsPeersThatMissTheLeader(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	standby := c.standbys()[0]
	only := addressesOf(standby)
	alarm := func() string {
		for _, a := range standby.Server().Brief().Alarms {
			if a.Code == "peers_miss_leader" {
				return a.Text
			}
		}
		return ""
	}
	wait(t, c.worker(sparkmsg.WireE, 1, nil).Log(), "RegisteredWorker")
	registered(t, c.app(sparkmsg.WireE, 1, nil))
	w := c.worker(sparkmsg.WireE, 1, func(cfg *testpeer.WorkerConfig) { cfg.Masters = only })
	a := c.app(sparkmsg.WireE, 1, func(cfg *testpeer.AppConfig) { cfg.Masters = only })
	eventually.True(t, "an alarm about both", func() bool { return strings.HasPrefix(alarm(), "2 workers or") })
	eventually.True(t, "a log line", func() bool { return strings.Contains(standby.Log(), "--forward") })
	a.Close()
	eventually.True(t, "an alarm about the worker", func() bool { return strings.HasPrefix(alarm(), "1 workers or") })
	w.kill()
	eventually.True(t, "the end of the alarm", func() bool { return alarm() == "" })
}

// The leader's rejection reaches the peer through the standby.
func TestForwardedRejection(t *testing.T) {
	t.Parallel()
	c := start(t, 3, forwarding)
	w := c.worker(sparkmsg.WireE, -1, func(cfg *testpeer.WorkerConfig) { cfg.Masters = addressesOf(c.standbys()[0]) })
	wait(t, w.Log(), "RegisterWorkerFailed")
	w.kill()
}

// deploy.Client sends each request to all its masters, and fails if any of them reports a failure.
func TestForwardedClientRequests(t *testing.T) {
	t.Parallel()
	c := start(t, 3, forwarding, harness.WithSecret("a secret of the cluster"))
	for i, list := range [][]*member{c.standbys()[:1], c.standbys(), c.masters} {
		s := c.submitterOf(list...)
		id := c.submit(s, testpeer.DriverJob("a.Main", 1, 512, false, c.Addresses()...))
		c.waitDriverState(s, id, sparkmsg.DriverSubmitted)
		k, err := s.Kill(t.Context(), id)
		require.NoError(t, err, "kill through %d masters", len(list))
		assert.True(t, k.Success, "the kill through %d masters was refused: %+v", len(list), k)
		c.waitDriverState(s, id, sparkmsg.DriverKilled)
		_, n := c.leader().Server().State().Counters()
		assert.Equal(t, i+1, int(n), "drivers")
	}
}

// The copies of a kill arrive on different connections. All succeed, although the first one ends a waiting driver.
func TestCopiesOfAKillSucceed(t *testing.T) {
	t.Parallel()
	c := start(t, 3, forwarding)
	id := c.submit(c.submitterOf(c.leader()), testpeer.DriverJob("a.Main", 1, 512, false, c.Addresses()...))
	host := harness.NewHost(t)
	for _, m := range c.masters {
		s, err := testpeer.NewSubmitClient(testpeer.SubmitConfig{
			Common: testpeer.Common{Host: host, Port: driverPort, Masters: addressesOf(m)},
		})
		require.NoError(t, err)
		k, err := s.Kill(t.Context(), id)
		require.NoError(t, err, "kill at %s", m)
		assert.True(t, k.Success, "the kill at %s was refused: %+v", m, k)
		s.Close()
	}
	k, err := c.submitterOf(c.leader()).Kill(t.Context(), id)
	require.NoError(t, err)
	assert.False(t, k.Success, "the kill by another client succeeded: %+v", k)
}

func TestForwardedREST(t *testing.T) {
	t.Parallel()
	c := start(t, 3, forwarding, harness.WithREST)
	l := &launched{seen: map[string]*sparkmsg.LaunchDriver{}, on: map[string]string{}}
	w := c.driverWorker(sparkmsg.WireE, l)
	leader, standby, client := c.leader(), c.standbys()[0], harness.NewHost(t)

	req, err := http.NewRequest("POST", standby.Server().RESTURL()+"/v1/submissions/create",
		strings.NewReader(restBody("4.3.0", "")))
	require.NoError(t, err)
	req.Header.Set("X-Forwarded-For", "192.0.2.1")
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(client)}}
	transport := &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}
	status, text, _ := do(&http.Client{Transport: transport}, req)
	drivers := slices.Collect(leader.Server().State().Drivers)
	require.Equal(t, 200, status, text)
	require.Len(t, drivers, 1, text)
	require.Equal(t, client, drivers[0].Source, text)
	id := drivers[0].ID
	eventually.True(t, "an event that names the client", func() bool {
		return slices.ContainsFunc(leader.Server().Events(), func(e adminapi.Event) bool {
			return e.Subject == id && e.Remote == client
		})
	})
	eventually.True(t, "the launch", func() bool { m, _ := l.get(id); return m != nil })
	m, _ := l.get(id)
	checkDriver(t, c, m.DriverDesc)
	c.statusEverywhere(t, id, w.ID())

	huge := strings.Replace(restBody("4.3.0", ""), `"x"`, `"`+strings.Repeat("<", 3<<20)+`"`, 1)
	a, b := standby.rest(t, "POST", "create", huge), leader.rest(t, "POST", "create", huge)
	assert.Equal(t, b, a, "an oversized submission")
	assert.Equal(t, 400, a.Status)
	for _, call := range []string{"kill/" + id, "killall"} {
		a := standby.rest(t, "POST", call, "")
		assert.True(t, a.Success, "%s failed: %+v", call, a)
	}
	eventually.True(t, "the kill", func() bool {
		return standby.rest(t, "GET", "status/"+id, "").DriverState == "KILLED"
	})
	a = standby.rest(t, "POST", "clear", "")
	assert.True(t, a.Success, "clear failed: %+v", a)
	assert.False(t, standby.rest(t, "GET", "status/"+id, "").Success, "the driver remains after clear")
}

func TestForwardingStandbyListsTheDriverItAccepted(t *testing.T) {
	t.Parallel()
	c := start(t, 3, forwarding, harness.WithREST)
	standby := c.standbys()[0]
	a := standby.rest(t, "POST", "create", restBody("4.3.0", ""))
	require.True(t, a.Success, "the submission was refused: %+v", a)
	listed := func() bool {
		_, body := standby.get("/json/activedrivers")
		return strings.Contains(body, a.SubmissionID)
	}
	eventually.True(t, "the driver in the list", listed)

	for _, m := range c.masters {
		m.Kill()
	}
	standby.Start()
	status, body := standby.get("/json/")
	assert.Equal(t, http.StatusServiceUnavailable, status, body)
	for _, m := range c.masters {
		if m != standby {
			m.Start()
		}
	}
	eventually.True(t, "the driver in the list after the restart", listed)
}

// While the leader dies, a client of a standby gets no wrong status, and no submission is executed twice.
func TestForwardedRESTThroughFailover(t *testing.T) {
	t.Parallel()
	slow(t)
	c := start(t, 3, forwarding, harness.WithREST, shortFailover)
	first, standby := c.leader(), c.standbys()[0]
	var wg sync.WaitGroup
	accepted, unknown := 0, 0
	for accepted < 40 {
		a := standby.rest(t, "POST", "create", restBody("4.3.0", ""))
		if a.Status == http.StatusInternalServerError {
			unknown++
		}
		if !a.Success {
			continue
		}
		if accepted++; accepted == 5 {
			wg.Go(first.Kill)
		}
		if s := standby.rest(t, "GET", "status/"+a.SubmissionID, ""); s.DriverState != "SUBMITTED" {
			require.Equal(t, http.StatusServiceUnavailable, s.Status, "response %+v", s)
			require.Empty(t, s.SubmissionID)
		}
	}
	wg.Wait()
	n := count(c.leader().Server().State().Drivers)
	assert.GreaterOrEqual(t, n, accepted, "fewer drivers than accepted submissions")
	assert.LessOrEqual(t, n, accepted+unknown, "more drivers than submissions that may have been accepted")
}

// Airflow takes a response with submissionId and without driverState for the loss of the driver.
func TestRESTStatusWithoutALeader(t *testing.T) {
	t.Parallel()
	slow(t)
	c := prepare(t, 3, harness.WithREST)
	c.skipChecks = true
	c.masters[0].Start()
	a := c.masters[0].rest(t, "GET", "status/driver-1", "")
	assert.Equal(t, 503, a.Status)
	assert.Empty(t, a.SubmissionID)
}

// Without --forward, a standby answers status requests and refuses the others, so an answer does not reveal
// the leader.
func TestRESTClientFindsTheLeader(t *testing.T) {
	t.Parallel()
	c := start(t, 3, harness.WithREST)
	client, err := submit.NewREST(submit.Config{Masters: c.RESTHostPorts()})
	require.NoError(t, err)
	defer client.Close()
	for range 10 {
		s, err := client.Submit(t.Context(), submit.Job{Resource: "file:/a.jar", MainClass: "a.Main"})
		require.NoError(t, err)
		require.Equal(t, c.leader().RESTHostPort(), s.Master)
	}
}

// Only a member may name a client.
func TestOutsiderCannotForward(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]harness.Option{
		"plain": nil, "secured": {harness.WithSecret("a secret of the cluster")},
	} {
		c := start(t, 3, options...)
		standby := c.standbys()[0]
		hello := raftnet.Hello{
			Kind: raftnet.KindCall, Client: "192.0.2.1:1", Address: standby.String(), NodeID: "0123456789abcdef",
			ClusterID: standby.Server().Node().ClusterID(), MaxVersion: 255,
		}
		if name == "secured" {
			hello.NodeID = standby.Server().Node().NodeID()
		}
		conn, _, err := raftnet.Network{}.Dial(t.Context(), c.leader().String(), hello)
		if err == nil {
			_, err = io.ReadFull(conn, make([]byte, 1))
			_ = conn.Close()
		}
		assert.Error(t, err, "%s: the leader is ready for the request", name)
	}
}

// A standby demands the same credentials as the leader, and our own clients work with its address alone.
func TestForwardingInASecuredCluster(t *testing.T) {
	t.Parallel()
	key := strings.Repeat("k", 32)
	c := start(t, 3, forwarding, harness.WithREST, harness.WithSecret("a secret of the cluster"),
		withClusterTLS(t, certtest.New(t, "ca")),
		func(cfg *config.Config) { cfg.Security.RESTFilter, cfg.Security.JWSKey = true, config.Secret(key) })
	standby := c.standbys()[0]
	assert.Equal(t, http.StatusForbidden, standby.rest(t, "POST", "create", restBody("4.3.0", "")).Status,
		"without a JWS")
	jws, err := jwt.New(jwt.SigningMethodHS256).SignedString([]byte(key))
	require.NoError(t, err)
	overREST, restErr := submit.NewREST(submit.Config{Masters: []string{standby.RESTHostPort()}, Token: jws})
	overRPC, rpcErr := submit.NewRPC(
		submit.Config{Masters: []string{standby.String()}, Auth: c.Auth(), SparkVersion: "4.3.0"})
	a, appErr := app.New(
		app.Config{Masters: []string{standby.String()}, Auth: c.Auth(), Release: "4.3.0", Host: harness.NewHost(t)})
	require.NoError(t, restErr)
	require.NoError(t, rpcErr)
	require.NoError(t, appErr)
	defer a.Close()
	for _, client := range []submit.Client{overREST, overRPC} {
		s, err := client.Submit(t.Context(), submit.Job{Resource: "file:/a.jar", MainClass: "a.Main"})
		require.NoError(t, err)
		k, err := client.Kill(t.Context(), s.ID)
		require.NoError(t, err)
		assert.True(t, k.Accepted, "the kill was refused: %+v", k)
		client.Close()
	}
	assert.NoError(t, a.Start(t.Context()))
	assert.NoError(t, a.Stop(t.Context()))
	apps, drivers := c.leader().Server().State().Counters()
	assert.EqualValues(t, 1, apps)
	assert.EqualValues(t, 2, drivers)
}

// streamConn is a connection with a given input.
type streamConn struct {
	net.Conn
	in  io.Reader
	out io.Writer
}

func (c streamConn) Read(p []byte) (int, error)  { return c.in.Read(p) }
func (c streamConn) Write(p []byte) (int, error) { return c.out.Write(p) }
func (streamConn) SetDeadline(time.Time) error   { return nil }
func (streamConn) RemoteAddr() net.Addr          { return nil }

// The leader rejects a forwarded REST request or responds to it, and keeps leading.
func FuzzForwardedREST(f *testing.F) {
	for _, seed := range []string{
		``, `null`, `{"Call":1}`, `{"Call":"x"}`, `{"Call":"status","ID":"d"}`, `{"Call":"kill","ID":"d"}`,
		`{"Call":"killall"}`, `{"Call":"clear"}`, `{"Call":"create"}`,
		`{"Call":"create","Submission":{"Description":{"Mem":-1,"Cores":-1}}}`,
		`{"Call":"create","Submission":{"Description":{"Mem":1,"Graph":{}}}}`,
		`{"Call":"create","Submission":{"ClientSparkVersion":"4.3.0","Description":{"JarURL":"file:/a.jar","Mem":512,` +
			`"Cores":1,"Command":{"MainClass":"a.Main","Arguments":["a"],"Environment":[{"Name":"A","Value":"b"}]}}}}`,
	} {
		f.Add([]byte(seed))
	}
	fuzzForwarded(f, "rest")
}

func FuzzForwardedEvent(f *testing.F) {
	for _, seed := range []string{``, `null`, `{}`, `{"Kind":1}`, `{"Kind":"operator","Message":"kill"}`} {
		f.Add([]byte(seed))
	}
	fuzzForwarded(f, "event")
}

func fuzzForwarded(f *testing.F, method string) {
	s := start(f, 1).leader().Server()
	f.Fuzz(func(t *testing.T, request []byte) {
		var response bytes.Buffer
		in := io.MultiReader(strings.NewReader(method+"\n"), bytes.NewReader(request))
		err := s.ServeForwarded(t.Context(), streamConn{in: in, out: &response})
		if json.Valid(response.Bytes()) {
			assert.NoError(t, err, "response %q", &response)
		} else {
			assert.Error(t, err, "response %q", &response)
		}
		assert.Empty(t, s.Fatal(), "fatal errors")
	})
}
