package adminapi

import "strings"

// AppDetail is an application with its executors.
type AppDetail struct {
	App App `json:"app"`
	// ExecutorLimit is the requested number of executors over all resource profiles, or Unlimited.
	ExecutorLimit int64 `json:"executor_limit"`
	// CoreLimit is the application's core limit and CoresLeft the unused part of it; both may be Unlimited.
	CoreLimit int64      `json:"core_limit"`
	CoresLeft int64      `json:"cores_left"`
	Executors []Executor `json:"executors"`
	// Removed holds the most recently finished executors, oldest first. RemovedTotal counts all finished ones.
	Removed      []RemovedExecutor `json:"removed_executors"`
	RemovedTotal int64             `json:"removed_total"`
	// DriverID is the cluster-mode driver that seems to have started the application, or empty.
	DriverID string `json:"driver_id"`
}

// Outcome says where to learn whether a FINISHED application has succeeded. It is empty in other states.
func (d *AppDetail) Outcome() string {
	if d.App.State != "FINISHED" {
		return ""
	}
	const unknown = "Spark does not tell the master whether it succeeded. Any exception or traceback is in "
	if d.DriverID != "" {
		return unknown + "the log of " + d.DriverID + "."
	}
	host := d.App.DriverAddress[:max(0, strings.LastIndex(d.App.DriverAddress, ":"))]
	return unknown + "its driver's output: that of spark-submit on " + host + " or, in cluster mode, the driver's log."
}

// Unlimited is the value of a limit that is not set.
const Unlimited int64 = -1

// RemovedExecutor is a finished executor.
type RemovedExecutor struct {
	AppID    string `json:"app_id"`
	ID       int    `json:"id"`
	WorkerID string `json:"worker_id"`
	// HostName is the Worker.HostName of the worker, while that is retained.
	HostName     string `json:"host_name"`
	WorkerWebURL string `json:"worker_web_url"`
	State        string `json:"state"`
	Cores        int    `json:"cores"`
	MemoryMB     int    `json:"memory_mb"`
	ProfileID    int    `json:"resource_profile_id"`
	StartMillis  int64  `json:"start_millis"`
	EndMillis    int64  `json:"end_millis"`
	Message      string `json:"message"`
	// ExitStatus is nil if the worker reported none.
	ExitStatus *int `json:"exit_status"`
	// Evicted is true if fair sharing ended it, which is no failure. State is then KILLED.
	Evicted bool `json:"evicted"`
}

// Status returns State, or EVICTED.
func (e *RemovedExecutor) Status() string {
	if e.Evicted {
		return "EVICTED"
	}
	return e.State
}

// Crashed reports whether the process exited by itself with an error.
func (e *RemovedExecutor) Crashed() bool {
	return e.State == "EXITED" && e.ExitStatus != nil && *e.ExitStatus != 0
}

// AppResponse is the body of /v1/app?id=ID.
type AppResponse struct {
	Source
	AppDetail
}
