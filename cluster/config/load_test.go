package config

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

// with returns a copy of f that has one more flag.
func (f Flags) with(name, value string) Flags {
	out := Flags{}
	maps.Copy(out, f)
	out[name] = value
	return out
}

// world is a fake environment and file system for Load.
type world struct {
	env   map[string]string
	files map[string]string
	flags Flags
}

func (w world) load() (Config, error) { return Load(w.source()) }

func (w world) source() Source {
	return Source{
		Flags:     w.flags,
		LookupEnv: func(k string) (string, bool) { v, ok := w.env[k]; return v, ok },
		ReadFile: func(path string) ([]byte, error) {
			if s, ok := w.files[path]; ok {
				return []byte(s), nil
			}
			return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
		},
		LocalHost: func() (string, error) { return "10.1.2.3", nil },
		Resolve:   fakeResolve,
		HomeDir:   func() (string, error) { return "/home/spark", nil },
	}
}

func (w world) mustLoad(t *testing.T) Config {
	t.Helper()
	c, err := w.load()
	require.NoError(t, err)
	return c
}

func TestDefaults(t *testing.T) {
	c := world{env: map[string]string{"XDG_STATE_HOME": "/state"}}.mustLoad(t)
	assert.Equal(t, "10.1.2.3", c.Host)
	assert.Equal(t, 7077, c.Port)
	assert.Equal(t, "10.1.2.3", c.AdvertiseHost)
	assert.Equal(t, 8080, c.WebUIPort)
	assert.Equal(t, 6066, c.RESTPort)
	assert.Equal(t, "0.0.0.0", c.WebUIHost)
	assert.Equal(t, "10.1.2.3", c.PublicHost)
	assert.Equal(t, "10.1.2.3", c.RESTHost)
	assert.True(t, c.RESTEnabled, "REST is disabled")
	assert.Equal(t, 500*time.Millisecond, c.FailoverTimeout)
	assert.Equal(t, "info", c.LogLevel)
	assert.Empty(t, c.DataDir)
	assert.True(t, c.Ephemeral, "the state is not ephemeral")
	d := c.Deploy
	assert.Equal(t, time.Minute, d.WorkerTimeout)
	assert.Equal(t, time.Minute, d.RecoveryTimeout)
	assert.Equal(t, 30*time.Minute, d.AppTimeout)
	assert.Equal(t, 15, d.DeadWorkerPersistence)
	assert.Equal(t, 200, d.RetainedApplications)
	assert.Equal(t, 200, d.RetainedDrivers)
	assert.Equal(t, 10, d.MaxExecutorRetries)
	assert.True(t, d.SpreadOutApps, "applications are not spread out")
	assert.Equal(t, fsm.CoresFreeDesc, d.WorkerSelectionPolicy)
	assert.Equal(t, 1<<31-1, d.DefaultCores)
	assert.Equal(t, 16, c.PortMaxRetries)
	got := c.ClusterURL()
	assert.Equal(t, "spark://10.1.2.3:7077", got)
	assert.Equal(t, got, c.MasterURL())
	assert.Len(t, c.Cluster, 1)
	assert.Empty(t, c.Warnings, "warnings")
}

func TestPrecedence(t *testing.T) {
	const conf = "/conf/spark-defaults.conf"
	full := func() world {
		return world{
			flags: Flags{
				"webui-port": "1111", "rest-port": "1112", "host": "flaghost", "data-dir": "/flag",
				"log-level": "debug",
			},
			env: map[string]string{"SPARK_CONF_DIR": "/conf", "SPARK_MASTER_HOST": "envhost",
				"SPARK_MASTER_WEBUI_PORT": "2222",
				"RAFTMASTER_DATA_DIR":     "/env", "RAFTMASTER_LOG_LEVEL": "warn",
				"SPARK_MASTER_OPTS": "-Dspark.worker.timeout=77 -Dspark.master.rest.port=2223"},
			files: map[string]string{conf: "spark.master.ui.port " +
				"3333\nspark.master.rest.port=3334\nspark.worker.timeout: 88\n" +
				"spark.raftmaster.data.dir /file\nspark.raftmaster.log.level ERROR\n"},
		}
	}
	check := func(name string, w world, ui, rest int, host, dir, level string, timeout time.Duration) {
		t.Helper()
		c := w.mustLoad(t)
		assert.Equal(t, ui, c.WebUIPort, name)
		assert.Equal(t, rest, c.RESTPort, name)
		assert.Equal(t, host, c.Host, name)
		assert.Equal(t, dir, c.DataDir, name)
		assert.Equal(t, level, c.LogLevel, name)
		assert.Equal(t, timeout, c.Deploy.WorkerTimeout, name)
	}
	w := full()
	check("flags", w, 1111, 1112, "flaghost", "/flag", "debug", 77*time.Second)
	w.flags = Flags{}
	check("environment", w, 2222, 2223, "envhost", "/env", "warn", 77*time.Second)
	w.env = map[string]string{"SPARK_CONF_DIR": "/conf"}
	check("file", w, 3333, 3334, "10.1.2.3", "/file", "error", 88*time.Second)
	w.files, w.env = nil, map[string]string{"XDG_STATE_HOME": "/s"}
	check("default", w, 8080, 6066, "10.1.2.3", "", "info", time.Minute)

	// -Dspark.master.ui.port wins over SPARK_MASTER_WEBUI_PORT, as in Spark.
	w = full()
	w.flags = Flags{}
	w.env["SPARK_MASTER_OPTS"] = "-Dspark.master.ui.port=4444"
	assert.Equal(t, 4444, w.mustLoad(t).WebUIPort, "-D option and variable: port")
	// SPARK_MASTER_OPTS comes after SPARK_DAEMON_JAVA_OPTS on Spark's command line.
	w.env["SPARK_DAEMON_JAVA_OPTS"] = "-Dspark.master.ui.port=5555 -Dspark.deploy.defaultCores=3"
	c := w.mustLoad(t)
	assert.Equal(t, 4444, c.WebUIPort, "both option variables")
	assert.Equal(t, 3, c.Deploy.DefaultCores)
}

func TestFileOrder(t *testing.T) {
	files := map[string]string{
		"/mine.conf": "spark.deploy.defaultCores 1", "/conf/spark-defaults.conf": "spark.deploy.defaultCores 2",
		"/spark/conf/spark-defaults.conf": "spark.deploy.defaultCores 3",
	}
	env := map[string]string{"SPARK_HOME": "/spark", "SPARK_CONF_DIR": "/conf"}
	for _, c := range []struct {
		env   map[string]string
		flags Flags
		want  int
	}{
		{env, Flags{FlagPropertiesFile: "/mine.conf"}, 1}, {env, nil, 2}, {map[string]string{"SPARK_HOME": "/spark"}, nil, 3},
	} {
		got := world{env: c.env, files: files, flags: c.flags}.mustLoad(t).Deploy.DefaultCores
		assert.Equal(t, c.want, got, "%v %v", c.env, c.flags)
	}
	_, err := (world{flags: Flags{FlagPropertiesFile: "/no.conf"}}).load()
	assert.ErrorIs(t, err, fs.ErrNotExist, "missing --properties-file")
	assert.ErrorContains(t, err, "/no.conf")
	(world{env: map[string]string{"SPARK_CONF_DIR": "/nowhere"}}).mustLoad(t)
}

// The file has the syntax of java.util.Properties, without expansion of ${...}.
func TestPropertiesSyntax(t *testing.T) {
	file := `# a comment
! another
spark.master.ui.title = ${HOME} and \
    more
spark.deploy.defaultCores:7
  spark.worker.timeout      90
spark.deploy.spreadOut=FALSE
log4j.something ignored
spark.ui.reverseProxyUrl	http\://proxy/spark
`
	c := world{files: map[string]string{"/f": file}, flags: Flags{FlagPropertiesFile: "/f"}}.mustLoad(t)
	assert.Equal(t, "${HOME} and more", c.UI.Title)
	assert.Equal(t, 7, c.Deploy.DefaultCores)
	assert.Equal(t, 90*time.Second, c.Deploy.WorkerTimeout)
	assert.False(t, c.Deploy.SpreadOutApps, "applications are spread out")
	assert.Equal(t, "http://proxy/spark", c.UI.ReverseProxyURL)
	require.Len(t, c.Warnings, 1, "warnings")
	assert.Contains(t, c.Warnings[0], "log4j.something")
	assert.Equal(t, "http://proxy/spark", c.Properties["spark.ui.reverseProxyUrl"])
	_, err := (world{files: map[string]string{"/f": "spark.x \\uZZZZ"},
		flags: Flags{FlagPropertiesFile: "/f"}}).load()
	assert.ErrorContains(t, err, "/f", "malformed file")
}

func TestOptionsThatCannotBeSplit(t *testing.T) {
	_, err := (world{env: map[string]string{"SPARK_MASTER_OPTS": `"-Da`}}).load()
	assert.ErrorContains(t, err, "SPARK_MASTER_OPTS")
}

func TestAllDeployKeys(t *testing.T) {
	opts := strings.Join([]string{
		"-Dspark.worker.timeout=30", "-Dspark.deploy.recoveryTimeout=2min", "-Dspark.raftmaster.app.timeout=45",
		"-Dspark.dead.worker.persistence=0", "-Dspark.deploy.retainedApplications=5",
		"-Dspark.deploy.retainedDrivers=6",
		"-Dspark.deploy.maxExecutorRetries=-1", "-Dspark.deploy.spreadOut=true", "-Dspark.deploy.spreadOutApps=false",
		"-Dspark.deploy.workerSelectionPolicy=memory_free_asc", "-Dspark.deploy.defaultCores=4",
		"-Dspark.deploy.maxDrivers=9",
		"-Dspark.deploy.spreadOutDrivers=false", "-Dspark.master.rest.enabled=false",
		"-Dspark.master.rest.host=resthost",
		"-Dspark.ui.reverseProxy=true", "-Dspark.ui.killEnabled=false",
		"-Dspark.ui.contentSecurityPolicy.enabled=false",
		"-Dspark.port.maxRetries=3", "-Dspark.rpc.message.maxSize=8", "-Dspark.raftmaster.failover.timeout=750ms",
		"-Dspark.raftmaster.log.json=true", "-Dspark.raftmaster.admin.tokenFile=/t",
		"-Dspark.ui.allowFramingFrom=https://x", "-Dspark.ui.xXssProtection=1",
		"-Dspark.deploy.appIdPattern=a-%s-%d", "-Dspark.deploy.driverIdPattern=d-%s-%06d",
		"-Dspark.deploy.appNumberModulo=1000",
		"-Dspark.master.useAppNameAsAppId.enabled=true", "-Dspark.master.useDriverIdAsAppName.enabled=true",
		"-Dspark.raftmaster.state.maxSize=1g", "-Dspark.raftmaster.release.timeout=0",
		"-Dspark.raftmaster.driver.relaunchDelay=90", "-Dspark.decommission.enabled=true",
		"-Dspark.master.rest.maxRequestBodySize=64k", "'-Dspark.master.rest.allowedAppResourcePatterns=hdfs:.*, s3:.*'",
		"-Dspark.raftmaster.rest.placeholderEnv=ZONE,REGION", "-Dspark.raftmaster.rest.sparkVersion=3.5.9",
		"-Dspark.master.ui.historyServerUrl=http://hs", "-Dspark.master.ui.decommission.allow.mode=deny",
		"-Dspark.master.ui.visibleEnvVarPrefixes=SPARK_,JAVA", "'-Dspark.redaction.regex=(?i)key'",
		"-Dspark.master.ui.title=T",
		"-Dspark.ui.reverseProxyUrl=/p", "-Dspark.raftmaster.snapshot.dir=/s",
		"-Dspark.raftmaster.snapshot.interval=10min",
		"-Dspark.raftmaster.snapshot.keep=7", "-Dspark.raftmaster.snapshot.maxAge=3600",
	}, " ")
	c := world{env: map[string]string{"SPARK_MASTER_OPTS": opts}}.mustLoad(t)
	want := Deploy{WorkerTimeout: 30 * time.Second, RecoveryTimeout: 2 * time.Minute, AppTimeout: 45 * time.Second,
		DeadWorkerPersistence: 0,
		RetainedApplications:  5, RetainedDrivers: 6, MaxExecutorRetries: -1, SpreadOutApps: false,
		SpreadOutDrivers:      false,
		WorkerSelectionPolicy: fsm.MemoryFreeAsc, DefaultCores: 4, MaxDrivers: 9,
		AppIDPattern: "a-%s-%d", DriverIDPattern: "d-%s-%06d", AppNumberModulo: 1000, UseAppNameAsAppID: true,
		UseDriverIDAsAppName: true,
		MaxStateBytes:        1 << 30,
		RelaunchDelay:        90 * time.Second, DecommissionEnabled: true}
	assert.Equal(t, want, c.Deploy)
	assert.Equal(t, Snapshots{Dir: "/s", Interval: 10 * time.Minute, Keep: 7, MaxAge: time.Hour}, c.Snapshots)
	rest := REST{
		MaxBodyBytes: 64 << 10, AllowedAppResources: []*regexp.Regexp{regexp.MustCompile("hdfs:.*"),
			regexp.MustCompile("s3:.*")}, PlaceholderEnv: []string{"ZONE", "REGION"}, SparkVersion: "3.5.9",
	}
	assert.Equal(t, rest, c.REST)
	ui := UI{
		CommonUI: CommonUI{ReverseProxy: true, ReverseProxyURL: "/p", AllowFramingFrom: "https://x",
			XXSSProtection: "1", RedactionRegex: "(?i)key"},
		Title: "T", HistoryServerURL: "http://hs", DecommissionAllow: "DENY",
		VisibleEnvVarPrefixes: []string{"SPARK_", "JAVA"},
	}
	assert.Equal(t, ui, c.UI)
	assert.False(t, c.RESTEnabled, "REST is enabled")
	assert.Equal(t, "resthost", c.RESTHost)
	assert.Zero(t, c.PortMaxRetries)
	assert.Equal(t, 8<<20, c.MessageMaxBytes)
	assert.Equal(t, 750*time.Millisecond, c.FailoverTimeout)
	assert.True(t, c.LogJSON, "the log is not in JSON")
	assert.Equal(t, "/t", c.AdminTokenFile)
	assert.Empty(t, c.Warnings, "warnings")
}

func TestRecoveryTimeoutFollowsWorkerTimeout(t *testing.T) {
	c := world{env: map[string]string{"SPARK_MASTER_OPTS": "-Dspark.worker.timeout=33"}}.mustLoad(t)
	assert.Equal(t, 33*time.Second, c.Deploy.RecoveryTimeout)
}

func TestWarnings(t *testing.T) {
	c := world{env: map[string]string{
		"SPARK_MASTER_OPTS": "-Xmx1g -Dfoo=bar -Dspark.deploy.nonsense=1 -Dspark.master.typo=2 " +
			"-Dspark.raftmaster.other=3 -Dspark.deploy.recoveryMode=FILESYSTEM " +
			"-Dspark.deploy.zookeeper.url=z:2181 -Dspark.executor.memory=1g",
		"SPARK_MASTER_PORT": "tcp://10.0.0.1:7077",
	}}.mustLoad(t)
	text := strings.Join(c.Warnings, "\n")
	for _, want := range []string{"-Xmx1g", "-Dfoo", "spark.deploy.nonsense", "spark.master.typo",
		"spark.raftmaster.other",
		"spark.deploy.zookeeper.url", "Kubernetes"} {
		assert.Contains(t, text, want)
	}
	assert.NotContains(t, text, "executor.memory", "an application's property produced a warning")
	assert.Equal(t, 7077, c.Port)
}

// Masters migrated from ZooKeeper and started without a cluster list would each form their own cluster. A list, even of
// one master, or a single-master recovery mode allows the start.
func TestG27_ZooKeeperModeRequiresClusterList(t *testing.T) {
	for option, refused := range map[string]bool{
		"spark.deploy.recoveryMode=ZOOKEEPER": true, "spark.deploy.recoveryMode=zookeeper": true,
		"spark.deploy.recoveryMode=CUSTOM":     true,
		"spark.deploy.recoveryMode=FILESYSTEM": false, "spark.deploy.recoveryMode=NONE": false,
		"spark.worker.timeout=61": false,
		"spark.deploy.recoveryMode=ZOOKEEPER -Dspark.raftmaster.cluster=spark://10.1.2.3:7077": false,
	} {
		w := world{env: map[string]string{"SPARK_MASTER_OPTS": "-D" + option}}
		if !refused {
			w.mustLoad(t)
			continue
		}
		_, err := w.load()
		require.Error(t, err, option)
		assert.Regexp(t, `^spark\.deploy\.recoveryMode=`, err.Error(), option)
		assert.ErrorContains(t, err, "--cluster spark://10.1.2.3:7077", option)
	}
}

// Settings that are ignored or adjusted produce a warning; those that are honored do not.
func TestIgnoredAndAdjustedSettingsWarn(t *testing.T) {
	for option, want := range map[string]string{
		"spark.rpc.message.maxSize=17":              "using 16 MiB",
		"spark.rpc.message.maxSize=2047":            "using 16 MiB",
		"spark.master.rest.maxRequestBodySize=100m": "using 4 MiB",
		"spark.master.rest.maxThreads":              "no JVM",
		"spark.master.rest.virtualThread.enabled":   "no JVM",
		"spark.metrics.conf":                        "open x",
		"spark.metrics.conf.*.sink.graphite.class":  "over HTTP",
		"spark.redaction.regex=(?<!x)y":             "redacting all values",
	} {
		text := option
		if !strings.Contains(option, "=") {
			text += "=x"
		}
		c := world{env: map[string]string{"SPARK_MASTER_OPTS": "'-D" + text + "'"}}.mustLoad(t)
		key, _, _ := strings.Cut(option, "=")
		require.Len(t, c.Warnings, 1, option)
		assert.Regexp(t, "^"+regexp.QuoteMeta(key), c.Warnings[0])
		assert.Contains(t, c.Warnings[0], want)
		assert.Equal(t, MaxMessageBytes, c.MessageMaxBytes, option)
		assert.EqualValues(t, DefaultRESTBodyBytes, c.REST.MaxBodyBytes, option)
	}
	for _, opts := range []string{"", "-Dspark.master.rest.enabled=false", "-Dspark.ui.killEnabled=false",
		"-Dspark.ui.reverseProxy=true",
		"-Dspark.rpc.message.maxSize=16", "-Dspark.deploy.maxDrivers=3", "-Dspark.master.rest.port=6067",
		"-Dspark.metrics.namespace=x"} {
		assert.Empty(t, (world{env: map[string]string{"SPARK_MASTER_OPTS": opts}}).mustLoad(t).Warnings, "%q", opts)
	}
}

func TestAddressEnvironment(t *testing.T) {
	c := world{env: map[string]string{
		"SPARK_LOCAL_IP": "10.9.9.9", "SPARK_LOCAL_HOSTNAME": "box", "SPARK_PUBLIC_DNS": "public.example",
		"SPARK_MASTER_PORT": "7177",
	}}.mustLoad(t)
	assert.Equal(t, "box", c.Host)
	assert.Equal(t, "10.9.9.9", c.WebUIHost)
	assert.Equal(t, "public.example", c.PublicHost)
	assert.Equal(t, 7177, c.Port)
	assert.Equal(t, "box:7177", c.BindAddress())
	assert.Equal(t, "10.9.9.9", (world{env: map[string]string{"SPARK_LOCAL_IP": "10.9.9.9"}}).mustLoad(t).Host)
	old := world{env: map[string]string{"SPARK_MASTER_IP": "10.8.8.8"}}
	c = old.mustLoad(t)
	assert.Equal(t, "10.8.8.8", c.Host)
	mustWarn(t, c.Warnings, "SPARK_MASTER_IP is deprecated")
	old.env["SPARK_MASTER_HOST"] = "new"
	assert.Equal(t, "new", old.mustLoad(t).Host, "SPARK_MASTER_IP overrode SPARK_MASTER_HOST")
	// Spark's scripts export unset variables as empty.
	c = world{env: map[string]string{"SPARK_MASTER_HOST": " ", "SPARK_MASTER_PORT": ""}}.mustLoad(t)
	assert.Equal(t, "10.1.2.3", c.Host)
	assert.Equal(t, 7077, c.Port)
}

func TestDataDir(t *testing.T) {
	systemd := world{env: map[string]string{"STATE_DIRECTORY": "/var/lib/rm:/other"}}
	assert.Equal(t, "/var/lib/rm/10.1.2.3-7077", systemd.mustLoad(t).DataDir)
	c := world{flags: Flags{"host": "::1", "cluster": "[::1]:7077"},
		env: map[string]string{"XDG_STATE_HOME": "/s"}}.mustLoad(t)
	assert.Equal(t, "/s/raftmaster/__1-7077", c.DataDir)
	assert.Equal(t, "spark://[::1]:7077", c.MasterURL())
	got := world{flags: Flags{"await-restore": "true"}}.mustLoad(t).DataDir
	want := filepath.Join("/home/spark", ".local", "state", "raftmaster", "10.1.2.3-7077")
	if os.Getuid() == 0 {
		want = "/var/lib/raftmaster/10.1.2.3-7077"
	}
	assert.Equal(t, want, got)
}

func TestCredentialPathsAreRelativeToThePropertiesFile(t *testing.T) {
	c := world{env: map[string]string{"SPARK_CONF_DIR": "/conf", "RAFTMASTER_WEB_TLS_KEY": "web.key"},
		files: map[string]string{"/conf/spark-defaults.conf": `spark.raftmaster.admin.tokenFile tokens
spark.raftmaster.web.tls.cert /pki/web.pem
spark.raftmaster.web.tls.clientCa ../ca.pem`}}.mustLoad(t)
	assert.Equal(t, "/conf/tokens", c.AdminTokenFile)
	assert.Equal(t, "/pki/web.pem", c.WebTLS.Cert)
	assert.Equal(t, "web.key", c.WebTLS.Key)
	assert.Equal(t, "/ca.pem", c.WebTLS.CA)
}

func TestAwaitRestoreFromEnvironment(t *testing.T) {
	w := world{env: map[string]string{"RAFTMASTER_AWAIT_RESTORE": "true"}}
	c := w.mustLoad(t)
	assert.True(t, c.AwaitRestore, "the variable has no effect")
	assert.NotEmpty(t, c.DataDir)
	w.flags = w.flags.with("await-restore", "false")
	assert.False(t, w.mustLoad(t).AwaitRestore, "the variable overrides the flag")
	w = world{env: map[string]string{"RAFTMASTER_AWAIT_RESTORE": "soon"}}
	_, err := w.load()
	assert.ErrorContains(t, err, "RAFTMASTER_AWAIT_RESTORE")
}
