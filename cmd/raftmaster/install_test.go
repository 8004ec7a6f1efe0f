package main

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
)

const (
	sparkScript = "#!/bin/sh\nprintf '[%s]' spark \"$@\"\n"
)

// installable returns a fake Spark with an awkward path, and the path of its spark-class.
func installable(t *testing.T) (home, script string) {
	t.Helper()
	home = filepath.Join(t.TempDir(), "it's a spark")
	require.NoError(t, os.Rename(fakeSpark(t), home))
	script = filepath.Join(home, "bin", "spark-class")
	writeFile(t, script, sparkScript)
	return home, script
}

// runInstall runs the command, checks whether it succeeds, and returns all that it printed.
func runInstall(t *testing.T, succeeds bool, home string, flags ...string) string {
	t.Helper()
	env := map[string]string{"PATH": os.Getenv("PATH"), "HOME": t.TempDir(), "SPARK_LOCAL_IP": "127.0.0.1"}
	b := newFakeProgram(env, stopAtOnce)
	code, out := b.main(append([]string{"install", "--spark-home", home}, flags...)...)
	out += b.log.String()
	require.Equal(t, succeeds, code == exitOK, "install %v: exit code %d: %s", flags, code, out)
	return out
}

// tree describes every file below dir.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		require.NoError(t, err)
		content, err := os.ReadFile(path)
		files[path] = fmt.Sprint(info.Mode(), info.ModTime(), string(content))
		return err
	}))
	return files
}

func TestInstallIsIdempotentAndUndone(t *testing.T) {
	for _, linked := range []bool{false, true} {
		home, script := installable(t)
		if linked {
			require.NoError(t, os.Rename(script, script+".real"))
			require.NoError(t, os.Symlink("spark-class.real", script))
		}
		before := tree(t, home)
		mustContain(t, runInstall(t, true, home), "Wrote "+script, "as its master.", "jps", "Next:")
		installed := tree(t, home)
		mustContain(t, runInstall(t, true, home), "up to date")
		assert.Equal(t, installed, tree(t, home))
		mustContain(t, runInstall(t, true, home, "--worker"), "as its master and worker.")
		for _, want := range []bool{true, false} {
			out := runInstall(t, true, home)
			assert.Equal(t, want, strings.Contains(out, "add --worker"),
				"whether there is a notice about the worker:\n%s", out)
		}
		for range 2 {
			runInstall(t, true, home, "--undo")
			assert.Equal(t, before, tree(t, home))
		}
	}
}

func TestInstallKeepsFilesOfOthers(t *testing.T) {
	for _, flags := range [][]string{nil, {"--undo"}} {
		home, script := installable(t)
		runInstall(t, true, home)
		shim, err := os.ReadFile(script)
		require.NoError(t, err)
		writeFile(t, script, string(shim)+"# edited\n")
		edited := tree(t, home)
		mustContain(t, runInstall(t, false, home, flags...), "was edited")
		assert.Equal(t, edited, tree(t, home))

		writeFile(t, script, "upgraded")
		mustContain(t, runInstall(t, true, home, flags...), "upgrade of Spark")
		runInstall(t, true, home, "--undo")
		files := tree(t, home)
		assert.Regexp(t, `upgraded$`, files[script], "%v: a script was lost", flags)
		assert.Contains(t, fmt.Sprint(files), sparkScript, "%v: a script was lost", flags)
	}
}

func TestInstallResumesAfterInterruption(t *testing.T) {
	home, script := installable(t)
	before := tree(t, home)
	require.NoError(t, os.Link(script, script+originalSuffix))
	runInstall(t, true, home)
	runInstall(t, true, home, "--undo")
	assert.Equal(t, before, tree(t, home))
}

func TestInstallRefusesWhatItCannotRun(t *testing.T) {
	mustContain(t, runInstall(t, false, t.TempDir()), "not a usable Spark installation")
	home, _ := installable(t)
	require.NoError(t, os.Rename(home+"/jars/spark-core_2.13-4.3.0.jar", home+"/jars/spark-core_2.12-3.0.3.jar"))
	before := tree(t, home)
	mustContain(t, runInstall(t, false, home), "unsupported Spark 3.0.3")
	assert.Equal(t, before, tree(t, home))
}

func TestInstallReportsSettingsThatPreventTheStart(t *testing.T) {
	for env, want := range map[string]string{
		"SPARK_MASTER_HOST=a SPARK_DAEMON_JAVA_OPTS=-Dspark.deploy.recoveryMode=ZOOKEEPER": "master would not start",
		"RAFTMASTER_CLUSTER=spark://127.0.0.2:1,127.0.0.3:1":                               "SPARK_MASTER_HOST sets",
		"SPARK_MASTER_HOST=a SPARK_WORKER_CORES=many":                                      "worker would not start",
		"SPARK_MASTER_HOST=127.0.0.1 SPARK_MASTER_PORT=0":                                  "",
	} {
		home, _ := installable(t)
		writeFile(t, filepath.Join(home, "conf", "spark-env.sh"), "SPARK_LOCAL_IP=127.0.0.1 "+env)
		out := runInstall(t, true, home, "--worker")
		assert.Contains(t, out, want, env)
		if want == "" {
			assert.NotContains(t, out, "would not start", env)
		}
	}
}

func TestShim(t *testing.T) {
	home, script := installable(t)
	program := filepath.Join(t.TempDir(), "raft's master", "raftmaster")
	writeFile(t, program, "#!/bin/sh\nprintf '[%s]' ours \"$@\" \"$SPARK_MASTER_OPTS\"\n")
	writeFile(t, filepath.Join(home, "conf", "spark-env.sh"), "SPARK_MASTER_OPTS=-Da=b")
	install := func(worker bool) {
		text, err := shim{Program: program, Release: "4.3.0", Worker: worker}.render()
		require.NoError(t, err)
		target, err := openSparkClass(home, &harness.Log{})
		require.NoError(t, err)
		require.NoError(t, target.install(text))
	}
	expect := func(want string, args ...string) {
		t.Helper()
		cmd := exec.Command(script, args...)
		cmd.Env = []string{"PATH=" + filepath.Join(home, "tools") + ":" + toolsOnly(t)}
		out, err := cmd.CombinedOutput()
		assert.Contains(t, string(out), want, "%q %v", args, err)
	}
	install(true)
	expect("[ours]["+workerClass+"][-c][1]", workerClass, "-c", "1")
	writeFile(t, filepath.Join(home, "conf", "spark-env.sh"), "SPARK_PRINT_LAUNCH_COMMAND=1")
	expect("Spark Command: "+program+" "+masterClass+" --host a\n====", masterClass, "--host", "a")
	writeFile(t, filepath.Join(home, "conf", "spark-env.sh"), "SPARK_MASTER_OPTS=-Da=b")
	install(false)
	expect("[spark]["+workerClass+"]", workerClass)
	expect("[spark][-Dx=y][Other][a b][]["+masterClass+"]", "-Dx=y", "Other", "a b", "", masterClass)
	expect("[spark]")
	expect("[ours]["+masterClass+"][--help][a b][-Da=b]", masterClass, "--help", "a b")
	expect("[ours]["+masterClass+`][-Da=b "-Dk=\"v\" \\"]`, "-Xmx1g", "-cp", "x", `-Dk="v" \`, masterClass)

	// The installation can be moved, and the script called through a link.
	require.NoError(t, os.Rename(home, home+" moved"))
	home, script = home+" moved", filepath.Join(t.TempDir(), "spark-class")
	require.NoError(t, os.Symlink(filepath.Join(home, "bin", "spark-class"), script))
	expect("[spark][Other]", "Other")
	expect("[ours]["+masterClass+"][-Da=b]", masterClass)

	require.NoError(t, os.Rename(home+"/jars/spark-core_2.13-4.3.0.jar", home+"/jars/spark-core_2.13-4.3.1.jar"))
	expect("Spark was upgraded from 4.3.0", masterClass)
	require.NoError(t, os.Rename(filepath.Dir(program), filepath.Join(home, "elsewhere")))
	expect(program+" is missing or not executable, and there is no raftmaster in PATH", masterClass)
	expect("[spark][Other]", "Other")
	require.NoError(t, os.Rename(filepath.Join(home, "elsewhere"), filepath.Join(home, "tools")))
	expect("[ours]["+masterClass+"]", masterClass)
	require.NoError(t, os.Remove(filepath.Join(home, "bin", "spark-class"+originalSuffix)))
	expect("restore bin/spark-class from Spark's archive", "Other")
}

// toolsOnly returns a directory with the programs that the shim needs, so that an installed raftmaster is not found.
func toolsOnly(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"bash", "dirname", "readlink"} {
		path, err := exec.LookPath(name)
		require.NoError(t, err)
		require.NoError(t, os.Symlink(path, filepath.Join(dir, name)))
	}
	return dir
}

// spark-daemon.sh needs "java" in the process name, and starts a master without waiting for the previous one.
func TestMasterUnderTheShim(t *testing.T) {
	ports := freePorts(t, 3)
	previous, err := net.Listen("tcp", "127.0.0.1:"+ports[0])
	require.NoError(t, err)
	defer previous.Close()
	p := &process{log: &harness.Log{}}
	p.cmd = command(t, p.log, serverArgs(ports, t.TempDir())...)
	p.cmd.Args[0] = daemonName
	require.NoError(t, p.cmd.Start())
	eventually.True(t, "the master waits", func() bool { return strings.Contains(p.log.String(), "previous master") })
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.cmd.Process.Pid))
	require.NoError(t, err)
	mustContain(t, string(name), "java")
	require.NoError(t, previous.Close())
	waitLeader(t, ports[1])
	p.terminate(t, syscall.SIGTERM)
}
