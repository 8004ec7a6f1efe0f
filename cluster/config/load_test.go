package config

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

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
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestDefaults(t *testing.T) {
	c := world{env: map[string]string{"XDG_STATE_HOME": "/state"}}.mustLoad(t)
	if c.Host != "10.1.2.3" || c.Port != 7077 || c.AdvertiseHost != "10.1.2.3" || c.WebUIPort != 8080 ||
		c.RESTPort != 6066 ||
		c.WebUIHost != "0.0.0.0" || c.PublicHost != "10.1.2.3" || c.RESTHost != "10.1.2.3" || !c.RESTEnabled {
		t.Errorf("addresses: %+v", c)
	}
	if c.FailoverTimeout != 500*time.Millisecond || c.LogLevel != "info" ||
		c.DataDir != "" || !c.Ephemeral {
		t.Errorf("%+v", c)
	}
	d := c.Deploy
	if d.WorkerTimeout != time.Minute || d.RecoveryTimeout != time.Minute || d.AppTimeout != 2*time.Minute ||
		d.DeadWorkerPersistence != 15 ||
		d.RetainedApplications != 200 || d.RetainedDrivers != 200 || d.MaxExecutorRetries != 10 || !d.SpreadOutApps ||
		d.WorkerSelectionPolicy != fsm.CoresFreeDesc || d.DefaultCores != 1<<31-1 || c.PortMaxRetries != 16 {
		t.Errorf("%+v", d)
	}
	if got := c.ClusterURL(); got != "spark://10.1.2.3:7077" || c.MasterURL() != got || len(c.Cluster) != 1 {
		t.Errorf("cluster URL %s, want only this master", got)
	}
	if len(c.Warnings) != 0 {
		t.Errorf("warnings: %v", c.Warnings)
	}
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
		if c.WebUIPort != ui || c.RESTPort != rest || c.Host != host || c.DataDir != dir || c.LogLevel != level ||
			c.Deploy.WorkerTimeout != timeout {
			t.Errorf("%s: ui %d rest %d host %s dir %s level %s timeout %v",
				name, c.WebUIPort, c.RESTPort, c.Host, c.DataDir, c.LogLevel, c.Deploy.WorkerTimeout)
		}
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
	if c := w.mustLoad(t); c.WebUIPort != 4444 {
		t.Errorf("-D option and variable: port %d, want 4444", c.WebUIPort)
	}
	// SPARK_MASTER_OPTS comes after SPARK_DAEMON_JAVA_OPTS on Spark's command line.
	w.env["SPARK_DAEMON_JAVA_OPTS"] = "-Dspark.master.ui.port=5555 -Dspark.deploy.defaultCores=3"
	if c := w.mustLoad(t); c.WebUIPort != 4444 || c.Deploy.DefaultCores != 3 {
		t.Errorf("both option variables: %d %d", c.WebUIPort, c.Deploy.DefaultCores)
	}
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
		if got := (world{
			env: c.env, files: files, flags: c.flags,
		}).mustLoad(t).Deploy.DefaultCores; got != c.want {
			t.Errorf("%v %v: %d, want %d", c.env, c.flags, got, c.want)
		}
	}
	if _, err := (world{flags: Flags{FlagPropertiesFile: "/no.conf"}}).load(); !errors.Is(err, fs.ErrNotExist) ||
		!strings.Contains(err.Error(), "/no.conf") {
		t.Errorf("missing --properties-file: got %v, want fs.ErrNotExist", err)
	}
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
	if c.UI.Title != "${HOME} and more" || c.Deploy.DefaultCores != 7 || c.Deploy.WorkerTimeout != 90*time.Second ||
		c.Deploy.SpreadOutApps || c.UI.ReverseProxyURL != "http://proxy/spark" {
		t.Errorf("%+v", c)
	}
	if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], "log4j.something") ||
		c.Properties["spark.ui.reverseProxyUrl"] != "http://proxy/spark" {
		t.Errorf("warnings: %v", c.Warnings)
	}
	if _, err := (world{files: map[string]string{"/f": "spark.x \\uZZZZ"},
		flags: Flags{FlagPropertiesFile: "/f"}}).load(); err == nil || !strings.Contains(err.Error(), "/f") {
		t.Errorf("malformed file: got %v, want an error with its path", err)
	}
}

func TestOptionsThatCannotBeSplit(t *testing.T) {
	if _, err := (world{env: map[string]string{"SPARK_MASTER_OPTS": `"-Da`}}).load(); err == nil ||
		!strings.Contains(err.Error(), "SPARK_MASTER_OPTS") {
		t.Error(err)
	}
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
	if c.Deploy != want {
		t.Errorf("got  %+v\nwant %+v", c.Deploy, want)
	}
	if want := (Snapshots{Dir: "/s", Interval: 10 * time.Minute, Keep: 7, MaxAge: time.Hour}); c.Snapshots != want {
		t.Errorf("got  %+v\nwant %+v", c.Snapshots, want)
	}
	rest := REST{
		MaxBodyBytes: 64 << 10, AllowedAppResources: []*regexp.Regexp{regexp.MustCompile("hdfs:.*"),
			regexp.MustCompile("s3:.*")}, PlaceholderEnv: []string{"ZONE", "REGION"}, SparkVersion: "3.5.9",
	}
	if !reflect.DeepEqual(c.REST, rest) {
		t.Errorf("got  %+v\nwant %+v", c.REST, rest)
	}
	ui := UI{
		CommonUI: CommonUI{ReverseProxy: true, ReverseProxyURL: "/p", AllowFramingFrom: "https://x",
			XXSSProtection: "1", RedactionRegex: "(?i)key"},
		Title: "T", HistoryServerURL: "http://hs", DecommissionAllow: "DENY",
		VisibleEnvVarPrefixes: []string{"SPARK_", "JAVA"},
	}
	if !reflect.DeepEqual(c.UI, ui) {
		t.Errorf("got  %+v\nwant %+v", c.UI, ui)
	}
	if c.RESTEnabled || c.RESTHost != "resthost" || c.PortMaxRetries != 0 || c.MessageMaxBytes != 8<<20 ||
		c.FailoverTimeout != 750*time.Millisecond ||
		!c.LogJSON || c.AdminTokenFile != "/t" {
		t.Errorf("%+v", c)
	}
	if len(c.Warnings) != 0 {
		t.Errorf("warnings: %q", c.Warnings)
	}
}

func TestRecoveryTimeoutFollowsWorkerTimeout(t *testing.T) {
	c := world{env: map[string]string{"SPARK_MASTER_OPTS": "-Dspark.worker.timeout=33"}}.mustLoad(t)
	if c.Deploy.RecoveryTimeout != 33*time.Second {
		t.Error(c.Deploy.RecoveryTimeout)
	}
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
		if !strings.Contains(text, want) {
			t.Errorf("no warning contains %q:\n%s", want, text)
		}
	}
	if strings.Contains(text, "executor.memory") {
		t.Error("an application's property produced a warning")
	}
	if c.Port != 7077 {
		t.Errorf("port %d", c.Port)
	}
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
		if err == nil || !strings.HasPrefix(err.Error(), "spark.deploy.recoveryMode=") ||
			!strings.Contains(err.Error(), "--cluster spark://10.1.2.3:7077") {
			t.Errorf("%s: %v", option, err)
		}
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
		if len(c.Warnings) != 1 || !strings.HasPrefix(c.Warnings[0], key) || !strings.Contains(c.Warnings[0], want) {
			t.Errorf("%s: warnings %q", option, c.Warnings)
		}
		if c.MessageMaxBytes != MaxMessageBytes || c.REST.MaxBodyBytes != DefaultRESTBodyBytes {
			t.Errorf("%s: %+v", option, c)
		}
	}
	for _, opts := range []string{"", "-Dspark.master.rest.enabled=false", "-Dspark.ui.killEnabled=false",
		"-Dspark.ui.reverseProxy=true",
		"-Dspark.rpc.message.maxSize=16", "-Dspark.deploy.maxDrivers=3", "-Dspark.master.rest.port=6067",
		"-Dspark.metrics.namespace=x"} {
		if c := (world{env: map[string]string{"SPARK_MASTER_OPTS": opts}}).mustLoad(t); len(c.Warnings) != 0 {
			t.Errorf("%q: %v", opts, c.Warnings)
		}
	}
}

func TestAddressEnvironment(t *testing.T) {
	c := world{env: map[string]string{
		"SPARK_LOCAL_IP": "10.9.9.9", "SPARK_LOCAL_HOSTNAME": "box", "SPARK_PUBLIC_DNS": "public.example",
		"SPARK_MASTER_PORT": "7177",
	}}.mustLoad(t)
	if c.Host != "box" || c.WebUIHost != "10.9.9.9" || c.PublicHost != "public.example" || c.Port != 7177 ||
		c.BindAddress() != "box:7177" {
		t.Errorf("%+v", c)
	}
	if c := (world{env: map[string]string{"SPARK_LOCAL_IP": "10.9.9.9"}}).mustLoad(t); c.Host != "10.9.9.9" {
		t.Errorf("host %s", c.Host)
	}
	old := world{env: map[string]string{"SPARK_MASTER_IP": "10.8.8.8"}}
	if c := old.mustLoad(t); c.Host != "10.8.8.8" || len(c.Warnings) != 1 ||
		!strings.Contains(c.Warnings[0], "SPARK_MASTER_IP is deprecated") {
		t.Errorf("%s, %v", c.Host, c.Warnings)
	}
	if old.env["SPARK_MASTER_HOST"] = "new"; old.mustLoad(t).Host != "new" {
		t.Error("SPARK_MASTER_IP overrode SPARK_MASTER_HOST")
	}
	// Spark's scripts export unset variables as empty.
	if c := (world{env: map[string]string{"SPARK_MASTER_HOST": " ",
		"SPARK_MASTER_PORT": ""}}).mustLoad(t); c.Host != "10.1.2.3" || c.Port != 7077 {
		t.Errorf("empty variables: %+v", c)
	}
}

func TestDataDir(t *testing.T) {
	systemd := world{env: map[string]string{"STATE_DIRECTORY": "/var/lib/rm:/other"}}
	if c := systemd.mustLoad(t); c.DataDir != "/var/lib/rm/10.1.2.3-7077" {
		t.Error(c.DataDir)
	}
	c := world{flags: Flags{"host": "::1", "cluster": "[::1]:7077"},
		env: map[string]string{"XDG_STATE_HOME": "/s"}}.mustLoad(t)
	if c.DataDir != "/s/raftmaster/__1-7077" || c.MasterURL() != "spark://[::1]:7077" {
		t.Errorf("%s %s", c.DataDir, c.MasterURL())
	}
	got := world{flags: Flags{"await-restore": "true"}}.mustLoad(t).DataDir
	want := filepath.Join("/home/spark", ".local", "state", "raftmaster", "10.1.2.3-7077")
	if os.Getuid() == 0 {
		want = "/var/lib/raftmaster/10.1.2.3-7077"
	}
	if got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestCredentialPathsAreRelativeToThePropertiesFile(t *testing.T) {
	c := world{env: map[string]string{"SPARK_CONF_DIR": "/conf", "RAFTMASTER_WEB_TLS_KEY": "web.key"},
		files: map[string]string{"/conf/spark-defaults.conf": `spark.raftmaster.admin.tokenFile tokens
spark.raftmaster.web.tls.cert /pki/web.pem
spark.raftmaster.web.tls.clientCa ../ca.pem`}}.mustLoad(t)
	if c.AdminTokenFile != "/conf/tokens" || c.WebTLS.Cert != "/pki/web.pem" || c.WebTLS.Key != "web.key" ||
		c.WebTLS.CA != "/ca.pem" {
		t.Errorf("token file %s, TLS %+v", c.AdminTokenFile, c.WebTLS)
	}
}

func TestAwaitRestoreFromEnvironment(t *testing.T) {
	w := world{env: map[string]string{"RAFTMASTER_AWAIT_RESTORE": "true"}}
	if c := w.mustLoad(t); !c.AwaitRestore || c.DataDir == "" {
		t.Errorf("await restore: %v, data directory %q", c.AwaitRestore, c.DataDir)
	}
	w.flags = w.flags.with("await-restore", "false")
	if w.mustLoad(t).AwaitRestore {
		t.Error("the variable overrides the flag")
	}
	w = world{env: map[string]string{"RAFTMASTER_AWAIT_RESTORE": "soon"}}
	if _, err := w.load(); err == nil || !strings.Contains(err.Error(), "RAFTMASTER_AWAIT_RESTORE") {
		t.Errorf("error %v, want one that names the variable", err)
	}
}
