package realspark

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/netns"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/frame"
)

// pausedAppTimeout replaces the default of spark.raftmaster.app.timeout.
const pausedAppTimeout = 8 * time.Second

// A driver that has registered through a standby is stopped with SIGSTOP. It keeps its application through a failover,
// and then runs a job on the same executor. When its machine vanishes during another pause, it is removed.
func TestPausedDriverIsKeptUntilItsMachineVanishes(t *testing.T) {
	needSeveralMasters(t)
	forNewest(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		t.Run("full receive buffer", func(t *testing.T) {
			c, network, a := startDriverBehindStandby(t, spark, map[string]string{})
			// The news of these workers' loss fills the buffer, and TCP gives up on such a connection after 30 s.
			stopWorkers := startIdleWorkers(t, c, 50)
			signalDriver(t, a, syscall.SIGSTOP)
			stopWorkers()
			waitLog(t, c.WaitLeader().Process(), c.host(firstApp)+`:\d+ got disassociated`)
			waitKept(t, c, a)
			changeLeader(t, c)
			waitKept(t, c, a)
			resumeDriver(t, c, a)

			signalDriver(t, a, syscall.SIGSTOP)
			waitKept(t, c, a)
			hideDriver(t, c, network)
			waitCompleted(t, c, a.ID, "FAILED")
			waitCoresUsed(t, c, 0)
		})
		t.Run("authentication", func(t *testing.T) {
			c, _, a := startDriverBehindStandby(t, spark, securedConf(t, "engine2-gcm"))
			signalDriver(t, a, syscall.SIGSTOP)
			changeLeader(t, c)
			waitKept(t, c, a)
			resumeDriver(t, c, a)
			a.Finish()
			waitCompleted(t, c, a.ID, "FINISHED")
		})
	})
}

// startDriverBehindStandby starts masters in network namespaces, a worker, and an application that knows only a
// standby. shared holds the settings of all processes.
func startDriverBehindStandby(t *testing.T, spark Spark, shared map[string]string) (*Cluster, *netns.Network, *App) {
	t.Helper()
	capability.NeedRoot(t, "create network namespaces")
	capability.NeedProgram(t, "ip")
	capability.NeedProgram(t, "nft")
	network, err := netns.New(3)
	if err != nil {
		capability.Missing(t, "network namespaces: %v", err)
	}
	t.Cleanup(func() {
		assert.NoError(t, network.Remove())
	})
	masterConf := maps.Clone(shared)
	masterConf["spark.raftmaster.forward"] = "true"
	masterConf["spark.raftmaster.app.timeout"] = pausedAppTimeout.String()
	c := NewCluster(t, Options{
		Kind: KindRaft, Spark: spark, Conf: masterConf, Subnet: network.Subnet, MasterPrefix: network.Prefix,
		StandbysProbe: true,
	})
	leader := c.StartMasters()
	c.StartWorkers(1, WorkerOptions{Kind: WorkerRaft, Conf: shared})

	appConf := maps.Clone(shared)
	appConf["spark.network.timeout"] = "600s"
	appConf["spark.rpc.io.receiveBuffer"] = "1024"
	a := c.StartApp(AppOptions{JVM: true, Cores: 1, Master: URLOf(c.Standbys(leader)[0]), Conf: appConf}).WaitStarted()
	waitExecutors(t, a, 1, 0)
	return c, network, a
}

// startIdleWorkers registers simulated workers beside the real one, and returns a function that kills them.
func startIdleWorkers(t *testing.T, c *Cluster, count int) (stop func()) {
	t.Helper()
	common := testpeer.Common{Host: c.host(firstWorker + 1), Masters: []frame.Address{c.WaitLeader().RPCAddress()}}
	var workers []*testpeer.Worker
	for range count {
		w, err := testpeer.NewWorker(testpeer.WorkerConfig{Common: common, Cores: 1, MemoryMB: 1})
		require.NoError(t, err)
		t.Cleanup(w.Close)
		workers = append(workers, w)
	}
	c.WaitState(startTimeout, "the simulated workers", func(s State) error {
		if s.AliveWorkers != count+1 {
			return fmt.Errorf("%d workers are alive", s.AliveWorkers)
		}
		return nil
	})
	return func() {
		for _, w := range workers {
			w.Close()
		}
	}
}

// hideDriver makes the driver's machine vanish for all masters. The connections that the driver has opened come from
// the address of the test process.
func hideDriver(t *testing.T, c *Cluster, network *netns.Network) {
	t.Helper()
	for i := range c.Masters() {
		err := errors.Join(
			network.Filter(i, "listening", []string{c.host(firstApp)}, "drop"),
			network.Filter(i, "dialing", []string{c.host(harnessHost)}, fmt.Sprintf("tcp dport %d drop", masterPort)))
		require.NoError(t, err)
	}
}

func signalDriver(t *testing.T, a *App, signal syscall.Signal) {
	t.Helper()
	require.NoError(t, a.Signal(signal))
}

// waitKept lets the timeout pass twice, and checks that raftctl shows the application as silent.
func waitKept(t *testing.T, c *Cluster, a *App) {
	t.Helper()
	time.Sleep(2 * pausedAppTimeout)
	waitListed(t, c, a, "a paused driver", func(app adminapi.App) bool {
		return app.Attention == adminapi.AttentionSilent && strings.Contains(app.WhyWaiting, "is kept")
	})
}

func resumeDriver(t *testing.T, c *Cluster, a *App) {
	t.Helper()
	signalDriver(t, a, syscall.SIGCONT)
	waitListed(t, c, a, "a driver that responds", func(app adminapi.App) bool { return app.Attention == "" })
	a.Run(2, 0.05)
	waitExecutors(t, a, 1, 0)
}

// waitListed waits until the application, which must stay RUNNING, matches in the output of "raftctl apps".
func waitListed(t *testing.T, c *Cluster, a *App, description string, match func(adminapi.App) bool) {
	t.Helper()
	Eventually(t, startTimeout, description, func() error {
		var list adminapi.AppsResponse
		if code, err := c.Raftctl(&list, "apps"); err != nil || len(list.Apps) != 1 {
			return fmt.Errorf("raftctl apps: exit code %d, %+v: %w", code, list.Apps, err)
		}
		app := list.Apps[0]
		require.Equal(t, "RUNNING", app.State, "%s: %s", a.ID, app.EndReason)
		if !match(app) {
			return fmt.Errorf("%+v", app.Wait)
		}
		return nil
	})
}
