package realspark

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/gofrs/flock"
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

// Install returns the given Spark release, installing it from PyPI into a virtual environment if it is not cached.
// Concurrent callers wait for one installation. A damaged or incomplete installation is replaced.
func Install(ctx context.Context, release string, logf func(string, ...any)) (Spark, error) {
	if !releasePattern.MatchString(release) {
		return Spark{}, fmt.Errorf("spark release %q is not of the form 1.2.3 or 3.2.1-scala2.13", release)
	}
	cache, err := CacheDir()
	if err != nil {
		return Spark{}, err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return Spark{}, fmt.Errorf("cache of Spark installations: %w", err)
	}
	unlock, err := lockFile(ctx, filepath.Join(cache, "spark-"+release+".lock"))
	if err != nil {
		return Spark{}, err
	}
	defer unlock()

	dir := filepath.Join(cache, "spark-"+release)
	spark, reason := inspect(ctx, dir, release)
	if reason == nil {
		return spark, nil
	}
	if strings.HasSuffix(release, scala213) && !haveMaven() {
		return Spark{}, ErrNoMaven
	}
	if _, err := os.Lstat(dir); err == nil {
		logf("replacing %s: %v", dir, reason)
	}
	logf("installing PySpark %s into %s (about 400 MB to fetch)", release, dir)
	if err := create(ctx, dir, release); err != nil {
		return Spark{}, fmt.Errorf("install PySpark %s: %w", release, err)
	}
	spark, err = inspect(ctx, dir, release)
	if err != nil {
		return Spark{}, fmt.Errorf("PySpark %s does not work after its installation: %w", release, err)
	}
	return spark, nil
}

// create makes the virtual environment under a temporary name and moves it into
// place when it is complete, so that an interrupted run leaves nothing that
// looks like an installation. Only `bin/python -m ...` is used afterwards: the
// other scripts in a moved environment name its first path.
func create(ctx context.Context, dir, release string) error {
	leftovers, err := filepath.Glob(dir + ".tmp.*")
	if err != nil {
		return err
	}
	for _, old := range leftovers { // safe while the lock is held
		if err := os.RemoveAll(old); err != nil {
			return err
		}
	}
	temp := fmt.Sprintf("%s.tmp.%d", dir, os.Getpid())
	if err := runQuiet(ctx, "python3", "-m", "venv", temp); err != nil {
		return fmt.Errorf("%w (Debian: apt-get install python3-venv)", err)
	}
	number, other := strings.CutSuffix(release, scala213)
	python := filepath.Join(temp, "bin", "python")
	err = runQuiet(ctx, python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "pyspark=="+number)
	if err == nil && other {
		err = replaceScalaIn(ctx, temp, number)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(temp))
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return os.Rename(temp, dir)
}

// replaceScalaIn converts a new installation to Scala 2.13.
func replaceScalaIn(ctx context.Context, dir, number string) error {
	spark, err := inspect(ctx, dir, number)
	if err != nil {
		return err
	}
	return replaceScala(ctx, filepath.Join(spark.Home, "jars"), number)
}

// inspect returns the installation in dir, or an error if it is not a usable copy of the release.
func inspect(ctx context.Context, dir, release string) (Spark, error) {
	if _, err := os.Stat(dir); err != nil {
		return Spark{}, err
	}
	python := filepath.Join(dir, "bin", "python")
	// The package is not imported, because old releases fail to load on current Python. Their JVM side still works.
	const script = "import importlib.util, os, runpy; " +
		"home = os.path.dirname(importlib.util.find_spec('pyspark').origin); " +
		"print(runpy.run_path(home + '/version.py')['__version__']); print(home)"
	out, err := exec.CommandContext(ctx, python, "-I", "-c", script).Output()
	if err != nil {
		return Spark{}, fmt.Errorf("find pyspark: %w", err)
	}
	number, other := strings.CutSuffix(release, scala213)
	core := "spark-core_*-" + number + ".jar"
	if other {
		core = "spark-core_2.13-" + number + ".jar"
	}
	lines := strings.Fields(string(out))
	if len(lines) != 2 || lines[0] != number {
		return Spark{}, fmt.Errorf("found release %q, want %s", lines, release)
	}
	home := lines[1]
	jars, err := filepath.Glob(filepath.Join(home, "jars", core))
	if err != nil || len(jars) != 1 {
		return Spark{}, fmt.Errorf("%s/jars holds no spark-core of %s", home, release)
	}
	if _, err := os.Stat(filepath.Join(home, "bin", "spark-class")); err != nil {
		return Spark{}, err
	}
	return Spark{Release: release, Home: home, Python: python}, nil
}

func runQuiet(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, lastLines(string(out), 20))
	}
	return nil
}

// lockFile creates and exclusively locks path, and returns a function that unlocks it. The kernel releases the lock if
// the process dies.
func lockFile(ctx context.Context, path string) (unlock func(), err error) {
	lock := flock.New(path)
	if _, err := lock.TryLockContext(ctx, 200*time.Millisecond); err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { _ = lock.Unlock() }, nil // at the latest, the exit of the process releases it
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
