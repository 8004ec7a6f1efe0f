package fsm

// SubmitDriver queues a driver of cluster deploy mode (B-134). Its id is built from IDPattern, Meta.Stamp and a
// replicated counter. A driver that fits on no worker is accepted and waits. Value: SubmitDriverResult.
type SubmitDriver struct {
	Meta
	Cores, MemoryMB   int
	Supervise         bool
	ResourceReqs      []ResourceAmount
	MainClass, JarURL string         // JarURL is the script's URL for a Python program
	WireVersions      WireVersionSet // of the client; 0 if unknown
	Release           string         // of the client; "" if unknown
	Payload           []byte         // at most MaxPayloadBytes
	// Name is spark.app.name, else the script's file name or the main class. User is the submitter by its own account,
	// or "" if the description names none.
	Name, User string `codec:",omitempty"`
	// IDPattern is spark.deploy.driverIdPattern; "" means DefaultDriverIDPattern. See CheckIDPattern.
	IDPattern string
	// Client is the address of the submitting process, if it has one. The leader uses it to recognise retries.
	Client string `codec:",omitempty"`
	// Source is the IP address that the request came from; see Budget.
	Source string `codec:",omitempty"`
}

// RequestKillDriver kills a waiting driver, or asks the worker of a running one to kill it (B-135). Any id of a
// relaunch chain refers to the chain's latest driver, and the first id does so even after its entry is deleted (S10).
// Repeating the command sends the request to the worker again (G-36). Value: KillDriverResult.
type RequestKillDriver struct {
	Meta
	DriverID string
	// Failure, if set, is why the driver cannot run. A waiting driver then ends as ERROR, and the command is ignored
	// for one that has been placed meanwhile. It requires OvercommitVersion.
	Failure string `codec:",omitempty"`
}

// KillAllDrivers applies RequestKillDriver to every unfinished driver (B-136). Value: KillAllDriversResult.
type KillAllDrivers struct {
	Meta
}

// DriverChanged records that a driver no longer runs on its worker. It is ignored unless that worker runs the driver
// (S10), and it is idempotent. Value: DriverChangedResult. The states are:
//
//   - FINISHED, KILLED, FAILED or ERROR: the outcome (B-137). It also replaces UNKNOWN.
//   - RELAUNCHING: the worker has given up the driver, which is treated as if the worker were lost.
//   - UNKNOWN: the leader could not learn the outcome. Exception gives the reason.
type DriverChanged struct {
	Meta
	DriverID  string
	WorkerID  string // the reporting worker
	State     DriverState
	Exception string // may be empty
	// WorkerFault means that Exception describes a fault of the machine, which is charged to the worker. With
	// RELAUNCHING, the driver was not started, and gets a successor even if it is not supervised.
	WorkerFault bool `codec:",omitempty"`
}

// DriverRestarted records how often a worker has restarted a supervised driver. It is ignored unless that worker runs
// the driver and the count is higher than the recorded one. Value: nil.
type DriverRestarted struct {
	Meta
	DriverID, WorkerID string
	Restarts           int
	LogOffset          int64  // see Driver.RestartsLogOffset
	Cause              string // of the last failure; may be empty
}

// DriverPlacement is the planner's decision to start one driver. Apply assigns the first free addresses of custom
// resources (B-061), as the planner assumed.
type DriverPlacement struct {
	DriverID, WorkerID string
}

// PlaceDrivers commits the drivers of a plan and must precede the plan's PlaceExecutors (B-171). Each placement is
// validated and either applied or dropped. Value: PlaceDriversResult.
type PlaceDrivers struct {
	Meta
	Placements []DriverPlacement
}

// DrainHost starts or ends (On) the drain of a host, which need not have a worker. Its present and future workers
// receive no new executors or drivers; running ones continue. With IdleOnly, a host that runs anything is left
// unchanged. The command fails with ErrTooLarge beyond MaxDrainedHosts. Value: DrainResult.
type DrainHost struct {
	Meta
	Host     string // as in Worker.Address, in any case
	On       bool
	IdleOnly bool
}

// ClearExclusions removes a worker's exclusion for one application, or for all if AppID is empty. Value: int, the
// number removed.
type ClearExclusions struct {
	Meta
	WorkerID, AppID string
}
