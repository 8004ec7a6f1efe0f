package realspark

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The cached blocks of a killed executor are removed while its application runs, and its shuffle files are still
// served.
func TestScratchFilesOfKilledExecutor(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		forWorkerKinds(t, func(t *testing.T, kind WorkerKind) { testScratchFiles(t, spark, kind) })
	})
}

func testScratchFiles(t *testing.T, spark Spark, kind WorkerKind) {
	c, _ := newCluster(t, spark, nil)
	conf := shuffleServiceConf(t)
	c.StartWorkers(1, WorkerOptions{Kind: kind, Cores: 1, Conf: conf})
	a := c.StartApp(AppOptions{Cores: 1, Conf: conf}).WaitStarted()
	blocks := func() []string {
		files, err := filepath.Glob(filepath.Join(c.Dir(), "tmp/spark-*/executor-*/blockmgr-*/*/rdd_*"))
		require.NoError(t, err)
		return files
	}
	a.command(map[string]any{"cmd": "shuffle", "count": 3}, "ran", jobTimeout)
	a.command(map[string]any{"cmd": "cache", "count": 3}, "ran", jobTimeout)
	require.Len(t, blocks(), 3, "cached blocks")

	killExecutor(t, c, a.ID, liveExecutors(t, a)[0])
	waitReplaced(t, a, 1, 1)
	Eventually(t, startTimeout, "removal of the cached blocks", func() error {
		if files := blocks(); len(files) > 0 {
			return fmt.Errorf("%v", files)
		}
		return nil
	})
	a.command(map[string]any{"cmd": "shuffle", "count": 3}, "ran", jobTimeout)
	a.Finish()
	begun, _, _ := a.TaskRuns()
	assert.Equal(t, map[int]int{0: 1, 1: 1, 2: 1}, begun, "runs of the map tasks")
	waitNoLocalDirs(t, c)
}

// A driver and an application wait for the only worker, whose machine has a fault, and run once it is repaired.
func TestFaultOfAMachine(t *testing.T) {
	forReleases(t, func(t *testing.T, spark Spark) {
		forWorkerKinds(t, func(t *testing.T, kind WorkerKind) { testFaultOfAMachine(t, spark, kind) })
	})
}

func testFaultOfAMachine(t *testing.T, spark Spark, kind WorkerKind) {
	c, leader := newCluster(t, spark, nil)
	javaHome := linkToJavaHome(t)
	w := c.StartWorkers(1, WorkerOptions{Kind: kind, Env: map[string]string{"JAVA_HOME": javaHome}})[0]
	waitNote := func(want string) {
		t.Helper()
		Eventually(t, jobTimeout, "the note "+want, func() error {
			workers, err := leader.Workers()
			if err != nil {
				return err
			}
			if note := workers[0].Note; !strings.Contains(note, want) || (want == "") != (note == "") {
				return fmt.Errorf("the note is %q", note)
			}
			return nil
		})
	}
	// A file takes the place of the directory, because permissions would not stop root.
	block := func(path string) (repair func()) {
		require.NoError(t, os.Rename(path, path+".good"))
		require.NoError(t, os.WriteFile(path, nil, 0o644))
		return func() {
			require.NoError(t, os.Remove(path))
			require.NoError(t, os.Rename(path+".good", path))
		}
	}

	for _, fault := range []struct{ path, note string }{{w.WorkDir(), "directory"}, {javaHome, "bin/java"}} {
		repair := block(fault.path)
		a := c.StartApp(AppOptions{Name: "with-" + filepath.Base(fault.path), Cores: 1}).WaitStarted()
		waitNote(fault.note)
		repair()
		a.Run(2, 0)
		waitNote("")
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
	}

	repair := block(w.WorkDir())
	d := c.SubmitDriver(DriverOptions{})
	waitNote("directory")
	repair()
	d.Next(jobTimeout)
	c.WaitDriver(d.ID, "RUNNING")
}

// linkToJavaHome returns a path that can be used as JAVA_HOME.
func linkToJavaHome(t *testing.T) string {
	home := os.Getenv("JAVA_HOME")
	if home == "" {
		java, err := exec.LookPath("java")
		require.NoError(t, err)
		java, err = filepath.EvalSymlinks(java)
		require.NoError(t, err)
		home = filepath.Dir(filepath.Dir(java))
	}
	link := filepath.Join(t.TempDir(), "jdk")
	require.NoError(t, os.Symlink(home, link))
	return link
}
