package adminapi

// Source identifies the master that produced a response and how current its state is.
type Source struct {
	// Node is the master's address, and State is ALIVE or STANDBY.
	Node         string `json:"node"`
	State        string `json:"state"`
	Term         uint64 `json:"term"`
	AppliedIndex uint64 `json:"applied_index"`
}

// Responder returns the Source of a response that embeds it.
func (s Source) Responder() Source { return s }

// Stale reports whether a standby gave the response.
func (s Source) Stale() bool { return s.State == StateStandby }

// PeersResponse is the body of /v1/peers.
type PeersResponse struct {
	Source
	Quorum
}

// WorkersResponse is the body of /v1/workers.
type WorkersResponse struct {
	Source
	// Total counts the matching rows of all pages; see Table.
	Total int `json:"total"`
	// DrainedHosts lists all drained hosts, with or without a worker, sorted and in lower case.
	DrainedHosts []string `json:"drained_hosts"`
	Workers      []Worker `json:"workers"`
}

// WorkerDetail is a worker with the work on it.
type WorkerDetail struct {
	Worker     Worker      `json:"worker"`
	Executors  []Executor  `json:"executors"`
	Drivers    []Driver    `json:"drivers"`
	Exclusions []Exclusion `json:"exclusions"`
	// Failures are the most recent executors that failed, were lost or exited with an error, newest first.
	Failures []RemovedExecutor `json:"failures"`
}

// WorkerResponse is the body of /v1/worker?id=ID.
type WorkerResponse struct {
	Source
	WorkerDetail
}

// KindWorker is a value of Ref.Kind, like KindApp and KindDriver.
const KindWorker = "worker"

// Ref identifies an application, a driver or a worker.
type Ref struct {
	Kind string `json:"kind"`
	ID   string `json:"id"`
}

// ResolveResponse is the body of /v1/resolve?id=NAME&kind=KIND. The parameter kind is optional and may be repeated.
type ResolveResponse struct {
	Source
	Ref
}

// AppsResponse is the body of /v1/apps: the active ones in queue order, then the completed, newest first.
type AppsResponse struct {
	Source
	// Total counts the matching rows of all pages; see Table.
	Total int   `json:"total"`
	Apps  []App `json:"apps"`
}

// ExecutorsResponse is the body of /v1/executors and /v1/executors?app=ID.
type ExecutorsResponse struct {
	Source
	// Total counts the matching rows of all pages; see Table.
	Total     int        `json:"total"`
	Executors []Executor `json:"executors"`
}

// EventsResponse is the body of /v1/events.
type EventsResponse struct {
	Node   string  `json:"node"`
	Events []Event `json:"events"`
	// HostNames holds the known names of the IP addresses in Events.
	HostNames HostNames `json:"host_names"`
}
