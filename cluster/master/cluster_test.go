package master_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/spark/sparkmsg"
)

// Ports of the test workers and drivers, each of which has a loopback address of its own.
const (
	workerPort = 27078
	driverPort = 27079
)

// member adds HTTP helpers to a harness master.
type member struct{ *harness.Master }

// cluster is a harness cluster with workers and applications. When the test finishes, checkInvariants runs.
type cluster struct {
	*harness.Cluster
	t          testing.TB
	masters    []*member
	workers    []*worker
	apps       []*testpeer.App
	skipChecks bool // the test leaves the cluster broken on purpose
}

type worker struct {
	*testpeer.Worker
	gone bool // the test has killed it
}

// prepare configures n masters without starting them. The default failover timeout is long, so that a loaded machine
// causes no election; a killed or stopped leader is still replaced at once.
func prepare(t testing.TB, n int, options ...harness.Option) *cluster {
	t.Helper()
	defaults := harness.WithFailoverTimeout(longTimeout)
	c := &cluster{t: t, Cluster: harness.New(t, n, append([]harness.Option{defaults}, options...)...)}
	for _, m := range c.Masters {
		c.masters = append(c.masters, &member{m})
	}
	t.Cleanup(c.close)
	return c
}

// shortFailover is for tests that would wait for the timeout many times: Kill on a leader returns only after it, and a
// restart of all masters needs it. Such a test must tolerate an election at any moment.
func shortFailover(cfg *config.Config) { cfg.FailoverTimeout = shortTimeout }

// start starts n masters and waits until they have formed a cluster.
func start(t testing.TB, n int, options ...harness.Option) *cluster {
	t.Helper()
	c := prepare(t, n, options...)
	c.StartAll()
	c.AwaitFormed()
	return c
}

// leader waits for a leader and returns it.
func (c *cluster) leader() *member {
	c.t.Helper()
	return c.masters[slices.Index(c.Masters, c.Leader())]
}

// findLeader returns the current leader, or nil.
func (c *cluster) findLeader() *member {
	if i := slices.Index(c.Masters, c.FindLeader()); i >= 0 {
		return c.masters[i]
	}
	return nil
}

// standbys waits for a leader and returns the other running masters.
func (c *cluster) standbys() []*member {
	c.t.Helper()
	l := c.leader()
	return slices.DeleteFunc(slices.Clone(c.masters), func(m *member) bool { return m == l || m.Server() == nil })
}

// worker starts a worker with Spark's timers scaled down.
func (c *cluster) worker(wire sparkmsg.WireVersion, cores int32, tune func(*testpeer.WorkerConfig)) *worker {
	c.t.Helper()
	cfg := testpeer.WorkerConfig{
		Common: testpeer.Common{
			Host: harness.NewHost(c.t), Port: workerPort, Masters: c.Addresses(), WireVersion: wire,
			Resolve: 5 * time.Second, Auth: c.Auth(),
		},
		Cores: cores, MemoryMB: 16384, Heartbeat: time.Second, RetryShort: 500 * time.Millisecond,
		RetryLong: time.Second, MaxTries: 500,
		AskTimeout: 2 * time.Second, SyncTries: 60,
	}
	if tune != nil {
		tune(&cfg)
	}
	var served atomic.Pointer[testpeer.Worker]
	cfg.WebUIURL = c.serveWorkerPage(cfg.Host, &served)
	w, err := testpeer.NewWorker(cfg)
	served.Store(w)
	require.NoError(c.t, err)
	c.workers = append(c.workers, &worker{Worker: w})
	return c.workers[len(c.workers)-1]
}

// readyWorker starts a worker and waits for its registration.
func (c *cluster) readyWorker(wire sparkmsg.WireVersion, cores int32) *worker {
	c.t.Helper()
	w := c.worker(wire, cores, nil)
	wait(c.t, w.Log(), "RegisteredWorker")
	return w
}

// kill simulates kill -9.
func (w *worker) kill() {
	w.gone = true
	w.Close()
}

// app starts an application with one core per executor. A maxCores of 0 means no limit.
func (c *cluster) app(wire sparkmsg.WireVersion, maxCores int32, tune func(*testpeer.AppConfig)) *testpeer.App {
	c.t.Helper()
	one := int32(1)
	cfg := testpeer.AppConfig{
		Common: testpeer.Common{
			Host: harness.NewHost(c.t), Port: driverPort, Masters: c.Addresses(), WireVersion: wire,
			Resolve: 5 * time.Second, Auth: c.Auth(),
		},
		Name: fmt.Sprintf("app %d", len(c.apps)), CoresPerExecutor: &one, MemoryMB: 512, RegisterEvery: time.Second,
		RegisterTries: 500,
		AskTimeout:    30 * time.Second,
	}
	if maxCores > 0 {
		cfg.MaxCores = &maxCores
	}
	if tune != nil {
		tune(&cfg)
	}
	a, err := testpeer.NewApp(cfg)
	require.NoError(c.t, err)
	c.apps = append(c.apps, a)
	return a
}

// readyApp starts an application and waits for its id.
func (c *cluster) readyApp(wire sparkmsg.WireVersion, maxCores int32) *testpeer.App {
	c.t.Helper()
	a := c.app(wire, maxCores, nil)
	registered(c.t, a)
	return a
}

func registered(t testing.TB, a *testpeer.App) string {
	t.Helper()
	id, err := a.WaitRegistered(eventually.Timeout)
	require.NoError(t, err)
	return id
}

func wait(t testing.TB, l *testpeer.EventLog, kind string) {
	t.Helper()
	_, err := l.Wait(kind, eventually.Timeout)
	require.NoError(t, err)
}

// slow skips a test under -short.
func slow(t *testing.T) {
	t.Helper()
	capability.NeedTime(t)
}

// serveWorkerPage serves a page with a worker's ID and the drivers that it has received, and returns its URL. Without
// one, a launch that a failover interrupts would not be repeated.
func (c *cluster) serveWorkerPage(host string, worker *atomic.Pointer[testpeer.Worker]) string {
	ln, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	require.NoError(c.t, err)
	s := &httptest.Server{Listener: ln, Config: new(http.Server)}
	s.Config.Handler = http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		w := worker.Load()
		if w == nil {
			return
		}
		fmt.Fprintln(out, "<html>", w.ID())
		for _, e := range w.Log().All() {
			if m, ok := e.Msg.(*sparkmsg.LaunchDriver); ok {
				fmt.Fprintln(out, m.DriverID)
			}
		}
		fmt.Fprintln(out, "</html>")
	})
	s.Start()
	c.t.Cleanup(s.Close)
	return s.URL
}
