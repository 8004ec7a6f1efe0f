package adminapi

import "fmt"

// Limits are the codes for why an application, a resource profile or a driver is waiting.
const (
	LimitNone         = "none"         // the request is satisfied or about to be
	LimitEnded        = "ended"        // the application or driver has completed
	LimitTarget       = "target"       // the application has all the executors it requested
	LimitMaxCores     = "cores_max"    // spark.cores.max or spark.deploy.defaultCores is reached
	LimitTaskCPUs     = "task_cpus"    // every executor has fewer cores than spark.task.cpus
	LimitExiting      = "exiting"      // executors keep exiting with an error; see WhyWaiting.Exits
	LimitUnreached    = "unreached"    // an executor runs but has not reached the driver; see WhyWaiting.Unreached
	LimitBackOff      = "back_off"     // new executors are delayed after failures
	LimitPause        = "pause"        // the relaunch of a driver is delayed
	LimitMaxDrivers   = "drivers_max"  // spark.deploy.maxDrivers is reached
	LimitBudget       = "budget"       // the address of the application has used its quota of the memory budget
	LimitNoWorker     = "no_worker"    // no worker is ALIVE
	LimitDecommission = "decommission" // workers are decommissioned
	LimitSilent       = "silent"       // the application's driver does not respond to the leader
	LimitDrain        = "drain"        // workers are drained
	LimitWorkerFault  = "worker_fault" // workers cannot start processes; see Worker.Note
	LimitReconcile    = "reconcile"    // the leader cannot use the workers yet; see Worker.Note
	LimitRelease      = "release"      // workers run another Spark release or wire version
	LimitIncompatible = "incompatible" // workers are excluded after failed launches
	LimitTooLarge     = "too_large"    // the request fits no worker, even an idle one
	LimitDrivers      = "drivers_hold" // cluster-mode drivers leave too little on every worker
	LimitCores        = "cores"        // no single worker has enough free cores
	LimitMemory       = "memory"       // no single worker has enough free memory
	LimitResources    = "resources"    // no single worker has enough free custom resources
	LimitQueue        = "queue"        // a worker has room, but others get it first
	LimitShare        = "share"        // the application holds its share, and nothing is left to lend
	LimitGrace        = "grace"        // it waits for the end of a grace period
)

// Values of Wait.Attention.
const (
	AttentionWaiting = "waiting" // it has had nothing for some seconds, but resources can come free
	AttentionStuck   = "stuck"   // waiting will not help
	AttentionFailing = "failing" // its executors keep exiting, or cannot reach the driver
	AttentionSilent  = "silent"  // its driver does not respond to the leader
)

// Wait is the short form of WhyWaiting. It is set in lists and in the responses of /v1/app and /v1/driver.
type Wait struct {
	// WhyWaiting is WhyWaiting.Text for a queued driver, and for an application that lacks or loses executors
	// or whose driver is silent.
	WhyWaiting string `json:"why_waiting"`
	// QueuePosition is the 1-based position in the queue of applications or of drivers, or 0 if not queued.
	QueuePosition int `json:"queue_position"`
	// Attention is waiting, stuck, failing or silent, or empty if all is well.
	Attention string `json:"attention"`
}

// Size is an amount of cores, memory and custom resources.
type Size struct {
	Cores     int               `json:"cores"`
	MemoryMB  int               `json:"memory_mb"`
	Resources []ResourceRequest `json:"resources"`
}

// Amount returns the amount of a custom resource.
func (s *Size) Amount(name string) (n int) {
	for _, r := range s.Resources {
		if r.Name == name {
			n += int(r.Amount)
		}
	}
	return n
}

// String returns a text such as "2 cores, 4 GiB, 1 gpu". It never rounds, because sizes are shown for comparison.
func (s Size) String() string {
	cores := fmt.Sprint(s.Cores, " cores")
	memory := fmt.Sprint(s.MemoryMB, " MiB")
	if s.Cores == 1 {
		cores = "1 core"
	}
	if s.MemoryMB%1024 == 0 {
		memory = fmt.Sprint(s.MemoryMB/1024, " GiB")
	}
	text := cores + ", " + memory
	for _, r := range s.Resources {
		text += fmt.Sprintf(", %d %s", r.Amount, r.Name)
	}
	return text
}

// WhyWaiting explains why an application or a driver is waiting.
type WhyWaiting struct {
	// Kind is KindApp or KindDriver.
	Kind string `json:"kind"`
	// RequestedID is the ID in the request. ID differs from it if the driver has been relaunched under a new ID.
	ID          string `json:"id"`
	RequestedID string `json:"requested_id"`
	// Name is the application's name or the driver's main class.
	Name string `json:"name"`
	// SubjectState is the state of the application or driver. In WhyResponse, "state" is that of the master.
	SubjectState string `json:"subject_state"`
	// Waiting is true for a queued driver, and for an application that wants an executor and has none.
	Waiting bool `json:"waiting"`
	// Attention is the same as in lists.
	Attention string `json:"attention"`
	// Limit is the code, Text its description and Next the advice. For an application whose executors do not keep
	// exiting, they are those of the first profile that wants more executors, or else of the first profile.
	Limit string `json:"limit"`
	Text  string `json:"text"`
	Next  string `json:"next"`
	// CoresGranted and MaxCores cover all profiles of an application. MaxCores may be Unlimited.
	CoresGranted int   `json:"cores_granted"`
	MaxCores     int64 `json:"max_cores"`
	// Share is as in App.
	Share *Share `json:"share"`
	// QueuePosition is the 1-based position in the queue of applications or of drivers, or 0 if not queued.
	QueuePosition int          `json:"queue_position"`
	Profiles      []WhyProfile `json:"profiles"`
	// Driver is nil for an application.
	Driver *WhyRequest `json:"driver"`
	// Largest and Free are set if the request lacks capacity. They are the size of the worker that comes closest to
	// it, and the free capacity that does.
	Largest *Size `json:"largest"`
	Free    *Size `json:"free"`
	// Holders are the applications and drivers that hold the most of what the request lacks, largest first.
	Holders []Holder `json:"holders"`
	// Exits is set if executors keep exiting, or did until the application ended. One exit is enough if its log shows a
	// known error.
	Exits *Exits `json:"exits"`
	// Unreached is a running executor whose log shows that it has not reached the driver, or nil.
	Unreached *Executor `json:"unreached"`
}

// Suspects are the executors of an application whose logs may show a fault that the state does not.
type Suspects struct {
	// Running are executors that should have reached the driver by now, youngest first.
	Running []Executor
	// Exits are recent exits that are too few for a series, or nil. ExitsText describes them.
	Exits     *Exits
	ExitsText string
	// LastFailed is the executor that failed last, however long it had run, or nil. It is the only suspect of an
	// application that has ended.
	LastFailed *RemovedExecutor
	// DriverAddress and DriverSource are as in Exits.
	DriverAddress, DriverSource string
}

// Holder is an application or a driver with the resources that it holds.
type Holder struct {
	Kind string `json:"kind"`
	ID   string `json:"id"`
	Name string `json:"name"`
	Size
	// Unlimited is true for an application without a core limit.
	Unlimited bool `json:"unlimited"`
}

// Exits describes a series of executors that exited with an error soon after their start.
type Exits struct {
	Count int `json:"count"`
	// Last is the latest of them.
	Last RemovedExecutor `json:"last"`
	// Cause is the decisive line in the log of one of the latest, or else the worker's message. It may be empty.
	Cause string `json:"cause"`
	// LogError explains why the log could not be read.
	LogError string `json:"log_error"`
	// DriverAddress is where executors look for the driver, and DriverSource the IP address that it connected from.
	DriverAddress string `json:"driver_address"`
	DriverSource  string `json:"driver_source"`
}

// WhyRequest describes what one executor or driver needs, and why it cannot be placed.
type WhyRequest struct {
	Size
	Limit string `json:"limit"`
	Text  string `json:"text"`
	// UntilMillis is the end of a backoff, relaunch delay or grace period, or 0.
	UntilMillis int64 `json:"until_millis"`
	// Workers counts the workers by the first limit that applies to each. LimitNone counts those that fit.
	Workers map[string]int `json:"workers"`
	// Unsatisfiable is true if no current worker could run the request even when idle.
	Unsatisfiable bool `json:"unsatisfiable"`
}

// WhyProfile explains one resource profile of an application.
type WhyProfile struct {
	ID int `json:"resource_profile_id"`
	// Executors is the current number and Target the requested one, which may be Unlimited.
	Executors int   `json:"executors"`
	Target    int64 `json:"target"`
	WhyRequest
}

// WhyResponse is the body of /v1/why-waiting?id=ID.
type WhyResponse struct {
	Source
	WhyWaiting
}

// Fit is the number of executors of a given size that the scheduler could start now.
type Fit struct {
	Executors int `json:"executors"`
	// Workers is the number of workers that they would run on.
	Workers int `json:"workers"`
	// Text is the result as a sentence, with the reason if none fits.
	Text string `json:"text"`
}

// FitResponse is the body of /v1/fit?cores=N&memory_mb=M.
type FitResponse struct {
	Source
	Fit
}

// Exclusion keeps an application's executors, or all drivers of a wire version, off a worker after failed launches.
type Exclusion struct {
	WorkerID string `json:"worker_id"`
	Worker   string `json:"worker"`
	// SparkVersion and WireVersion are the worker's.
	SparkVersion string `json:"spark_version"`
	WireVersion  string `json:"wire_version"`
	// Kind is KindApp, with AppID and AppName set, or KindDriver, with DriverWireVersion set.
	Kind              string `json:"kind"`
	AppID             string `json:"app_id"`
	AppName           string `json:"app_name"`
	DriverWireVersion string `json:"driver_wire_version"`
}

// ExclusionsResponse is the body of /v1/incompatible. Only the leader knows the exclusions of drivers.
type ExclusionsResponse struct {
	Source
	Pairs []Exclusion `json:"pairs"`
}
