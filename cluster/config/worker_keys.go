package config

import (
	"math"
	"regexp"
	"strings"
	"time"
)

// Options of a worker.
var (
	optWorkerPort      = option{"", "SPARK_WORKER_PORT"}
	optWorkerWebUIPort = option{"spark.worker.ui.port", "SPARK_WORKER_WEBUI_PORT"}
	optWorkerCores     = option{"", "SPARK_WORKER_CORES"}
	optWorkerMemory    = option{"", "SPARK_WORKER_MEMORY"}
	optWorkDir         = option{"", "SPARK_WORKER_DIR"}
)

const (
	keyRollingInterval = "spark.executor.logs.rolling.time.interval"
	keyRollingSize     = "spark.executor.logs.rolling.maxSize"
	keyShuffleService  = "spark.shuffle.service.enabled"
	envWorkerOpts      = "SPARK_WORKER_OPTS"
	keyLocalDir        = "spark.local.dir"
	// resourcePrefix starts spark.worker.resource.NAME.amount, .discoveryScript and .vendor.
	resourcePrefix = "spark.worker.resource."
)

// settings binds the properties of a worker to w. If two set the same field, the later one wins.
func (w *Worker) settings() []setting {
	return append([]setting{
		bind("spark.worker.timeout", &w.Timeout, wholeSeconds),
		bind("spark.worker.initialRegistrationRetries", &w.InitialRegistrationRetries, positive),
		bind("spark.worker.maxRegistrationRetries", &w.MaxRegistrationRetries, positive),
		bind("spark.worker.preferConfiguredMasterAddress", &w.PreferConfiguredMasterAddress, boolean),
		bind("spark.worker.executorStateSync.maxAttempts", &w.ExecutorStateSyncMaxAttempts, positive),
		bind("spark.worker.idPattern", &w.IDPattern, workerIDPattern),
		bind("spark.network.timeout", &w.AskTimeout, timeout),
		bind("spark.rpc.askTimeout", &w.AskTimeout, timeout),
		bind("spark.worker.driverTerminateTimeout", &w.DriverTerminateTimeout,
			durationRange(time.Millisecond, 1, math.MaxInt64, timeout.allowed)),
		bind("spark.raftmaster.driver.masterTimeout", &w.DriverMasterTimeout,
			durationRange(time.Second, 0, 24*time.Hour, "a duration from 0 to 24h")),
		bind("spark.worker.cleanup.enabled", &w.Cleanup.Enabled, boolean),
		bind("spark.worker.cleanup.interval", &w.Cleanup.Interval, wholeSeconds),
		bind("spark.worker.cleanup.appDataTtl", &w.Cleanup.AppDataTTL, wholeSeconds),
		bind("spark.decommission.enabled", &w.DecommissionEnabled, boolean),
		bind("spark.worker.decommission.signal", &w.DecommissionSignal, signalName),
		bind("spark.worker.resourcesFile", &w.ResourcesFile, text),
		bind(keyShuffleService, &w.Shuffle.Enabled, boolean),
		bind("spark.shuffle.service.port", &w.Shuffle.Port, fixedPort),

		bind("spark.executor.logs.rolling.strategy", &w.Rolling.Strategy, rollingStrategy),
		bind(keyRollingInterval, &w.Rolling.Interval, rollingInterval),
		bind(keyRollingSize, &w.Rolling.MaxBytes, byteSize),
		bind("spark.executor.logs.rolling.maxRetainedFiles", &w.Rolling.MaxRetainedFiles, anyInt),
		bind("spark.executor.logs.rolling.enableCompression", &w.Rolling.Compress, boolean),
		bind("spark.port.maxRetries", &w.PortMaxRetries, portCount),
		bind(keyMessageSize, &w.MessageMaxBytes, messageSize),

		bind("spark.worker.ui.retainedExecutors", &w.RetainedExecutors, nonNegative),
		bind("spark.worker.ui.retainedDrivers", &w.RetainedDrivers, nonNegative),
		bind("spark.worker.ui.compressedLogFileLengthCacheSize", &w.UI.CompressedLogLengths, nonNegative),
	}, commonSettings(&w.UI.CommonUI, &w.LogJSON)...)
}

// workerNoEffect maps properties that look as if they configured a worker to the reason given in the warning.
var workerNoEffect = map[string]string{
	keyHSTS:               noHSTS,
	"spark.worker.cores":  "use --cores or SPARK_WORKER_CORES",
	"spark.worker.memory": "use --memory or SPARK_WORKER_MEMORY",
	"spark.worker.dir":    "use --work-dir or SPARK_WORKER_DIR",
	"spark.worker.port":   "use --port or SPARK_WORKER_PORT",

	"spark.storage.cleanupFilesAfterExecutorExit": "a killed executor's files are removed when its application ends",
}

// uriHost matches the host names that java.net.URI accepts. Executors parse the worker's address with it.
var uriHost = regexp.MustCompile(`(?i)^(([a-z\d]([a-z\d-]*[a-z\d])?\.)+[a-z]|[a-z\d])([a-z\d-]*[a-z\d])?\.?$`)

const maxWorkerIDPattern = 500

var (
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
