package worker

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/security/redact"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/cluster/worker/runner"
	"raftmaster/transport/spark/sparkmsg"
)

// Network sends the Core's messages. Its methods do not block, and callbacks run on the Core's goroutine.
type Network interface {
	// Send queues a one-way message. Messages to one address stay in order, including those from Ask.
	Send(to sparkmsg.Address, endpoint string, msg sparkmsg.Message)
	// Ask queues a request and passes its response or error to done.
	Ask(to sparkmsg.Address, endpoint string, msg sparkmsg.Message, timeout time.Duration,
		done func(sparkmsg.Message, error))
	// Receipt queues a CheckExistence request to a master. delivered is true if every message since the previous Ask or
	// Receipt has reached that process.
	Receipt(to sparkmsg.Address, timeout time.Duration, done func(delivered bool))
}

// Conn is the connection on which a message arrived.
type Conn interface {
	// ID is unique among all connections.
	ID() uint64
	// RemoteHost returns the IP address that the connection comes from, and RemoteAddr adds the port.
	RemoteHost() string
	RemoteAddr() string
	// Dialed reports whether the worker opened the connection.
	Dialed() bool
	// Attach makes Network map addr to this connection, unless the connection has an address already.
	Attach(addr sparkmsg.Address)
	// PeerAddress returns the address that Network maps to this connection, if there is one yet.
	PeerAddress() (sparkmsg.Address, bool)
	// SetTrusted raises the frame size limit that applies to unknown peers.
	SetTrusted()
	// Push sends a one-way message on this connection, attached or not.
	Push(endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message)
}

// ExecutorEnd is the outcome of an executor.
type ExecutorEnd struct {
	State      sparkmsg.ExecutorState // KILLED, FAILED or EXITED
	Message    string
	ExitStatus *int32
}

// DriverEnd is the outcome of a driver, after any restarts.
type DriverEnd struct {
	State sparkmsg.DriverState // FINISHED, KILLED, FAILED or ERROR
	Error string               // the cause, for ERROR
}

// Process is a launched executor or driver.
type Process interface {
	// Kill aborts the start, or sends SIGTERM and then SIGKILL to the process. It does not block and may be
	// called repeatedly.
	Kill()
}

// Processes starts processes and manages their files. Its methods do not block, and callbacks run on the Core's
// goroutine. started is called each time a process starts, which may be never or, for a supervised driver, many times.
// ended is called last and exactly once.
type Processes interface {
	// StartExecutor fills in the paths of l.
	StartExecutor(l launcher.ExecutorSpec, started func(pid int), ended func(ExecutorEnd)) Process
	StartDriver(l *sparkmsg.LaunchDriver, started func(pid int), ended func(DriverEnd)) Process
	// SaveExits replaces the exits that the next worker at this address gets as CoreConfig.SavedExits.
	SaveExits(exits []runner.DriverExit)
	// ForgetApplication removes the local directories of an application without executors.
	ForgetApplication(appID string)
	// CleanWorkDir removes old, unused directories from the work directory.
	CleanWorkDir()
}

// Deps are the dependencies of a Core.
type Deps struct {
	Now       func() time.Time
	Network   Network
	Processes Processes
	// Exit is called at most once, when the worker cannot continue. It must not block.
	Exit func(error)
	Log  hclog.Logger
}

// CoreConfig configures a Core. Fields are required unless noted.
type CoreConfig struct {
	ID              string
	Self            sparkmsg.Address // address of the RPC port
	Cores, MemoryMB int32
	WebUIURL        string
	Resources       []sparkmsg.ResourceInformation // optional
	Masters         []sparkmsg.Address
	WireVersion     sparkmsg.WireVersion // of the installed Spark release
	// SavedExits are the exits that earlier workers at this address have left to report (optional).
	SavedExits []runner.DriverExit
	// Heartbeat is a quarter of spark.worker.timeout.
	Heartbeat time.Duration
	// RetryShort is the delay between the first ShortTries registration attempts, and RetryLong the delay between later
	// ones. The worker exits after MaxTries (B-023).
	RetryShort, RetryLong time.Duration
	ShortTries, MaxTries  int
	// AskTimeout is spark.rpc.askTimeout.
	AskTimeout time.Duration
	// ReportTries is spark.worker.executorStateSync.maxAttempts. After this many failures to report an executor's
	// state, the worker logs an error but keeps trying.
	ReportTries int
	// ReconnectDelay is how long a worker with executors or drivers waits for MasterChanged after losing its master,
	// before it registers again. Registering with a Spark master that is still recovering would get the executors
	// killed. If 0, the worker registers immediately.
	ReconnectDelay time.Duration
	// DriverMasterTimeout is spark.raftmaster.driver.masterTimeout: how long a supervised driver may run without a
	// leader's confirmation. If 0, there is no limit.
	DriverMasterTimeout time.Duration
	// PreferConfiguredMaster is spark.worker.preferConfiguredMasterAddress (optional).
	PreferConfiguredMaster bool
	// DecommissionEnabled is spark.decommission.enabled (optional).
	DecommissionEnabled bool
	// RetainedExecutors and RetainedDrivers limit the history of finished processes.
	RetainedExecutors, RetainedDrivers int
	// Redactor hides secrets in the web UI and in reports to the master (optional).
	Redactor *redact.Redactor
	// CleanupInterval is spark.worker.cleanup.interval; 0 disables cleanup.
	CleanupInterval time.Duration
	// AppDataTTL is spark.worker.cleanup.appDataTtl. With cleanup enabled, an application that has had no executors for
	// this long is treated as finished.
	AppDataTTL time.Duration
}
