package realspark

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/tier"
	"raftmaster/transport/adminapi"
)

// waitDiagnosis waits until "raftctl why-waiting" reports the limit with all the phrases.
func waitDiagnosis(t *testing.T, c *Cluster, id, limit string, phrases ...string) {
	t.Helper()
	Eventually(t, startTimeout, "the diagnosis "+limit, func() error {
		var why adminapi.WhyResponse
		if _, err := c.Raftctl(&why, "why-waiting", id); err != nil {
			return err
		}
		text := why.Limit + ": " + why.Text + ". " + why.Next
		if why.Exits != nil {
			text += " " + why.Exits.Cause + why.Exits.LogError
		}
		for _, phrase := range append(phrases, limit+": ") {
			if !strings.Contains(text, phrase) {
				return fmt.Errorf("%q is missing in %q", phrase, text)
			}
		}
		t.Log(text)
		return nil
	})
}

// One worker with two cores meets each cause of "Initial job has not accepted any resources".
func TestDiagnosis(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		other := install(t, "3.5.10")
		if strings.HasPrefix(spark.Release, "3.") {
			other = install(t, "4.3.0")
		}
		needCompiler(t, spark)
		needCompiler(t, other)
		c, leader := newCluster(t, spark, merged(restConf(), map[string]string{"spark.raftmaster.release.timeout": "0"}))
		c.StartWorkers(1, WorkerOptions{Cores: 2, Memory: "2g"})
		start := func(opts AppOptions) *App {
			opts.JVM = true
			return c.StartApp(opts).WaitStarted()
		}

		a := start(AppOptions{ExecutorCores: 4, Conf: map[string]string{"spark.executor.memory": "3g"}})
		waitDiagnosis(t, c, a.ID, adminapi.LimitTooLarge, "4 cores, 3 GiB", "the best has 2 cores, 2 GiB",
			"spark.executor.cores=2 and spark.executor.memory=2g")
		a.Finish()

		a = start(AppOptions{Spark: other})
		waitDiagnosis(t, c, a.ID, adminapi.LimitRelease, "no worker has Spark "+other.Release,
			"the workers have Spark "+strings.Split(spark.Release, "-")[0])
		a.Finish()

		a = start(AppOptions{Conf: map[string]string{"spark.task.cpus": "4"}})
		waitDiagnosis(t, c, a.ID, adminapi.LimitTaskCPUs, "spark.task.cpus is 4", "Submit it again")
		a.Finish()

		holder := start(AppOptions{})
		a = start(AppOptions{})
		waitDiagnosis(t, c, a.ID, adminapi.LimitCores, holder.ID, "holds the most: 2 cores", "raftctl sharing on")
		a.Finish()
		holder.Finish()

		a = start(AppOptions{Cores: 1, Conf: map[string]string{
			"spark.driver.host": "driver.invalid", "spark.driver.bindAddress": c.ClientHost(0),
		}})
		waitDiagnosis(t, c, a.ID, adminapi.LimitExiting, "exit code 1", "UnknownHostException: driver.invalid",
			"spark.driver.host")
		waitLog(t, leader.Process(), "executors keep exiting.*"+a.ID)
		a.Finish()

		a = start(AppOptions{Conf: map[string]string{"spark.executor.extraJavaOptions": "-Xms1g"}})
		waitDiagnosis(t, c, a.ID, adminapi.LimitExiting, "Initial heap size set to a larger value",
			"spark.executor.extraJavaOptions")
		a.Finish()

		checkDriverDeadlock(t, c)
	})
}

func checkDriverDeadlock(t *testing.T, c *Cluster) {
	waitHealth := func(want int) {
		Eventually(t, startTimeout, fmt.Sprint("raftctl health to exit with ", want), func() error {
			code, err := c.Raftctl(nil, "health")
			if err == nil && code != want {
				err = fmt.Errorf("exit code %d", code)
			}
			return err
		})
	}
	running := []*Driver{c.SubmitDriver(DriverOptions{}), c.SubmitDriver(DriverOptions{})}
	queued := c.SubmitDriver(DriverOptions{})
	waitHealth(0)
	run := running[0].NextRun("")
	run.StartContext()
	for _, id := range []string{run.ID, queued.ID} {
		waitDiagnosis(t, c, id, adminapi.LimitDrivers, "drivers hold 2 of 2 cores", "waiting never ends",
			"spark.deploy.maxDrivers=1")
	}
	waitHealth(4)
	c.KillDriver(queued.ID)
	c.KillDriver(running[1].ID)
	waitHealth(0)
	c.KillDriver(running[0].ID)
}

// dropConnections makes the kernel drop every attempt to connect to an IPv4 address, as a firewall does, by filling the
// queue of a listener that accepts nothing. It needs no privileges.
func dropConnections(t *testing.T, address netip.AddrPort) {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	require.NoError(t, err)
	syscall.CloseOnExec(fd)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	local := &syscall.SockaddrInet4{Addr: address.Addr().As4(), Port: int(address.Port())}
	require.NoError(t, syscall.Bind(fd, local))
	require.NoError(t, syscall.Listen(fd, 0))
	for {
		conn, err := net.DialTimeout("tcp", address.String(), time.Second)
		if cause, ok := errors.AsType[net.Error](err); ok && cause.Timeout() {
			return
		}
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
	}
}

func TestDiagnosisBehindAFirewall(t *testing.T) {
	needSeveralMasters(t)
	forReleases(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		for _, kind := range []WorkerKind{WorkerSpark, WorkerRaft} {
			t.Run(string(kind), func(t *testing.T) {
				c, _ := newCluster(t, spark, nil)
				c.StartWorkers(1, WorkerOptions{Kind: kind})
				healthy := c.StartApp(AppOptions{JVM: true, Cores: 1}).WaitStarted()
				waitLive(t, healthy, 1)

				driver := netip.MustParseAddrPort(c.ClientHost(9) + ":4711")
				dropConnections(t, driver)
				a := c.StartApp(AppOptions{JVM: true, Cores: 1, Conf: map[string]string{
					"spark.driver.host": driver.Addr().String(), "spark.driver.port": "4711",
					"spark.driver.bindAddress": c.ClientHost(1), "spark.rpc.askTimeout": "25s",
					"spark.rpc.lookupTimeout": "25s",
				}}).WaitStarted()
				waitDiagnosis(t, c, a.ID, adminapi.LimitUnreached, "executor 0 on ", driver.String(), "firewalls")
				waitDiagnosis(t, c, healthy.ID, adminapi.LimitMaxCores)
				if tier.Includes(tier.Long) { // the executor gives up after more than a minute
					waitDiagnosis(t, c, a.ID, adminapi.LimitExiting, "1 executor exited", driver.String(), "firewalls")
				}
			})
		}
	})
}
