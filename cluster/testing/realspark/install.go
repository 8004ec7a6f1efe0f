package realspark

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
)

// CacheEnv names the environment variable that moves the Spark installations
// away from ~/.cache/raftmaster.
const CacheEnv = "RAFTMASTER_TEST_CACHE"

// Spark is one installed Spark release.
type Spark struct {
	Release string // for example "4.3.0", or "3.5.9-scala2.13"
	Home    string // SPARK_HOME: the package folder of PySpark
	Python  string // the interpreter of its virtual environment
}

var releasePattern = regexp.MustCompile(`^([0-9]+\.[0-9]+\.[0-9]+|3\.[0-9]+\.[0-9]+-scala2\.13)$`)

// CacheDir returns the directory of the Spark installations.
func CacheDir() (string, error) {
	if dir := os.Getenv(CacheEnv); dir != "" {
		return dir, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("no home directory for the Spark installations (set %s): %w", CacheEnv, err)
	}
	return filepath.Join(home, ".cache", "raftmaster"), nil
}

// installScript calls install_spark of the library $1 for the release $2. SIGTERM ends the whole process group, which
// includes pip. The call runs in the background, because bash delays a trap until a foreground command has exited.
const installScript = `set -euo pipefail
source "$1"
trap 'kill -KILL 0' TERM
{ install_spark "$2" >&2; printf '%s\n%s' "$SPARK_HOME" "$PYSPARK_PYTHON"; } &
wait $!`

// Install returns the given Spark release, which scripts/lib.sh installs from PyPI if it is not cached.
// Concurrent callers wait for one installation. A damaged or incomplete installation is replaced.
func Install(ctx context.Context, release string, logf func(string, ...any)) (Spark, error) {
	if !releasePattern.MatchString(release) {
		return Spark{}, fmt.Errorf("spark release %q is not of the form 1.2.3 or 3.2.1-scala2.13", release)
	}
	root, err := ModuleRoot()
	if err != nil {
		return Spark{}, err
	}
	var output strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-c", installScript, "bash", filepath.Join(root, "scripts/lib.sh"), release)
	cmd.Stderr = io.MultiWriter(&output, logWriter(logf))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	runtime.LockOSThread() // Pdeathsig is sent when the thread that started the process exits.
	defer runtime.UnlockOSThread()
	paths, err := cmd.Output()
	if err != nil {
		err = cmp.Or(ctx.Err(), err)
		return Spark{}, fmt.Errorf("install PySpark %s: %w\n%s", release, err, lastLines(output.String(), 20))
	}
	home, python, _ := strings.Cut(string(paths), "\n")
	return Spark{Release: release, Home: home, Python: python}, nil
}

// logWriter logs each write as one message.
type logWriter func(format string, args ...any)

func (logf logWriter) Write(p []byte) (int, error) {
	logf("%s", strings.TrimSpace(string(p)))
	return len(p), nil
}

// JavaHome returns the home of the Java that Spark will run on: JAVA_HOME, else
// the one that the java command of PATH belongs to.
func JavaHome() (string, error) {
	if home := os.Getenv("JAVA_HOME"); home != "" {
		if _, err := os.Stat(filepath.Join(home, "bin", "java")); err != nil {
			return "", fmt.Errorf("JAVA_HOME=%s has no bin/java: %w", home, err)
		}
		return home, nil
	}
	path, err := exec.LookPath("java")
	if err != nil {
		return "", errors.New("no java found: Spark needs Java 17 or later (Debian: apt-get install " +
			"openjdk-17-jdk-headless)")
	}
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", fmt.Errorf("resolve java command: %w", err)
	}
	return filepath.Dir(filepath.Dir(resolved)), nil
}

// java11Env names the environment variable with the home of Java 11.
const java11Env = "RAFTMASTER_TEST_JAVA11"

// java11Home returns the home of Java 11, which Spark needs before 3.3.
func java11Home() (string, error) {
	homes, _ := filepath.Glob("/usr/lib/jvm/*-11-*") // The pattern is valid.
	for _, home := range append([]string{os.Getenv(java11Env)}, homes...) {
		if _, err := os.Stat(filepath.Join(home, "bin", "java")); home != "" && err == nil {
			return home, nil
		}
	}
	return "", errors.New("releases before Spark 3.3 need Java 11: install it in /usr/lib/jvm, or set " + java11Env)
}

// isMissing reports whether err means that a file does not exist.
func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }
