package worker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
)

// A driver and an executor that exit while there is no leader are reported to the next one as FINISHED and EXITED, not
// as ERROR or LOST.
func TestExitsDuringAnOutageAreReported(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := harness.Start(t, 3)
	dir := t.TempDir()
	java := fakeJava(t, fmt.Sprintf(`case "$*" in
*CoarseGrained*) while [ ! -e %[1]s/executor ]; do sleep 0.02; done; exit 9;;
*) while [ ! -e %[1]s/driver ]; do sleep 0.02; done; exit 0;; esac`, dir))
	w := startWorker(t, settings(t, c.Addresses(), 2), java)
	w.waitRegistered()
	_, driverID := submitDriver(t, c, "x.Main", "")
	w.waitDriverRunning(driverID)
	a := startApp(t, c, 1)
	eventually.True(t, "the executor", func() bool { return running(a) == 1 && len(w.pids()) == 1 })

	for _, m := range c.Masters {
		m.Kill()
	}
	eventually.True(t, "the loss of the master", func() bool { return !w.View().Connected })
	write(t, filepath.Join(dir, "driver"), "", 0o644)
	write(t, filepath.Join(dir, "executor"), "", 0o644)
	eventually.True(t, "both to exit", func() bool {
		s := w.View()
		return len(s.FinishedDrivers) == 1 && len(s.FinishedExecutors) == 1
	})
	for _, m := range c.Masters {
		eventually.NoError(t, "a master to restart", m.TryStart)
	}
	leader := c.Leader().Server()
	eventually.True(t, "the driver's final state", func() bool {
		d, known := leader.State().Driver(driverID)
		return known && d.State.Finished()
	})
	d, _ := leader.State().Driver(driverID)
	assert.Equal(t, fsm.DriverStateFinished, d.State, "the driver: %s", d.EndReason)
	var end *fsm.RemovedExecutor
	eventually.True(t, "the executor's final state", func() bool {
		leader.State().RemovedExecutors(a.ID(), func(e *fsm.RemovedExecutor) bool {
			if e.ID == 0 {
				end = e
			}
			return true
		})
		return end != nil
	})
	assert.Equal(t, fsm.ExecutorExited, end.State)
	require.NotNil(t, end.ExitStatus)
	assert.Equal(t, 9, *end.ExitStatus)
}

// A supervised driver exits with 0 while there is no quorum, and its worker is then restarted. That driver is not
// started again, but one that the restart has interrupted is.
func TestExitSurvivesRestartOfWorker(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for _, first := range []string{"worker", "quorum"} {
		t.Run(first+" returns first", func(t *testing.T) {
			t.Parallel()
			testExitSurvivesRestart(t, first == "quorum")
		})
	}
}

func testExitSurvivesRestart(t *testing.T, quorumFirst bool) {
	c := harness.Start(t, 3, harness.WithFailoverTimeout(time.Second))
	dir := t.TempDir()
	java := fakeJava(t, fmt.Sprintf(`case "$*" in
*Short*) echo >>%[1]s/Short; while [ ! -e %[1]s/exit ]; do sleep 0.02; done;;
*) echo >>%[1]s/Long; exec sleep 600;; esac`, dir))
	starts := func(class string) int {
		text, _ := os.ReadFile(filepath.Join(dir, class)) // It is missing until the first start.
		return len(text)
	}
	s := settings(t, c.Addresses(), 2) // with any free port, as by default
	child, log := startChild(t, s, java)
	submit := func(class string) string {
		job := testpeer.DriverJob(class, 1, 128, true, c.Addresses()...)
		job.JarURL = ""
		_, id := submitJob(t, c, job)
		eventually.True(t, "the start of "+class, func() bool { return starts(class) == 1 })
		return id
	}
	short := submit("Short")
	submit("Long")

	for _, m := range c.Masters {
		m.Kill()
	}
	write(t, filepath.Join(dir, "exit"), "", 0o644)
	eventually.True(t, "the exit", func() bool { return strings.Contains(log.String(), short+" exited successfully") })
	require.NoError(t, child.Process.Signal(syscall.SIGTERM))
	require.NoError(t, child.Wait())

	s.IDPattern = "restarted-" + s.IDPattern // The time in the ID need not have changed.
	if !quorumFirst {
		_, log = startChild(t, s, java)
		eventually.True(t, "the worker", func() bool { return strings.Contains(log.String(), "Connecting to master") })
	}
	for _, m := range c.Masters[:2] {
		eventually.NoError(t, "a master to restart", m.TryStart)
	}
	leader := c.Leader().Server()
	if quorumFirst {
		startChild(t, s, java)
	}

	eventually.True(t, "the relaunch of the interrupted driver", func() bool { return starts("Long") == 2 })
	type outcome struct {
		State  fsm.DriverState
		Starts int
	}
	d, _ := leader.State().Driver(short)
	if diff := cmp.Diff(outcome{fsm.DriverStateFinished, 1}, outcome{d.State, starts("Short")}); diff != "" {
		t.Errorf("the driver that had exited (-want +got):\n%s", diff)
	}
	eventually.True(t, "the removal of the saved exit", func() bool {
		files, err := filepath.Glob(filepath.Join(s.WorkDir, ".raftmaster-worker-*", "exits-*"))
		return err == nil && len(files) == 0
	})
}
