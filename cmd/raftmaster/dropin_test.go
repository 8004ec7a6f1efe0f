package main

import (
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
)

// A master finds spark-env.sh as Spark's scripts do, even without a Spark installation.
func TestMasterReadsSparkEnv(t *testing.T) {
	const script = `RAFTMASTER_CLUSTER=spark://a:7077,b:7077
SPARK_MASTER_OPTS="$SPARK_MASTER_OPTS -Dspark.deploy.defaultCores=3"
unset SPARK_MASTER_PORT
`
	home, confOnly := fakeSpark(t), t.TempDir()
	writeFile(t, filepath.Join(home, "bin", "spark-class"), "")
	writeFile(t, filepath.Join(home, "conf", "spark-env.sh"), script)
	writeFile(t, filepath.Join(confOnly, "conf", "spark-env.sh"), script)
	for _, c := range []struct {
		env map[string]string
		dir string // empty if the file must not be run
	}{
		{map[string]string{"SPARK_HOME": home}, home},
		{map[string]string{"SPARK_HOME": confOnly}, confOnly},
		{map[string]string{"SPARK_CONF_DIR": confOnly + "/conf"}, confOnly},
		{map[string]string{"SPARK_HOME": home, "SPARK_CONF_DIR": confOnly + "/conf"}, confOnly},
		{map[string]string{"PATH": home + "/bin:" + os.Getenv("PATH")}, home},
		{map[string]string{"SPARK_HOME": home, "SPARK_CONF_DIR": t.TempDir()}, ""},
		{map[string]string{"SPARK_HOME": home, "SPARK_ENV_LOADED": "1"}, ""},
	} {
		env := map[string]string{"SPARK_MASTER_PORT": "7177", "SPARK_MASTER_OPTS": "-Dspark.deploy.maxDrivers=2"}
		maps.Copy(env, c.env)
		b := newFakeProgram(env, stopAtOnce)
		code, _ := b.main("server", "--host", "a", "--data-dir", t.TempDir())
		require.Equal(t, exitOK, code, "%v: exit code: %s", c.env, b.log.String())
		cfg := b.ran[0]
		if c.dir == "" {
			assert.Equal(t, "spark://a:7177", cfg.ClusterURL(), "%v: the file was run", c.env)
			assert.NotContains(t, b.log.String(), "spark-env.sh", "%v: the file was run", c.env)
			continue
		}
		assert.Equal(t, "spark://a:7077,b:7077", cfg.ClusterURL(), "%v", c.env)
		assert.Equal(t, 3, cfg.Deploy.DefaultCores, "%v", c.env)
		assert.Equal(t, 2, cfg.Deploy.MaxDrivers, "%v", c.env)
		assert.Contains(t, b.exported, "RAFTMASTER_CLUSTER="+cfg.ClusterURL(), "%v", c.env)
		mustContain(t, b.log.String(), c.dir+"/conf/spark-env.sh")
	}
}

func TestSparkEnvCanPreventTheStart(t *testing.T) {
	for script, want := range map[string]string{
		"export SPARK_DAEMON_JAVA_OPTS=-Dspark.deploy.recoveryMode=ZOOKEEPER": "--cluster",
		"if true; then": "syntax error",
	} {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, "spark-env.sh"), script)
		b := newFakeProgram(map[string]string{"SPARK_CONF_DIR": dir}, stopAtOnce)
		code, _ := b.main("server", "--host", "a")
		assert.Equal(t, exitConfig, code, "%s: exit code", script)
		mustContain(t, b.log.String(), want, dir+"/spark-env.sh")
	}
}

// Errors in spark-env.sh, and the limits that it sets in vain, are reported by both programs.
func TestSparkEnvWarnings(t *testing.T) {
	home := fakeSpark(t)
	writeFile(t, filepath.Join(home, "conf", "spark-env.sh"), "no-such-command\nulimit -n 99\nSEEN=$SPARK_CONF_DIR\n")
	b := newFakeProgram(map[string]string{"SPARK_HOME": home, "PATH": os.Getenv("PATH")}, stopAtOnce)
	b.working = signalAtOnce(b)
	b.main("server", "--host", "a", "--data-dir", t.TempDir())
	mustContain(t, strings.Join(b.ran[0].Warnings, "\n"), "no-such-command", "ulimit and umask")
	mustContain(t, strings.Join(b.exported, "\n"), "SEEN="+home+"/conf")
	b.main("worker", "--host", "w", "spark://a:7077")
	mustContain(t, b.log.String(), "no-such-command", "ulimit and umask")
}

// startLone starts a master without --cluster and --data-dir, and returns once it is ALIVE. ports holds the cluster,
// web UI and REST ports.
func startLone(t *testing.T, host string, ports []string, env ...string) *process {
	t.Helper()
	_, log := harness.NewLogger(t, "lone master")
	cmd := command(t, log, "server", "-h", host, "-p", ports[0], "--webui-port", ports[1], "--rest-port", ports[2])
	cmd.Env = append(cmd.Env, append(env, "HOME=/nonexistent", "STATE_DIRECTORY=", "SPARK_LOCAL_IP=127.0.0.1")...)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the process was killed or has been waited for
	waitLeader(t, ports[1])
	eventually.True(t, "the REST gateway", func() bool { return strings.Contains(log.String(), "Started REST") })
	return &process{cmd: cmd, log: log}
}

func submitDriver(t *testing.T, address string) {
	t.Helper()
	const body = `{"action":"CreateSubmissionRequest","clientSparkVersion":"4.3.0","mainClass":"Main",
"appResource":"file:/app.jar","appArgs":[],"environmentVariables":{},"sparkProperties":{"spark.app.name":"job"}}`
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Post("http://"+address+"/v1/submissions/create", "application/json", strings.NewReader(body))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
}

func hasDriver(t *testing.T, webPort string) bool {
	t.Helper()
	var state []byte
	require.NoError(t, testClient.Get(t.Context(), "http://127.0.0.1:"+webPort, "/json/", &state))
	return strings.Contains(string(state), "driver-")
}

func TestLoneMasterStartsEmptyAndLeavesNothing(t *testing.T) {
	t.Parallel()
	ports, tmp := freePorts(t, 3), t.TempDir()
	first := startLone(t, "0.0.0.0", ports, "TMPDIR="+tmp)
	files, err := os.ReadDir(tmp)
	require.NoError(t, err)
	assert.Empty(t, files, "a cleaner of temporary files could remove these")
	submitDriver(t, "127.0.0.1:"+ports[2])
	require.True(t, hasDriver(t, ports[1]), "the driver was not queued")
	add := adminapi.AddPeerRequest{NodeID: "0123456789abcdef", Address: "127.0.0.1:1"}
	err = testClient.Post(t.Context(), "http://127.0.0.1:"+ports[1], "/v1/peers/add", add, new([]byte))
	assert.ErrorContains(t, err, "--data-dir", "adding a master")
	require.NoError(t, first.cmd.Process.Kill())
	first.exitCode(t)

	second := startLone(t, "0.0.0.0", ports, "TMPDIR="+tmp)
	assert.False(t, hasDriver(t, ports[1]), "the driver of the previous run is back")
	second.terminate(t, syscall.SIGTERM)
	mustContain(t, second.log.String(), "starting empty")
	left, err := os.ReadDir(tmp)
	require.NoError(t, err)
	assert.Empty(t, left, "left behind")
}

// Scripts wait for lines of Spark's with their level and logger, and take fields from them by position.
func TestLogLinesLookLikeSparks(t *testing.T) {
	t.Parallel()
	ports := freePorts(t, 3)
	master := startLone(t, "127.0.0.1", ports)
	url := "spark://127.0.0.1:" + ports[0]
	_, log := harness.NewLogger(t, "worker")
	worker := command(t, log, workerClass, "-h", "127.0.0.1", "--webui-port", "0", "-d", t.TempDir(), url)
	java := t.TempDir()
	writeFile(t, filepath.Join(java, "bin", "java"), "#!/bin/sh\n")
	worker.Env = append(worker.Env, "SPARK_HOME="+fakeSpark(t), "JAVA_HOME="+java, "SPARK_LOCAL_IP=127.0.0.1")
	require.NoError(t, worker.Start())
	eventually.True(t, "the registration", func() bool { return strings.Contains(log.String(), "registered with") })
	(&process{cmd: worker, log: log}).terminate(t, syscall.SIGTERM)
	master.terminate(t, syscall.SIGTERM)
	for _, line := range []string{
		"Master: Starting Spark master at " + url,
		"Master: We have gained leadership.*",
		"Master: I have been elected leader! New state: ALIVE",
		"Master: Registering worker 127.0.0.1:.*",
		"Master: RECEIVED SIGNAL TERM",
		`Utils: Successfully started service 'sparkMaster' on port \d+\.`,
		`Utils: Successfully started service 'MasterUI' on port \d+\.`,
		"MasterWebUI: Bound MasterWebUI to 127.0.0.1, and started at http://127.0.0.1:" + ports[1],
		"StandaloneRestServer: Started REST server for submitting applications on .*",
		`Utils: Successfully started service 'sparkWorker' on port \d+\.`,
		`Utils: Successfully started service 'WorkerUI' on port \d+\.`,
		`WorkerWebUI: Bound WorkerWebUI to 127.0.0.1, and started at http://127.0.0.1:\d+`,
		"Worker: Starting Spark worker 127.0.0.1:.*",
		"Worker: Successfully registered with master " + url,
	} {
		assert.Regexp(t, `(?m)^\S+ \S+ INFO `+line+`$`, master.log.String()+log.String())
	}
}

func TestRecoveryDirectorySurvivesANewAddress(t *testing.T) {
	t.Parallel()
	ports := freePorts(t, 3)
	env := "SPARK_MASTER_OPTS=-Dspark.deploy.recoveryMode=FILESYSTEM -Dspark.deploy.recoveryDirectory=" + t.TempDir()
	first := startLone(t, "127.0.0.1", ports, env)
	submitDriver(t, "127.0.0.1:"+ports[2])
	first.terminate(t, syscall.SIGTERM)
	second := startLone(t, "127.0.0.2", ports, env)
	assert.True(t, hasDriver(t, ports[1]), "the driver was lost")
	second.terminate(t, syscall.SIGTERM)
}

// Batch scripts take both URLs from the log, because the ports may have moved.
func TestURLsCanBeTakenFromTheLog(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:"+freePorts(t, 1)[0])
	require.NoError(t, err)
	defer busy.Close()
	_, taken, _ := strings.Cut(busy.Addr().String(), ":")
	for _, port := range []string{taken, "0"} {
		web := freePorts(t, 20)[19] // beyond the ports to which the master may move
		p := startLone(t, "127.0.0.1", []string{port, web, "0"}, "TMPDIR="+t.TempDir(),
			"SPARK_MASTER_OPTS=-Dspark.authenticate=true", "_SPARK_AUTH_SECRET=5a0c3f0d9b77e41c")
		var status adminapi.Status
		require.NoError(t, testClient.Get(t.Context(), "http://127.0.0.1:"+web, "/v1/status", &status))
		p.terminate(t, syscall.SIGTERM)
		urls := regexp.MustCompile(`(spark|http)://.*`).FindAllString(p.log.String(), -1)
		assert.Equal(t, []string{status.URL, "http://127.0.0.1:" + web}, urls, "URLs in the log with --port %s", port)
		assert.NotRegexp(t, ":"+port+"$", status.URL)
	}
}

// With two interfaces, the default address is that of the host name, unless that is loopback.
func TestDefaultAddress(t *testing.T) {
	t.Parallel()
	capability.NeedProgram(t, "ip")
	const script = `set -e
ip link set lo up; ip link add first type veth peer name second
ip addr add 192.0.2.2/24 dev first; ip addr add 198.51.100.2/24 dev second
hostname node; mount --bind "$1" /etc/hosts
# An unusable data directory ends the master after it has logged its address.
"$0" server --data-dir "$1" || ip -4 -o addr show scope global | head -n 1`
	unshare := []string{"--map-root-user", "--net", "--mount", "--uts", "sh", "-c"}
	const addLink = "ip link add first type veth peer name second"
	if out, err := exec.Command("unshare", append(unshare, addLink)...).CombinedOutput(); err != nil {
		capability.Missing(t, "network namespaces are not available: %v: %s", err, out)
	}
	for _, ip := range []string{"192.0.2.2", "198.51.100.2", "127.0.1.1"} {
		hosts := filepath.Join(t.TempDir(), "hosts")
		writeFile(t, hosts, ip+" node\n")
		cmd := exec.Command("unshare", append(unshare, script, os.Args[0], hosts)...)
		cmd.Env = []string{runMainEnv + "=1", "PATH=" + os.Getenv("PATH"), "SPARK_ENV_LOADED=1"}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err)
		if ip == "127.0.1.1" {
			ip = regexp.MustCompile(`inet ([0-9.]+)`).FindStringSubmatch(string(out))[1]
		}
		mustContain(t, string(out), "Starting Spark master at spark://"+ip+":7077\n")
	}
}
