package fsm

// Result is the outcome of applying a command. If Err is set, the command was rejected and changed nothing. The type of
// Value is given in each command's documentation.
type Result struct {
	Value   any
	Err     error
	Effects []Effect
	Events  []Event
}

// WorkerOutcome is the outcome of RegisterWorker.
type WorkerOutcome uint8

// Outcomes of RegisterWorker.
const (
	WorkerRegistered   WorkerOutcome = iota + 1 // a new worker
	WorkerDuplicate                             // the id is known and live; its details were updated
	WorkerRevived                               // the id was DEAD; it starts again without executors
	WorkerReplaced                              // the previous worker at its address was removed
	WorkerAddressInUse                          // rejected: another live worker has its address
)

// String returns the outcome in lower case.
func (o WorkerOutcome) String() string {
	return enumName(o, "", "registered", "duplicate", "revived", "replaced", "address-in-use")
}

// RegisterWorkerResult is the result of RegisterWorker. HolderID is set for WorkerReplaced and WorkerAddressInUse.
type RegisterWorkerResult struct {
	Outcome  WorkerOutcome
	HolderID string
}

// AppOutcome is the outcome of RegisterApplication.
type AppOutcome uint8

// Outcomes of RegisterApplication.
const (
	AppRegistered AppOutcome = iota + 1 // a new application
	AppRepeated                         // a retry by the same driver; it keeps its id
	AppReplaced                         // a new driver at an old driver's address; the old application has failed
)

// String returns the outcome in lower case.
func (o AppOutcome) String() string { return enumName(o, "", "registered", "repeated", "replaced") }

// RegisterApplicationResult is the result of RegisterApplication. OldAppID is set for AppReplaced.
type RegisterApplicationResult struct {
	AppID    string
	Outcome  AppOutcome
	OldAppID string
}

// PlacedExecutor is a placement that was applied.
type PlacedExecutor struct {
	Key      ExecutorKey
	WorkerID string
	// Index is the placement's position in the command.
	Index int
}

// DropReason is the reason why a placement was not applied.
type DropReason uint8

// Reasons for dropping a placement.
const (
	DropAppUnknown DropReason = iota + 1 // unknown or finished application
	DropProfileUnknown
	DropWorkerUnknown
	DropWorkerNotAlive
	DropExcluded
	DropCores     // not enough free cores on the worker
	DropMemory    // not enough free memory on the worker
	DropResources // wrong or occupied resource addresses
	DropMaxCores  // beyond the application's core limit
	DropTarget    // beyond the profile's target
	DropMalformed // does not match the profile
	DropDriverUnknown
	DropWorkerDraining
)

// String describes the reason.
func (r DropReason) String() string {
	return enumName(r, "", "application unknown", "profile unknown", "worker unknown", "worker not alive",
		"worker excluded", "no free cores", "no free memory", "no free resources", "above cores.max",
		"above target", "malformed",
		"driver unknown or not waiting", "worker draining")
}

// DroppedPlacement is a placement that was not applied.
type DroppedPlacement struct {
	Placement Placement
	Reason    DropReason
}

// PlaceResult is the result of PlaceExecutors. Both lists are in command order.
type PlaceResult struct {
	Placed  []PlacedExecutor
	Dropped []DroppedPlacement
}

// ExecutorChangedResult is the result of ExecutorChanged. Known is false if the reporting worker has no such executor
// (B-127). AppFailed means that the retry limit failed the application (B-124).
type ExecutorChangedResult struct {
	Known     bool
	AppFailed bool
}

// KillResult is the result of KillExecutors. Known reports whether the application is active; Unknown lists the
// executor ids that it does not have, in command order.
type KillResult struct {
	Known   bool
	Unknown []int
}

// ReconcileResult is the result of ReconcileWorker. Known is false, and nothing has changed, if the worker is unknown,
// or DEAD and cannot be revived. The lists are in command order.
type ReconcileResult struct {
	Known   bool
	Revived bool
	// Killed executors were reported but are not assigned to this worker.
	Killed []ExecutorKey
	// Ended executors were assigned but not reported.
	Ended []ExecutorKey
	// KilledDrivers and EndedDrivers are the same for drivers. An ended driver is now queued again, relaunched, or in a
	// final state.
	KilledDrivers, EndedDrivers []string
}

// DecommissionResult is the result of DecommissionWorkers. Matched counts the live workers among the ids, including
// those already decommissioned (B-065); Changed lists the newly decommissioned ones.
type DecommissionResult struct {
	Matched int
	Changed []string
}

// DigestReport is the result of CheckDigest.
type DigestReport struct {
	Index  uint64
	Digest Digest
}
