package config

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Names that are also used outside their declaration, or that are read without one.
const (
	keyInitialRetries  = "spark.worker.initialRegistrationRetries"
	keyMaxRetries      = "spark.worker.maxRegistrationRetries"
	keyRollingInterval = "spark.executor.logs.rolling.time.interval"
	keyRollingSize     = "spark.executor.logs.rolling.maxSize"
	keyShuffleService  = "spark.shuffle.service.enabled"
	envWorkerOpts      = "SPARK_WORKER_OPTS"
	keyLocalDir        = "spark.local.dir"
	// resourcePrefix starts spark.worker.resource.NAME.amount, .discoveryScript and .vendor.
	resourcePrefix = "spark.worker.resource."
)

// settings declares the settings of a worker other than those of SparkSecurity, in the order of the reference.
func (w *Worker) settings() []setting {
	return slices.Concat(
		w.machineSettings(),
		w.registrationSettings(),
		w.lifeCycleSettings(),
		w.Rolling.settings(),
		w.uiSettings(),
		[]setting{portRetriesSetting(&w.PortMaxRetries), messageSizeSetting(&w.MessageMaxBytes)},
		w.UI.settings(),
		logSettings(&w.LogLevel, &w.LogJSON),
		[]setting{
			w.tokenFileSetting(),
			propertiesFileSetting(new(string)), // a worker does not keep the path
		},
		webTLSSettings(&w.WebTLS),
	)
}

// tokenFileSetting has other names than a master's. Jobs can read a worker's files, so settings that both share must
// not give it the admin token.
func (w *Worker) tokenFileSetting() setting {
	return setting{
		flag: "token-file", env: "RAFTMASTER_WORKER_TOKEN_FILE", key: "spark.raftmaster.worker.tokenFile",
		field: bind(&w.TokenFile, text), defDoc: "none: the pages are open", local: true, credential: true,
		help: "token, or lines NAME ROLE TOKEN, required to read the web UI (default: open to all)",
	}
}

// machineSettings declares the worker's addresses and what it offers. LoadWorker fills in those that are not given.
func (w *Worker) machineSettings() []setting {
	return []setting{{
		flag: "host", short: "h", field: bind(&w.Host, text), defDoc: "the local host",
		help: "host to listen on and advertise (default: the address of the host name)",
	}, {
		env: envPublicDNS, field: bind(&w.PublicHost, text),
	}, webUIHostSetting(&w.WebUIHost), {
		flag: "port", short: "p", env: "SPARK_WORKER_PORT",
		field: bind(&w.Port, portNumber), defDoc: "a free port", valid: isPort(&w.Port),
		help: "RPC port (default: any free port)",
	}, {
		flag: "webui-port", env: "SPARK_WORKER_WEBUI_PORT", key: "spark.worker.ui.port",
		field: bind(&w.WebUIPort, portNumber), def: "8081", valid: isPort(&w.WebUIPort),
		read: readPropertyLast, // start-worker.sh always passes the flag
		help: "first web UI port to try",
	}, {
		flag: "cores", short: "c", env: "SPARK_WORKER_CORES",
		field: bind(&w.Cores, positive), defDoc: "available CPUs", valid: inRange(&w.Cores, 1, math.MaxInt32),
		help: "cores to offer (default: all available)",
	}, {
		flag: "memory", short: "m", env: "SPARK_WORKER_MEMORY",
		field: bindMemory(&w.MemoryMB), defDoc: "available memory less 1 GiB, at least 1 GiB",
		help: "memory to offer, such as 16g; bytes without a unit (default: total minus 1g, at least 1g)",
	}, {
		flag: "work-dir", short: "d", env: "SPARK_WORKER_DIR",
		field: bind(&w.WorkDir, text), defDoc: "`$SPARK_HOME/work`",
		help: "directory for processes and logs (default: $SPARK_HOME/work)",
	}}
}

// mebibytes is a size that is written with a unit, also as a flag.
type mebibytes int

func bindMemory(dst *int) field {
	set := func(name, value string) error {
		bytes, ok := byteSize.parse(value)
		if mb := bytes >> 20; ok && mb >= 1 && mb <= math.MaxInt32 {
			*dst = int(mb)
			return nil
		}
		allowed := "a size of at least 1m and below 2048t, such as 512m or 16g"
		if _, err := strconv.Atoi(value); err == nil && ok {
			allowed += "; a number without a unit counts bytes (did you mean " + value + "m?)"
		}
		return invalid(name, value, allowed)
	}
	return field{ptr: (*mebibytes)(dst), set: set}
}

func (w *Worker) registrationSettings() []setting {
	return []setting{workerTimeoutSetting(&w.Timeout, "The heartbeat interval is a quarter of it."), {
		key: keyInitialRetries, field: bind(&w.InitialRegistrationRetries, positive), def: "6",
		doc: "Registration retries at short intervals.",
	}, {
		key: keyMaxRetries, field: bind(&w.MaxRegistrationRetries, positive), def: "16",
		doc: "Registration retries in total.",
	}, {
		key: "spark.worker.preferConfiguredMasterAddress", field: bind(&w.PreferConfiguredMasterAddress, boolean),
		def: "false",
		doc: "Use a master's configured address, not its advertised one.",
	}, {
		key: "spark.worker.executorStateSync.maxAttempts", field: bind(&w.ExecutorStateSyncMaxAttempts, positive),
		def: "5",
		doc: "Failed reports of an executor's state before an error is logged. " +
			"Unlike Spark's worker, this one keeps retrying.",
	}, {
		key: "spark.worker.idPattern", field: bind(&w.IDPattern, workerIDPattern), def: DefaultWorkerIDPattern,
		doc: "Format of the worker ID.",
	}, {
		key: "spark.network.timeout", field: bind(&w.AskTimeout, timeout),
		doc: "Default of the next.",
	}, {
		key: "spark.rpc.askTimeout", field: bind(&w.AskTimeout, timeout), def: "120s",
		doc: "Timeout of requests to a master.",
	}}
}

func (w *Worker) lifeCycleSettings() []setting {
	return []setting{{
		key: "spark.worker.driverTerminateTimeout", field: bind(&w.DriverTerminateTimeout, timeoutMillis), def: "10s",
		doc: "Timeout of each step of stopping a driver, in ms without a unit.",
	}, {
		key: "spark.files.fetchTimeout", field: bind(&w.FetchTimeout, timeout), def: "60s",
		doc: "How long the download of a driver's jar may stall.",
	}, {
		key: "spark.raftmaster.driver.masterTimeout", field: bind(&w.DriverMasterTimeout, upToADay), def: "0",
		doc: "Stop a supervised driver that no leader has confirmed for this long, so that it is relaunched; " +
			"0 means never.",
	}, {
		key: "spark.worker.cleanup.enabled", field: bind(&w.Cleanup.Enabled, boolean), defDoc: "true with Spark 4",
		doc: "Remove the directories of finished applications and drivers. Unlike Spark's worker, this one also " +
			"removes those of finished executors while their application runs, and none that no worker made.",
	}, {
		key: "spark.worker.cleanup.interval", field: bind(&w.Cleanup.Interval, wholeSeconds), def: "1800",
		doc: "Time between cleanups.",
	}, {
		key: "spark.worker.cleanup.appDataTtl", field: bind(&w.Cleanup.AppDataTTL, wholeSeconds), def: "604800",
		doc: "Age at which a directory is removed.",
	}, {
		key: "spark.storage.cleanupFilesAfterExecutorExit", field: bind(&w.Cleanup.AfterExecutorExit, boolean),
		def: "true",
		doc: "Remove an executor's local files, except shuffle files, when it exits. Spark's worker does so only " +
			"if it runs the shuffle service.",
	}, {
		key: "spark.shuffle.service.fetch.rdd.enabled", field: bind(&w.Cleanup.KeepRDDBlocks, boolean), def: "false",
		doc: "Keep its cached blocks too, for the shuffle service.",
	}, decommissionSetting(&w.DecommissionEnabled, "Decommission the worker on a signal."), {
		key: "spark.worker.decommission.signal", field: bind(&w.DecommissionSignal, signalName), def: "PWR",
		doc: "That signal.",
	}, {
		key: "spark.worker.resourcesFile", field: bind(&w.ResourcesFile, text),
		doc: "Custom resources, in Spark's JSON format.",
	}, {
		key: keyShuffleService, field: bind(&w.Shuffle.Enabled, boolean), def: "false",
		doc: "Run Spark's external shuffle service.",
	}, {
		key: "spark.shuffle.service.port", field: bind(&w.Shuffle.Port, fixedPort), def: "7337",
		doc: "Its port.",
	}}
}

func (r *WorkerRolling) settings() []setting {
	return []setting{{
		key: "spark.executor.logs.rolling.strategy", field: bind(&r.Strategy, rollingStrategy),
		doc: "Rolling of executor logs.",
	}, {
		key: keyRollingInterval, field: bind(&r.Interval, rollingInterval), def: "daily",
		doc: "Rolling period, at least 60 seconds.",
	}, {
		key: keyRollingSize, field: bind(&r.MaxBytes, byteSize), def: "1m",
		doc: "Rolling size, at least 80 KiB.",
	}, {
		key: "spark.executor.logs.rolling.maxRetainedFiles", field: bind(&r.MaxRetainedFiles, anyInt), def: "-1",
		doc: "Rolled files to keep; 0 or less keeps all.",
	}, {
		key: "spark.executor.logs.rolling.enableCompression", field: bind(&r.Compress, boolean), def: "false",
		doc: "Compress rolled files with gzip.",
	}}
}

func (w *Worker) uiSettings() []setting {
	executors := retainedSetting("spark.worker.ui.retainedExecutors", &w.RetainedExecutors, "1000", "executors")
	drivers := retainedSetting("spark.worker.ui.retainedDrivers", &w.RetainedDrivers, "1000", "drivers")
	return []setting{executors, drivers, {
		key: "spark.worker.ui.compressedLogFileLengthCacheSize", field: bind(&w.UI.CompressedLogLengths, nonNegative),
		def: "100",
		doc: "Compressed log lengths to cache, plus 2000.",
	}}
}

// workerNoEffect maps properties that look as if they configured a worker to the reason given in the warning.
var workerNoEffect = map[string]string{
	"spark.worker.cores":  "use --cores or SPARK_WORKER_CORES",
	"spark.worker.memory": "use --memory or SPARK_WORKER_MEMORY",
	"spark.worker.dir":    "use --work-dir or SPARK_WORKER_DIR",
	"spark.worker.port":   "use --port or SPARK_WORKER_PORT",
}

// uriHost matches the host names that java.net.URI accepts. Executors parse the worker's address with it.
var uriHost = regexp.MustCompile(`(?i)^(([a-z\d]([a-z\d-]*[a-z\d])?\.)+[a-z]|[a-z\d])([a-z\d-]*[a-z\d])?\.?$`)

const maxWorkerIDPattern = 500

var (
	timeoutMillis = durationRange(time.Millisecond, 1, math.MaxInt64, timeout.allowed)
	upToADay      = durationRange(time.Second, 0, 24*time.Hour, "a duration from 0 to 24h")

	workerIDVerbs   = regexp.MustCompile(`^[^%/]*%s[^%/]*%s[^%/]*%0?[0-9]?d[^%/]*$`)
	workerIDPattern = textWhere("a pattern with %s, %s and %d for time, host and port, without spaces or slashes",
		func(v string) bool { return isWord(v) && len(v) <= maxWorkerIDPattern && workerIDVerbs.MatchString(v) })

	signalNames = oneOf(decommissionSignals...)
	signalName  = format[string]{signalNames.allowed, func(v string) (string, bool) {
		return signalNames.parse(strings.TrimPrefix(strings.ToUpper(v), "SIG"))
	}}

	rollingStrategy = textWhere("time, size or empty",
		func(v string) bool { return v == RollingNone || v == RollingTime || v == RollingSize })
	rollingInterval = format[time.Duration]{"daily, hourly, minutely or a number of seconds",
		func(v string) (time.Duration, bool) {
			named := map[string]time.Duration{"daily": 24 * time.Hour, "hourly": time.Hour, "minutely": time.Minute}
			if d, ok := named[v]; ok {
				return d, true
			}
			return wholeSeconds.parse(v)
		}}
)
