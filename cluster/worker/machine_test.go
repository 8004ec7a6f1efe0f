package worker

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/spark/sparkmsg"
)

// faultOf returns the fault that the master has recorded for the worker, or "".
func faultOf(c *harness.Cluster, w *testWorker) string {
	if entry, ok := c.Leader().Server().State().Worker(w.id); ok && entry.Fault != nil {
		return entry.Fault.Reason
	}
	return ""
}

// Directories are blocked with a file, because permissions would not stop root.
func TestFaultOfTheMachineIsReportedAndCleared(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for _, name := range []string{"work directory", "local directory", "missing Java", "broken Java", "jars"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, 1)
			java := fakeJava(t, "exec sleep 600")
			s := settings(t, c.Addresses(), 1)
			w := startWorker(t, s, java)
			w.waitRegistered()
			path := map[string]string{
				"work directory": s.WorkDir, "local directory": s.LocalDirs[0], "missing Java": java,
				"broken Java": filepath.Join(java, "bin", "java"), "jars": filepath.Join(w.cfg.Home.Dir, "jars"),
			}[name]
			require.NoError(t, os.Rename(path, path+".good"))
			write(t, path, "#!/bin/sh\nexit 1\n", 0o755)

			a := startApp(t, c, 1)
			eventually.True(t, "the fault", func() bool {
				return strings.Contains(faultOf(c, w), sparkmsg.MachineFaultPrefix)
			})
			a.Close() // so that no launch clears the fault

			require.NoError(t, os.Remove(path))
			require.NoError(t, os.Rename(path+".good", path))
			eventually.True(t, "the repair", func() bool { return faultOf(c, w) == "" })
		})
	}
}

func TestFailureOfAJobIsNoFaultOfTheMachine(t *testing.T) {
	t.Parallel()
	m, w := startWithFakeMaster(t, fakeJava(t, "exit 7"))
	for id := range int32(3) {
		launch := testExecutor(t, m, "app", id)
		if id > 0 {
			launch.AppDesc.Command.Environment = []sparkmsg.EnvVar{{Name: "JAVA_HOME", Value: "/nowhere"}}
			require.NoError(t, launch.AppDesc.Bind(w.wireVersion))
		}
		m.SendWorker(w.Address(), launch)
		eventually.True(t, "the exit", func() bool { return len(w.View().FinishedExecutors) == int(id)+1 })
	}
	for _, e := range w.View().FinishedExecutors {
		assert.NotContains(t, e.Message, sparkmsg.MachineFaultPrefix, "executor %d is %s", e.ID, e.State)
		assert.Equal(t, e.ID > 0, e.State == "FAILED", "executor %d is %s: %s", e.ID, e.State, e.Message)
	}
}

func TestScratchFilesOfAnExecutorGoWhenItExits(t *testing.T) {
	t.Parallel()
	const script = `cd "$SPARK_EXECUTOR_DIRS" && mkdir -p blockmgr-1/0a && cd blockmgr-1/0a &&
touch shuffle_0_0_0.data temp_local_1 && exec sleep 600`
	c := harness.Start(t, 1)
	s := settings(t, c.Addresses(), 2)
	s.Cleanup.AfterExecutorExit = true
	w := startWorker(t, s, fakeJava(t, script))
	w.waitRegistered()
	count := func(name string) int {
		files, err := filepath.Glob(filepath.Join(s.LocalDirs[0], "*/*/blockmgr-1/0a", name))
		require.NoError(t, err)
		return len(files)
	}
	startApp(t, c, 2)
	eventually.True(t, "two executors", func() bool { return count("temp_*") == 2 && len(w.pids()) == 2 })
	for _, pid := range w.pids() {
		require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		break
	}
	eventually.True(t, "the files of two running executors, and three with shuffle files", func() bool {
		return count("shuffle_*") == 3 && len(w.pids()) == 2 && count("temp_*") == 2
	})
}
