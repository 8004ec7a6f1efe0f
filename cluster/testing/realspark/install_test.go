package realspark

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakePython replaces python3 and the interpreters of its virtual environments. It supports "--version", "-m venv
// DIR", "-m pip install pyspark==R" and the script that find_spark runs, and logs each pip call.
const fakePython = `#!/bin/sh
case "$*" in
--version)
  echo "Python 3.11.0" ;;
"-m venv "*)
  mkdir -p "$3/bin" && cp "$0" "$3/bin/python" ;;
"-m pip install "*)
  echo "$*" >> "$FAKE_PIP_LOG"
  [ -z "$FAKE_PIP_HANGS" ] || { echo hanging; sleep infinity; }
  [ -z "$FAKE_PIP_FAILS" ] || { echo "no such release" >&2; exit 1; }
  for argument in "$@"; do release=${argument##*==}; done
  home=$(dirname "$0")/../pyspark
  mkdir -p "$home/jars" "$home/bin"
  echo "$release" > "$home/release"
  : > "$home/jars/spark-core_2.13-$release.jar"
  : > "$home/bin/spark-class" ;;
"-I -c "*)
  home=$(dirname "$0")/../pyspark
  cat "$home/release" && echo "$home" ;;
*)
  echo "unexpected: $*" >&2; exit 2 ;;
esac
`

// fakeCache points Install at an empty cache and at fakePython, and returns the
// cache and how often pip has run so far.
func fakeCache(t *testing.T) (cache string, pipRuns func() int) {
	t.Helper()
	cache, bin := t.TempDir(), t.TempDir()
	log := filepath.Join(bin, "pip.log")
	require.NoError(t, os.WriteFile(filepath.Join(bin, "python3"), []byte(fakePython), 0o755))
	t.Setenv(CacheEnv, cache)
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Setenv("FAKE_PIP_LOG", log)
	return cache, func() int {
		data, err := os.ReadFile(log)
		if !isMissing(err) {
			require.NoError(t, err)
		}
		return strings.Count(string(data), "\n")
	}
}

func TestConcurrentInstallRunsOnce(t *testing.T) {
	cache, pipRuns := fakeCache(t)
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			spark, err := Install(t.Context(), "3.5.9", t.Logf)
			assert.NoError(t, err)
			assert.Equal(t, "3.5.9", spark.Release)
			assert.Equal(t, filepath.Join(cache, "spark-3.5.9", "bin", "python"), spark.Python)
		})
	}
	all.Wait()
	assert.Equal(t, 1, pipRuns())
}

func TestInstallReplacesBrokenInstallation(t *testing.T) {
	cache, pipRuns := fakeCache(t)
	dir := filepath.Join(cache, "spark-3.5.9")
	breakIt := map[string]func() error{
		"an empty directory": func() error { return os.MkdirAll(dir, 0o755) },
		"a jar is missing": func() error {
			return os.Remove(filepath.Join(dir, "pyspark", "jars", "spark-core_2.13-3.5.9.jar"))
		},
		"another release": func() error {
			return os.WriteFile(filepath.Join(dir, "pyspark", "release"), []byte("3.5.8\n"), 0o644)
		},
		"no interpreter": func() error { return os.Remove(filepath.Join(dir, "bin", "python")) },
	}
	for n, name := range []string{"an empty directory", "a jar is missing", "another release", "no interpreter"} {
		require.NoError(t, breakIt[name]())
		_, err := Install(t.Context(), "3.5.9", t.Logf)
		assert.NoError(t, err, name)
		assert.Equal(t, n+1, pipRuns(), name)
	}
}

// fakeMaven replaces mvn. It creates the jars of a Scala 2.13 project.
const fakeMaven = `#!/bin/sh
[ -z "$FAKE_MAVEN_FAILS" ] || { echo "no such artifact" >&2; exit 1; }
for argument in "$@"; do
  case "$argument" in -DoutputDirectory=*) to=${argument#*=} ;; esac
done
mkdir -p "$to"
for jar in spark-core_2.13-3.5.9 scala-library-2.13.8 guava-16.0; do echo maven > "$to/$jar.jar"; done
`

func TestInstallScala213(t *testing.T) {
	_, pipRuns := fakeCache(t)
	bin, _, _ := strings.Cut(os.Getenv("PATH"), ":")
	require.NoError(t, os.WriteFile(filepath.Join(bin, "mvn"), []byte(fakeMaven), 0o755))
	const release = "3.5.9-scala2.13"
	t.Setenv("FAKE_MAVEN_FAILS", "1")
	_, err := Install(t.Context(), release, t.Logf)
	assert.ErrorContains(t, err, "no such artifact")
	t.Setenv("FAKE_MAVEN_FAILS", "")
	for range 2 { // the second time it is there
		spark, err := Install(t.Context(), release, t.Logf)
		require.NoError(t, err)
		jars, err := os.ReadDir(filepath.Join(spark.Home, "jars"))
		require.NoError(t, err)
		require.Len(t, jars, 2)
		assert.Equal(t, "scala-library-2.13.8.jar", jars[0].Name())
		assert.Equal(t, "spark-core_2.13-3.5.9.jar", jars[1].Name())
		assert.Equal(t, release, spark.Release)
	}
	assert.Equal(t, 2, pipRuns(), "runs of pip, one for each try")
}

func TestFailedInstallCleansUp(t *testing.T) {
	cache, _ := fakeCache(t)
	t.Setenv("FAKE_PIP_FAILS", "1")
	_, err := Install(t.Context(), "3.5.9", t.Logf)
	require.ErrorContains(t, err, "no such release")
	left, err := filepath.Glob(filepath.Join(cache, "spark-3.5.9*"))
	require.NoError(t, err)
	require.Len(t, left, 1, "left behind")
	assert.Equal(t, "spark-3.5.9.lock", filepath.Base(left[0]))
}

// A pip that survived would keep the lock, and the second installation would never start.
func TestCanceledInstallStopsPip(t *testing.T) {
	cache, _ := fakeCache(t)
	t.Setenv("FAKE_PIP_HANGS", "1")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := Install(ctx, "3.5.9", func(format string, args ...any) {
		if strings.HasSuffix(fmt.Sprintf(format, args...), "hanging") {
			cancel()
		}
	})
	require.ErrorIs(t, err, context.Canceled)

	t.Setenv("FAKE_PIP_HANGS", "")
	_, err = Install(t.Context(), "3.5.9", t.Logf)
	require.NoError(t, err)
	left, err := filepath.Glob(filepath.Join(cache, "*.tmp.*"))
	require.NoError(t, err)
	require.Empty(t, left, "remains of the canceled installation")
}

func TestInstallRejectsInvalidReleases(t *testing.T) {
	fakeCache(t)
	for _, release := range []string{"", "3.5", "../x", "3.5.9; rm -rf /",
		"3.5.9.dev1", "4.3.0-scala2.13", "3.5.9-scala2.12"} {
		_, err := Install(t.Context(), release, t.Logf)
		assert.Error(t, err, "release %q was accepted", release)
	}
}
