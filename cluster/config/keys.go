package config

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"raftmaster/fsm"
	"raftmaster/transport/spark/units"
)

// Options of a master.
var (
	optHost          = option{"", "SPARK_MASTER_HOST"}
	optPort          = option{"", "SPARK_MASTER_PORT"}
	optAdvertiseHost = option{"spark.raftmaster.advertiseHost", "RAFTMASTER_ADVERTISE_HOST"}
	optWebUIPort     = option{"spark.master.ui.port", "SPARK_MASTER_WEBUI_PORT"}
	optForward       = option{"spark.raftmaster.forward", "RAFTMASTER_FORWARD"}
	optRESTPort      = option{"spark.master.rest.port", ""}
	optDataDir       = option{"spark.raftmaster.data.dir", "RAFTMASTER_DATA_DIR"}
	optTokenFile     = option{"spark.raftmaster.admin.tokenFile", "RAFTMASTER_TOKEN_FILE"}
	optAwaitRestore  = option{"spark.raftmaster.awaitRestore", "RAFTMASTER_AWAIT_RESTORE"}
	optSnapshotDir   = option{"spark.raftmaster.snapshot.dir", "RAFTMASTER_SNAPSHOT_DIR"}
)

const (
	keyRecoveryMode    = "spark.deploy.recoveryMode"
	keyRecoveryDir     = "spark.deploy.recoveryDirectory"
	keyHSTS            = "spark.ui.strictTransportSecurity"
	keyRecoveryTimeout = "spark.deploy.recoveryTimeout"
	keyRESTBodySize    = "spark.master.rest.maxRequestBodySize"
)

// settings binds the properties of a master to c. If two set the same field, the later one wins. Values that can also
// come from a flag have their range checked by Validate. The masters compare every setting that is not marked local.
func (c *Config) settings() []setting {
	d, ui := &c.Deploy, &c.UI
	anyDuration := durationRange(time.Second, 0, math.MaxInt64, "a duration such as 1h")
	return slices.Concat([]setting{
		bind("spark.worker.timeout", &d.WorkerTimeout, wholeSeconds),
		bind(keyRecoveryTimeout, &d.RecoveryTimeout, timeout),
		bind("spark.raftmaster.app.timeout", &d.AppTimeout, timeout),
		bind("spark.raftmaster.failover.timeout", &c.FailoverTimeout,
			durationRange(time.Millisecond, 0, math.MaxInt64, "a duration such as 500ms")),
		bind("spark.dead.worker.persistence", &d.DeadWorkerPersistence, nonNegative),
		bind("spark.deploy.retainedApplications", &d.RetainedApplications, nonNegative),
		bind("spark.deploy.retainedDrivers", &d.RetainedDrivers, nonNegative),
		bind("spark.deploy.maxExecutorRetries", &d.MaxExecutorRetries, anyInt),
		bind("spark.deploy.defaultCores", &d.DefaultCores, positive),
		bind("spark.deploy.maxDrivers", &d.MaxDrivers, positive),
		bind("spark.deploy.spreadOut", &d.SpreadOutApps, boolean).local(), // compared under its new name
		bind("spark.deploy.spreadOutApps", &d.SpreadOutApps, boolean),
		bind("spark.deploy.spreadOutDrivers", &d.SpreadOutDrivers, boolean),
		bind("spark.deploy.workerSelectionPolicy", &d.WorkerSelectionPolicy, selectionPolicy),
		bind("spark.deploy.appIdPattern", &d.AppIDPattern, idPattern),
		bind("spark.deploy.driverIdPattern", &d.DriverIDPattern, idPattern),
		bind("spark.deploy.appNumberModulo", &d.AppNumberModulo,
			intRange(1000, math.MaxInt32, "an integer of at least 1000")), // internal/config/Deploy.scala
		bind("spark.master.useAppNameAsAppId.enabled", &d.UseAppNameAsAppID, boolean),
		bind("spark.master.useDriverIdAsAppName.enabled", &d.UseDriverIDAsAppName, boolean),
		bind("spark.raftmaster.driver.relaunchDelay", &d.RelaunchDelay,
			durationRange(time.Second, 0, fsm.MaxRelaunchDelayMillis*time.Millisecond, "a duration from 0 to 24h")),
		bind(fsm.BudgetSetting, &d.MaxStateBytes, stateSize),
		bind("spark.decommission.enabled", &d.DecommissionEnabled, boolean),

		bind("spark.master.rest.enabled", &c.RESTEnabled, boolean).local(),
		bind("spark.master.rest.host", &c.RESTHost, text).local(),
		bind(keyRESTBodySize, &c.REST.MaxBodyBytes, byteSize),
		bind("spark.master.rest.allowedAppResourcePatterns", &c.REST.AllowedAppResources, regexpList),
		bind("spark.raftmaster.rest.placeholderEnv", &c.REST.PlaceholderEnv, list),
		bind("spark.raftmaster.rest.sparkVersion", &c.REST.SparkVersion, textWhere("a Spark version", isWord)).local(),
		bind("spark.port.maxRetries", &c.PortMaxRetries, portCount).local(),
		bind(keyMessageSize, &c.MessageMaxBytes, messageSize),

		bind("spark.master.ui.title", &ui.Title, text).local(),
		bind("spark.master.ui.historyServerUrl", &ui.HistoryServerURL, text).local(),
		bind("spark.master.ui.decommission.allow.mode", &ui.DecommissionAllow, oneOf("LOCAL", "DENY", "ALLOW")),
		bind("spark.master.ui.visibleEnvVarPrefixes", &ui.VisibleEnvVarPrefixes, list).local(),
		bind("spark.ui.killEnabled", &ui.KillEnabled, boolean),
	}, commonSettings(&ui.CommonUI, &c.LogJSON), []setting{
		bind("spark.raftmaster.snapshot.interval", &c.Snapshots.Interval, anyDuration).local(),
		bind("spark.raftmaster.snapshot.keep", &c.Snapshots.Keep, positive).local(),
		bind("spark.raftmaster.snapshot.maxAge", &c.Snapshots.MaxAge, anyDuration).local(),
	})
}

// commonSettings binds the properties of the web UI and the log that masters and workers share.
func commonSettings(ui *CommonUI, logJSON *bool) []setting {
	return []setting{
		bind("spark.ui.reverseProxy", &ui.ReverseProxy, boolean).local(),
		bind("spark.ui.reverseProxyUrl", &ui.ReverseProxyURL, text).local(),
		bind("spark.ui.xXssProtection", &ui.XXSSProtection, text).local(),
		bind("spark.ui.allowFramingFrom", &ui.AllowFramingFrom, text).local(),
		bind("spark.ui.contentSecurityPolicy.enabled", &ui.ContentSecurityPolicy, boolean).local(),
		bind(keyRedaction, &ui.RedactionRegex, text).local(),
		bind(keyStringRedaction, &ui.StringRedactionRegex, text).local(),
		bind("spark.log.structuredLogging.enabled", logJSON, boolean).local(),
		bind("spark.raftmaster.log.json", logJSON, boolean).local(),
	}
}

// masterKeys lists every property that a master reads.
func masterKeys() []string {
	keys := keysOf(new(Config).settings(),
		optCluster, optLogLevel, optAdvertiseHost, optWebUIPort, optRESTPort, optDataDir, optTokenFile, optSnapshotDir,
		optAwaitRestore, optForward)
	for _, s := range SecuritySettings {
		keys = append(keys, s.Property)
	}
	return append(append(keys, keyRecoveryMode, keyRecoveryDir), securityKeys()...)
}

const noHSTS = "set the header in a proxy"

// noEffect maps properties of Spark's master that have no effect here to the reason given in the warning.
var noEffect = map[string]string{
	keyHSTS:                                    noHSTS,
	"spark.deploy.recoveryMode.factory":        "the state is always replicated by Raft",
	"spark.deploy.recoveryCompressionCodec":    "the state is kept in the data directory",
	"spark.deploy.recoverySerializationFilter": "the state is kept in the data directory",
	"spark.deploy.zookeeper.url":               "--cluster replaces ZooKeeper",
	"spark.deploy.zookeeper.dir":               "--cluster replaces ZooKeeper",
	"spark.master.rest.maxThreads":             "there is no JVM",
	"spark.master.rest.virtualThread.enabled":  "there is no JVM",
}

var (
	selectionPolicy = format[fsm.SelectionPolicy]{
		"one of CORES_FREE_ASC, CORES_FREE_DESC, MEMORY_FREE_ASC, MEMORY_FREE_DESC, WORKER_ID",
		func(v string) (fsm.SelectionPolicy, bool) { return fsm.ParseSelectionPolicy(strings.ToUpper(v)) },
	}
	// stateSize has a minimum that leaves room for the largest description.
	stateSize = format[int]{"a size of at least 8m, such as 1g", func(v string) (int, bool) {
		n, ok := units.Bytes(v)
		return int(n), ok && n >= 8<<20
	}}
	idPattern = textWhere("a pattern with %s for the time and %d for the number, without spaces or slashes",
		func(v string) bool { return v != "" && fsm.CheckIDPattern(v) == nil })
	// regexpList rejects an invalid expression, because ignoring it could leave an allow list empty and so allow all.
	regexpList = format[[]*regexp.Regexp]{"comma-separated RE2 expressions", func(v string) ([]*regexp.Regexp, bool) {
		var out []*regexp.Regexp
		for _, expr := range splitList(v, ",") {
			re, err := regexp.Compile(expr)
			if err != nil {
				return nil, false
			}
			out = append(out, re)
		}
		return out, true
	}}
)

// isWord reports whether v is not empty and has no spaces or control characters.
func isWord(v string) bool {
	return v != "" && !strings.ContainsFunc(v, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) })
}
