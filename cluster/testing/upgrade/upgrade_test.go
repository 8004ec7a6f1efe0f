package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/testenv"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

func TestMain(m *testing.M) {
	testenv.Clear()
	m.Run()
}

// zone is the value that the next release gives to its new field.
const zone = "zone-of-the-next-release"

// nextRelease adds the field Zone to RegisterWorker and stores it in the worker.
var nextRelease = []realspark.Patch{
	{
		Dir:         "fsm",
		Pattern:     `\tCurrentProtocolVersion = (.*)`,
		Replacement: "ZoneVersion = $1 + 1\nCurrentProtocolVersion = ZoneVersion",
	},
	{
		Dir:         "fsm",
		Pattern:     `type RegisterWorker struct {`,
		Replacement: "$0\nZone string `codec:\",omitempty\"`",
	},
	{
		Dir:         "fsm",
		Pattern:     `func RequiredVersion\(.*`,
		Replacement: "$0\n" + `if c, ok := cmd.(RegisterWorker); ok && c.Zone != "" { return ZoneVersion }`,
	},
	{
		Dir:         "cluster/master/leader",
		Pattern:     `\tcmd := workerCommand\(reg\..*`,
		Replacement: "$0\n" + `if r.view().ProtocolVersion() >= fsm.ZoneVersion { cmd.Zone = "` + zone + `" }`,
	},
	{
		Dir:         "fsm",
		Pattern:     `type Worker struct {`,
		Replacement: "$0\nZone string `codec:\",omitempty\"`",
	},
	{
		Dir:         "fsm",
		Pattern:     `func \(c RegisterWorker\) copyTo\(.*`,
		Replacement: "$0\nw.Zone = c.Zone",
	},
}

// The exit codes that the test expects (docs/reference).
const (
	exitRefused = 5  // raftctl
	exitConfig  = 78 // raftmaster
)

// exitTimeout bounds the wait for a master that must not start.
const exitTimeout = time.Minute

// The steps of docs/operations/upgrade.md, with a rollback before and after the upgrade is finalized.
func TestUpgradeAndRollback(t *testing.T) {
	capability.NeedTime(t)
	previous := build(t, nil)
	next := build(t, nextRelease)
	c := prepareCluster(t, previous, 3)
	c.StartMasters()
	c.expect(0, "", "health")
	c.addWorker()

	// Each upgraded master leads in turn and registers a worker. The others must be able to apply that.
	for i, m := range c.Masters() {
		c.restart(m, next)
		c.makeLeader(m)
		c.addWorker()
		if i < len(c.Masters())-1 {
			c.expect(exitRefused, "upgrade it first", "upgrade", "finalize", "--yes")
		}
	}
	c.expect(0, "raftctl upgrade finalize", "status")
	require.NotContains(t, string(c.saveSnapshot()), zone, "the new field is in use before the upgrade is finalized")

	// All masters go back at once, as with helm rollback.
	c.restartAll(previous)
	c.addWorker()

	c.restartAll(next)
	c.expect(0, fmt.Sprint("protocol version ", fsm.CurrentProtocolVersion+1), "upgrade", "finalize", "--yes")
	c.addWorker()
	require.Contains(t, string(c.saveSnapshot()), zone, "the new field is not in use after the upgrade was finalized")

	// Now the previous release refuses to start, beside running masters or alone, and leaves the data as it is.
	for _, m := range c.Masters() {
		m.Stop()
		m.Programs = previous
		m.Start()
		code, err := m.Process().Wait(exitTimeout)
		require.NoError(t, err, "%s of the previous release", m.Name())
		require.Equal(t, exitConfig, code, "exit code of %s of the previous release", m.Name())
		log := m.Process().Log()
		assert.Contains(t, log, "cannot be rolled back", "%s gives the wrong advice", m.Name())
		assert.NotContains(t, log, "--discard-from", "%s gives the wrong advice", m.Name())
	}
	c.restartAll(next)
	c.addWorker()
}

func build(t *testing.T, patches []realspark.Patch) realspark.Programs {
	t.Helper()
	programs, err := realspark.BuildPatched(t.TempDir(), patches)
	require.NoError(t, err)
	return programs
}

// cluster is the masters and the raftctl of the previous release, which is upgraded last.
type cluster struct {
	*realspark.Cluster
	t       *testing.T
	raftctl string
	workers int
}

// prepareCluster returns a cluster whose masters have not been started.
func prepareCluster(t *testing.T, programs realspark.Programs, masters int) *cluster {
	c := &cluster{t: t, raftctl: programs.Raftctl}
	c.Cluster = realspark.NewCluster(t, realspark.Options{
		Kind:     realspark.KindRaft,
		Masters:  masters,
		Programs: programs,
		JavaHome: t.TempDir(), // no JVM is started
	})
	return c
}

// expect runs raftctl until it exits with the code and prints the text.
func (c *cluster) expect(code int, text string, args ...string) {
	c.t.Helper()
	var endpoints []string
	for _, m := range c.Masters() {
		endpoints = append(endpoints, m.WebURL())
	}
	eventually.NoError(c.t, "raftctl "+strings.Join(args, " "), func() error {
		cmd := exec.Command(c.raftctl, args...)
		cmd.Env = []string{"RAFTCTL_CONFIG=" + os.DevNull, "RAFTCTL_ENDPOINTS=" + strings.Join(endpoints, ",")}
		out, err := cmd.CombinedOutput()
		if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
			return err
		}
		if got := cmd.ProcessState.ExitCode(); got != code || !bytes.Contains(out, []byte(text)) {
			return fmt.Errorf("exit code %d, want %d and %q:\n%s", got, code, text, out)
		}
		return nil
	})
}

func (c *cluster) restart(m *realspark.Master, programs realspark.Programs) {
	c.t.Helper()
	m.Stop()
	m.Programs = programs
	m.Start()
	c.expect(0, "", "health")
}

func (c *cluster) restartAll(programs realspark.Programs) {
	c.t.Helper()
	for _, m := range c.Masters() {
		if m.Running() {
			m.Stop()
		}
	}
	for _, m := range c.Masters() {
		m.Programs = programs
		m.Start()
	}
	c.expect(0, "", "health")
}

func (c *cluster) makeLeader(m *realspark.Master) {
	c.t.Helper()
	eventually.NoError(c.t, m.Name()+" to lead", func() error {
		if c.WaitLeader() == m {
			return nil
		}
		code, err := c.Raftctl(nil, "transfer-leadership", "--to", m.Address(), "--yes")
		return errors.Join(fmt.Errorf("transfer-leadership exited with %d", code), err)
	})
}

func (c *cluster) addresses() []sparkmsg.Address {
	var masters []sparkmsg.Address
	for _, m := range c.Masters() {
		masters = append(masters, m.RPCAddress())
	}
	return masters
}

// startWorker starts a worker and waits for its registration.
func (c *cluster) startWorker(host string, cores int32) *testpeer.Worker {
	c.t.Helper()
	w, err := testpeer.NewWorker(testpeer.WorkerConfig{
		Common: testpeer.Common{Host: host, Masters: c.addresses()},
		Cores:  cores,
	})
	require.NoError(c.t, err)
	c.t.Cleanup(w.Close)
	eventually.True(c.t, "the registration", w.Registered)
	return w
}

// addWorker registers one more worker, and checks that all masters have every worker so far and equal states.
func (c *cluster) addWorker() {
	c.t.Helper()
	c.startWorker(c.ClientHost(c.workers), 4)
	c.workers++
	for _, m := range c.Masters() {
		eventually.NoError(c.t, "the workers on "+m.Name(), func() error {
			workers, err := m.Workers()
			if err != nil {
				return err
			}
			if len(workers) != c.workers {
				return fmt.Errorf("%d workers, want %d", len(workers), c.workers)
			}
			return nil
		})
	}
	c.expect(0, "3 masters, equal states", "hash")
}

// saveSnapshot returns the content of a backup.
func (c *cluster) saveSnapshot() []byte {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "state.snap")
	c.expect(0, "checksum ok", "snapshot", "save", file)
	data, err := os.ReadFile(file)
	require.NoError(c.t, err)
	return data
}
