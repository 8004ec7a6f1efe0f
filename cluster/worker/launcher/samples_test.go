package launcher_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/worker/launcher"
	"raftmaster/cluster/worker/launcher/launchertest"
	"raftmaster/transport/spark/sparkmsg"
)

// install creates a fake Spark installation and Java home.
func install(t *testing.T, release string) (home *launcher.Home, jdk string) {
	t.Helper()
	r := launchertest.Recording{Release: release, Scala: "2.12"}
	if release[0] == '4' {
		r.Scala, r.SLF4J = "2.13", []string{"slf4j-api-2.0.17.jar"}
	}
	dir, jdk := t.TempDir(), t.TempDir()
	require.NoError(t, r.MakeHome(dir))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "conf"), 0o755))
	require.NoError(t, launchertest.MakeJava(jdk))
	home, err := launcher.OpenHome(dir)
	require.NoError(t, err)
	return home, jdk
}

// sample reads the command line or environment of a process started by Spark's worker, one element per line.
func sample(t *testing.T, name string, r *strings.Replacer) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "samples", name))
	require.NoError(t, err)
	return strings.Split(strings.TrimSuffix(r.Replace(string(text)), "\n"), "\n")
}

// between returns the elements after first and before last.
func between(list []string, first, last string) []string {
	return list[slices.Index(list, first)+1 : slices.Index(list, last)]
}

func value(env []string, name string) string {
	for _, e := range env {
		if v, ok := strings.CutPrefix(e, name+"="); ok {
			return v
		}
	}
	return ""
}

// TestSamplesOfExecutors compares with what /proc showed for Spark's executors.
func TestSamplesOfExecutors(t *testing.T) {
	for release, port := range map[string]int{"3.5.9": 22181, "4.3.0": 22381} {
		home, jdk := install(t, release)
		// An existing conf directory would get a trailing slash. There was none when the samples were taken.
		require.NoError(t, os.Remove(filepath.Join(home.Dir, "conf")))
		paths := strings.NewReplacer("/opt/spark", home.Dir, "/usr/lib/jvm/java-17-openjdk-amd64", jdk)
		want, wantEnv := sample(t, release+"-executor_cmdline.txt", paths),
			sample(t, release+"-executor_environ.txt", paths)
		app := want[slices.Index(want, "--app-id")+1]
		const main = "org.apache.spark.executor.CoarseGrainedExecutorBackend"
		var options, base []string
		for _, o := range between(want, "-Xmx600M", main) {
			options = append(options,
				strings.NewReplacer("app="+app, "app={{APP_ID}}", "exec=0", "exec={{EXECUTOR_ID}}").Replace(o))
		}
		command := sparkmsg.Command{MainClass: main, JavaOpts: options,
			Arguments: []string{"--driver-url", want[slices.Index(want, "--driver-url")+1],
				"--executor-id", "{{EXECUTOR_ID}}", "--hostname", "{{HOSTNAME}}", "--cores", "{{CORES}}", "--app-id",
				"{{APP_ID}}", "--worker-url", "{{WORKER_URL}}",
				"--resourceProfileId", "{{RESOURCE_PROFILE_ID}}"}}
		for _, name := range []string{"SPARK_USER", "SPARK_EXECUTOR_MEMORY"} {
			if v := value(wantEnv, name); v != "" {
				command.Environment = append(command.Environment, sparkmsg.EnvVar{Name: name, Value: v})
			}
		}
		added := []string{"SPARK_USER", "SPARK_EXECUTOR_MEMORY", "SPARK_EXECUTOR_DIRS", "SPARK_LAUNCH_WITH_SCALA",
			"SPARK_LOG_URL_STDERR", "SPARK_LOG_URL_STDOUT"}
		for _, e := range wantEnv {
			if name, _, _ := strings.Cut(e, "="); !slices.Contains(added, name) {
				base = append(base, e)
			}
		}
		base = append(base, "JAVA_HOME="+jdk)
		w := &launcher.Worker{
			Home: home, Env: base, ID: "worker-1", Host: "127.0.0.1", Port: port,
			WebUIURL: fmt.Sprintf("http://127.0.0.1:%d", port+1),
		}
		got, err := w.Executor(launcher.ExecutorSpec{AppID: app, ExecutorID: 0, Cores: 1, MemoryMB: 600,
			Command: command, Dir: "/work/app/0",
			LocalDirs: []string{value(wantEnv, "SPARK_EXECUTOR_DIRS")}})
		require.NoError(t, err)
		assert.Equal(t, want, got.Argv, release)
		assert.Equal(t, "/work/app/0", got.Dir, release)
		sameEnvironment(t, release, got.Env, append(wantEnv, "JAVA_HOME="+jdk))
		header := "Spark Executor Command: \"" + strings.Join(want, "\" \"") +
			"\"\n========================================\n\n"
		assert.Equal(t, header, got.LogHeader, release)
	}
}

func sameEnvironment(t *testing.T, release string, got, want []string) {
	t.Helper()
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	assert.Equal(t, want, got, release)
}

// TestSamplesOfDrivers compares with drivers that were submitted over REST.
func TestSamplesOfDrivers(t *testing.T) {
	for release, port := range map[string]int{"3.5.9": 22181, "4.3.0": 22381} {
		home, jdk := install(t, release)
		require.NoError(t, os.Remove(filepath.Join(home.Dir, "conf")))
		paths := strings.NewReplacer("/opt/spark", home.Dir, "/usr/lib/jvm/java-17-openjdk-amd64", jdk)
		want := sample(t, release+"-driver_cmdline.txt", paths)
		const main = "org.apache.spark.deploy.worker.DriverWrapper"
		behind := want[slices.Index(want, main)+1:]
		command := sparkmsg.Command{MainClass: main, JavaOpts: between(want, "-Xmx500M", main),
			Arguments: append([]string{"{{WORKER_URL}}", "{{USER_JAR}}"}, behind[2:]...)}
		id := filepath.Base(behind[1])
		w := &launcher.Worker{
			Home: home, Host: "127.0.0.1", Port: port, WebUIURL: "http://127.0.0.1:22382",
			Env: []string{"JAVA_HOME=" + jdk},
		}
		wantEnv := []string{"SPARK_DRIVER_LOG_URL_STDERR=http://127.0.0.1:22382/logPage/?driverId=" + id +
			"&logType=stderr",
			"SPARK_DRIVER_LOG_URL_STDOUT=http://127.0.0.1:22382/logPage/?driverId=" + id + "&logType=stdout"}
		if release == "4.3.0" { // there is no environment sample for 3.5.9
			wantEnv = sample(t, release+"-driver_environ.txt", paths)
			w.Env = nil
			for _, e := range append(wantEnv, "JAVA_HOME="+jdk) {
				if !strings.HasPrefix(e, "SPARK_DRIVER_LOG_URL_") {
					w.Env = append(w.Env, e)
				}
			}
		}
		got, err := w.Driver(launcher.DriverSpec{
			DriverID: id, MemoryMB: 500, Command: command, UserJar: behind[1], Dir: behind[1],
		})
		require.NoError(t, err)
		assert.Equal(t, want, got.Argv, release)
		sameEnvironment(t, release, got.Env, append(wantEnv, "JAVA_HOME="+jdk))
		assert.Regexp(t, `^Launch Command: "`+regexp.QuoteMeta(jdk)+`/bin/java" "-cp" `, got.LogHeader)
	}
}

// Log URLs go through the master's proxy. Unlike in Spark, a driver's URL also uses the worker ID.
func TestReverseProxyURLs(t *testing.T) {
	home, jdk := install(t, "3.5.9")
	for base, want := range map[string]string{
		"": "", "https://proxy/spark/": "https://proxy/spark", "https://proxy": "https://proxy",
	} {
		w := &launcher.Worker{
			Home: home, Env: []string{"JAVA_HOME=" + jdk}, ID: "worker-1", ReverseProxy: true, ReverseProxyURL: base,
		}
		command := sparkmsg.Command{MainClass: "Main"}
		e, err := w.Executor(launcher.ExecutorSpec{
			AppID: "app-1", ExecutorID: 3, Command: command, LocalDirs: []string{"/a", "/b"},
		})
		require.NoError(t, err)
		d, err := w.Driver(launcher.DriverSpec{DriverID: "driver-1", Command: command})
		require.NoError(t, err)
		got := value(e.Env, "SPARK_LOG_URL_STDERR")
		assert.Equal(t, want+"/proxy/worker-1/logPage/?appId=app-1&executorId=3&logType=stderr", got)
		got = value(d.Env, "SPARK_DRIVER_LOG_URL_STDOUT")
		assert.Equal(t, want+"/proxy/worker-1/logPage/?driverId=driver-1&logType=stdout", got)
		assert.Equal(t, "/a:/b", value(e.Env, "SPARK_EXECUTOR_DIRS"))
	}
}

// Executors receive the path of the resources file as an argument, drivers as a property.
func TestResourcesFiles(t *testing.T) {
	home, jdk := install(t, "4.3.0")
	w := &launcher.Worker{Home: home, Env: []string{"JAVA_HOME=" + jdk}}
	command := sparkmsg.Command{MainClass: "Main", Arguments: []string{"a"}, JavaOpts: []string{"-Dx=1"}}
	e, err := w.Executor(launcher.ExecutorSpec{Command: command, ResourcesFile: "/r.json"})
	require.NoError(t, err)
	assert.Equal(t, []string{"-Dx=1", "Main", "a", "--resourcesFile", "/r.json"}, e.Argv[len(e.Argv)-5:])
	d, err := w.Driver(launcher.DriverSpec{Command: command, ResourcesFile: "/r.json"})
	require.NoError(t, err)
	assert.Equal(t, []string{"-Dx=1", "-Dspark.driver.resourcesFile=/r.json", "Main", "a"}, d.Argv[len(d.Argv)-4:])
	assert.Len(t, command.Arguments, 1, "the caller's command was changed")
	assert.Len(t, command.JavaOpts, 1)
}
