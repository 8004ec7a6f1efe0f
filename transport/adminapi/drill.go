package adminapi

// Values of DrillFaultRequest.Kind.
const (
	// DrillExit kills the process like SIGKILL, and DrillRestart stops it gracefully. A supervisor must restart it.
	DrillExit    = "exit"
	DrillRestart = "restart"
	// DrillPause suspends the process for a time, like SIGSTOP and SIGCONT.
	DrillPause = "pause"
	// DrillPartition drops all traffic to and from other masters without closing connections.
	DrillPartition = "partition"
	// DrillSlowDisk delays each sync of the log. DrillFullDisk makes each write fail with ENOSPC.
	DrillSlowDisk = "slow-disk"
	DrillFullDisk = "full-disk"
	// DrillEnd stops the active fault.
	DrillEnd = "end"
)

// Limits of locks and faults, in milliseconds.
const (
	// DrillMaxMillis limits the duration of a fault.
	DrillMaxMillis = 120_000
	// DrillMaxDelayMillis limits the delay of one sync.
	DrillMaxDelayMillis = 2_000
	// DrillMinLockMillis and DrillMaxLockMillis limit DrillLockRequest.TTLMillis.
	DrillMinLockMillis = 500
	DrillMaxLockMillis = 30_000
)

// DrillLockRequest is the body of POST /v1/drill/lock.
type DrillLockRequest struct {
	// Drill is an ID chosen by the caller. It also appears in events.
	Drill string `json:"drill"`
	// By names the user and host that run the drill.
	By string `json:"by"`
	// TTLMillis is how long the lock lasts without a renewal.
	TTLMillis int64 `json:"ttl_millis"`
}

// DrillReleaseRequest is the body of POST /v1/drill/release.
type DrillReleaseRequest struct {
	Drill string `json:"drill"`
}

// DrillFaultRequest is the body of POST /v1/drill/KIND.
type DrillFaultRequest struct {
	// Kind is the last part of the path.
	Kind string `json:"-"`
	// Drill is the ID under which the master was locked.
	Drill string `json:"drill"`
	// DurationMillis is how long the fault lasts, from 1 to DrillMaxMillis. It does not apply to exit and restart.
	DurationMillis int64 `json:"duration_millis"`
	// DelayMillis is the delay of one sync (slow-disk).
	DelayMillis int64 `json:"delay_millis"`
	// Peers lists the addresses or node IDs to partition from. Empty means all other masters.
	Peers []string `json:"peers"`
	// DryRun validates the request without making a change.
	DryRun bool `json:"dry_run"`
}

// DrillLock identifies the drill that holds a master.
type DrillLock struct {
	Drill string `json:"drill"`
	// By is as given in the request. Caller is the token name and remote address of that request.
	By            string `json:"by"`
	Caller        string `json:"caller"`
	ExpiresMillis int64  `json:"expires_millis"`
}

// Values of DrillFault.Ended.
const (
	DrillEndedDuration  = "duration"  // its duration elapsed
	DrillEndedRequested = "requested" // the drill stopped it
	DrillEndedAbandoned = "abandoned" // its lock was not renewed
	DrillEndedStopped   = "stopped"   // the master stopped
)

// DrillFault is an active or past fault. Its times are by the master's clock.
type DrillFault struct {
	Kind          string `json:"kind"`
	Drill         string `json:"drill"`
	By            string `json:"by"`
	StartedMillis int64  `json:"started_millis"`
	// ExpiresMillis is the scheduled end and EndedMillis the actual end; each is 0 if there is none.
	ExpiresMillis int64  `json:"expires_millis"`
	EndedMillis   int64  `json:"ended_millis"`
	Ended         string `json:"ended"`
	// Detail describes the injected fault.
	Detail string `json:"detail"`
}

// DrillStatus is the response of GET /v1/drill and of every POST under it.
type DrillStatus struct {
	Node      string `json:"node"`
	NodeID    string `json:"node_id"`
	BootID    string `json:"boot_id"`
	NowMillis int64  `json:"now_millis"`
	// Lock, Fault and Last are nil when there is none.
	Lock  *DrillLock  `json:"lock"`
	Fault *DrillFault `json:"fault"`
	Last  *DrillFault `json:"last"`
	// StartsInMillis is the delay before the fault starts, which lets this response reach the caller.
	StartsInMillis int64 `json:"starts_in_millis"`
	// ExitMethod and PauseMethod describe how this master implements those faults.
	ExitMethod  string `json:"exit_method"`
	PauseMethod string `json:"pause_method"`
	// CannotPause is the reason why this master refuses every pause. It is empty if a pause is possible.
	CannotPause string `json:"cannot_pause"`
	// Supervisor names the service manager that is expected to restart this master, if known. StartCommand is the
	// command to restart it by hand.
	Supervisor   string `json:"supervisor"`
	StartCommand string `json:"start_command"`
}

// DrillState is the body of GET /v1/drill/state: the replicated state after the entry StateIndex, without history.
type DrillState struct {
	Source
	StateIndex  uint64 `json:"state_index"`
	StateDigest string `json:"state_digest"`
	// NextApp and NextDriver are the ID counters. They never decrease.
	NextApp    uint64        `json:"next_app"`
	NextDriver uint64        `json:"next_driver"`
	Workers    []DrillWorker `json:"workers"`
	// Apps and Drivers are the unfinished ones, in queue order.
	Apps      []DrillApp      `json:"apps"`
	Drivers   []DrillDriver   `json:"drivers"`
	Executors []DrillExecutor `json:"executors"`
}

// DrillWorker is a live or DEAD worker.
type DrillWorker struct {
	ID             string `json:"id"`
	Address        string `json:"address"`
	State          string `json:"state"`
	Cores          int    `json:"cores"`
	CoresUsed      int    `json:"cores_used"`
	MemoryMB       int    `json:"memory_mb"`
	MemoryUsedMB   int    `json:"memory_used_mb"`
	Decommissioned bool   `json:"decommissioned"`
	Draining       bool   `json:"draining"`
}

// DrillApp is an unfinished application.
type DrillApp struct {
	ID string `json:"id"`
	// Number is the counter value in the ID, which is also the queue order.
	Number uint64 `json:"number"`
	Name   string `json:"name"`
	State  string `json:"state"`
	Driver string `json:"driver"`
	Cores  int    `json:"cores"`
	// MaxCores is the core limit, or Unlimited.
	MaxCores     int64         `json:"max_cores"`
	Executors    int           `json:"executors"`
	NextExecutor int           `json:"next_executor"`
	Targets      []DrillTarget `json:"targets"`
}

// DrillTarget is the requested number of executors of one resource profile, or Unlimited.
type DrillTarget struct {
	Profile int   `json:"profile"`
	Target  int64 `json:"target"`
}

// DrillDriver is an unfinished cluster-mode driver.
type DrillDriver struct {
	ID            string `json:"id"`
	Number        uint64 `json:"number"`
	State         string `json:"state"`
	WorkerID      string `json:"worker_id"`
	Cores         int    `json:"cores"`
	MemoryMB      int    `json:"memory_mb"`
	Supervise     bool   `json:"supervise"`
	KillRequested bool   `json:"kill_requested"`
}

// DrillExecutor is an executor that holds resources on a worker.
type DrillExecutor struct {
	AppID          string `json:"app_id"`
	ID             int    `json:"id"`
	WorkerID       string `json:"worker_id"`
	State          string `json:"state"`
	Cores          int    `json:"cores"`
	MemoryMB       int    `json:"memory_mb"`
	LaunchedMillis int64  `json:"launched_millis"`
}

// Values of DrillEntry.Cause, which names the originator of a command.
const (
	DrillCauseWorker   = "worker"      // a registration or report of a worker
	DrillCauseApp      = "application" // an application or its driver
	DrillCauseOperator = "operator"    // an operator or a submission client
	DrillCauseMaster   = "master"      // the leader's own decision
)

// Values of DrillEntry.Reason.
const (
	DrillReasonDisconnected   = "disconnected"    // a worker or application was removed because its process exited
	DrillReasonTimeout        = "timeout"         // a worker or application was removed because it did not respond
	DrillReasonExecutorFailed = "executor_failed" // a worker reported an executor as FAILED or EXITED
)

// DrillEntry summarizes one entry of the Raft log.
type DrillEntry struct {
	Index      uint64 `json:"index"`
	Term       uint64 `json:"term"`
	TimeMillis int64  `json:"time_millis"`
	// Command is the name of the command, Cause one of the DrillCause constants.
	Command string `json:"command"`
	Cause   string `json:"cause"`
	// Reason is one of the DrillReason constants, or empty. Programs match on it, never on Detail.
	Reason string `json:"reason,omitempty"`
	// Subjects are the IDs of the affected workers, applications, drivers and executors (as APP/ID).
	Subjects []string `json:"subjects"`
	Detail   string   `json:"detail"`
}

// DrillLog is the body of GET /v1/drill/log?after=INDEX: all commands with an index in (From, To].
type DrillLog struct {
	Source
	From    uint64       `json:"from"`
	To      uint64       `json:"to"`
	Entries []DrillEntry `json:"entries"`
}
