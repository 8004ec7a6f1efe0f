package main

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// wayBack is a cluster with the files of raftctl migrate --back.
type wayBack struct {
	*realCluster
	dir, stateFile string
}

func startWayBack(t *testing.T, n int, options ...harness.Option) wayBack {
	token := writeFile(t, "token", "0123456789abcdef0123456789abcdef")
	c := startCluster(t, n, append(options, func(cfg *config.Config) { cfg.AdminTokenFile = token })...)
	c.shell = c.with("--token-file", token)
	return wayBack{c, t.TempDir() + "/store", t.TempDir() + "/state"}
}

func (b wayBack) back(flags ...string) result {
	return b.run(append([]string{"migrate --back --recovery-dir", b.dir, "--state-file", b.stateFile}, flags...)...)
}

// stored decodes the recovery store.
func (b wayBack) stored() (state sparkmsg.MasterStateResponse) {
	b.t.Helper()
	files, _ := filepath.Glob(b.dir + "/*_*")
	for _, file := range files {
		checkPrivate(b.t, file)
		entry, _, err := sparkmsg.DecodeEntry([]byte(readFile(b.t, file)))
		require.NoError(b.t, err)
		switch e := entry.(type) {
		case *sparkmsg.WorkerInfo:
			state.Workers = append(state.Workers, *e)
		case *sparkmsg.ApplicationInfo:
			state.ActiveApps = append(state.ActiveApps, *e)
		case *sparkmsg.DriverInfo:
			state.ActiveDrivers = append(state.ActiveDrivers, *e)
		}
	}
	return state
}

// recoveredMaster responds to every request with a state.
type recoveredMaster struct{ state sparkmsg.MasterStateResponse }

func (*recoveredMaster) OneWay(*sparkrpc.Conn, sparkrpc.Inbound)       {}
func (*recoveredMaster) Closed(*sparkrpc.Conn, sparkmsg.Address, bool) {}
func (m *recoveredMaster) Ask(_ *sparkrpc.Conn, _ sparkrpc.Inbound, reply func(sparkmsg.Message, error)) {
	reply(&sparkmsg.ForWireVersion{Message: &m.state, WireVersion: sparkmsg.WireE}, nil)
}

// startSpark starts an ALIVE master with the given state.
func (b wayBack) startSpark(addr sparkmsg.Address, state sparkmsg.MasterStateResponse) {
	state.Status = sparkmsg.MasterAlive
	ln, err := net.Listen("tcp", addr.String())
	require.NoError(b.t, err)
	rpc := sparkrpc.New(sparkrpc.Config{
		Self: addr, Auth: b.Auth(), Log: hclog.NewNullLogger(), Exists: func(string) bool { return true },
	}, &recoveredMaster{state})
	var wg sync.WaitGroup
	wg.Go(func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			wg.Go(func() { rpc.ServeConn(conn) })
		}
	})
	b.t.Cleanup(func() {
		require.NoError(b.t, ln.Close())
		rpc.Close()
		wg.Wait()
	})
}

func TestMigrateBackResumesOnASecuredCluster(t *testing.T) {
	t.Parallel()
	b := startWayBack(t, 3, harness.WithSecret("hunter2"))
	b.shell = b.with("--properties-file", securedDefaults(t))
	w := b.startWorkload()
	first := w.worker.Drivers()[0]
	b.run("submit --class a.Second --driver-memory 64m --supervise http://h/j.jar key=hunter2").ok()
	b.run("submit --class a.Queued --driver-cores 99 http://h/j.jar").ok()
	eventually.True(t, "the second driver", func() bool { return len(w.worker.Drivers()) == 2 })
	b.run("drain --yes", w.worker.ID()).ok()

	b.setenv("_SPARK_AUTH_SECRET", "hunter3").run("migrate --back --yes --recovery-dir", b.dir).
		expect(ctl.ExitRefused, "2 workers or applications do not respond", "wrong secret")
	b.back("--dry-run").ok("2 running, 1 queued", "ends in ERROR", "drained", "nothing was changed",
		b.Masters[0].String()+" or ").lacks("credential", "New masters", "idle executor")
	b.expectIntact(w)

	b.back("--yes --wait 1ms").expect(ctl.ExitTimeout, "recoveryMode=FILESYSTEM", "start-master.sh").lacks("hunter2")
	state := b.stored()
	require.Len(t, state.Workers, 1)
	require.Equal(t, w.worker.ID(), state.Workers[0].ID)
	require.Len(t, state.ActiveDrivers, 3)
	require.Len(t, state.ActiveApps, 1)
	require.Equal(t, w.app.ID(), state.ActiveApps[0].ID)
	require.EqualValues(t, 2, state.ActiveApps[0].RequestedCores)
	assert.Contains(t, state.ActiveDrivers[1].Desc.Command.Arguments, "key=hunter2", "the credential was not restored")
	checkPrivate(t, b.stateFile)

	// A driver ends while no command runs, and the masters make room for Spark's.
	w.worker.EndDriver(first, sparkmsg.DriverFinished)
	for _, m := range b.Masters {
		m.Kill()
	}
	done := make(chan result, 1)
	go func() { done <- b.back("--yes") }()
	eventually.True(t, "the removal of the ended driver", func() bool {
		_, err := os.Stat(b.dir + "/driver_" + first)
		return errors.Is(err, os.ErrNotExist)
	})
	b.startSpark(b.Masters[1].Address(), b.stored())
	(<-done).ok("moved 1 workers, 1 applications, 2 executors")
	assert.NoFileExists(t, b.stateFile)
	assert.Len(t, w.worker.Executors(), 2)
}

func TestHandoverSurvivesARestartUntilCanceled(t *testing.T) {
	t.Parallel()
	b := startWayBack(t, 1)
	w := b.startWorkload()
	b.back("--cancel --yes").expect(ctl.ExitRefused, "not been handed over")
	b.back("--yes --wait 1ms").expect(ctl.ExitTimeout, "add --cancel")
	b.run("status").expect(ctl.ExitNoLeader, "no ALIVE master", "handed over").lacks("RequestMasterState")
	calls := w.worker.Log().Count("MasterChanged")

	m := b.Masters[0]
	m.Kill()
	m.Start()
	eventually.True(t, "the next election", func() bool { return strings.Count(m.Log(), "staying in STANDBY") > 1 })
	b.run("kill app --yes", w.app.ID()).expect(ctl.ExitNoLeader, "handed over")
	require.False(t, m.IsLeader(), "the master leads again")
	require.Equal(t, calls, w.worker.Log().Count("MasterChanged"), "the master took the worker back")

	b.back("--cancel --yes").ok("canceled")
	b.expectIntact(w)
	assert.Empty(t, b.stored().Workers, "still stored")
}

func TestHandoverIsCanceledWithoutTheStateFile(t *testing.T) {
	t.Parallel()
	b := startWayBack(t, 1)
	w := b.startWorkload()
	b.back("--yes --wait 1ms").expect(ctl.ExitTimeout)
	require.NoError(t, os.Remove(b.stateFile))
	b.run("migrate --back --cancel --yes --state-file", b.stateFile).expect(ctl.ExitRefused, "--recovery-dir")
	b.back("--cancel --yes --recovery-dir", filepath.Dir(writeFile(t, "worker_other", ""))).
		expect(ctl.ExitRefused, "not of this cluster")
	b.back("--cancel --yes").ok("canceled")
	b.expectIntact(w)
	assert.Empty(t, b.stored().Workers, "still stored")
}

func TestMigrateBackReportsWhatSparkLacks(t *testing.T) {
	t.Parallel()
	b := startWayBack(t, 1)
	w := b.startWorkload()
	to := sparkmsg.Address{Host: harness.NewHost(t), Port: 27077}
	b.back("--yes --wait 1ms --to", to.String()).expect(ctl.ExitTimeout, "master list", "--host "+to.Host)
	event, err := w.worker.Log().Wait("KillDriver", eventually.Timeout)
	require.NoError(t, err)
	assert.Equal(t, sparkmsg.MigrationPrefix+to.String(), event.Msg.(*sparkmsg.KillDriver).DriverID)
	calls := w.worker.Log().Count("MasterChanged")
	b.startSpark(to, sparkmsg.MasterStateResponse{})
	b.back("--cancel --yes").expect(ctl.ExitRefused, "already ALIVE")
	b.back("--yes").expect(ctl.ExitUnhealthy, w.worker.ID(), w.app.ID(), w.worker.Drivers()[0],
		"keep the data directories").lacks("moved", "delete")
	assert.Equal(t, calls, w.worker.Log().Count("MasterChanged"), "the command took the worker from Spark's master")
}

func TestMigrateBackWarnsAboutDynamicAllocation(t *testing.T) {
	t.Parallel()
	b := startWayBack(t, 1)
	app, err := testpeer.NewApp(testpeer.AppConfig{Common: b.peerConfig(), MemoryMB: 64, InitialLimit: new(int32(0))})
	require.NoError(t, err)
	t.Cleanup(app.Close)
	eventually.True(t, "application registration", func() bool { return app.ID() != "" })
	b.back("--dry-run").ok("idle executor that "+app.ID(), "initial value")
}

func TestMigrateBackRefusals(t *testing.T) {
	t.Parallel()
	b := startWayBack(t, 1)
	at(t, b.WebURLs()...).run("migrate --back --yes --recovery-dir", b.dir).expect(ctl.ExitRefused, "token")
	w := b.startWorker()
	b.run("migrate --back").expect(ctl.ExitUsage, "--recovery-dir")
	b.back("--yes --recovery-dir", filepath.Dir(writeFile(t, "x", ""))).expect(ctl.ExitRefused, "not empty")
	b.back("--yes --recovery-dir", b.dir+"/a/b").expect(ctl.ExitRefused, "no such file")

	running := sparkmsg.Address{Host: harness.NewHost(t), Port: 27077}
	b.startSpark(running, sparkmsg.MasterStateResponse{})
	b.back("--yes --to", running.String()).expect(ctl.ExitRefused, "already ALIVE")

	old := testpeer.WorkerConfig{Common: b.peerConfig()}
	old.WireVersion = sparkmsg.WireB
	other, err := testpeer.NewWorker(old)
	require.NoError(t, err)
	t.Cleanup(other.Close)
	eventually.True(t, "the second worker", other.Registered)
	b.back("--yes").expect(ctl.ExitRefused, "another Spark release")

	assert.NoDirExists(t, b.dir)
	assert.True(t, b.Masters[0].IsLeader(), "the cluster was handed over")
	assert.Zero(t, w.Log().Count("MasterChanged"), "the worker was called: %v", w.Log().Kinds())
}

func TestMigrateBackChecksSparksSettingsFirst(t *testing.T) {
	t.Parallel()
	b := startWayBack(t, 1)
	b.back("--dry-run").ok("SPARK_HOME")
	plain := b.shell
	useFile := func(name, content string) {
		b.shell = plain.setenv("SPARK_CONF_DIR", filepath.Dir(writeFile(t, name, content)))
	}
	for content, want := range map[string]string{
		"SPARK_MASTER_OPTS=-Dspark.worker.timeout=90":                                    "recoveryMode",
		`SPARK_MASTER_OPTS="$SPARK_MASTER_OPTS -Dspark.deploy.recoveryDirectory=/other"`: "recoveryDirectory",
		"SPARK_DAEMON_JAVA_OPTS=-Dspark.deploy.recoveryCompressionCodec=lz4":             "recoveryCompressionCodec",
	} {
		useFile("spark-env.sh", content)
		b.back("--yes --wait 1ms").expect(ctl.ExitRefused, "spark.deploy."+want, "spark-env.sh")
	}
	require.True(t, b.Masters[0].IsLeader(), "the cluster was handed over")
	useFile("spark-defaults.conf", "spark.deploy.recoveryMode ZOOKEEPER")
	b.back("--dry-run").ok().lacks("WARNING")
	useFile("spark-env.sh", `SPARK_MASTER_OPTS="-Dspark.deploy.recoveryMode=NONE $SPARK_MASTER_OPTS"`)
	b.back("--yes --wait 1ms").expect(ctl.ExitTimeout, "start-master.sh")

	// After the handover, a refusal would leave the workers without a master.
	useFile("spark-env.sh", "SPARK_MASTER_OPTS=")
	b.back("--yes --wait 1ms").expect(ctl.ExitTimeout, "WARNING", "spark.deploy.recoveryMode")
}
