package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/worker"
)

// fakeSpark creates a minimal SPARK_HOME.
func fakeSpark(t *testing.T) string {
	t.Helper()
	home := t.TempDir()
	writeFile(t, filepath.Join(home, "jars", "spark-core_2.13-4.3.0.jar"), "")
	writeFile(t, filepath.Join(home, "bin", "load-spark-env.sh"), `export SPARK_ENV_LOADED=1
if [ -f "$SPARK_HOME/conf/spark-env.sh" ]; then set -a; . "$SPARK_HOME/conf/spark-env.sh"; set +a; fi
`)
	return home
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o755))
}

// signalAtOnce returns a worker that receives the signal as soon as it runs.
func signalAtOnce(b *fakeProgram) func(context.Context, int) error {
	return func(context.Context, int) error { b.cancel(); return nil }
}

// The worker's flags accept Spark's spellings.
func TestWorkerCommand(t *testing.T) {
	home := fakeSpark(t)
	for _, line := range []string{
		"-c 3 -m 5g -d /tmp/w -h box -p 7000 --webui-port 9000 spark://a:7077,b:7077",
		"--cores 3 --memory 5g --work-dir /tmp/w --host box --port 7000 --webui-port=9000 spark://a:7077,b:7077",
		"--cores 3 --memory 5g --work-dir /tmp/w -i box --port 7000 --webui-port=9000 spark://a:7077,spark://b:7077",
	} {
		args := strings.Fields(line)
		b := newFakeProgram(map[string]string{"SPARK_HOME": home, "PATH": os.Getenv("PATH")}, nil)
		b.working = signalAtOnce(b)
		code, _ := b.main(append([]string{"worker"}, args...)...)
		require.Equal(t, exitOK, code, "%q: %s", args, b.log.String())
		require.Len(t, b.worked, 1, "%q: %s", args, b.log.String())
		s := b.worked[0].Settings
		assert.Equal(t, 3, s.Cores, "%q", args)
		assert.Equal(t, 5<<10, s.MemoryMB, "%q", args)
		assert.Equal(t, "/tmp/w", s.WorkDir, "%q", args)
		assert.Equal(t, "box", s.Host, "%q", args)
		assert.Equal(t, 7000, s.Port, "%q", args)
		assert.Equal(t, 9000, s.WebUIPort, "%q", args)
		assert.Equal(t, "[a:7077 b:7077]", fmt.Sprint(s.Masters), "%q", args)
		assert.Contains(t, b.log.String(), "Started daemon with process name: ", "log")
	}
	code, out := newFakeProgram(nil, nil).main("worker", "--help")
	assert.Equal(t, exitOK, code, "help")
	assert.Contains(t, out, "-h, --host")
	assert.Contains(t, out, "MASTERS")
}

// The help covers all flags of Spark's worker and all variables. A bare -h also prints it.
func TestWorkerHelp(t *testing.T) {
	_, help := newFakeProgram(nil, nil).main("worker", "--help")
	mustContain(t, help,
		"-c, --cores int", "-m, --memory string", "-d, --work-dir string", "-h, --host string", "-p, --port int",
		"-i, --ip string", "--webui-port int", "--properties-file string", "SPARK_WORKER_CORES", "SPARK_WORKER_MEMORY",
		"SPARK_WORKER_DIR", "SPARK_WORKER_PORT", "SPARK_WORKER_WEBUI_PORT", "SPARK_WORKER_OPTS",
		"SPARK_DAEMON_JAVA_OPTS",
		"SPARK_HOME", "SPARK_CONF_DIR", "SPARK_LOCAL_HOSTNAME", "SPARK_LOCAL_IP", "SPARK_LOCAL_DIRS",
		"SPARK_EXECUTOR_DIRS",
		"SPARK_PUBLIC_DNS", "JAVA_HOME", "RAFTMASTER_CLUSTER", "RAFTMASTER_LOG_LEVEL", "bytes without a unit",
		"minus 1g",
		"default 8081", "$SPARK_HOME/work", "exit code is 0")
	b := newFakeProgram(nil, nil)
	code, out := b.main("worker", "-h")
	assert.Equal(t, exitFailed, code, "worker -h")
	assert.Equal(t, help, out)
	assert.Contains(t, b.log.String(), "-h is --host")
	b = newFakeProgram(nil, nil)
	code, out = b.main("server", "-h")
	assert.Equal(t, exitConfig, code, "server -h")
	assert.Contains(t, out, "--cluster")
	assert.Contains(t, b.log.String(), "raftmaster server --help")
}

// Variables from conf/spark-env.sh apply to the worker and its children.
func TestWorkerReadsSparkEnv(t *testing.T) {
	home := fakeSpark(t)
	writeFile(t, filepath.Join(home, "conf", "spark-env.sh"), "SPARK_WORKER_CORES=7\nOTHER=x\n")
	b := newFakeProgram(map[string]string{"SPARK_HOME": home, "PATH": os.Getenv("PATH")}, nil)
	b.working = signalAtOnce(b)
	code, _ := b.main("worker", "-h", "127.0.0.1", "-m", "1g", "spark://a:7077")
	require.Equal(t, exitOK, code, b.log.String())
	require.Equal(t, 7, b.worked[0].Settings.Cores, b.log.String())
	mustContain(t, b.log.String(), home+"/conf/spark-env.sh")
	env, err := b.worked[0].Environ(context.Background())
	require.NoError(t, err)
	assert.Contains(t, env, "OTHER=x", "children's environment")
	assert.Contains(t, env, "SPARK_ENV_LOADED=1")
}

// Like Spark's, the worker exits with 1 for every failure.
func TestWorkerExitCodes(t *testing.T) {
	home := fakeSpark(t)
	with := map[string]string{"SPARK_HOME": home, "PATH": os.Getenv("PATH")}
	for _, c := range []struct {
		env  map[string]string
		args []string
		want string
	}{
		{map[string]string{"PATH": "/nonexistent"}, []string{"spark://a:7077"}, "SPARK_HOME"},
		{map[string]string{"SPARK_HOME": "/nonexistent"}, []string{"spark://a:7077"}, "/nonexistent"},
		{with, nil, "master"},
		{with, []string{"http://a:7077"}, "http://a:7077"},
		{with, []string{"spark://a:7077", "spark://b:7077"}, "one list"},
		{with, []string{"--bogus", "spark://a:7077"}, "bogus"},
		{with, []string{"-m", "512", "spark://a:7077"}, "512"}, // bytes, as in Spark
	} {
		b := newFakeProgram(c.env, nil)
		code, _ := b.main(append([]string{"worker"}, c.args...)...)
		assert.Equal(t, exitFailed, code, "%q", c.args)
		assert.Contains(t, b.log.String(), c.want, "%q", c.args)
		assert.Empty(t, b.worked, "%q", c.args)
	}
	b := newFakeProgram(with, nil)
	b.working = func(context.Context, int) error { return os.ErrPermission } // permanent for a master
	code, _ := b.main("worker", "-h", "127.0.0.1", "-m", "1g", "spark://a:7077")
	assert.Equal(t, exitFailed, code, b.log.String())
	assert.Contains(t, b.log.String(), "permission denied")
}

// serveLeader answers /leader on a free port, and returns the base port for which that is the first master's web UI.
func serveLeader(t *testing.T) (basePort int) {
	t.Helper()
	port := freePorts(t, 1)[0]
	ln, err := net.Listen("tcp", "127.0.0.1:"+port)
	require.NoError(t, err)
	server := &httptest.Server{
		Listener: ln, Config: &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})},
	}
	server.Start()
	t.Cleanup(server.Close)
	return ln.Addr().(*net.TCPAddr).Port - devWebUIOffset
}

// runDevUntil runs a development cluster with one master until cond is true, and expects a clean exit.
func runDevUntil(t *testing.T, b *fakeProgram, basePort int, cond func() bool, args ...string) {
	t.Helper()
	done := make(chan int, 1)
	go func() {
		code, _ := b.main(append([]string{"dev", "--masters", "1", "--base-port", strconv.Itoa(basePort)}, args...)...)
		done <- code
	}()
	eventually.True(t, "the development cluster", cond)
	b.cancel()
	assert.Equal(t, exitOK, <-done, b.log.String())
}

// The workers of a development cluster ignore SPARK_WORKER_* and get their own directories and ports.
func TestDevWorkers(t *testing.T) {
	base, home, dir := serveLeader(t), fakeSpark(t), t.TempDir()
	env := map[string]string{
		"SPARK_HOME": home, "PATH": os.Getenv("PATH"), "SPARK_WORKER_PORT": "1", "SPARK_WORKER_CORES": "99",
	}
	b := newFakeProgram(env, func(*fakeProgram, int) {})
	runDevUntil(t, b, base, func() bool { b.mu.Lock(); defer b.mu.Unlock(); return len(b.worked) == 2 },
		"--workers", "2", "--data-dir", dir, "--worker-cores", "3")
	masterURL, masterUI := fmt.Sprint("spark://127.0.0.1:", base), base+devWebUIOffset
	uiPorts := map[string]int{}
	for _, cfg := range b.worked {
		s := cfg.Settings
		uiPorts[s.WorkDir] = s.WebUIPort
		assert.Equal(t, 3, s.Cores)
		assert.Equal(t, 2048, s.MemoryMB)
		assert.Zero(t, s.Port)
		assert.Equal(t, devHost, s.Host)
		assert.Equal(t, devHost, s.WebUIHost)
		require.Len(t, s.Masters, 1)
		assert.Equal(t, masterURL, "spark://"+s.Masters[0].String())
	}
	assert.Equal(t, masterUI+1, uiPorts[filepath.Join(dir, "worker1")], "web UI ports by work directory")
	assert.Equal(t, masterUI+2, uiPorts[filepath.Join(dir, "worker2")])
	sparkSubmit := filepath.Join(home, "bin", "spark-submit")
	mustContain(t, b.log.String(), sparkSubmit+" --master "+masterURL, sparkSubmit+" --deploy-mode cluster",
		fmt.Sprintf("web UIs at http://127.0.0.1:%d/ to %d", masterUI+1, masterUI+2))
}

func TestDevWorkerThatDiesIsReported(t *testing.T) {
	b := newFakeProgram(map[string]string{"SPARK_HOME": fakeSpark(t), "PATH": os.Getenv("PATH")},
		func(*fakeProgram, int) {})
	b.working = func(context.Context, int) error { return errors.New("injected failure") }
	runDevUntil(t, b, serveLeader(t), func() bool { return strings.Contains(b.log.String(), "injected failure") })
}

func TestDevWithoutSpark(t *testing.T) {
	b := newFakeProgram(nil, func(*fakeProgram, int) {})
	printed := func() bool { return strings.Contains(b.log.String(), "none: set SPARK_HOME") }
	runDevUntil(t, b, serveLeader(t), printed)
	require.Regexp(t, `(?s)^\nDevelopment cluster.*raftctl status\nFor simulated.* 24h\n$`, b.log.String())

	b = newFakeProgram(nil, func(*fakeProgram, int) {})
	runDevUntil(t, b, serveLeader(t), printed, "--workers", "2")
	require.Contains(t, b.log.String(), "no workers started")

	b = newFakeProgram(map[string]string{"SPARK_HOME": t.TempDir()}, func(*fakeProgram, int) {})
	runDevUntil(t, b, serveLeader(t), func() bool { return strings.Contains(b.log.String(), "no workers started") })
	mustContain(t, b.log.String(), "is not a Spark installation")
}

// spark.worker.decommission.signal takes effect only if decommissioning is enabled.
func TestDecommissionSignal(t *testing.T) {
	called := make(chan struct{}, 8)
	cfg := worker.Config{Settings: &config.Worker{DecommissionEnabled: true, DecommissionSignal: "USR2"},
		Log: hclog.NewNullLogger()}
	stop := decommissionBySignal(cfg, func() { called <- struct{}{} })
	require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGUSR2))
	select {
	case <-called:
	case <-time.After(30 * time.Second):
		t.Error("the signal had no effect")
	}
	stop()
	cfg.Settings.DecommissionEnabled = false
	decommissionBySignal(cfg, func() { t.Error("decommissioned although decommissioning is disabled") })()
}

func TestDevTakesSparkSecuritySettings(t *testing.T) {
	base, file := serveLeader(t), filepath.Join(t.TempDir(), "spark.conf")
	writeFile(t, file, "spark.authenticate true\n")
	b := newFakeProgram(map[string]string{
		"SPARK_HOME": fakeSpark(t), "PATH": os.Getenv("PATH"), "_SPARK_AUTH_SECRET": "hunter2",
		"SPARK_MASTER_OPTS": "-Dspark.network.crypto.enabled=true",
	}, func(*fakeProgram, int) {})
	runDevUntil(t, b, base, func() bool { b.mu.Lock(); defer b.mu.Unlock(); return len(b.worked)+len(b.ran) == 2 },
		"--workers", "1", "--properties-file", file)
	for _, s := range []config.SparkSecurity{b.ran[0].Security, b.worked[0].Settings.Security} {
		assert.EqualValues(t, "hunter2", s.Secret, "security settings: %+v", s)
		assert.True(t, s.Crypto, "encryption is off in %+v", s)
	}
}
