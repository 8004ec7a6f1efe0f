package fsm

// WorkerRef identifies a worker as the recipient of a message.
type WorkerRef struct {
	ID           string
	Address      Address
	WireVersions WireVersionSet
	Release      string
}

// DriverRef identifies an application's driver as the recipient of a message.
type DriverRef struct {
	AppID        string
	Address      Address
	WireVersions WireVersionSet
	Release      string
}

// Effect is a message that the leader must send because of a committed command; followers discard it. It carries all
// the data needed to send it, since the state may have changed by then. The effects of one command must be sent in
// order. Slices in an effect belong to the state and are read-only.
type Effect interface{ isEffect() }

// LaunchExecutor asks a worker to start an executor. It must never be sent twice.
type LaunchExecutor struct {
	Worker          WorkerRef
	AppID           string
	ExecID          int
	ProfileID       int
	Cores, MemoryMB int
	Resources       []Resource
	Payload         []byte // the application's description
}

// ExecutorAdded notifies a driver that an executor was placed (B-121).
type ExecutorAdded struct {
	Driver          DriverRef
	ExecID          int
	WorkerID        string
	HostPort        string
	Cores, MemoryMB int
}

// ExecutorUpdated notifies a driver of an executor's state (B-122).
type ExecutorUpdated struct {
	Driver     DriverRef
	ExecID     int
	State      ExecutorState
	Message    *string
	ExitStatus *int
	WorkerHost *string
}

// KillExecutor asks a worker to kill an executor (B-126). It is safe to repeat.
type KillExecutor struct {
	Worker WorkerRef
	AppID  string
	ExecID int
}

// WorkerRemoved notifies the drivers of all unfinished applications that a worker was removed (B-060).
type WorkerRemoved struct {
	WorkerID, Host, Message string
	Drivers                 []DriverRef
}

// ApplicationRemoved notifies a driver that its application was failed or killed (B-113).
type ApplicationRemoved struct {
	Driver DriverRef
	State  AppState
}

// ApplicationFinished notifies the workers that may have to clean up that an application has finished (B-113); see
// View.WorkersToNotify.
type ApplicationFinished struct {
	AppID   string
	Workers []WorkerRef
}

// DecommissionWorker notifies a worker that it is decommissioned (B-065).
type DecommissionWorker struct {
	Worker WorkerRef
}

// LaunchDriver asks a worker to start a driver (B-140). It must be sent at most once and only under a valid lease: the
// message names no master, so a worker cannot reject a stale one (S19).
type LaunchDriver struct {
	Worker          WorkerRef
	DriverID        string
	Cores, MemoryMB int
	Supervise       bool
	Resources       []Resource
	Payload         []byte // the driver's description
}

// KillDriver asks a worker to kill a driver (B-135). It is safe to repeat.
type KillDriver struct {
	Worker   WorkerRef
	DriverID string
}

func (LaunchDriver) isEffect()        {}
func (KillDriver) isEffect()          {}
func (LaunchExecutor) isEffect()      {}
func (ExecutorAdded) isEffect()       {}
func (ExecutorUpdated) isEffect()     {}
func (KillExecutor) isEffect()        {}
func (WorkerRemoved) isEffect()       {}
func (ApplicationRemoved) isEffect()  {}
func (ApplicationFinished) isEffect() {}
func (DecommissionWorker) isEffect()  {}
