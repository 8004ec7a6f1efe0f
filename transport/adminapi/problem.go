package adminapi

// Values of Problem.Kind, in the order of Status.Attention.
const (
	ProblemNoUsableWorker    = "no_usable_worker"   // no worker is ALIVE and undrained
	ProblemDeadWorkers       = "dead_workers"       // workers are DEAD
	ProblemFaultyWorkers     = "faulty_workers"     // workers cannot start processes, for example with a full disk
	ProblemUndialableWorkers = "undialable_workers" // the leader cannot open connections to running workers
	ProblemStuckApps         = "stuck_apps"         // applications wait, and waiting will not help
	ProblemFailingApps       = "failing_apps"       // the executors of applications keep exiting
	ProblemSilentApps        = "silent_apps"        // the drivers of applications do not respond to the leader
	ProblemWaitingApps       = "waiting_apps"       // applications have had no executor for some seconds
	ProblemWaitingDrivers    = "waiting_drivers"    // drivers have had no worker for some seconds, or fit none
	ProblemFailedApps        = "failed_apps"        // applications failed in the last hour
	ProblemFailedDrivers     = "failed_drivers"     // drivers failed, or killed without a request, in the last hour
)

// Problem counts the workers, applications or drivers that need attention for the same kind of reason, and describes
// one of them: the first in the queue, or the last that ended.
type Problem struct {
	// Kind is a stable code.
	Kind string `json:"kind"`
	// Count is 0 for no_usable_worker, which describes no object.
	Count int    `json:"count"`
	ID    string `json:"id"`
	// Name is that of an application, or the Worker.HostName of a worker.
	Name string `json:"name"`
	// EndMillis is when it died or failed, or 0 if it is active.
	EndMillis int64 `json:"end_millis"`
	// Reason explains why the object needs attention, with secrets redacted. It may be empty.
	Reason string `json:"reason"`
}
