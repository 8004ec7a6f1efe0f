package worker

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/spark/frame"
)

// listenVariable holds a port. If it is set, the test binary listens there until it is killed.
const listenVariable = "RAFTMASTER_TEST_LISTEN"

func actAsShuffleService(port string) {
	ln, err := net.Listen("tcp", "127.0.0.1:"+port)
	if err != nil {
		panic(err)
	}
	time.Sleep(10 * time.Minute)
	_ = ln.Close()
	os.Exit(1)
}

// shuffleSettings enables the service on the port of the returned listener. The service binds all addresses, so the
// port is below the ephemeral range, from which other tests take theirs on any loopback address.
func shuffleSettings(t *testing.T) (*config.Worker, net.Listener) {
	var ln net.Listener
	eventually.NoError(t, "a free port", func() (err error) {
		ln, err = net.Listen("tcp", fmt.Sprint(":", 30000+rand.N(2000)))
		return err
	})
	t.Cleanup(func() { _ = ln.Close() })
	s := settings(t, []frame.Address{startFakeMaster(t, false).Addr}, 1)
	s.Shuffle = config.WorkerShuffle{
		Enabled: true, Port: ln.Addr().(*net.TCPAddr).Port, JavaOptions: []string{"-Xss2m"},
	}
	return s, ln
}

// These tests are not parallel, because a concurrent fork or bind could keep the port in use.
func TestShuffleServiceIsSupervised(t *testing.T) {
	s, ln := shuffleSettings(t)
	require.NoError(t, ln.Close())
	s.Properties = map[string]string{"spark.hadoop.fs.key": "${hidden", "spark.local.dir": "/elsewhere"}
	seen := filepath.Join(t.TempDir(), "seen")
	w := startWorker(t, s, fakeJava(t, fmt.Sprintf(`cat "$SPARK_CONF_DIR/spark-defaults.conf" > %s
echo "12:00 ERROR $*" >&2; %s=%d exec %s`, seen, listenVariable, s.Shuffle.Port, os.Args[0])))
	w.waitRegistered()
	started := func(n int) (pid int) {
		eventually.True(t, "the service", func() bool {
			found := regexp.MustCompile(`started shuffle service.* pid=(\d+)`).FindAllStringSubmatch(w.log.String(), -1)
			if len(found) == n {
				pid, _ = strconv.Atoi(found[n-1][1])
			}
			return pid != 0
		})
		return pid
	}
	require.NoError(t, syscall.Kill(started(1), syscall.SIGKILL))
	pid := started(2)
	w.stop()
	assert.False(t, alive(pid), "the service has outlived the worker")
	log := w.log.String()
	output := regexp.MustCompile(`\[ERROR\].* -Xmx1g -Xss2m org.apache.spark.deploy.ExternalShuffleService\n`)
	assert.Regexp(t, output, log, "log")
	assert.Equal(t, 1, strings.Count(log, "restarting"), "restarts in:\n%s", log)
	assert.NotContains(t, log, "hidden")
	text, err := os.ReadFile(seen)
	require.NoError(t, err)
	assert.Contains(t, string(text), "spark.hadoop.fs.key = ${hidden\n", "properties")
	assert.Contains(t, string(text), "spark.local.dir = "+s.LocalDirs[0]+"/spark-")
	left, _ := filepath.Glob(s.WorkDir + "/.raftmaster-worker*/*/*/secrets")
	assert.Empty(t, left, "left behind")
}

// After stop-worker.sh, the previous worker holds the port until its executors have exited.
func TestShuffleServiceWaitsForItsPort(t *testing.T) {
	s, ln := shuffleSettings(t)
	w := startWorker(t, s, fakeJava(t, fmt.Sprintf("%s=%d exec %s", listenVariable, s.Shuffle.Port, os.Args[0])))
	eventually.True(t, "a failed attempt", func() bool { return strings.Contains(w.log.String(), "already in use") })
	require.NoError(t, ln.Close())
	w.waitRegistered()
}

func TestShuffleServiceThatCannotStart(t *testing.T) {
	defer func(d time.Duration) { shufflePortTimeout = d }(shufflePortTimeout)
	shufflePortTimeout = time.Millisecond
	s, ln := shuffleSettings(t)
	java := fakeJava(t, "echo broken; exit 3")
	_, err := runUntilError(t, s, java)
	assert.ErrorContains(t, err, "spark.shuffle.service.port", "port in use")
	require.NoError(t, ln.Close())
	log, err := runUntilError(t, s, java)
	assert.ErrorContains(t, err, "exited with code 3")
	assert.Contains(t, log.String(), "broken")
}
