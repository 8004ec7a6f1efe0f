package fsm

// DriverState is the state of a driver of cluster deploy mode; the numbers are the ordinals of Spark's
// DriverState.scala (B-133).
type DriverState uint8

// Driver states.
const (
	DriverStateSubmitted   DriverState = 0 // waiting for a worker
	DriverStateRunning     DriverState = 1 // assigned to a worker, even before it has started (B-140)
	DriverStateFinished    DriverState = 2
	DriverStateRelaunching DriverState = 3 // final for this id; a successor takes over (B-138)
	DriverStateUnknown     DriverState = 4 // not running and never started again; a late report may give the outcome
	DriverStateKilled      DriverState = 5
	DriverStateFailed      DriverState = 6
	DriverStateError       DriverState = 7
)

// String returns Spark's name.
func (s DriverState) String() string {
	return enumName(s, "SUBMITTED", "RUNNING", "FINISHED", "RELAUNCHING", "UNKNOWN", "KILLED", "FAILED", "ERROR")
}

// GoString is like String, so that a failed test does not print a number.
func (s DriverState) GoString() string { return s.String() }

// Valid reports whether s is one of Spark's states.
func (s DriverState) Valid() bool { return s <= DriverStateError }

// Finished reports whether the driver will never run again under its id.
func (s DriverState) Finished() bool {
	return s == DriverStateRelaunching || s == DriverStateUnknown || s.reportable()
}

// reportable reports whether s is a final state that a worker may report (B-137).
func (s DriverState) reportable() bool {
	switch s {
	case DriverStateFinished, DriverStateKilled, DriverStateFailed, DriverStateError:
		return true
	case DriverStateSubmitted, DriverStateRunning, DriverStateRelaunching, DriverStateUnknown:
	}
	return false
}

// Driver is a waiting, running or completed driver of cluster deploy mode. It is immutable. Memory is in MiB; times are
// Unix milliseconds, or 0 if unset.
type Driver struct {
	ID string `codec:",omitempty"`
	// Number is the value of the replicated counter at submission. It defines the queue order (S17).
	Number            uint64      `codec:",omitempty"`
	State             DriverState `codec:",omitempty"`
	SubmittedAtMillis int64       `codec:",omitempty"`
	SubmitStamp       string      `codec:",omitempty"`
	// IDPattern is kept for the ids of successors; "" means DefaultDriverIDPattern.
	IDPattern       string           `codec:",omitempty"`
	Cores, MemoryMB int              `codec:",omitempty"`
	Supervise       bool             `codec:",omitempty"`
	ResourceReqs    []ResourceAmount `codec:",omitempty"` // sorted by name
	Name, User      string           `codec:",omitempty"` // see SubmitDriver
	MainClass       string           `codec:",omitempty"`
	JarURL          string           `codec:",omitempty"`
	Client          string           `codec:",omitempty"` // see SubmitDriver
	WireVersions    WireVersionSet   `codec:",omitempty"` // of the submitting client
	Release         string           `codec:",omitempty"`
	// Payload is the driver's description, opaque to this package. It is nil once the driver has ended.
	Payload []byte `codec:"-"`
	// PayloadSum is the SHA-256 of Payload and represents it in the digest. It is kept after the driver has ended, so
	// that a repeated submission can be told from a new one.
	PayloadSum []byte `codec:",omitempty"`
	// The worker fields are set when the driver is placed and kept after it ends (B-141).
	WorkerID       string     `codec:",omitempty"`
	WorkerHost     string     `codec:",omitempty"`
	WorkerPort     int        `codec:",omitempty"`
	WorkerWebUIURL string     `codec:",omitempty"`
	Resources      []Resource `codec:",omitempty"` // assigned addresses

	LaunchedAtMillis int64 `codec:",omitempty"`
	EndedAtMillis    int64 `codec:",omitempty"`
	// Delivered means that the worker is known to have received the launch.
	Delivered bool `codec:",omitempty"`
	// FinishedBefore is the worker's LastDriver at the time of the launch. A worker forgets finished drivers oldest
	// first, so one that still lists FinishedBefore cannot have forgotten this driver.
	FinishedBefore string `codec:",omitempty"`
	// KillRequested lets any leader repeat the kill until the worker reports the driver's end (G-36), and stays set
	// afterwards. Such a driver is never relaunched.
	KillRequested bool `codec:",omitempty"`
	// Restarts counts how often the worker is known to have restarted the process of a supervised driver, and
	// RestartCause explains the last time. RestartsLogOffset is the byte of its stderr up to which they were counted.
	Restarts          int    `codec:",omitempty"`
	RestartCause      string `codec:",omitempty"`
	RestartsLogOffset int64  `codec:",omitempty"`
	// RestartEventMillis is the time of the last event about a restart.
	RestartEventMillis int64 `codec:",omitempty"`
	// Exception is the error that the worker reported or the driver logged. Its first line can stand alone, as can that
	// of RestartCause. EndReason is set if the master ended the driver ("worker lost: ...").
	Exception string `codec:",omitempty"`
	EndReason string `codec:",omitempty"`
	// Predecessor and Successor link the chain of relaunches (S10). A driver's successor is retained at least as long
	// as the driver; its predecessor may have been deleted.
	Predecessor string `codec:",omitempty"`
	// Origin is the first id of the chain, which is the one the submitter knows. It is empty for the first driver.
	Origin    string `codec:",omitempty"`
	Successor string `codec:",omitempty"`
	// Attempt counts earlier relaunches; QuickRuns counts the consecutive ones shorter than driverQuickRunMillis.
	Attempt   int `codec:",omitempty"`
	QuickRuns int `codec:",omitempty"`
	// Faults counts the consecutive earlier attempts that did not start because of a fault of their worker.
	Faults int `codec:",omitempty"`
	// NotBeforeMillis is the earliest time of placement, after a relaunch delay or back-off.
	NotBeforeMillis int64 `codec:",omitempty"`
	// CompletedSeq orders completed drivers. It is 0 for an unfinished one.
	CompletedSeq uint64 `codec:",omitempty"`
	// Source is the IP address that submitted the driver, and is charged for it (Budget).
	Source string `codec:",omitempty"`

	sum digestSum
}

// WorkerHostPort returns host:port of the worker that runs or ran the driver, or "".
func (d *Driver) WorkerHostPort() string {
	if d.WorkerID == "" {
		return ""
	}
	return Address{Host: d.WorkerHost, Port: d.WorkerPort}.String()
}

// running reports whether the driver is assigned to a worker.
func (d *Driver) running() bool { return d.State == DriverStateRunning }
