package config

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeResolve knows addresses and a few names. Loopback addresses are the ones that belong to every machine.
func fakeResolve(host string) []netip.Addr {
	names := map[string]string{
		"me": "127.0.0.2", "me.example": "127.0.0.2", "also-me": "127.0.0.3", "other": "192.0.2.1",
	}
	if ip, ok := names[host]; ok {
		host = ip
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}
	}
	return nil
}

func opts(options string) map[string]string {
	return map[string]string{"SPARK_DAEMON_JAVA_OPTS": options, "XDG_STATE_HOME": "/s"}
}

func mustWarn[T ~string](t *testing.T, warnings []T, want ...string) {
	t.Helper()
	require.Len(t, warnings, len(want), "warnings, want %q", want)
	for i, w := range warnings {
		assert.Contains(t, string(w), want[i])
	}
}

func TestMasterFindsItsAdvertisedHost(t *testing.T) {
	for _, c := range []struct{ host, localIP, list, bind, advertise string }{
		{"0.0.0.0", "", "", "0.0.0.0", "10.1.2.3"},
		{"[::]", "", "", "[::]", "10.1.2.3"},
		{"", "0.0.0.0", "", "0.0.0.0", "10.1.2.3"},
		{"0.0.0.0", "10.9.9.9", "", "0.0.0.0", "10.9.9.9"},
		{"0.0.0.0", "", "other:7077,me:7077,unknown:7077", "0.0.0.0", "me"},
		{"::", "", "me:7078,also-me:7077", "::", "also-me"},
		{"", "", "other:7077,me:7077", "me", "me"},
		{"me.example", "", "also-me:7077,me:7077", "me.example", "me"},
	} {
		cfg := world{env: map[string]string{
			"SPARK_MASTER_HOST": c.host, "SPARK_LOCAL_IP": c.localIP, "RAFTMASTER_CLUSTER": c.list,
		}}.mustLoad(t)
		assert.Equal(t, c.bind, cfg.Host, "%+v", c)
		assert.Equal(t, c.advertise, cfg.AdvertiseHost, "%+v", c)
		assert.Equal(t, c.advertise, cfg.PublicHost, "%+v", c)
	}
}

// A name that does not resolve, or an address that no interface has, may be a temporary problem.
func TestMasterThatIsNotListed(t *testing.T) {
	for _, c := range []struct {
		host, list string
		temporary  bool
	}{
		{"0.0.0.0", "me:7077,also-me:7077", false},
		{"0.0.0.0", "other:7078,me:7078", false},
		{"0.0.0.0", "other:7077,me:7078", true},
		{"0.0.0.0", "other:7077,unknown:7077", true},
		{"", "other:7077,203.0.113.7:7077", true},
		{"me", "other:7077,also-me:7077", false},
		{"unknown", "other:7078,me:7078", false},
		{"unknown", "other:7077,me:7077", true},
		{"me", "other:7077,unknown:7077", true},
	} {
		_, err := world{env: map[string]string{"SPARK_MASTER_HOST": c.host, "RAFTMASTER_CLUSTER": c.list}}.load()
		require.ErrorContains(t, err, "--advertise-host", "%+v", c)
		assert.Equal(t, c.temporary, errors.Is(err, ErrNoAddress), "%+v: whether %q is ErrNoAddress", c, err)
	}
}

func TestOwnNameOnLoopbackWithoutNetwork(t *testing.T) {
	offline := func() (string, error) { return "", ErrNoAddress }
	for list, want := range map[string]error{"me:7077,also-me:7077": nil, "me:7077,other:7077": ErrNoAddress} {
		src := world{flags: Flags{"host": "me", "cluster": list}}.source()
		src.LocalHost = offline
		_, err := Load(src)
		assert.ErrorIs(t, err, want, "master with %s", list)
		src.LocalHost = func() (string, error) { return "2001:db8::1", nil }
		_, err = Load(src)
		assert.ErrorIs(t, err, want, "master with %s and only IPv6", list)

		machine := WorkerHost{SparkHome: "/spark", LocalHost: offline, Resolve: fakeResolve}
		_, _, err = LoadWorker(Flags{"host": "me", ArgMasters: "spark://" + list}, nil, machine)
		assert.ErrorIs(t, err, want, "worker with %s", list)
	}
}

func TestMachineWithoutNetwork(t *testing.T) {
	src := world{}.source()
	src.LocalHost = func() (string, error) { return "", ErrNoAddress }
	for peer, want := range map[string]string{"me": loopback, "other": "", "unknown": ""} {
		got, err := newLoader(src).localHost([]Address{{peer, 7077}})
		assert.Equal(t, want, got, "with peer %s", peer)
		if want == "" {
			assert.Error(t, err, "with peer %s", peer)
		} else {
			assert.NoError(t, err, "with peer %s", peer)
		}
	}
	c, err := Load(src)
	require.NoError(t, err)
	require.Equal(t, loopback, c.Host)
	mustWarn(t, c.Warnings, "--host")
}

func TestMachineAddressIsLookedUpOnce(t *testing.T) {
	src := world{flags: Flags{"cluster": "me:7077,other:7077"}}.source()
	lookups := 0
	src.LocalHost = func() (string, error) {
		lookups++
		return "10.1.2.3", nil
	}
	_, err := Load(src)
	require.NoError(t, err)
	require.Equal(t, 1, lookups)
}

func TestWorkerOnAWildcard(t *testing.T) {
	for _, w := range []workerWorld{
		{flags: Flags{"host": "0.0.0.0"}}, {env: map[string]string{"SPARK_LOCAL_IP": "0.0.0.0"}},
	} {
		w.flags = w.flags.with(ArgMasters, "spark://0.0.0.0:7077")
		c, _ := w.mustLoad(t)
		assert.Equal(t, "0.0.0.0", c.BindHost)
		assert.Equal(t, "10.1.2.3", c.Host)
		assert.Equal(t, "spark://127.0.0.1:7077", SparkURL(c.Masters...))
	}
}

func TestRecoverySettingsChooseTheDataDirectory(t *testing.T) {
	const (
		mode, dir = " -Dspark.deploy.recoveryMode=", " -Dspark.deploy.recoveryDirectory=/r"
		list      = " -Dspark.raftmaster.cluster=10.1.2.3:7077"
		standard  = "/s/raftmaster/10.1.2.3-7077"
	)
	for options, want := range map[string]string{
		"": "", mode + "NONE": "", mode + "NONE" + dir: "",
		mode + "FILESYSTEM": standard, mode + "ROCKSDB": standard, list: standard,
		dir: "/r/raftmaster", mode + "FILESYSTEM" + dir: "/r/raftmaster", dir + list: "/r/raftmaster",
		dir + list + ",b:7077":                  "/r/raftmaster-10.1.2.3-7077",
		dir + " -Dspark.raftmaster.data.dir=/d": "/d",
	} {
		c := world{env: opts(options), flags: Flags{"host": "10.1.2.3"}}.mustLoad(t)
		assert.Equal(t, want, c.DataDir, "%q", options)
		assert.Equal(t, want == "", c.Ephemeral, "%q", options)
	}
}

func TestOtherStateInTheRecoveryDirectoryIsReported(t *testing.T) {
	dir := t.TempDir()
	w := world{env: opts("-Dspark.deploy.recoveryDirectory=" + dir), flags: Flags{"host": "a"}}
	require.NoError(t, os.Mkdir(filepath.Join(dir, "raftmaster"), 0o700))
	mustWarn(t, w.mustLoad(t).Warnings)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "worker_1"), nil, 0o600))
	w.flags = w.flags.with("cluster", "a:7077,b:7077")
	mustWarn(t, w.mustLoad(t).Warnings, "raftctl migrate")
}

func TestMetricsProperties(t *testing.T) {
	files := map[string]string{"/c/metrics.properties": `
*.sink.prometheusServlet.class=org.apache.spark.metrics.sink.PrometheusServlet
*.sink.prometheusServlet.path=/metrics
*.sink.servlet.path=/j/
*.sink.g.class=org.apache.spark.metrics.sink.GraphiteSink
driver.sink.csv.class=org.apache.spark.metrics.sink.CsvSink
worker.source.jvm.class=org.apache.spark.metrics.source.JvmSource
applications.sink.servlet.path=/apps`, "/m": "*.sink.prometheusServlet.path=/m"}
	env := map[string]string{"SPARK_CONF_DIR": "/c"}
	check := func(got, want map[string]string) {
		t.Helper()
		assert.Equal(t, want, got)
	}
	c := world{env: env, files: files}.mustLoad(t)
	check(c.UI.MetricsPaths,
		map[string]string{"/metrics": "/metrics/master/prometheus/", "/apps": "/metrics/applications/json/"})
	mustWarn(t, c.Warnings, "/c/metrics.properties: *.sink.g.class")
	w, warnings := workerWorld{env: env, files: files}.mustLoad(t)
	check(w.UI.MetricsPaths, map[string]string{"/metrics": "/metrics/prometheus/", "/j": "/metrics/json/"})
	mustWarn(t, warnings, "*.sink.g.class", "worker.source.jvm.class")

	env["SPARK_MASTER_OPTS"] = "-Dspark.metrics.conf=/m -Dspark.metrics.conf.master.sink.prometheusServlet.path=/p"
	check(world{env: env, files: files}.mustLoad(t).UI.MetricsPaths,
		map[string]string{"/p": "/metrics/master/prometheus/", "/m": "/metrics/applications/prometheus/"})
}

// Spark's scripts always pass --webui-port, and Spark lets the property override it.
func TestWebPortPropertyOverridesTheScripts(t *testing.T) {
	env := opts("-Dspark.master.ui.port=9000 -Dspark.worker.ui.port=9001")
	c := world{env: env, flags: Flags{"webui-port": "8080"}}.mustLoad(t)
	w, _ := workerWorld{env: env, flags: Flags{"webui-port": "8081"}}.mustLoad(t)
	assert.Equal(t, 9000, c.WebUIPort)
	assert.Equal(t, 9001, w.WebUIPort)
	mustWarn(t, c.Warnings)
	mustWarn(t, world{env: env, flags: Flags{"webui-port": "8000"}}.mustLoad(t).Warnings, "spark.master.ui.port")
}

func TestLog4jConfigurationIsReported(t *testing.T) {
	w := world{env: map[string]string{"SPARK_HOME": "/s"}, files: map[string]string{"/s/conf/log4j2.properties": ""}}
	mustWarn(t, w.mustLoad(t).Warnings, "RAFTMASTER_LOG_LEVEL")
	w.flags = w.flags.with("log-level", "warn")
	mustWarn(t, w.mustLoad(t).Warnings)
}

func TestVariablesOfTheJVMAndOfImages(t *testing.T) {
	c := world{env: map[string]string{"JAVA_TOOL_OPTIONS": "-Xss1m -Dspark.deploy.defaultCores=3"}}.mustLoad(t)
	mustWarn(t, c.Warnings)
	assert.Equal(t, 3, c.Deploy.DefaultCores)
	for name, key := range imageSwitches {
		w := world{env: map[string]string{name: "yes"}}
		_, err := w.load()
		assert.ErrorContains(t, err, key, name)
		world{env: map[string]string{name: "no"}}.mustLoad(t)
	}
	w, _, err := LoadWorker(Flags{"host": "w"}, []string{"SPARK_MASTER_URL=spark://m:7077"},
		WorkerHost{SparkHome: t.TempDir()})
	require.NoError(t, err)
	assert.Equal(t, "spark://m:7077", SparkURL(w.Masters...))
}

// Spark's start-workers.sh can pass only one master.
func TestWorkerAddsTheClusterToItsArgument(t *testing.T) {
	environ := []string{"RAFTMASTER_CLUSTER=spark://a:7077,b:7077,c:7077"}
	flags := Flags{ArgMasters: "spark://b:7077", "host": "h", "memory": "1g", "work-dir": "/w"}
	w, warnings, err := LoadWorker(flags, environ, WorkerHost{})
	require.NoError(t, err)
	require.Empty(t, warnings)
	assert.Equal(t, "spark://b:7077,a:7077,c:7077", SparkURL(w.Masters...))
}

func TestSharedSettingsDoNotGiveWorkersTheAdminToken(t *testing.T) {
	for setting, want := range map[string]string{
		"RAFTMASTER_TOKEN_FILE=/admin":                                     "",
		"SPARK_DAEMON_JAVA_OPTS=-Dspark.raftmaster.admin.tokenFile=/admin": "",
		"RAFTMASTER_WORKER_TOKEN_FILE=/own":                                "/own",
		"SPARK_DAEMON_JAVA_OPTS=-Dspark.raftmaster.worker.tokenFile=/own":  "/own",
	} {
		flags := Flags{ArgMasters: "m:1", "host": "h", "memory": "1g", "work-dir": "/w"}
		w, warnings, err := LoadWorker(flags, []string{setting}, WorkerHost{})
		require.NoError(t, err)
		assert.Equal(t, want, w.TokenFile, "%s: token file", setting)
		advises := slices.ContainsFunc(warnings, func(warning Warning) bool {
			return strings.Contains(string(warning), "set spark.raftmaster.worker.tokenFile")
		})
		assert.Equal(t, want == "", advises, "%s: warnings %q", setting, warnings)
	}
}
