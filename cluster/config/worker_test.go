package config

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// workerWorld is a fake environment and machine for LoadWorker.
type workerWorld struct {
	env     map[string]string
	files   map[string]string
	flags   Flags
	release string
}

func (w workerWorld) load() (*Worker, []Warning, error) {
	var environ []string
	for k, v := range w.env {
		environ = append(environ, k+"="+v)
	}
	if _, ok := w.flags[ArgMasters]; !ok {
		w.flags = w.flags.with(ArgMasters, "spark://m1:7077,m2:7078")
	}
	return LoadWorker(w.flags, environ, WorkerHost{
		SparkHome: "/spark", Release: w.release,
		ReadFile: func(path string) ([]byte, error) {
			if s, ok := w.files[path]; ok {
				return []byte(s), nil
			}
			return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
		},
		LocalHost: func() (string, error) { return "10.1.2.3", nil },
		CPUs:      func() int { return 12 },
		MemoryMB:  func() (int, error) { return 24000, nil },
	})
}

func (w workerWorld) mustLoad(t *testing.T) (*Worker, []Warning) {
	t.Helper()
	c, warnings, err := w.load()
	require.NoError(t, err)
	return c, warnings
}

func TestWorkerDefaults(t *testing.T) {
	w, warnings := workerWorld{release: "4.3.0"}.mustLoad(t)
	want := Worker{
		Masters: []Address{{"m1", 7077}, {"m2", 7078}}, Host: "10.1.2.3", BindHost: "10.1.2.3", WebUIHost: "0.0.0.0",
		WebUIPort: 8081, PublicHost: "10.1.2.3",
		PortMaxRetries: 16, Cores: 12, MemoryMB: 24000 - 1024, WorkDir: "/spark/work", LocalDirs: []string{"/tmp"},
		Timeout:                    time.Minute,
		InitialRegistrationRetries: 6, MaxRegistrationRetries: 16, ExecutorStateSyncMaxAttempts: 5,
		IDPattern:  "worker-%s-%s-%d",
		AskTimeout: 2 * time.Minute, DriverTerminateTimeout: 10 * time.Second, FetchTimeout: time.Minute,
		Shuffle: WorkerShuffle{Port: 7337},
		Cleanup: WorkerCleanup{
			Enabled: true, Interval: 1800 * time.Second, AppDataTTL: 604800 * time.Second, AfterExecutorExit: true,
		},
		Rolling: WorkerRolling{
			Interval: 24 * time.Hour, MaxBytes: 1 << 20, MaxRetainedFiles: -1,
		}, DecommissionSignal: "PWR",
		RetainedExecutors: 1000, RetainedDrivers: 1000,
		UI: WorkerUI{
			CommonUI: CommonUI{
				RedactionRegex: DefaultRedactionRegex, XXSSProtection: "0", ContentSecurityPolicy: true,
			},
			CompressedLogLengths: 100,
		},
		LogLevel: "info", MessageMaxBytes: 16 << 20, Properties: map[string]string{},
		Security: DefaultSparkSecurity(),
	}
	assert.Equal(t, want, *w)
	assert.Empty(t, warnings)
	assert.Equal(t, "spark://m1:7077,m2:7078", SparkURL(w.Masters...))
	assert.Equal(t, syscall.SIGPWR, w.Signal())
	// Only Spark 4 cleans the work directory by default.
	w, _ = (workerWorld{release: "3.5.9"}).mustLoad(t)
	assert.False(t, w.Cleanup.Enabled, "3.5.9 cleans its work directory by default")
}

// The properties file is found through WorkerHost.SparkHome if SPARK_HOME is not set.
func TestWorkerReadsPropertiesOfInstallation(t *testing.T) {
	files := map[string]string{"/spark/conf/spark-defaults.conf": "spark.worker.timeout 33"}
	w, _ := workerWorld{files: files}.mustLoad(t)
	assert.Equal(t, 33*time.Second, w.Timeout)
}

func TestWorkerPrecedence(t *testing.T) {
	w := workerWorld{
		flags: Flags{
			"host": "flaghost", "port": "1", "webui-port": "2", "cores": "3", "memory": "4g",
			"work-dir": "/flag", "log-level": "DEBUG", "log-json": "true",
		},
		env: map[string]string{
			"SPARK_LOCAL_HOSTNAME": "envhost", "SPARK_WORKER_PORT": "11", "SPARK_WORKER_WEBUI_PORT": "12",
			"SPARK_WORKER_CORES": "13", "SPARK_WORKER_MEMORY": "14g",
			"SPARK_WORKER_DIR": "/env", "RAFTMASTER_LOG_LEVEL": "warn", "SPARK_CONF_DIR": "/conf",
			"SPARK_PUBLIC_DNS": "public", "SPARK_LOCAL_IP": "127.0.0.9",
			"SPARK_LOCAL_DIRS":       "/a, /b,",
			"SPARK_DAEMON_JAVA_OPTS": "-Dspark.worker.timeout=20 -Dspark.worker.cleanup.interval=5",
			"SPARK_WORKER_OPTS":      "-Dspark.worker.timeout=30",
		},
		files: map[string]string{"/conf/spark-defaults.conf": "spark.worker.timeout 40\nspark.worker.ui.port " +
			"41\nspark.local.dir /c\nspark.worker.cleanup.appDataTtl 9\n"},
	}
	check := func(name, host string, port, ui, cores, memory int, dir, level string, timeout time.Duration,
		locals ...string) {
		t.Helper()
		c, _ := w.mustLoad(t)
		assert.Equal(t, host, c.Host, name)
		assert.Equal(t, port, c.Port, name)
		assert.Equal(t, ui, c.WebUIPort, name)
		assert.Equal(t, cores, c.Cores, name)
		assert.Equal(t, memory, c.MemoryMB, name)
		assert.Equal(t, dir, c.WorkDir, name)
		assert.Equal(t, level, c.LogLevel, name)
		assert.Equal(t, timeout, c.Timeout, name)
		assert.Equal(t, locals, c.LocalDirs, name)
	}
	check("flags", "flaghost", 1, 41, 3, 4096, "/flag", "debug", 30*time.Second, "/a", "/b")
	c, _ := w.mustLoad(t)
	assert.True(t, c.LogJSON, "the log is not in JSON")
	assert.Equal(t, "public", c.PublicHost)
	assert.Equal(t, "127.0.0.9", c.WebUIHost)
	assert.Equal(t, 5*time.Second, c.Cleanup.Interval)
	assert.Equal(t, 9*time.Second, c.Cleanup.AppDataTTL)
	w.flags = Flags{}
	check("environment", "envhost", 11, 41, 13, 14*1024, "/env", "warn", 30*time.Second, "/a", "/b")
	w.env["SPARK_EXECUTOR_DIRS"] = "/x:/y"
	check("executor dirs win", "envhost", 11, 41, 13, 14*1024, "/env", "warn", 30*time.Second, "/x", "/y")
	w.env["SPARK_WORKER_OPTS"] = "-Dspark.worker.ui.port=99"
	check("-D against the variable", "envhost", 11, 99, 13, 14*1024, "/env", "warn", 20*time.Second, "/x", "/y")
	w.env["SPARK_WORKER_OPTS"], w.env["SPARK_CONF_DIR"] = "", ""
	check("variable without the property", "envhost", 11, 12, 13, 14*1024, "/env", "warn", 20*time.Second, "/x", "/y")
	w.env = map[string]string{"SPARK_CONF_DIR": "/conf"}
	check("file", "10.1.2.3", 0, 41, 12, 24000-1024, "/spark/work", "info", 40*time.Second, "/c")
}

func TestAllWorkerKeys(t *testing.T) {
	file := `spark.worker.timeout 30
spark.worker.initialRegistrationRetries 2
spark.worker.maxRegistrationRetries 3
spark.worker.preferConfiguredMasterAddress true
spark.worker.executorStateSync.maxAttempts 7
spark.worker.idPattern w-%s-%s-%05d
spark.network.timeout 90
spark.rpc.askTimeout 45s
spark.worker.driverTerminateTimeout 1500
spark.worker.cleanup.enabled true
spark.worker.cleanup.interval 60
spark.worker.cleanup.appDataTtl 61
spark.storage.cleanupFilesAfterExecutorExit false
spark.shuffle.service.fetch.rdd.enabled true
spark.worker.ui.retainedExecutors 5
spark.worker.ui.retainedDrivers 6
spark.worker.ui.compressedLogFileLengthCacheSize 7
spark.decommission.enabled true
spark.worker.decommission.signal SIGusr2
spark.executor.logs.rolling.strategy time
spark.executor.logs.rolling.time.interval hourly
spark.executor.logs.rolling.maxSize 131072
spark.executor.logs.rolling.maxRetainedFiles 4
spark.executor.logs.rolling.enableCompression true
spark.port.maxRetries 1
spark.rpc.message.maxSize 8
spark.ui.reverseProxy true
spark.ui.reverseProxyUrl http://proxy/
spark.ui.xXssProtection 1
spark.ui.allowFramingFrom https://x
spark.ui.contentSecurityPolicy.enabled false
spark.redaction.regex (?i)key
spark.log.structuredLogging.enabled true
spark.worker.resourcesFile /resources.json
spark.worker.resource.gpu.amount 2
spark.worker.resource.gpu.discoveryScript /gpu.sh
spark.worker.resource.gpu.vendor nvidia.com
spark.worker.resource.fpga.amount 0
`
	w, warnings := workerWorld{
		files: map[string]string{"/f": file}, flags: Flags{FlagPropertiesFile: "/f"}, release: "3.5.9",
	}.mustLoad(t)
	want := Worker{
		Masters: w.Masters, Host: w.Host, BindHost: w.BindHost, WebUIHost: w.WebUIHost, WebUIPort: 8081,
		PublicHost: w.PublicHost, PortMaxRetries: 1,
		Cores: 12, MemoryMB: w.MemoryMB, WorkDir: w.WorkDir, LocalDirs: w.LocalDirs, Timeout: 30 * time.Second,
		InitialRegistrationRetries: 2,
		MaxRegistrationRetries:     3, PreferConfiguredMasterAddress: true, ExecutorStateSyncMaxAttempts: 7,
		IDPattern:  "w-%s-%s-%05d",
		AskTimeout: 45 * time.Second, DriverTerminateTimeout: 1500 * time.Millisecond, FetchTimeout: time.Minute,
		Shuffle: WorkerShuffle{Port: 7337},
		Cleanup: WorkerCleanup{Enabled: true, Interval: time.Minute, AppDataTTL: 61 * time.Second, KeepRDDBlocks: true},
		Rolling: WorkerRolling{
			Strategy: RollingTime, Interval: time.Hour, MaxBytes: 131072, MaxRetainedFiles: 4, Compress: true,
		},
		DecommissionEnabled: true, DecommissionSignal: "USR2", ResourcesFile: "/resources.json",
		Resources: []WorkerResource{{Name: "fpga"}, {
			Name: "gpu", Amount: 2, Script: "/gpu.sh",
		}},
		RetainedExecutors: 5, RetainedDrivers: 6,
		UI: WorkerUI{
			CommonUI: CommonUI{
				ReverseProxy: true, ReverseProxyURL: "http://proxy/", RedactionRegex: "(?i)key", XXSSProtection: "1",
				AllowFramingFrom: "https://x",
			},
			CompressedLogLengths: 7,
		},
		LogLevel: "info", LogJSON: true, MessageMaxBytes: 8 << 20, Properties: w.Properties,
		Security: DefaultSparkSecurity(),
	}
	assert.Equal(t, want, *w)
	mustWarn(t, warnings, "spark.log.structuredLogging.enabled")
	assert.Len(t, w.Properties, strings.Count(file, "\n"))
	assert.Equal(t, syscall.SIGUSR2, w.Signal())
	at := time.Date(2026, 11, 30, 12, 8, 16, 0, time.Local)
	assert.Equal(t, "w-20261130120816-10.1.2.3-00077", w.WorkerID(at, 77))
	r := w.Redactor()
	assert.NotEqual(t, "x", r.Value("a KEY", "x"), "the redaction expression was not applied")
	assert.Equal(t, "secret", r.Value("a", "secret"))
}

// As with Spark's --memory, a number without a unit counts bytes.
func TestWorkerMemory(t *testing.T) {
	for in, want := range map[string]int{
		"512m": 512, "16g": 16384, "1048576": 1, "2048k": 2, "1T": 1 << 20, "1500MB": 1500,
		"1073741824b": 1024, " 2g ": 2048,
	} {
		w, _ := workerWorld{flags: Flags{"memory": in}}.mustLoad(t)
		assert.Equal(t, want, w.MemoryMB, "%q", in)
	}
	for in, want := range map[string]string{"512": "did you mean 512m?", "1023k": "at least 1m", "1.5g": "such as 512m",
		"0": "at least 1m", "-1g": "at least 1m", "x": "at least 1m",
		"4000t": "below 2048t", "9999999999p": "at least 1m"} {
		_, _, err := workerWorld{flags: Flags{"memory": in}}.load()
		assert.ErrorContains(t, err, want, "%q", in)
		assert.ErrorContains(t, err, "memory="+in, "%q", in)
	}
	_, _, err := (workerWorld{env: map[string]string{"SPARK_WORKER_MEMORY": "8"}}).load()
	assert.ErrorContains(t, err, "SPARK_WORKER_MEMORY=8")
	// As in Spark, the default is at least 1 GiB.
	w, _, err := LoadWorker(Flags{ArgMasters: "m:1", "host": "h", "work-dir": "/w"}, nil,
		WorkerHost{MemoryMB: func() (int, error) {
			return 1500, nil
		}})
	require.NoError(t, err)
	assert.Equal(t, 1024, w.MemoryMB)
	assert.GreaterOrEqual(t, w.Cores, 1)
}

func TestInvalidWorkerSettings(t *testing.T) {
	d := func(s string) workerWorld { return workerWorld{env: map[string]string{"SPARK_WORKER_OPTS": s}} }
	for _, tc := range []struct {
		world workerWorld
		want  string
	}{
		{workerWorld{flags: Flags{"cores": "0"}}, "cores=0: must be"},
		{workerWorld{env: map[string]string{"SPARK_WORKER_CORES": "two"}}, "SPARK_WORKER_CORES=two"},
		{workerWorld{flags: Flags{"port": "70000"}}, "port=70000"},
		{workerWorld{flags: Flags{"webui-port": "-1"}}, "webui-port=-1"},
		{workerWorld{flags: Flags{"host": "a:b"}}, `host="a:b"`},
		{workerWorld{env: map[string]string{"SPARK_PUBLIC_DNS": "http://x"}}, "SPARK_PUBLIC_DNS="},
		{workerWorld{flags: Flags{"log-level": "loud"}}, "log-level="},
		{workerWorld{flags: Flags{"memory": " "}}, "--memory is empty"},
		{workerWorld{flags: Flags{"work-dir": ""}}, "--work-dir is empty"},
		{workerWorld{flags: Flags{"host": ""}}, "--host is empty"},
		{workerWorld{flags: Flags{FlagPropertiesFile: ""}}, "--properties-file is empty"},
		{workerWorld{flags: Flags{"log-level": ""}}, "--log-level is empty"},
		{workerWorld{flags: Flags{ArgMasters: ""}}, "list of masters is missing or empty"},
		{workerWorld{flags: Flags{ArgMasters: "spark://m1:7077,m2"}}, `"m2" (number 2): must be host:port`},
		{workerWorld{flags: Flags{FlagPropertiesFile: "/none"}}, "properties file: open /none"},
		{d("-Dspark.shuffle.service.port=0"), "port=0: must be a port number from 1 to 65535"},
		{d("-Dspark.worker.timeout=60s"), "spark.worker.timeout=60s: must be"},
		{d("-Dspark.worker.maxRegistrationRetries=3"), "spark.worker.maxRegistrationRetries=3: must be at least"},
		{d("-Dspark.worker.idPattern=w-%d-%s-%s"), "spark.worker.idPattern="},
		{d("-Dspark.worker.idPattern=w/%s-%s-%d"), "spark.worker.idPattern="},
		{d("-Dspark.worker.decommission.signal=TERM"), "spark.worker.decommission.signal=TERM: must be one of"},
		{d("-Dspark.executor.logs.rolling.strategy=often"), "rolling.strategy=often"},
		{d("-Dspark.executor.logs.rolling.time.interval=weekly"), "rolling.time.interval=weekly"},
		{d("-Dspark.executor.logs.rolling.maxSize=big"), "rolling.maxSize=big"},
		{d("-Dspark.worker.driverTerminateTimeout=0"), "spark.worker.driverTerminateTimeout=0"},
		{d("-Dspark.worker.resource.gpu.discoveryScript=/x"), "spark.worker.resource.gpu.amount is not set"},
		{d("-Dspark.worker.resource.gpu.amount=-1"), "spark.worker.resource.gpu.amount=-1"},
		{d("-Dspark.worker.resource..amount=1"), "spark.worker.resource..amount=1"},
		{d("-Dspark.local.dir=,"), "spark.local.dir="},
		{d(`"-Dspark.x`), "SPARK_WORKER_OPTS: "},
	} {
		_, _, err := tc.world.load()
		assert.ErrorContains(t, err, tc.want)
	}
	_, _, err := LoadWorker(Flags{}, nil, WorkerHost{SparkHome: "/s"})
	assert.ErrorContains(t, err, "list of masters is missing")
	_, _, err = LoadWorker(Flags{"host": "h"}, []string{"RAFTMASTER_CLUSTER=m:1"},
		WorkerHost{})
	assert.ErrorContains(t, err, "--work-dir")
}

func TestWorkerShuffleService(t *testing.T) {
	world := workerWorld{env: map[string]string{
		"SPARK_DAEMON_JAVA_OPTS": "-Da=1 -Dspark.shuffle.service.port=7447", "SPARK_SHUFFLE_OPTS": "-Dc=3",
		"SPARK_WORKER_OPTS": `-Dspark.shuffle.service.enabled="true" -Db=2`,
	}}
	want := WorkerShuffle{Enabled: true, Port: 7447, JavaOptions: []string{"-Da=1", "-Db=2", "-Dc=3"}}
	w, warnings := world.mustLoad(t)
	assert.Equal(t, want, w.Shuffle)
	assert.Empty(t, warnings)
	world.env["SPARK_WORKER_INSTANCES"] = "2"
	_, _, err := world.load()
	assert.ErrorContains(t, err, "SPARK_WORKER_INSTANCES")
}

// The expected results are those of java.net.URI.
func TestWorkerHostMustBeValidInSparkURL(t *testing.T) {
	for host, valid := range map[string]bool{
		"a": true, "3f2a": true, "Node-1.example.org.": true, "10-0-0-1.ns.pod": true, "10.0.0.1": true, "::1": true,
		"spark_worker_1": false, "a.b_c.d": false, "a-": false, "worker.1": false, "a..b": false, "ü": false,
	} {
		_, _, err := workerWorld{flags: Flags{"host": host}}.load()
		if valid {
			assert.NoError(t, err, host)
		} else {
			assert.ErrorContains(t, err, "set --host", host)
		}
	}
}

func TestWorkerLocalDirDefaultsToJavaTempDir(t *testing.T) {
	w, warnings := workerWorld{env: map[string]string{"SPARK_WORKER_OPTS": "-Djava.io.tmpdir=/big"}}.mustLoad(t)
	assert.Equal(t, []string{"/big"}, w.LocalDirs)
	assert.Empty(t, warnings)
}

func TestWorkerIgnoresSettingsOfOthers(t *testing.T) {
	// Settings of masters and applications that share the file do not affect a worker.
	opts := "-Dspark.authenticate=false -Dspark.master.rest.filters=x -Dspark.ssl.ui.enabled=true " +
		"-Dspark.shuffle.service.enabled=false"
	_, warnings := (workerWorld{env: map[string]string{"SPARK_WORKER_OPTS": opts}}).mustLoad(t)
	assert.Empty(t, warnings)
}

func TestWorkerWarnings(t *testing.T) {
	opts := "-Xmx1g -Dfoo=bar -Dspark.worker.nonsense=1 -Dspark.worker.cores=2 -Dspark.raftmaster.other=3 " +
		"-Dspark.metrics.conf=/m -Dspark.metrics.conf.worker.sink.x.class=1 " +
		"-Dspark.deploy.spreadOut=true -Dspark.master.typo=1 -Dspark.executor.memory=1g " +
		"-Dspark.raftmaster.app.timeout=3 -Dspark.rpc.message.maxSize=128 " +
		"-Dspark.executor.logs.rolling.time.interval=5 -Dspark.executor.logs.rolling.maxSize=100 " +
		"-Dspark.redaction.regex=(?=x) " +
		"-Dspark.worker.resource.gpu.amount=1 -Dspark.worker.resource.gpu.colour=red"
	w, warnings := workerWorld{env: map[string]string{
		"SPARK_WORKER_OPTS": opts, "SPARK_WORKER_INSTANCES": "2", "SPARK_WORKER_PORT": "tcp://10.0.0.1:1",
	},
		flags: Flags{ArgMasters: "m1:1,spark://m1:1", "host": "127.0.0.1"}}.mustLoad(t)
	var text []string
	for _, warning := range warnings {
		text = append(text, string(warning))
	}
	all := strings.Join(text, "\n")
	for _, want := range []string{
		"-Xmx1g", "-Dfoo", "spark.worker.nonsense has no effect: unknown",
		"spark.worker.cores has no effect: use --cores",
		"spark.raftmaster.other", "spark.metrics.conf has no effect",
		"spark.metrics.conf.worker.sink.x.class", "spark.rpc.message.maxSize=128",
		"rolling.time.interval=5 is out of range", "rolling.maxSize=100 is out of range", "spark.redaction.regex",
		"gpu.colour", "a service named spark-worker", "m1:1 twice",
		"loopback host 127.0.0.1",
	} {
		assert.Contains(t, all, want)
	}
	assert.Len(t, warnings, 15)
	assert.Len(t, w.Masters, 1)
	assert.Equal(t, time.Minute, w.Rolling.Interval)
	assert.EqualValues(t, 81920, w.Rolling.MaxBytes)
	assert.NotEqual(t, "x", w.Redactor().Value("anything", "x"))
	assert.Zero(t, w.Port)
}

func TestIPv6WorkerHasBrackets(t *testing.T) {
	w, _ := workerWorld{flags: Flags{"host": "fd00::1"}}.mustLoad(t)
	assert.Equal(t, "[fd00::1]", w.Host)
	assert.Equal(t, "[fd00::1]-1", w.WorkerID(time.Now(), 1)[22:])
}

func TestControlGroups(t *testing.T) {
	file := func(s string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(s + "\n")} }
	meminfo := file("MemTotal:       24684096 kB\nMemFree: 1 kB")
	for name, c := range map[string]struct {
		files        fstest.MapFS
		cpus, memory int
	}{
		"none": {fstest.MapFS{"proc/meminfo": meminfo}, 8, 24105},
		"version 2": {fstest.MapFS{"proc/meminfo": meminfo, "proc/self/cgroup": file("0::/a/b"),
			"sys/fs/cgroup/a/b/cpu.max": file("max 100000"),
			"sys/fs/cgroup/a/cpu.max":   file("250000 100000"), "sys/fs/cgroup/a/b/memory.max": file("2147483648"),
			"sys/fs/cgroup/memory.max": file("max")}, 3, 2048},
		"version 1": {fstest.MapFS{"proc/meminfo": meminfo, "proc/self/cgroup": file("4:memory:/x\n2:cpuacct,cpu:/x"),
			"sys/fs/cgroup/cpu/x/cpu.cfs_quota_us":         file("50000"),
			"sys/fs/cgroup/cpu/x/cpu.cfs_period_us":        file("100000"),
			"sys/fs/cgroup/memory/memory.limit_in_bytes":   file("9223372036854771712"),
			"sys/fs/cgroup/memory/x/memory.limit_in_bytes": file("4294967296")}, 1, 4096},
		"container": {fstest.MapFS{"proc/meminfo": meminfo, "proc/self/cgroup": file("0::/unseen/here"),
			"sys/fs/cgroup/cpu.max":    file("400000 100000"),
			"sys/fs/cgroup/memory.max": file("1073741824")}, 4, 1024},
		"no limit": {fstest.MapFS{"proc/meminfo": meminfo, "proc/self/cgroup": file("2:cpu:/"),
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":         file("-1"),
			"sys/fs/cgroup/cpu/cpu.cfs_period_us":        file("100000"),
			"sys/fs/cgroup/memory/memory.limit_in_bytes": file("junk")}, 8, 24105},
	} {
		m := machine{root: c.files}
		memory, err := m.memoryMB()
		assert.Equal(t, c.cpus, m.cpus(8), name)
		assert.Equal(t, c.memory, memory, name)
		assert.NoError(t, err, name)
	}
	_, err := (machine{root: fstest.MapFS{}}).memoryMB()
	assert.Error(t, err, "memoryMB succeeded without /proc/meminfo")
	h := WorkerHost{}.withDefaults()
	mb, err := h.MemoryMB()
	require.NoError(t, err)
	assert.GreaterOrEqual(t, mb, 64, "this machine")
	assert.GreaterOrEqual(t, h.CPUs(), 1)
}

// The loader must never panic, and any configuration that it accepts must be within bounds.
func FuzzWorker(f *testing.F) {
	f.Add("spark://a:7077,b:7077", "512m", "-Dspark.worker.timeout=60 -Dspark.worker.cleanup.enabled=true",
		"spark.worker.resource.gpu.amount 2\nspark.worker.ui.port=8081\n")
	f.Add("a:1", "1024", `"-Dspark.worker.idPattern=worker-%s-%s-%d"`,
		"spark.local.dir /a,/b\nspark.executor.logs.rolling.maxSize 1m\n")
	f.Add("[::1]:7077", "9223372036854775807p", "-Dspark.rpc.askTimeout=10min", "spark.x \\u0041 ${HOME}\n! comment\n")
	f.Fuzz(func(t *testing.T, masters, memory, opts, file string) {
		w, _, err := workerWorld{flags: Flags{
			ArgMasters: masters, "memory": memory, FlagPropertiesFile: "/f",
		}, env: map[string]string{"SPARK_WORKER_OPTS": opts},
			files: map[string]string{"/f": file}}.load()
		if err != nil {
			return
		}
		assert.GreaterOrEqual(t, w.MemoryMB, 1)
		assert.GreaterOrEqual(t, w.Cores, 1)
		assert.Positive(t, w.Timeout)
		assert.NotEmpty(t, w.Masters)
		assert.NotEmpty(t, w.LocalDirs)
		assert.NotZero(t, w.Signal())
		assert.NotNil(t, w.Redactor())
		assert.Positive(t, w.AskTimeout)
		assert.GreaterOrEqual(t, w.Rolling.Interval, time.Minute)
		assert.NotContains(t, w.WorkerID(time.Now(), 1), "%!")
	})
}
