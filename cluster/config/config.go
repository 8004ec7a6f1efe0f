package config

import (
	"net"
	"regexp"
	"time"

	"raftmaster/cluster/security/redact"
	"raftmaster/fsm"
	"raftmaster/transport/spark/rest"
)

// The defaults and limits that are needed outside the declaration of their setting.
const (
	DefaultPort      = 7077
	DefaultWebUIPort = 8080
	DefaultLogLevel  = "info"
	// DefaultRESTBodyBytes is both the default and the maximum size of a REST request. The Raft log accepts
	// descriptions of at most 512 KiB, so Spark's 100m would only let clients waste memory.
	DefaultRESTBodyBytes = rest.DefaultBodyBytes
	// DefaultRedactionRegex matches the names whose values are hidden (spark.redaction.regex).
	DefaultRedactionRegex = redact.DefaultNames
	// MaxMessageBytes is the limit of the message decoder, and the default of spark.rpc.message.maxSize.
	MaxMessageBytes = 16 << 20
)

// Config is the configuration of one master. The zero value is not usable: use Load or start from Default.
type Config struct {
	// Host is the bind address of the cluster port.
	Host string
	// Port is the cluster port, shared by Spark's RPC and the connections between masters.
	Port int
	// AdvertiseHost is the host by which workers, applications and the other masters reach this one.
	AdvertiseHost string
	// Cluster lists all masters in the order given. It contains this master exactly once.
	Cluster []Address

	// WebUIHost is the bind address of the web UI.
	WebUIHost string
	// WebUIPort is the first port tried for the web UI; 0 selects a free one.
	WebUIPort int
	// PublicHost is the host name shown in web URLs (SPARK_PUBLIC_DNS, else AdvertiseHost).
	PublicHost string
	// RESTEnabled, RESTHost and RESTPort configure the listener of the REST submission gateway.
	RESTEnabled bool
	RESTHost    string
	RESTPort    int
	// REST holds the gateway's other settings.
	REST REST
	// PortMaxRetries is the number of higher ports that the web UI and the gateway try if theirs is in use. It is 0
	// if KeepsPorts is true.
	PortMaxRetries int

	// DataDir holds the Raft log, the snapshots and the identity of this node.
	DataDir string
	// DataDirIsDefault is set if neither --data-dir nor Spark's recovery directory has selected DataDir.
	DataDirIsDefault bool
	// DataDirHome is the value of HOME if that has selected DataDir, and otherwise empty.
	DataDirHome string
	// DataRoots are where a master that would start empty looks for its state.
	DataRoots DataRoots
	// Ephemeral marks a lone master that, like Spark's without a recovery mode, keeps no state between runs. Its
	// DataDir is empty, and the caller may move its Port.
	Ephemeral bool
	// Listener, if not nil, is the cluster port, which the caller has already bound.
	Listener net.Listener
	// FailoverTimeout sets Raft's heartbeat timeout, its election timeout and the leader's lease.
	FailoverTimeout time.Duration
	// LogLevel is one of trace, debug, info, warn, error; LogJSON selects one JSON object per line.
	LogLevel string
	LogJSON  bool
	// AdminTokenFile names the file of admin API tokens; see ParseTokens. If it is empty, only clients on this
	// machine may make changes.
	AdminTokenFile string
	// WebReads is ReadsOpen, ReadsClosed, or "" to follow the form of the token file; see ReadsNeedToken.
	WebReads string
	// ClusterTLS protects the connections between masters. WebTLS and RESTTLS enable HTTPS.
	ClusterTLS      ClusterTLS
	WebTLS, RESTTLS TLSFiles
	// PeerCA names a PEM file with further CAs for the HTTPS pages of workers and applications.
	PeerCA string
	// Security holds Spark's security settings.
	Security SparkSecurity

	Snapshots Snapshots

	// EnableDrills enables POST /v1/drill/KIND. DrillsInProcess means that the master shares its process, so a drill
	// must stop or pause only the master.
	EnableDrills    bool
	DrillsInProcess bool

	// Forward makes a standby pass registrations, submissions and kills on to the leader.
	Forward bool
	// AwaitRestore keeps a new cluster in STANDBY until a snapshot has been restored.
	AwaitRestore bool
	// AutoReplace lets the leader replace a voter that has returned without its data.
	AutoReplace bool

	Deploy Deploy
	UI     UI
	// MessageMaxBytes bounds one RPC message from a registered peer. It is at most MaxMessageBytes.
	MessageMaxBytes int

	// Properties holds all spark.* properties from -D options and the file, without the secrets of Security. It may
	// contain other secrets.
	Properties map[string]string
	// PropertiesFile is the file that was read, if any.
	PropertiesFile string
	sources        map[string]source // by flag, variable or property; see recordSources

	// Warnings describes settings that were ignored or adjusted, for the caller to log.
	Warnings []string
}

// Deploy holds the settings for scheduling and for the life cycle of workers, applications and drivers.
type Deploy struct {
	// WorkerTimeout is the time from a worker's first missing heartbeat until it is DEAD (spark.worker.timeout).
	WorkerTimeout time.Duration
	// RecoveryTimeout is how long a new leader waits for a peer to respond (spark.deploy.recoveryTimeout).
	RecoveryTimeout time.Duration
	// AppTimeout is how long an application may be unreachable before it is FAILED (spark.raftmaster.app.timeout).
	AppTimeout time.Duration
	// ReleaseTimeout is how long a job waits while all workers have other Spark releases; 0 means no limit
	// (spark.raftmaster.release.timeout).
	ReleaseTimeout time.Duration
	// DeadWorkerPersistence keeps DEAD workers listed for n+1 worker timeouts (spark.dead.worker.persistence).
	DeadWorkerPersistence int
	// RetainedApplications and RetainedDrivers bound the number of finished ones that are kept.
	RetainedApplications int
	RetainedDrivers      int
	// MaxExecutorRetries is the number of consecutive executor failures that fail an application with no running
	// executor. A negative value means no limit.
	MaxExecutorRetries int
	// SpreadOutApps spreads the executors of an application over as many workers as possible.
	SpreadOutApps bool
	// SpreadOutDrivers does the same for drivers.
	SpreadOutDrivers bool
	// WorkerSelectionPolicy orders usable workers (spark.deploy.workerSelectionPolicy).
	WorkerSelectionPolicy fsm.SelectionPolicy
	// DefaultCores is the core limit of an application that sets none.
	DefaultCores int
	// MaxDrivers caps the drivers running at once.
	MaxDrivers int
	// AppIDPattern and DriverIDPattern format IDs from a time and a number (spark.deploy.appIdPattern,
	// spark.deploy.driverIdPattern).
	AppIDPattern, DriverIDPattern string
	// AppNumberModulo, if not 0, wraps the number in an application's ID (spark.deploy.appNumberModulo).
	AppNumberModulo int
	// UseAppNameAsAppID and UseDriverIDAsAppName are spark.master.useAppNameAsAppId.enabled and
	// spark.master.useDriverIdAsAppName.enabled.
	UseAppNameAsAppID, UseDriverIDAsAppName bool
	// RelaunchDelay delays the relaunch of a supervised driver whose worker was lost
	// (spark.raftmaster.driver.relaunchDelay).
	RelaunchDelay time.Duration
	// MaxStateBytes is the memory budget for workers, applications, executors and drivers (fsm.BudgetSetting).
	MaxStateBytes int
	// Sharing turns on fair sharing in a new cluster.
	Sharing bool
	// DecommissionEnabled is spark.decommission.enabled.
	DecommissionEnabled bool
}

// REST holds the settings of the REST submission gateway other than its address.
type REST struct {
	// MaxBodyBytes bounds one request body, from 1 to DefaultRESTBodyBytes (spark.master.rest.maxRequestBodySize).
	MaxBodyBytes int64
	// AllowedAppResources is spark.master.rest.allowedAppResourcePatterns. It applies to the cluster port too; see
	// AllowsResource.
	AllowedAppResources []*regexp.Regexp
	// PlaceholderEnv lists the master's environment variables that a submission may reference as {{NAME}}
	// (spark.raftmaster.rest.placeholderEnv).
	PlaceholderEnv []string
	// OpenStatus serves the status route without a credential (spark.raftmaster.rest.openStatus).
	OpenStatus bool
	// SparkVersion is sent as serverSparkVersion in responses (spark.raftmaster.rest.sparkVersion).
	SparkVersion string
}

// CommonUI holds the settings that the web UIs of masters and workers share.
type CommonUI struct {
	// ReverseProxy and ReverseProxyURL are spark.ui.reverseProxy and spark.ui.reverseProxyUrl.
	ReverseProxy    bool
	ReverseProxyURL string
	// ProxyBase is the path or URL of the pages at a proxy in front (spark.ui.proxyBase), and ProxyRedirectURI what
	// precedes that path in redirects (spark.ui.proxyRedirectUri).
	ProxyBase, ProxyRedirectURI string
	// AllowFramingFrom names a site that may frame the pages (spark.ui.allowFramingFrom).
	AllowFramingFrom string
	// XXSSProtection is sent as X-XSS-Protection (spark.ui.xXssProtection).
	XXSSProtection string
	// StrictTransportSecurity, unless empty, is sent as that header over HTTPS (spark.ui.strictTransportSecurity).
	StrictTransportSecurity string
	// ContentSecurityPolicy sends a Content-Security-Policy with every page.
	ContentSecurityPolicy bool
	// MetricsPaths maps the paths of Spark's metrics servlets, without a trailing slash, to built-in routes.
	MetricsPaths map[string]string
	// RedactionRegex matches the properties, variables and options whose values are hidden (spark.redaction.regex). An
	// empty expression hides all.
	RedactionRegex string
	// StringRedactionRegex, unless empty, matches text that is hidden anywhere (spark.redaction.string.regex).
	StringRedactionRegex string
}

// Snapshots configures scheduled snapshots.
type Snapshots struct {
	Dir      string        // where to save them; empty disables them
	Interval time.Duration // the time between snapshots
	Keep     int           // the maximum number of files
	MaxAge   time.Duration // the maximum age of a file; 0 means no limit
}

// UI holds the settings of a master's web UI.
type UI struct {
	CommonUI
	// Title replaces the page title when set (spark.master.ui.title).
	Title string
	// KillEnabled allows kill buttons (spark.ui.killEnabled).
	KillEnabled bool
	// HistoryServerURL is linked from finished applications (spark.master.ui.historyServerUrl).
	HistoryServerURL string
	// DecommissionAllow controls decommissioning over HTTP: LOCAL, DENY or ALLOW
	// (spark.master.ui.decommission.allow.mode).
	DecommissionAllow string
	// VisibleEnvVarPrefixes selects the environment variables that are shown, by default none
	// (spark.master.ui.visibleEnvVarPrefixes).
	VisibleEnvVarPrefixes []string
}

// Default returns the default settings. The caller must add the hosts, the cluster list and the data directory.
func Default() Config {
	var c Config
	applyDefaults(c.allSettings())
	c.Deploy.RecoveryTimeout = c.Deploy.WorkerTimeout
	return c
}

// Advertise returns this master's entry in Cluster.
func (c Config) Advertise() Address { return Address{Host: c.AdvertiseHost, Port: c.Port} }

// MasterURL returns spark://host:port of this master, the form that workers and applications compare.
func (c Config) MasterURL() string { return SparkURL(c.Advertise()) }

// ClusterURL returns the URL of all masters, spark://a:7077,b:7077,c:7077.
func (c Config) ClusterURL() string { return SparkURL(c.Cluster...) }

// BindAddress returns the host:port that the cluster port listens on.
func (c Config) BindAddress() string { return Address{Host: c.Host, Port: c.Port}.String() }
