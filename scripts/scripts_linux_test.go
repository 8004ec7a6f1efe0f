package scripts

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// standIns replace the programs that the scripts call. Each call of go and pip is recorded in the file calls, and its
// environment in the file environment. pip then fails, which ends the quickstart.
var standIns = map[string]string{
	"go": `[ "$1" != version ] || exec echo "go version go${GO_VERSION:-1.100.0} linux/amd64"
echo "${RAFTMASTER_SPARK_RELEASES:-default}: go $*" >>"$HOME/calls"
env >>"$HOME/environment"`,
	"python3": `case "$*" in
--version) echo "Python ${PYTHON_VERSION:-3.11.0}" ;;
"-m venv "*) mkdir -p "$3/bin" && cp "$0" "$3/bin/python" ;;
"-m pip "*) echo "$*" >>"$HOME/calls"; env >>"$HOME/environment"; exit 1 ;;
esac`,
	"java":       `echo 'openjdk version "17.0.1"'`,
	"shellcheck": "",
}

// A shell runs commands in this directory, with a home directory of its own and the stand-ins.
type shell struct {
	t    *testing.T
	home string
	env  []string
}

func newShell(t *testing.T, env ...string) *shell {
	t.Helper()
	// go test keeps a result until a file changes that the test itself has opened.
	for _, script := range []string{"lib.sh", "quickstart", "dev-cluster", "test"} {
		require.FileExists(t, script)
	}
	home := t.TempDir()
	bin := filepath.Join(home, "bin")
	require.NoError(t, os.Mkdir(bin, 0o755))
	for name, text := range standIns {
		require.NoError(t, os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+text+"\n"), 0o755))
	}
	base := []string{"HOME=" + home, "TMPDIR=" + home, "PATH=" + bin + ":" + os.Getenv("PATH")}
	return &shell{t: t, home: home, env: append(base, env...)}
}

func (s *shell) run(script string) (output string, err error) {
	cmd := exec.CommandContext(s.t.Context(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Env = s.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// inRun runs the script in a new run of lib.sh, and requires that it succeeds. The script can call "await COMMAND...",
// "ended PID" for the opinion of lib.sh, and "alive PID" for that of the kernel, to which a zombie is not alive.
func (s *shell) inRun(script string) string {
	s.t.Helper()
	const prelude = `source ./lib.sh
new_run "$HOME/run"
trap stop_run EXIT
await() { until "$@"; do ((SECONDS < 90)) || die "timed out waiting for: $*"; sleep 0.01; done; }
ended() { ! is_ours "$1"; }
alive() { grep -qs '^State:.[^Z]' "/proc/$1/status"; }
`
	out, err := s.run(prelude + script)
	require.NoError(s.t, err, out)
	return out
}

// recorded returns the contents of a file that the stand-ins write, or "" if they have not.
func (s *shell) recorded(name string) string {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.home, name))
	if !os.IsNotExist(err) {
		require.NoError(s.t, err)
	}
	return string(text)
}

// The kernel shows an empty environment during an exec. "env -i" makes that last.
func TestProcessRunsWhateverItsEnvironment(t *testing.T) {
	newShell(t).inRun(`
start_process job env -i sh -c 'touch "$0"; exec sleep 90' "$run/started"
await test -e "$run/started"
pid=$(pid_of job)
is_ours "$pid" || die "the job is taken for ended"
stop_run
! alive "$pid" || die "the job has survived stop_run"`)
}

func TestSupervisedProcessIsRecorded(t *testing.T) {
	newShell(t).inRun(`
mkdir "$run/bin"
printf '#!/bin/sh\necho $$ >"$HOME/master"; exec env -i sleep 90' >"$run/bin/raftmaster"
chmod +x "$run/bin/raftmaster"
masters=(1) webs=(2) rests=(3)
start_masters
await test -s "$HOME/master"
pid=$(pid_of master1)
[[ $pid == $(<"$HOME/master") ]] || die "pid $pid is not that of the master"
is_ours "$pid" || die "the master is taken for ended"`)
}

func TestProcessThatExitsHasEnded(t *testing.T) {
	newShell(t).inRun(`
start_process job true
await ended "$(pid_of job)"`)
}

// The parent of the process is stopped, so it cannot reap it.
func TestZombieHasEnded(t *testing.T) {
	newShell(t).inRun(`
(start_process job sleep 90; kill -STOP "$BASHPID") &
parent=$!
trap 'kill -KILL "$parent"' EXIT
await grep -q '^State:.T' "/proc/$parent/status"
pid=$(pid_of job)
kill -KILL "$pid"
await grep -q '^State:.Z' "/proc/$pid/status"
ended "$pid" || die "a zombie is taken for running"`)
}

// The file pids has the pid of an unrelated process, with the start time of an earlier job that had this pid.
func TestReusedPIDIsNotSignalled(t *testing.T) {
	newShell(t).inRun(`
setsid sh -c 'touch "$0"; exec sleep 90' "$run/started" &>/dev/null &
unrelated=$!
trap 'kill -KILL "$unrelated"' EXIT
await test -e "$run/started"
earlier_start=1
echo "job $unrelated $earlier_start" >>"$run/pids"
ended "$unrelated" || die "the unrelated process is taken for the job"
stop_run
alive "$unrelated" || die "stop_run has ended the unrelated process"`)
}

// The name of the other run begins with that of this one.
func TestProcessOfAnotherRunIsNotMarked(t *testing.T) {
	newShell(t).inRun(`
trap 'kill -KILL $(jobs -p)' EXIT # stop_run with a faulty search would end the processes of real runs
RAFTMASTER_RUN=$run sleep 90 &
ours=$!
RAFTMASTER_RUN=$run-other sleep 90 &
other=$!
await grep -qz RAFTMASTER_RUN= "/proc/$ours/environ"
await grep -qz RAFTMASTER_RUN= "/proc/$other/environ"
[[ $(marked_pids) == "$ours" ]] || die "marked: $(marked_pids); want only $ours"`)
}

// The job starts between two other processes, and takes a name that would shift the fields.
func TestStartTimeIsWhenTheProcessStarted(t *testing.T) {
	newShell(t).inRun(`
ticks() { cut -d ' ' -f 22 /proc/self/stat; }
before=$(ticks)
start_process job bash -c 'printf "a) b" >/proc/self/comm; sleep 90; exit'
after=$(ticks)
await grep -qF "a) b" "/proc/$(pid_of job)/comm"
started=$(start_time "$(pid_of job)")
((before <= started && started <= after)) || die "the start time $started is not from $before to $after"`)
}

// The orphan hides its environment from the first search, as one does that is in an exec. The test wraps
// marked_pids to let the orphan show its environment after that search.
func TestStopRunEndsOrphans(t *testing.T) {
	newShell(t).inRun(`
script='echo $$ >"$0/orphan"; until [ -e "$0/searched" ]; do sleep 0.01; done; exec env RAFTMASTER_RUN="$0" sleep 90'
start_process worker sh -c 'env -i sh -c "$0" "$1" &' "$script" "$run"
await test -s "$run/orphan"
await ended "$(pid_of worker)"
orphan=$(<"$run/orphan")
eval "search_$(declare -f marked_pids)"
marked_pids() {
  search_marked_pids
  [[ ! -e $run/searched ]] || return 0
  touch "$run/searched"
  await grep -qz RAFTMASTER_RUN= "/proc/$orphan/environ"
}
stop_run
! alive "$orphan" || die "the orphan has survived stop_run"`)
}

func TestChoiceOfRelease(t *testing.T) {
	const smoke = ": go tool .* ./cluster/testing/realspark .*-tier smoke"
	for _, tc := range []struct{ python, command, call string }{
		{"3.9.18", "./quickstart", "pyspark==4.0.5"},
		{"3.10.0rc1", "./quickstart", "pyspark==4.0.5"},
		{"3.11.0", "./quickstart", "pyspark==4.3.0"},
		{"3.100.0", "./quickstart", "pyspark==4.3.0"},
		{"3.9.18", "./quickstart --spark 3.5.10", "pyspark==3.5.10"},
		{"3.10.13", "./quickstart --spark 4.2.1", "pyspark==4.2.1"},
		{"3.9.18", "./dev-cluster up", "pyspark==4.0.5"},
		{"3.9.18", "./test", "4.0.5" + smoke},
		{"3.11.0", "./test", "4.3.0" + smoke},
		{"3.11.0", "./test ci", "default: go tool .* ./cluster/testing/realspark .*-tier ci"},
		{"3.11.0", "./test ci", "pyspark==4.3.0"}, // for the quickstart
	} {
		t.Run(tc.python+" "+tc.command, func(t *testing.T) {
			s := newShell(t, "PYTHON_VERSION="+tc.python)
			out, _ := s.run(tc.command) // the stand-ins make most commands fail
			assert.Regexp(t, tc.call, s.recorded("calls"), out)
			replaced := strings.Contains(tc.call, "4.0.5")
			assert.Equal(t, replaced, strings.Contains(out, "using PySpark 4.0.5"), out)
		})
	}
}

func TestOldPythonIsRefusedFirst(t *testing.T) {
	for _, tc := range []struct{ python, command, want string }{
		{"3.8.18", "./quickstart", "Python 3.9 or later"},
		{"3.8.18", "./quickstart --spark 3.5.10", "Python 3.9 or later"},
		{"3.6.15", "./dev-cluster up", "Python 3.9 or later"},
		{"3.8.18", "./test", "Python 3.9 or later"},
		{"3.9.18", "./quickstart --spark 4.1.4", "PySpark 4.1.4 needs Python 3.10 or later"},
		{"3.10.13", "./quickstart --spark 4.3.0", "PySpark 4.3.0 needs Python 3.11 or later"},
		{"3.10.13", "RAFTMASTER_SPARK_RELEASE=4.3.0 ./dev-cluster up", "PySpark 4.3.0 needs Python 3.11 or later"},
		{"3.10.13", "./test ci", "PySpark 4.3.0 needs Python 3.11 or later"},
		{"3.10.13", "source ./lib.sh; install_spark 4.3.0", "PySpark 4.3.0 needs Python 3.11 or later"},
	} {
		t.Run(tc.python+" "+tc.command, func(t *testing.T) {
			s := newShell(t, "PYTHON_VERSION="+tc.python)
			out, err := s.run(tc.command)
			assert.Error(t, err)
			assert.Contains(t, out, tc.want)
			assert.Contains(t, out, tc.python)
			assert.Empty(t, s.recorded("calls"), "something was fetched or built")
		})
	}
}

func TestFailureOfPipPointsToItsMessage(t *testing.T) {
	s := newShell(t)
	out, err := s.run("./quickstart")
	assert.Error(t, err)
	assert.Contains(t, out, "pip's message")
	assert.Contains(t, s.recorded("calls"), "--no-user", "PIP_USER=yes fails in a virtual environment")
}

// A chmod that does nothing has the effect of a noexec mount, which only root could make.
func TestTemporaryDirectoryThatRunsNoProgramsIsRefusedFirst(t *testing.T) {
	s := newShell(t)
	out, err := s.run("chmod() { :; }; export -f chmod; ./quickstart")
	assert.Error(t, err)
	assert.Contains(t, out, "Set TMPDIR")
	assert.Empty(t, s.recorded("calls"), "something was fetched or built")
}

func TestOldGoIsRefused(t *testing.T) {
	for version, accepted := range map[string]bool{"1.9.7": false, "1.26.0": false, "1.100.0": true, "1.99rc1": true} {
		out, err := newShell(t, "GO_VERSION="+version).run("source ./lib.sh; need_go")
		if accepted {
			assert.NoError(t, err, "%s: %s", version, out)
			continue
		}
		assert.Error(t, err, version)
		assert.Contains(t, out, "Go "+version+" is too old")
	}
}

func TestSettingsOfTheCallerAreCleared(t *testing.T) {
	cleared := []string{
		"PYSPARK_DRIVER_PYTHON", "PYSPARK_DRIVER_PYTHON_OPTS", "PYSPARK_HADOOP_VERSION", "PYTHONPATH", "SPARK_REMOTE",
		"SPARK_CONF_DIR", "_SPARK_AUTH_SECRET", "HADOOP_CONF_DIR", "YARN_CONF_DIR", "MASTER", "DEPLOY_MODE",
		"RAFTMASTER_CLUSTER", "RAFTCTL_TOKEN_FILE", "RAFTCTL_CONFIG",
	}
	kept := []string{"HTTPS_PROXY", "GOPROXY", "PIP_INDEX_URL", "MAVEN_OPTS", "RAFTMASTER_TEST_JAVA11"}
	var env []string
	for _, name := range append(cleared, kept...) {
		env = append(env, name+"=caller")
	}
	for name, script := range map[string]string{
		"pip":       "./quickstart",
		"go test":   "./test go",
		"processes": `source ./lib.sh; run=$HOME; spark_environment; as_operator go`,
	} {
		t.Run(name, func(t *testing.T) {
			s := newShell(t, env...)
			out, _ := s.run(script) // the stand-ins make most commands fail
			got := map[string]bool{}
			for line := range strings.Lines(s.recorded("environment")) {
				if name, ok := strings.CutSuffix(line, "=caller\n"); ok {
					got[name] = true
				}
			}
			assert.ElementsMatch(t, kept, slices.Collect(maps.Keys(got)), out)
		})
	}
}

func TestRaftctlReadsNoConfigurationFile(t *testing.T) {
	out := newShell(t).inRun(`as_operator printenv RAFTCTL_CONFIG`)
	assert.Equal(t, os.DevNull+"\n", out)
}
