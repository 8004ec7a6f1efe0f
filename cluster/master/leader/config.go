package leader

import (
	"time"

	"raftmaster/cluster/security/redact"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// Config holds the operator's settings.
type Config struct {
	// NodeID is this master's Raft ID.
	NodeID string
	// Self is this master's advertised address.
	Self sparkmsg.Address
	// WebUIURL is the URL of this master's web UI, which is sent to workers and drivers.
	WebUIURL string
	// Masters lists all masters in --cluster order. They are added to spark.master of submitted drivers.
	Masters []sparkmsg.Address
	// Ephemeral is set if this master keeps no state between runs.
	Ephemeral bool
	// Redactor keeps secrets out of the replicated state (ADR 0041). It may be nil.
	Redactor *redact.Redactor
	// MaxMessageDelay is how long a previous leader's messages may still arrive. Only tests change the default.
	MaxMessageDelay time.Duration

	// WorkerTimeout is spark.worker.timeout.
	WorkerTimeout time.Duration
	// RecoveryTimeout is spark.deploy.recoveryTimeout. The default is WorkerTimeout.
	RecoveryTimeout time.Duration
	// AppTimeout is spark.raftmaster.app.timeout: how long the machine of an application's driver may be unreachable.
	AppTimeout time.Duration
	// ReleaseTimeout is spark.raftmaster.release.timeout: how long a job waits while all workers have other Spark
	// releases; 0 means no limit.
	ReleaseTimeout time.Duration
	// DeadWorkerPersistence is spark.dead.worker.persistence, in multiples of WorkerTimeout.
	DeadWorkerPersistence int
	// RelaunchDelay is spark.raftmaster.driver.relaunchDelay: how long a supervised driver waits for its relaunch after
	// its worker is lost. The unreachable copy may still be running meanwhile.
	RelaunchDelay time.Duration
	// DecommissionEnabled is spark.decommission.enabled. If it is false, only a worker can decommission itself.
	DecommissionEnabled bool

	// AllowJar, if not nil, reports whether a driver may be submitted with the given jar URL.
	AllowJar func(url string) bool

	// DefaultCores is spark.deploy.defaultCores; 0 means no limit.
	DefaultCores int
	// MaxDrivers is spark.deploy.maxDrivers, the number of drivers that may run at once; 0 means no limit.
	MaxDrivers int
	// SpreadOutApps is spark.deploy.spreadOutApps.
	SpreadOutApps bool
	// SpreadOutDrivers is spark.deploy.spreadOutDrivers.
	SpreadOutDrivers bool
	// Policy is spark.deploy.workerSelectionPolicy.
	Policy fsm.SelectionPolicy
	// Settings are replicated when this master is elected.
	Settings fsm.Settings
	// Sharing is spark.raftmaster.sharing. It applies only if this master is the cluster's first leader.
	Sharing fsm.Sharing

	// DriverIDPattern and AppIDPattern are spark.deploy.driverIdPattern and appIdPattern; "" means Spark's default.
	DriverIDPattern, AppIDPattern string
	// AppNumberModulo is spark.deploy.appNumberModulo; 0 means none.
	AppNumberModulo int
	// UseAppNameAsAppID is spark.master.useAppNameAsAppId.enabled.
	UseAppNameAsAppID bool
	// UseDriverIDAsAppName is spark.master.useDriverIdAsAppName.enabled.
	UseDriverIDAsAppName bool
	// Location is the time zone of the timestamp in generated IDs. The default is the local zone.
	Location *time.Location
}

// defaultMaxMessageDelay is the time after which unacknowledged data closes a TCP connection, plus a margin.
const defaultMaxMessageDelay = 36 * time.Second

func (c Config) withDefaults() Config {
	if c.MaxMessageDelay == 0 {
		c.MaxMessageDelay = defaultMaxMessageDelay
	}
	if c.RecoveryTimeout == 0 {
		c.RecoveryTimeout = c.WorkerTimeout
	}
	if c.DefaultCores == 0 {
		c.DefaultCores = fsm.UnlimitedCores
	}
	if c.Location == nil {
		c.Location = time.Local
	}
	c.Settings.DriverRelaunchDelayMillis = c.RelaunchDelay.Milliseconds()
	return c
}

// masterURL returns the URL in launch and kill messages. A worker ignores those messages unless the URL matches the
// address in selfRef character for character (B-047, B-048).
func (c Config) masterURL() string { return sparkScheme + c.Self.String() }

func (c Config) selfRef() sparkmsg.EndpointRef {
	return sparkmsg.EndpointRef{Name: endpointMaster, Address: new(c.Self)}
}

// heartbeatInterval is that of a worker with the same spark.worker.timeout (B-033).
func (c Config) heartbeatInterval() time.Duration { return c.WorkerTimeout / 4 }

// offlineTimeout is the silence after which a driver is offline. Its application then only awaits its return: it has no
// share, and counts neither for a takeover nor for isolation.
func (c Config) offlineTimeout() time.Duration {
	return min(max(2*time.Minute, c.RecoveryTimeout), c.AppTimeout)
}

// pingInterval leaves a short AppTimeout room for several pings.
func (c Config) pingInterval() time.Duration { return min(pingInterval, c.AppTimeout/8) }

// isolationMemory is how long a master reports that it was isolated. That is longer than all other masters need to
// lead in turn and find the same.
func (c Config) isolationMemory() time.Duration { return 10 * max(c.WorkerTimeout, c.offlineTimeout()) }

// deadRetention is how long a DEAD worker stays in the state. Spark adds one timeout to the configured number.
func (c Config) deadRetention() time.Duration {
	return time.Duration(c.DeadWorkerPersistence+1) * c.WorkerTimeout
}

// PlanParams returns the parameters of a planning pass that come from the settings.
func (c *Config) PlanParams() fsm.PlanParams {
	return fsm.PlanParams{
		SpreadOutApps:      c.SpreadOutApps,
		SpreadOutDrivers:   c.SpreadOutDrivers,
		Policy:             c.Policy,
		MaxDrivers:         c.MaxDrivers,
		FailingWorkersLast: true,
	}
}
