package config

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"raftmaster/fsm"
	"raftmaster/transport/spark/units"
)

// Properties that are also named outside their declaration, or that are read without one.
const (
	keyRecoveryMode    = "spark.deploy.recoveryMode"
	keyRecoveryDir     = "spark.deploy.recoveryDirectory"
	keyAppTimeout      = "spark.raftmaster.app.timeout"
	keyRecoveryTimeout = "spark.deploy.recoveryTimeout"
	keyRESTHost        = "spark.master.rest.host"
	keyRESTBodySize    = "spark.master.rest.maxRequestBodySize"
)

// settings declares the settings of a master other than those of SparkSecurity, in the order of the reference.
func (c *Config) settings() []setting {
	return slices.Concat(
		c.addressSettings(),
		c.operationSettings(),
		c.tlsSettings(),
		c.timeoutSettings(),
		c.Deploy.schedulingSettings(),
		c.restSettings(),
		[]setting{portRetriesSetting(&c.PortMaxRetries), messageSizeSetting(&c.MessageMaxBytes)},
		c.UI.settings(),
		logSettings(&c.LogLevel, &c.LogJSON),
		c.Snapshots.settings(),
	)
}

// allSettings adds the settings of SparkSecurity to those of settings.
func (c *Config) allSettings() []setting { return append(c.settings(), c.Security.settings()...) }

// masterKeys lists every property that a master reads.
func masterKeys() []string {
	return slices.Concat(keysOf(new(Config).settings()), securityKeys(), []string{keyRecoveryMode, keyRecoveryDir})
}

// addressSettings declares the hosts and ports. masterLoader.completeAddresses fills in the hosts that are not given.
func (c *Config) addressSettings() []setting {
	return []setting{{
		flag: "cluster", env: clusterNames.env, key: clusterNames.key,
		field: bindCluster(&c.Cluster), defDoc: "this master alone", local: true,
		help: "all masters: spark://HOST:PORT,HOST:PORT,...",
	}, {
		flag: "host", short: "h", env: "SPARK_MASTER_HOST", fallbackEnv: []string{envLocalHost, envLocalIP},
		field: bind(&c.Host, text), defDoc: "the local host",
		help: "host of the cluster and REST ports, but not of the web UI",
	}, {
		flag: "advertise-host", env: "RAFTMASTER_ADVERTISE_HOST", key: "spark.raftmaster.advertiseHost",
		field: bind(&c.AdvertiseHost, text), defDoc: "see below", local: true,
		help: "host that peers connect to (default: own --cluster entry, or --host)",
	}, {
		env: envPublicDNS, field: bind(&c.PublicHost, text),
	}, webUIHostSetting(&c.WebUIHost), {
		flag: "port", short: "p", env: "SPARK_MASTER_PORT",
		field: bind(&c.Port, portNumber), def: strconv.Itoa(DefaultPort), valid: isPort(&c.Port),
		help: "cluster port",
	}, {
		flag: "webui-port", env: "SPARK_MASTER_WEBUI_PORT", key: "spark.master.ui.port",
		field: bind(&c.WebUIPort, portNumber), def: strconv.Itoa(DefaultWebUIPort), valid: isPort(&c.WebUIPort),
		read: readMasterWebPort, local: true,
		help: "first web UI port to try",
	}, {
		flag: "forward", env: EnvForward, key: "spark.raftmaster.forward",
		field: bind(&c.Forward, boolean), def: "false",
		help: "as a standby, pass registrations, submissions and kills on to the leader",
	}, {
		flag: "rest-port", key: "spark.master.rest.port",
		field: bind(&c.RESTPort, portNumber), def: "6066", valid: isPort(&c.RESTPort), local: true,
		help: "first REST gateway port to try",
	}}
}

// readMasterWebPort lets the property override a flag that repeats the default. In Spark the property overrides any
// flag, because its scripts always pass one.
func readMasterWebPort(l *loader, s setting) error {
	property, ok := l.properties[s.key]
	if ok && l.Flags[s.flag] == s.def {
		delete(l.Flags, s.flag) // so that Config.Effective does not name it as the source
		return s.field.set(s.key, property)
	}
	if err := l.readFirst(s); err != nil {
		return err
	}
	if ok && property != fmt.Sprint(s.field.value()) {
		l.warn("%s has no effect: --%s or %s overrides it", s.key, s.flag, s.env)
	}
	return nil
}

const keyAdminTokenFile = "spark.raftmaster.admin.tokenFile"

// operationSettings declares the files of a master and its modes.
func (c *Config) operationSettings() []setting {
	return []setting{propertiesFileSetting(&c.PropertiesFile), {
		flag: "data-dir", env: "RAFTMASTER_DATA_DIR", key: "spark.raftmaster.data.dir",
		field: bind(&c.DataDir, text), defDoc: "see below", local: true,
		help: "Raft directory (default: in spark.deploy.recoveryDirectory or the state directory)",
	}, {
		flag: "token-file", env: EnvTokenFile, key: keyAdminTokenFile,
		field: bind(&c.AdminTokenFile, text), defDoc: "none", local: true, credential: true,
		help: "admin token, or lines NAME ROLE TOKEN (default: only local clients may make changes)",
	}, {
		flag: "web-reads", env: "RAFTMASTER_WEB_READS", key: "spark.raftmaster.web.reads",
		field: bind(&c.WebReads, oneOf(ReadsOpen, ReadsClosed)), defDoc: "see below", local: true,
		help: "open, or closed to require a token (default: closed if the tokens have names and roles)",
	}, {
		flag: "await-restore", env: "RAFTMASTER_AWAIT_RESTORE", key: "spark.raftmaster.awaitRestore",
		field: bind(&c.AwaitRestore, boolean), def: "false", local: true,
		help: "keep a new cluster in STANDBY until raftctl migrate or snapshot restore",
	}, {
		flag: "auto-replace", env: "RAFTMASTER_AUTO_REPLACE", key: "spark.raftmaster.autoReplace",
		field: bind(&c.AutoReplace, boolean), def: "false",
		help: "let the leader replace a master that returns empty, even if its disk is only not mounted",
	}, {
		flag: "snapshot-dir", env: "RAFTMASTER_SNAPSHOT_DIR", key: "spark.raftmaster.snapshot.dir",
		field: bind(&c.Snapshots.Dir, text), defDoc: "no scheduled snapshots", local: true,
		help: "save periodic snapshots here, ideally on another disk",
	}, {
		flag: "enable-drills", field: bind(&c.EnableDrills, boolean), // only a flag, so that a shared file cannot set it
		help: "allow raftctl drill to inject faults",
	}}
}

func (c *Config) timeoutSettings() []setting {
	const workerDoc = "A worker is DEAD this long after its first missing heartbeat. Give workers the same value."
	d := &c.Deploy
	return []setting{workerTimeoutSetting(&d.WorkerTimeout, workerDoc), {
		key: keyRecoveryTimeout, field: bind(&d.RecoveryTimeout, timeout), defDoc: "the worker timeout",
		valid: above0(&d.RecoveryTimeout),
		doc:   "How long a new leader waits for a worker that does not respond.",
	}, {
		key: keyAppTimeout, field: bind(&d.AppTimeout, timeout), def: "30min",
		valid: above0(&d.AppTimeout),
		doc: "An application is FAILED if its driver's machine is unreachable for this long. " +
			"Its executors are stopped earlier. A paused driver is kept. The default rises with the recovery timeout.",
	}, {
		key: "spark.raftmaster.release.timeout", field: bind(&d.ReleaseTimeout, anyDuration), def: "60s",
		doc: "A job fails if all workers have other Spark releases for this long. " +
			"0 keeps it waiting, for clusters that start the workers of a release on demand.",
	}, {
		flag: "failover-timeout", key: "spark.raftmaster.failover.timeout",
		field: bind(&c.FailoverTimeout, anyMillis), def: "500ms",
		// Below the minimum, scheduling delays on a busy machine look like a dead leader.
		valid: inRange(&c.FailoverTimeout, 50*time.Millisecond, time.Minute),
		help:  "Raft's heartbeat and election timeout",
		doc: "Raft's heartbeat and election timeout, from 50ms to 1m, in ms without a unit. " +
			"Keep it well above the longest CPU or disk stall.",
	}, {
		key: "spark.dead.worker.persistence", field: bind(&d.DeadWorkerPersistence, nonNegative), def: "15",
		doc: "DEAD workers stay listed for n+1 worker timeouts.",
	}}
}

// KeySharing is the property behind Deploy.Sharing.
const KeySharing = "spark.raftmaster.sharing"

func (d *Deploy) schedulingSettings() []setting {
	apps := retainedSetting("spark.deploy.retainedApplications", &d.RetainedApplications, "200", "applications")
	drivers := retainedSetting("spark.deploy.retainedDrivers", &d.RetainedDrivers, "200", "drivers")
	return []setting{apps, drivers, {
		key: "spark.deploy.maxExecutorRetries", field: bind(&d.MaxExecutorRetries, anyInt), def: "10",
		doc: "Consecutive executor failures that fail an application with no running executor. Negative disables it.",
	}, {
		key: "spark.deploy.defaultCores", field: bind(&d.DefaultCores, positive), def: unlimited,
		valid: above0(&d.DefaultCores),
		doc:   "Default of an application's `spark.cores.max`.",
	}, {
		key: "spark.deploy.maxDrivers", field: bind(&d.MaxDrivers, positive), def: unlimited,
		doc: "Drivers that may run at once.",
	}, {
		key: "spark.deploy.spreadOut", field: bind(&d.SpreadOutApps, boolean), local: true, // compared as the next
		doc: "Old name of the next.",
	}, {
		key: "spark.deploy.spreadOutApps", field: bind(&d.SpreadOutApps, boolean), def: "true",
		doc: "Spread executors across workers.",
	}, {
		key: "spark.deploy.spreadOutDrivers", field: bind(&d.SpreadOutDrivers, boolean), def: "true",
		doc: "Spread drivers across workers.",
	}, {
		key: "spark.deploy.workerSelectionPolicy", field: bind(&d.WorkerSelectionPolicy, selectionPolicy),
		def: "CORES_FREE_DESC",
		doc: "Order in which workers are used.",
	}, {
		// It is not compared, because the replicated setting decides, whichever master leads.
		key: KeySharing, field: bind(&d.Sharing, boolean), def: "false", local: true,
		doc: "Start a new cluster with [fair sharing](../operations/sharing.md) on, without evictions. " +
			"Afterwards, only `raftctl sharing` and the console change it.",
	}, {
		key: "spark.deploy.appIdPattern", field: bind(&d.AppIDPattern, idPattern), def: fsm.DefaultAppIDPattern,
		doc: "Format of application IDs.",
	}, {
		key: "spark.deploy.driverIdPattern", field: bind(&d.DriverIDPattern, idPattern),
		def: fsm.DefaultDriverIDPattern,
		doc: "Format of driver IDs.",
	}, {
		key: "spark.deploy.appNumberModulo", field: bind(&d.AppNumberModulo, appNumberModulo),
		doc: "Wraps the number in application IDs.",
	}, {
		key: "spark.master.useAppNameAsAppId.enabled", field: bind(&d.UseAppNameAsAppID, boolean), def: "false",
		doc: "Use an application's name as its ID, unless it is taken.",
	}, {
		key: "spark.master.useDriverIdAsAppName.enabled", field: bind(&d.UseDriverIDAsAppName, boolean), def: "false",
		doc: "Use a driver's ID as its application's name.",
	}, {
		key: "spark.raftmaster.driver.relaunchDelay", field: bind(&d.RelaunchDelay, relaunchDelay), def: "0",
		doc: "Delay before relaunching a supervised driver whose worker was lost, " +
			"which gives an unreachable copy time to exit.",
	}, {
		key: fsm.BudgetSetting, field: bind(&d.MaxStateBytes, stateSize),
		def: fmt.Sprintf("%dm", fsm.DefaultMaxStateBytes>>20),
		doc: "Memory budget for workers, applications, executors, drivers and their history. " +
			"One address may use up to half of the budget that other addresses are not using.",
	}, decommissionSetting(&d.DecommissionEnabled, "Allow decommissioning workers over HTTP.")}
}

func (c *Config) restSettings() []setting {
	r := &c.REST
	return []setting{{
		key: "spark.master.rest.enabled", field: bind(&c.RESTEnabled, boolean), def: "true", local: true,
		doc: "Serve the REST submission gateway.",
	}, {
		key: keyRESTHost, field: bind(&c.RESTHost, text), defDoc: "the host", local: true,
		doc: "Bind address of the gateway.",
	}, {
		key: keyRESTBodySize, field: bind(&r.MaxBodyBytes, byteSize), def: fmt.Sprintf("%dm", DefaultRESTBodyBytes>>20),
		doc: "Largest request; capped at 4 MiB.",
	}, {
		key: "spark.master.rest.allowedAppResourcePatterns", field: bind(&r.AllowedAppResources, regexpList),
		doc: "If set, a driver's jar must match one expression in full, with `..` resolved, over REST and RPC. " +
			"It prevents mistakes and is no security boundary: Java options can run any command.",
	}, {
		key: "spark.raftmaster.rest.placeholderEnv", field: bind(&r.PlaceholderEnv, list),
		doc: "Comma-separated environment variables of the master that a submission may reference as `{{NAME}}`. " +
			"Spark 4 exposes all of them.",
	}, {
		key: "spark.raftmaster.rest.openStatus", field: bind(&r.OpenStatus, boolean), def: "false",
		doc: "Serve the status of drivers without a credential, for Airflow. All other routes stay protected.",
	}, {
		key: "spark.raftmaster.rest.sparkVersion", field: bind(&r.SparkVersion, sparkVersion), def: "4.3.0",
		local: true,
		doc:   "`serverSparkVersion` in responses.",
	}}
}

func (ui *UI) settings() []setting {
	return append([]setting{{
		key: "spark.master.ui.title", field: bind(&ui.Title, text), local: true,
		doc: "Page title.",
	}, {
		key: "spark.master.ui.historyServerUrl", field: bind(&ui.HistoryServerURL, text), local: true,
		doc: "Linked from finished applications.",
	}, {
		key:   "spark.master.ui.decommission.allow.mode",
		field: bind(&ui.DecommissionAllow, oneOf("LOCAL", "DENY", "ALLOW")), def: "LOCAL",
		doc: "Clients that may call `POST /workers/kill/`.",
	}, {
		key: "spark.master.ui.visibleEnvVarPrefixes", field: bind(&ui.VisibleEnvVarPrefixes, list), local: true,
		doc: "Comma-separated prefixes of the environment variables shown.",
	}, {
		key: "spark.ui.killEnabled", field: bind(&ui.KillEnabled, boolean), def: "true",
		doc: "Show kill links.",
	}}, ui.CommonUI.settings()...)
}

func (s *Snapshots) settings() []setting {
	const day = 24 * time.Hour
	return []setting{{
		flag: "snapshot-interval", key: "spark.raftmaster.snapshot.interval",
		field: bind(&s.Interval, anyDuration), def: "1h", valid: inRange(&s.Interval, 10*time.Second, 7*day),
		local: true,
		help:  "time between snapshots",
		doc:   "From 10s to 168h.",
	}, {
		flag: "snapshot-keep", key: "spark.raftmaster.snapshot.keep",
		field: bind(&s.Keep, positive), def: "48", valid: inRange(&s.Keep, 1, 10_000), local: true,
		help: "snapshots to keep",
		doc:  "Snapshot files to keep, up to 10000.",
	}, {
		flag: "snapshot-max-age", key: "spark.raftmaster.snapshot.maxAge",
		field: bind(&s.MaxAge, anyDuration), def: "0", valid: inRange(&s.MaxAge, 0, 3650*day), local: true,
		help: "delete older snapshots (default: no limit)",
		doc:  "Older snapshot files are removed, except the newest. 0 disables it.",
	}}
}

// noEffect maps properties of Spark's master that have no effect here to the reason given in the warning.
var noEffect = map[string]string{
	"spark.deploy.recoveryMode.factory":        "the state is always replicated by Raft",
	"spark.deploy.recoveryCompressionCodec":    "the state is kept in the data directory",
	"spark.deploy.recoverySerializationFilter": "the state is kept in the data directory",
	"spark.deploy.zookeeper.url":               "--cluster replaces ZooKeeper",
	"spark.deploy.zookeeper.dir":               "--cluster replaces ZooKeeper",
	"spark.master.rest.maxThreads":             "there is no JVM",
	"spark.master.rest.virtualThread.enabled":  "there is no JVM",
}

var (
	anyDuration   = durationRange(time.Second, 0, math.MaxInt64, "a duration such as 1h")
	anyMillis     = durationRange(time.Millisecond, 0, math.MaxInt64, "a duration such as 500ms")
	relaunchDelay = durationRange(time.Second, 0, fsm.MaxRelaunchDelayMillis*time.Millisecond,
		"a duration from 0 to 24h")
	// The minimum of appNumberModulo is from internal/config/Deploy.scala.
	appNumberModulo = intRange(1000, math.MaxInt32, "an integer of at least 1000")
	sparkVersion    = textWhere("a Spark version", isWord)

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
