package realspark

import (
	"fmt"
	"net/http"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/tier"
)

// light reduces the memory of a driver that creates no SparkContext.
func light(opts DriverOptions) DriverOptions {
	opts.Memory = "256m"
	return opts
}

// leaderAt returns the masters with the leader moved to index place.
func leaderAt(c *Cluster, leader *Master, place int) []*Master {
	var list []*Master
	for _, m := range c.Masters() {
		if m != leader {
			list = append(list, m)
		}
	}
	place = min(place, len(list))
	return append(list[:place:place], append([]*Master{leader}, list[place:]...)...)
}

// urlFor is the master list for the gateway.
func urlFor(g Gateway, masters ...*Master) string {
	if g == GatewayREST || g == GatewayPost {
		return RESTURLOf(masters...)
	}
	return URLOf(masters...)
}

// checkMasterList checks that the driver's spark.master lists every master (S12).
func checkMasterList(t *testing.T, c *Cluster, run *ProgramRun) {
	t.Helper()
	got := strings.Split(strings.TrimPrefix(run.Master, "spark://"), ",")
	want := strings.Split(strings.TrimPrefix(c.URL(), "spark://"), ",")
	sort.Strings(got)
	sort.Strings(want)
	if strings.Join(got, ",") != strings.Join(want, ",") {
		t.Errorf("%s has spark.master=%s, want all of %s", run.label, run.Master, c.URL())
	}
}

// checkSums checks that the cores in use on workers equal those held by applications and drivers (S07).
func checkSums(t *testing.T, c *Cluster, wantCores int) {
	t.Helper()
	c.WaitState(startTimeout, fmt.Sprintf("sums of %d cores", wantCores), func(s State) error {
		cores, onWorkers, memory := 0, 0, 0
		for _, a := range s.ActiveApps {
			cores += a.Cores
		}
		for _, d := range s.ActiveDrivers {
			if d.State == "RUNNING" {
				cores += d.Cores
			}
		}
		for _, w := range s.Workers {
			if w.CoresUsed < 0 || w.MemoryUsed < 0 || w.CoresUsed > w.Cores || w.MemoryUsed > w.Memory {
				return fmt.Errorf("worker %+v", w)
			}
			if w.State == "ALIVE" {
				onWorkers += w.CoresUsed
				memory += w.MemoryUsed
			}
		}
		if cores != wantCores || onWorkers != wantCores || s.CoresUsed != wantCores || memory != s.MemoryUsed ||
			wantCores == 0 && memory != 0 {
			return fmt.Errorf("held %d cores, on workers %d cores and %d MB: %+v", cores, onWorkers, memory, s)
		}
		return nil
	})
}

// Submission, status and kill work through every gateway when the leader is last in the master list. For REST, the
// first master is also dead.
//
// The RPC list has no dead master because Spark's RPC client exits if it cannot connect to every master
// (ClientApp.start in deploy/Client.scala).
func TestDriverGateways_B134_B135_B141_S13(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, leader := newCluster(t, spark, restConf())
		c.StartWorkers(1, WorkerOptions{Cores: 4})
		list := leaderAt(c, leader, 2)
		for _, g := range []Gateway{GatewayClient, GatewayRPC, GatewayFallback, GatewayREST} {
			if g == GatewayREST && len(list) > 1 {
				list[0].Kill()
			}
			d := c.SubmitDriver(light(DriverOptions{AppOptions: AppOptions{Name: string(g), Master: urlFor(g, list...)},
				Gateway: g}))
			assert.Zero(t, d.Exit, "%s: exit code of the client:\n%s", g, lastLines(d.Client.Log(), 20))
			run := d.NextRun("")
			s := c.WaitDriver(d.ID, "RUNNING")
			assert.NotEmpty(t, s.WorkerID, "%s: a running driver has no worker", g)
			assert.NotEmpty(t, s.WorkerHostPort, "%s: a running driver has no worker", g)
			if g != GatewayClient { // deploy.Client does not set spark.master
				checkMasterList(t, c, run)
			}
			checkSums(t, c, 1)
			endDriver(t, c, g, d, run, list)
			run.WaitGone()
			checkSums(t, c, 0)
			d.ExpectNoRun()
		}
	})
}

// endDriver stops a running driver, in a different way for each gateway.
func endDriver(t *testing.T, c *Cluster, g Gateway, d *Driver, run *ProgramRun, list []*Master) {
	t.Helper()
	spark := c.opts.Spark
	switch g {
	case GatewayClient:
		p, code := c.ClientKill(spark, URLOf(list...), d.ID)
		assert.Zero(t, code, lastLines(p.Log(), 20))
	case GatewayRPC:
		checkSubmitRequest(t, c, list, "--status", d.ID)
		c.KillDriver(d.ID)
	case GatewayREST:
		checkSubmitRequest(t, c, list, "--kill", d.ID)
	default:
		run.FinishProgram()
		c.WaitDriver(d.ID, "FINISHED")
		return
	}
	c.WaitDriver(d.ID, "KILLED")
}

// checkSubmitRequest runs spark-submit --status or --kill. spark-submit always exits with 0 and does not log the
// response, but it logs an error for each master that rejects --status.
func checkSubmitRequest(t *testing.T, c *Cluster, list []*Master, flag, id string) {
	t.Helper()
	p, code := c.SparkSubmitRequest(c.opts.Spark, RESTURLOf(list...), flag, id)
	logged := p.LogMatches(`(?m)^.*(ERROR|Exception).*$`)
	assert.Zero(t, code, "spark-submit %s:\n%s", flag, lastLines(p.Log(), 20))
	assert.Empty(t, logged, "spark-submit %s:\n%s", flag, lastLines(p.Log(), 20))
}

// Submission, status and kill succeed through both gateways for every order of the master list, with all masters up and
// with one dead (S13).
func TestDriverGatewaysEveryOrder_S13(t *testing.T) {
	tier.Need(t, tier.Long)
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, leader := newCluster(t, spark, restConf())
		c.StartWorkers(1, WorkerOptions{Cores: 4})
		m := c.Masters()
		orders := [][]*Master{{m[0], m[1], m[2]}, {m[0], m[2], m[1]}, {m[1], m[0], m[2]}, {m[1], m[2], m[0]},
			{m[2], m[0], m[1]}, {m[2], m[1], m[0]}}
		for _, up := range []string{"all up", "one dead"} {
			if up == "one dead" {
				c.Standbys(leader)[0].Kill()
			}
			for i, order := range orders {
				t.Logf("%s, order %d", up, i+1)
				checkOrder(t, c, spark, order)
			}
		}
	})
}

func checkOrder(t *testing.T, c *Cluster, spark Spark, order []*Master) {
	t.Helper()
	for _, g := range []Gateway{GatewayREST, GatewayClient} {
		if g == GatewayClient {
			order = slices.DeleteFunc(slices.Clone(order), func(m *Master) bool { return !m.Running() })
		}
		d := c.SubmitDriver(light(DriverOptions{AppOptions: AppOptions{Master: urlFor(g, order...)}, Gateway: g}))
		assert.Zero(t, d.Exit, "%s: exit code of the client:\n%s", g, lastLines(d.Client.Log(), 20))
		run := d.NextRun("")
		if g == GatewayREST {
			checkSubmitRequest(t, c, order, "--status", d.ID)
			checkSubmitRequest(t, c, order, "--kill", d.ID)
		} else {
			p, code := c.ClientKill(spark, URLOf(order...), d.ID)
			assert.Zero(t, code, lastLines(p.Log(), 20))
		}
		c.WaitDriver(d.ID, "KILLED")
		run.WaitGone()
	}
	checkSums(t, c, 0)
}

// The submitter sees each final driver state: FINISHED, FAILED by exit code and by exception, ERROR with the worker's
// exception, and KILLED while waiting or running. The worker restarts a supervised driver under the same ID.
func TestDriverFinalStates_B135_B137_B144(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, leader := newCluster(t, spark, restConf())
		c.StartWorkers(1, WorkerOptions{Cores: 4})

		waiting := c.SubmitDriver(light(DriverOptions{DriverCores: 64}))
		c.WaitDriver(waiting.ID, "SUBMITTED")

		code := c.SubmitDriver(light(DriverOptions{}))
		exception := c.SubmitDriver(light(DriverOptions{}))
		supervised := c.SubmitDriver(light(DriverOptions{Supervise: true}))
		code.NextRun("").Exit(3)
		exception.NextRun("").Throw()
		first := supervised.NextRun("")
		first.Exit(1)
		again := supervised.NextRun("") // by its worker, after a second
		assert.NotEqual(t, first.PID, again.PID, "the supervised driver was not restarted")
		c.WaitDriver(code.ID, "FAILED")
		c.WaitDriver(exception.ID, "FAILED")
		c.WaitDriver(supervised.ID, "RUNNING")

		missing := c.SubmitDriver(light(DriverOptions{Jar: "file:///nowhere/missing.jar"}))
		s := c.WaitDriver(missing.ID, "ERROR")
		assert.Contains(t, s.Message, "missing.jar")

		c.KillDriver(waiting.ID)
		s = c.WaitDriver(waiting.ID, "KILLED")
		assert.Empty(t, s.WorkerID, "a driver that never ran has a worker")
		assert.Empty(t, s.WorkerHostPort)
		c.KillDriver(supervised.ID)
		c.WaitDriver(supervised.ID, "KILLED")
		again.WaitGone()
		checkSums(t, c, 0)
		for _, d := range []*Driver{waiting, code, exception, supervised, missing} {
			d.ExpectNoRun()
		}
		status, s, err := leader.REST(http.MethodPost, "/kill/"+code.ID, nil)
		require.NoError(t, err)
		assert.Equal(t, http.StatusOK, status, "kill of a finished driver")
		assert.False(t, s.Success, "kill of a finished driver has succeeded")
		status, s, err = leader.REST(http.MethodGet, "/status/driver-20200101000000-0001", nil)
		require.NoError(t, err)
		assert.Equal(t, http.StatusOK, status, "status of an unknown driver")
		assert.False(t, s.Success, "status of an unknown driver has succeeded")
		assert.Empty(t, s.DriverState)
	})
}

// deploy.Client reports failures through its exit code.
func TestDriverClientExitCodes_B135_B141(t *testing.T) {
	tier.Need(t, tier.Long)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, leader := newCluster(t, spark, restConf())
		c.StartWorkers(1, WorkerOptions{})
		// Not a jar: refused by the client itself.
		_, err := c.TrySubmitDriver(DriverOptions{Gateway: GatewayClient,
			Jar: "file:///nowhere/missing.zip"})
		assert.Error(t, err, "a driver without a jar was submitted")
		p, code := c.ClientKill(spark, URLOf(leader), "driver-20200101000000-0001")
		assert.Equal(t, 255, code, "kill of an unknown driver exited with %d:\n%s", code, lastLines(p.Log(), 20))
		// The driver cannot start: the client asks after 5 s and finds the exception.
		d := c.SubmitDriver(DriverOptions{Gateway: GatewayClient, Jar: "file:///nowhere/missing.jar"})
		assert.Equal(t, 255, d.Exit,
			"the client of a driver in ERROR exited with %d:\n%s", d.Exit, lastLines(d.Client.Log(), 20))
		for _, m := range c.Masters() {
			m.Kill()
		}
		// The client fails with an exception before it sends a request.
		p, code = c.ClientKill(spark, c.URL(), d.ID)
		assert.Equal(t, 1, code, "with no master at all the client exited with %d:\n%s", code, lastLines(p.Log(), 20))
	})
}
