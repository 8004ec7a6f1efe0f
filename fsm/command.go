package fsm

// Meta is embedded in every command. It carries the leader's time, because Apply has no clock, and a request id that
// lets the leader match results to proposals.
type Meta struct {
	NowMillis int64 // Unix milliseconds at the leader
	// Stamp is yyyyMMddHHmmss in the leader's time zone, as in Spark's ids (B-200). RegisterApplication and
	// SubmitDriver require it. A relaunched driver inherits its predecessor's stamp if it is missing.
	Stamp     string
	RequestID string
}

// Header returns m. Embedding Meta thereby implements Command.
func (m Meta) Header() Meta { return m }

// Command is an entry of the replicated log. All implementations are structs of this package and are passed by value.
// The documentation of each names the type of its Result.Value.
type Command interface {
	Header() Meta
}

// RegisterWorker adds a worker, or updates one that registers again (B-012..B-016, G-05). Value: RegisterWorkerResult.
type RegisterWorker struct {
	Meta
	ID, Host        string
	Port            int
	Address         Address // where the worker receives RPCs
	Cores, MemoryMB int
	WebUIURL        string
	Resources       []Resource
	WireVersions    WireVersionSet
	// ReplaceHolder, if set, is the id of a worker that occupies Address, is known to be gone, and may be replaced.
	ReplaceHolder string
	// Source is the IP address that the request came from; see Budget.
	Source string `codec:",omitempty"`
}

// ReasonCode classifies why the leader removed a worker or an application. Programs test the code; the Reason text
// beside it is for people.
type ReasonCode uint8

// Reason codes.
const (
	ReasonOther        ReasonCode = iota // for example, an operator's or the application's own request
	ReasonDisconnected                   // the peer's process is known to have exited
	ReasonTimeout                        // the peer did not respond in time and may still be running
	ReasonStopped                        // the worker has exited after an orderly stop
)

// RemoveWorker marks a worker DEAD and ends everything that ran on it (B-060). Value: bool, false if the worker was not
// live.
type RemoveWorker struct {
	Meta
	ID, Reason string
	Code       ReasonCode
	// SilentMillis becomes Worker.SilentMillis.
	SilentMillis int64
}

// MarkUndialable sets Worker.Undialable. Value: bool, false if the worker is unknown.
type MarkUndialable struct {
	Meta
	WorkerID string
}

// ReapWorkers deletes the listed workers that are DEAD (B-035). Value: int, the number deleted.
type ReapWorkers struct {
	Meta
	IDs []string
}

// RegisterApplication adds an application (B-101, B-102). Value: RegisterApplicationResult.
type RegisterApplication struct {
	Meta
	Name, User, UIURL    string
	Driver               Address
	MaxCores             *int // spark.cores.max
	DefaultCores         int  // spark.deploy.defaultCores of the leader, UnlimitedCores if unset
	DefaultProfile       Profile
	InitialExecutorLimit *int
	Payload              []byte // at most MaxPayloadBytes
	WireVersions         WireVersionSet
	// KeepID marks a request that arrived on the same connection as the previous one and is therefore a retry.
	KeepID bool
	// HolderUnseen means that the application at Driver has not responded to this leader. If it is replaced, it ends as
	// UNKNOWN instead of FAILED.
	HolderUnseen bool `codec:",omitempty"`
	// IDPattern is spark.deploy.appIdPattern ("" means DefaultAppIDPattern), NumberModulo is
	// spark.deploy.appNumberModulo (0 means none) and NameAsID is spark.master.useAppNameAsAppId.enabled. The resulting
	// id always differs from that of every known application.
	IDPattern    string `codec:",omitempty"`
	NumberModulo int    `codec:",omitempty"`
	NameAsID     bool   `codec:",omitempty"`
	// Submitter is the user who submitted the application, if that is not User. In cluster deploy mode, User is the
	// worker's system user.
	Submitter string `codec:",omitempty"`
	// NeverReclaim keeps fair sharing from parking the application's executors.
	NeverReclaim bool `codec:",omitempty"`
	// Source is the IP address that the request came from; see Budget.
	Source string `codec:",omitempty"`
}

// FinishApplication finishes an application (B-113). State must be final. Value: bool, false if no unfinished
// application has the id.
type FinishApplication struct {
	Meta
	AppID  string
	State  AppState
	Reason string
	Code   ReasonCode
}

// ConfirmApplication records that the driver has used its application id, which proves that it received the
// registration response. Value: bool, false if the application is unknown or finished.
type ConfirmApplication struct {
	Meta
	AppID string
}

// Placement is the planner's decision to start one executor.
type Placement struct {
	AppID           string
	ProfileID       int
	WorkerID        string
	Cores, MemoryMB int
	Resources       []Resource
}

// PlaceExecutors commits the executors of a plan. Each placement is validated and either applied or dropped. Value:
// PlaceResult.
type PlaceExecutors struct {
	Meta
	Placements []Placement
}

// ExecutorChanged is a worker's report of an executor's state (B-122..B-127). Value: ExecutorChangedResult.
type ExecutorChanged struct {
	Meta
	AppID      string
	ExecID     int
	WorkerID   string // the reporting worker; ignored unless it runs the executor
	State      ExecutorState
	Message    *string
	ExitStatus *int
	// WorkerStopping means that the worker is shutting down, so a failure is not charged to the application.
	WorkerStopping bool `codec:",omitempty"`
	// WorkerFault means that Message describes a fault of the machine. The failure is then charged to the worker.
	WorkerFault bool `codec:",omitempty"`
}

// SetTargets sets the requested number of executors for some profiles (B-131, B-132). Value: bool, false if the
// application is unknown or finished.
type SetTargets struct {
	Meta
	AppID   string
	Targets []ProfileTarget
	// DropIdleProfiles deletes profiles, other than the default one, that have no executors and a target of zero. A
	// driver lists every profile it has ever created in each request and would otherwise reach MaxProfiles.
	DropIdleProfiles bool `codec:",omitempty"`
}

// KillExecutors kills executors at the application's request (B-130). Value: KillResult.
type KillExecutors struct {
	Meta
	AppID string
	IDs   []int
}

// ReportedExecutor is one executor in a worker's report.
type ReportedExecutor struct {
	AppID           string
	ExecID          int
	ProfileID       int
	Cores, MemoryMB int
	State           ExecutorState
	Resources       []Resource
}

// ReconcileWorker reconciles a worker's report of its executors and drivers with the state. The leader computes
// Missing: the executors assigned to the worker before the report was requested but absent from it. The command is
// idempotent. Value: ReconcileResult.
type ReconcileWorker struct {
	Meta
	WorkerID string
	Reported []ReportedExecutor
	Missing  []ExecutorKey
	// ReportedDrivers are the driver ids in the report.
	ReportedDrivers []string `codec:",omitempty"`
	// UnstartedDrivers are assigned to the worker, but proven never to have started. They are queued again unless their
	// launch has a receipt.
	UnstartedDrivers []string `codec:",omitempty"`
	// NoReport means that the worker sent no report and the leader is withdrawing undelivered launches. A DEAD worker
	// is then not revived.
	NoReport bool `codec:",omitempty"`
}

// DecommissionWorkers marks live workers DECOMMISSIONED (B-066). With Notify, the workers are sent a message too.
// Value: DecommissionResult.
type DecommissionWorkers struct {
	Meta
	IDs    []string
	Notify bool
}

// LaunchReceipts records that a worker has received these launches. Value: int, the number newly marked as delivered.
type LaunchReceipts struct {
	Meta
	WorkerID  string
	Executors []ExecutorKey
	Drivers   []string `codec:",omitempty"`
}

// CheckDigest makes every replica report its digest at this index. Value: DigestReport.
type CheckDigest struct {
	Meta
}

// ExcludeWorker fails an executor whose worker cannot run the application, without counting the failure, and stops
// further placements of the application on that worker. It has no effect if the executor is no longer LAUNCHING there.
// A negative ExecID only adds the exclusion. The exclusions of one application are bounded by MaxEntityBytes. Value:
// bool, whether the worker is now excluded.
type ExcludeWorker struct {
	Meta
	AppID    string
	ExecID   int
	WorkerID string
	Reason   string
}

// SetRelease records the Spark release of a worker, an application or an unfinished driver; exactly one id must be set.
// WireVersions 0 keeps the stored value. Value: bool, false if the target is unknown or finished.
type SetRelease struct {
	Meta
	WorkerID, AppID string
	DriverID        string `codec:",omitempty"`
	Release         string // "4.3.0"
	WireVersions    WireVersionSet
}

// LeaderElected is the first command of a leader's term. Value: nil.
type LeaderElected struct {
	Meta
	NodeID, Reason string
	Settings       Settings
	// LeaderlessMillis is how long the cluster had no leader, or 0 if that is unknown.
	LeaderlessMillis int64
	// Sharing applies only if this is the cluster's first election, and no restore has brought a setting.
	Sharing Sharing `codec:",omitempty"`
}

// ClearCompleted deletes all completed applications and drivers (B-142). Value: int, the number deleted.
type ClearCompleted struct {
	Meta
}
