package adminapi

// Master states, as in Spark. There is no RECOVERING: a new leader is ALIVE at once.
const (
	StateAlive   = "ALIVE"
	StateStandby = "STANDBY"
)

// Values of Status.Role and Peer.Role.
const (
	RoleLeader    = "leader"
	RoleFollower  = "follower"
	RoleCandidate = "candidate"
	RoleStopped   = "stopped"
	// RoleFresh is a master that has not joined a cluster yet.
	RoleFresh   = "fresh"
	RoleUnknown = "unknown"
	// RoleRemoved is a master that is no longer a member of its cluster.
	RoleRemoved = "removed"
)

// Unknown is the value of a duration, lag or size that the responding master does not know.
const Unknown = -1

// CheckedStatusPath is /v1/status for callers that are about to stop a master. The master first tests its disk and its
// links to the other masters, which takes up to two seconds if something is wrong.
const CheckedStatusPath = "/v1/status?check=true"

// Status is the body of /v1/status: one master's view of itself and its cluster. Standbys serve it too.
type Status struct {
	Version string `json:"version"`
	// NodeID is the generated ID of this master, Address its advertised host:port, and BootID identifies the process.
	NodeID  string `json:"node_id"`
	Address string `json:"address"`
	BootID  string `json:"boot_id"`
	// ClusterID is empty until the cluster has been bootstrapped.
	ClusterID string `json:"cluster_id"`
	// URL is spark://host:port of this master, and ClusterURL lists all masters.
	URL        string `json:"url"`
	ClusterURL string `json:"cluster_url"`
	WebURL     string `json:"web_url"`
	RESTURL    string `json:"rest_url"`
	// State is ALIVE or STANDBY, and Role is the Raft role. A leader without a valid lease is STANDBY.
	State string `json:"state"`
	Role  string `json:"role"`
	// LeaseValid is true if this master holds the lease and a majority confirmed it after the request arrived.
	LeaseValid bool `json:"lease_valid"`
	// Stalled is true if this leader cannot commit entries although it reaches a quorum.
	Stalled bool `json:"stalled"`
	// Replaying is true while this master restores a snapshot or applies a backlog of committed entries, and after
	// a start until it has caught up with the leader.
	Replaying bool `json:"replaying"`
	// Fenced is true if the cluster was recovered or restored without this master, which therefore does not serve.
	Fenced bool   `json:"fenced,omitempty"`
	Term   uint64 `json:"term"`
	// CommitIndex is 0 until a leader has sent it to this process.
	CommitIndex   uint64 `json:"commit_index"`
	AppliedIndex  uint64 `json:"applied_index"`
	LastLogIndex  uint64 `json:"last_log_index"`
	SnapshotIndex uint64 `json:"snapshot_index"`
	// StateIndex is the last log entry that changed the state, and StateDigest a hash of the state after it. Masters
	// with the same StateIndex must have the same digest.
	StateIndex  uint64 `json:"state_index"`
	StateDigest string `json:"state_digest"`
	// DataDir is the data directory, if there is one, and LogEntries the number of entries in the Raft log.
	DataDir    string `json:"data_dir"`
	LogEntries uint64 `json:"log_entries"`
	// LogBytes and SnapshotBytes are sizes on disk, or Unknown.
	LogBytes      int64 `json:"log_bytes"`
	SnapshotBytes int64 `json:"snapshot_bytes"`
	// UncoveredBytes is the size of the log entries after the last snapshot.
	UncoveredBytes int64 `json:"log_uncovered_bytes"`
	// DiskFreeBytes is the free space for DataDir, 1 EiB if its file system reports no size, or Unknown.
	DiskFreeBytes int64 `json:"disk_free_bytes"`
	StartedMillis int64 `json:"started_millis"`
	NowMillis     int64 `json:"now_millis"`
	// FailoverMillis is this master's failover timeout.
	FailoverMillis int64 `json:"failover_timeout_millis"`
	// Transferring is true during a leadership transfer.
	Transferring bool `json:"transferring"`
	// ProtocolVersion is the version of the command set that the cluster uses; see docs/operations/upgrade.md.
	ProtocolVersion int `json:"protocol_version"`
	// Leader is nil if no leader is known.
	Leader *Leader `json:"leader"`
	Quorum Quorum  `json:"quorum"`
	// Takeover is set only on a new leader that is still waiting for workers or applications.
	Takeover *Takeover `json:"takeover"`
	Counts   Counts    `json:"counts"`
	// WorkerOutage is set if no worker is usable, or most are dead. It is nil until this master has loaded the state.
	WorkerOutage *WorkerOutage `json:"worker_outage"`
	// LeaderChanges are the most recent elections, oldest first.
	LeaderChanges []LeaderChange `json:"leader_changes"`
	// Alarms are the conditions that need an operator.
	Alarms []Alarm `json:"alarms"`
	// Attention lists the problems of workers, applications and drivers, at most one of each kind. It is empty until
	// this master has loaded the state. In a large cluster it may be a second old.
	Attention []Problem `json:"attention"`
	// Notes are remarks that need no immediate action, such as ports that are open without authentication.
	Notes []string `json:"notes"`
	// WeakSecret means that the secret of spark.authenticate is short or repetitive enough to be guessed.
	WeakSecret bool `json:"weak_secret"`
	// Refusals are the connections and messages of Spark's peers that this master refused in the last hour, oldest
	// first. The list is bounded.
	Refusals []Refusal `json:"refusals"`
}

// Refusal counts the refusals of one source for one reason.
type Refusal struct {
	// Source is the IP address that the connection came from.
	Source     string `json:"source"`
	Reason     string `json:"reason"`
	Count      int    `json:"count"`
	LastMillis int64  `json:"last_millis"`
}

// Serving reports whether this master is the leader and holds a valid lease.
func (s Status) Serving() bool { return s.State == StateAlive && s.LeaseValid }

// StateKnown reports whether Counts and the tables reflect the cluster. They are incomplete after a start until this
// master has learned the commit index and replayed its log. It stays true when the master loses its leader.
func (s Status) StateKnown() bool { return s.Serving() || s.CommitIndex > 0 && !s.Replaying }

// NotLoaded is the reason why a master does not show or save its state unless Status.StateKnown.
const NotLoaded = "this master has not loaded the cluster's state yet; it must first catch up with a leader"

// Leader identifies the leader and its addresses.
type Leader struct {
	NodeID  string `json:"node_id"`
	Address string `json:"address"`
	WebURL  string `json:"web_url"`
}

// LeaderChange is one election.
type LeaderChange struct {
	Term       uint64 `json:"term"`
	Index      uint64 `json:"index"`
	NodeID     string `json:"node_id"`
	Address    string `json:"address"`
	TimeMillis int64  `json:"time_millis"`
	Reason     string `json:"reason"`
	// LeaderlessMillis is how long the cluster had no leader before, or 0 if that is unknown.
	LeaderlessMillis int64 `json:"leaderless_millis"`
}

// Quorum describes the voters as the responding master sees them.
type Quorum struct {
	Voters int `json:"voters"`
	// Needed is the size of a majority.
	Needed int `json:"needed"`
	// Reachable counts the reachable voters, including this master.
	Reachable int `json:"reachable"`
	// Writable counts the reachable voters that can write their log. Only those acknowledge entries.
	Writable int `json:"writable"`
	// Tolerance is how many voters, whichever they are, may fail without stopping writes. It counts only voters that
	// are in sync, reach each other and have no slow disk. If negative, that many are missing for a quorum.
	Tolerance int    `json:"tolerance"`
	Peers     []Peer `json:"peers"`
}

// Votes returns the summary of q.
func (q Quorum) Votes() Votes {
	return Votes{Voters: q.Voters, Needed: q.Needed, Reachable: q.Reachable, Tolerance: q.Tolerance}
}

// Text formats the quorum as one line.
func (q Quorum) Text() string {
	if q.Voters == 0 {
		return "none: this master is not part of a cluster yet"
	}
	s := q.Votes().Text()
	for _, p := range q.Peers {
		if !p.Voter || !p.Reachable {
			continue
		}
		switch {
		case p.Unwritable:
			s += "; cannot write: " + p.Address
		case p.SlowDisk:
			s += "; " + p.syncText()
		case p.OutOfSync != "":
			s += "; not in sync: " + p.Address
		case p.PartitionedFrom != "":
			s += "; no link between " + p.Address + " and " + p.PartitionedFrom
		}
	}
	return s
}

// Peer is one master of the cluster.
type Peer struct {
	NodeID  string `json:"node_id"`
	Address string `json:"address"`
	WebURL  string `json:"web_url"`
	RESTURL string `json:"rest_url"`
	// Self marks the responding master.
	Self bool `json:"self"`
	// Member is true if the peer is in the Raft configuration. Other peers are only listed in --cluster or have
	// connected.
	Member bool   `json:"member"`
	Voter  bool   `json:"voter"`
	Role   string `json:"role"`
	// Replaced is true if the peer runs on an old data directory of this cluster, and another member has its address.
	Replaced bool `json:"replaced"`
	// Reachable is true if the peer is connected or has responded recently.
	Reachable bool `json:"reachable"`
	// OutOfSync is the reason why a member could not commit the next entry. It is empty if it could.
	OutOfSync string `json:"out_of_sync"`
	// PartitionedFrom is the address of a voter with which this one cannot exchange entries, although both are in sync.
	PartitionedFrom string `json:"partitioned_from"`
	// SyncMillis is how long a sync of the peer's disk takes, as last measured. It is 0 while the peer is silent.
	SyncMillis int64 `json:"sync_millis"`
	// SlowDisk is true if its syncs are so slow that a failover could stop writes for longer than promised. The peer
	// then does not count toward the tolerance.
	SlowDisk bool `json:"slow_disk"`
	// LastContactMillis is the time since the peer last responded, or Unknown.
	LastContactMillis int64 `json:"last_contact_millis"`
	// Lag is the number of log entries by which the peer trails the leader. It is Unknown on a follower.
	Lag     int64  `json:"lag"`
	Version string `json:"version"`
	// ProtocolVersion is the highest version that the peer supports, or 0 if it has never responded.
	ProtocolVersion int `json:"protocol_version"`
	// Unwritable is true if the peer cannot write its log.
	Unwritable bool `json:"unwritable"`
	// Problem explains in one line why the peer is rejected, unreachable or unwritable.
	Problem string `json:"problem"`
	PeerDetails
}

// PeerDetails holds what a master last reported about itself, every few seconds. All fields are 0 while it is silent.
type PeerDetails struct {
	// DiskFreeBytes is as in Status.
	DiskFreeBytes int64 `json:"disk_free_bytes"`
	// CertificateExpiresMillis is when the first of its certificates expires, or 0 if it has none.
	CertificateExpiresMillis int64 `json:"certificate_expires_millis"`
	// LastBackupMillis is the time of its last scheduled snapshot, or 0 if it has saved none since its start.
	LastBackupMillis int64 `json:"last_backup_millis"`
	// BackupIntervalMillis is 0 if it has no schedule.
	BackupIntervalMillis int64 `json:"backup_interval_millis"`
}

// InSync reports whether the peer could commit the next entry.
func (p Peer) InSync() bool { return p.Reachable && !p.Unwritable && p.OutOfSync == "" }

// Counts reports whether the peer counts toward the tolerance.
func (p Peer) Counts() bool { return p.Voter && p.InSync() && p.PartitionedFrom == "" && !p.SlowDisk }

// Takeover is a new leader's progress in reattaching the workers and applications of the previous term.
type Takeover struct {
	Term           uint64    `json:"term"`
	StartedMillis  int64     `json:"started_millis"`
	DeadlineMillis int64     `json:"deadline_millis"`
	Awaited        []Awaited `json:"awaited"`
}

// Awaited is a worker or application that has not responded to the new leader yet.
type Awaited struct {
	// Kind is "worker" or "app".
	Kind           string `json:"kind"`
	ID             string `json:"id"`
	Address        string `json:"address"`
	DeadlineMillis int64  `json:"deadline_millis"`
	Attempts       int    `json:"attempts"`
}

// WorkerOutage counts the workers of a cluster that has lost all or most of its capacity.
type WorkerOutage struct {
	// Usable counts the workers that are ALIVE, undrained and without a fault.
	Usable int `json:"usable"`
	// Dead counts the DEAD workers that were not stopped, and whose host has no other.
	Dead int `json:"dead"`
	// Total counts those and all live workers.
	Total int `json:"total"`
}

// Counts are totals over the replicated state.
type Counts struct {
	WorkersByState map[string]int `json:"workers_by_state"`
	AppsByState    map[string]int `json:"apps_by_state"`
	// DriversByState, like AppsByState, counts all final states as "COMPLETED". WaitingDrivers have no worker yet.
	DriversByState map[string]int `json:"drivers_by_state"`
	WaitingDrivers int            `json:"waiting_drivers"`
	// Executors counts unfinished executors, and ParkedExecutors those of them that are PARKED.
	Executors       int `json:"executors"`
	ParkedExecutors int `json:"parked_executors"`
	// Cores and memory are sums over ALIVE workers.
	Cores              int `json:"cores"`
	CoresUsed          int `json:"cores_used"`
	CoresOvercommitted int `json:"cores_overcommitted"`
	MemoryMB           int `json:"memory_mb"`
	MemoryUsedMB       int `json:"memory_used_mb"`
}

// Resource is a custom resource, such as "gpu", with all its addresses and those in use.
type Resource struct {
	Name          string   `json:"name"`
	Addresses     []string `json:"addresses"`
	UsedAddresses []string `json:"used_addresses"`
}

// ResourceRequest is the amount of a custom resource that one executor or driver needs.
type ResourceRequest struct {
	Name   string `json:"name"`
	Amount int64  `json:"amount"`
}

// Worker is a live or DEAD worker.
type Worker struct {
	ID   string `json:"id"`
	Host string `json:"host"`
	// HostName is the name of Host if that is an IP address and the responding master has found one, or else empty.
	HostName string `json:"host_name"`
	Port     int    `json:"port"`
	WebURL   string `json:"web_url"`
	State    string `json:"state"`
	Cores    int    `json:"cores"`
	// CoresUsed is at most Cores. CoresOvercommitted counts the bookings beyond that, which fair sharing makes.
	CoresUsed          int        `json:"cores_used"`
	CoresOvercommitted int        `json:"cores_overcommitted"`
	MemoryMB           int        `json:"memory_mb"`
	MemoryUsedMB       int        `json:"memory_used_mb"`
	Resources          []Resource `json:"resources"`
	// Executors and Drivers count unfinished ones.
	Executors int `json:"executors"`
	Drivers   int `json:"drivers"`
	// ParkedExecutors counts those of Executors that are PARKED. They are part of MemoryUsedMB, but not of CoresUsed.
	ParkedExecutors int `json:"parked_executors"`
	// Draining is true if an operator has drained the worker's host.
	Draining bool `json:"draining"`
	// LastHeartbeatMillis is known only to the leader, and is 0 on a standby.
	LastHeartbeatMillis int64 `json:"last_heartbeat_millis"`
	RegisteredMillis    int64 `json:"registered_millis"`
	// DiedMillis is the time at which the worker became DEAD, or 0.
	DiedMillis int64 `json:"died_millis"`
	// Stopped is set if a DEAD worker was stopped in an orderly way.
	Stopped bool `json:"stopped"`
	// Successor is the ID of the worker that has registered from a DEAD worker's host since, if any.
	Successor string `json:"successor"`
	// SparkVersion is the exact release, if known. WireVersion lists the possible wire versions, such as "E" or "DE".
	SparkVersion string `json:"spark_version"`
	WireVersion  string `json:"wire_version"`
	// Note explains why the worker gets no new work, why a failover could lose it, or why it is DEAD.
	Note string `json:"note"`
}

// App is an active or completed application.
type App struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	User   string `json:"user"`
	State  string `json:"state"`
	Active bool   `json:"active"`
	// Cores is the number granted. As in Spark, a completed application keeps its last value.
	Cores int `json:"cores"`
	// MaxCores is the limit; 0 means none.
	MaxCores int `json:"max_cores"`
	// MemoryMB is what its executors hold, including the parked ones.
	MemoryMB int `json:"memory_mb"`
	// SharingUser is the user whose share the application is part of: its SPARK_USER if that is set, or else User.
	SharingUser string `json:"sharing_user"`
	// Share is nil unless fair sharing is on and the application is active. In a large cluster it may be a second old.
	Share *Share `json:"share"`
	// NeverReclaim is true if the application has opted out of having executors parked.
	NeverReclaim bool `json:"never_reclaim"`
	// ParkedExecutors counts the PARKED executors, which are part of neither Executors nor Cores.
	ParkedExecutors int `json:"parked_executors"`
	// Executors counts the LAUNCHING and RUNNING executors.
	Executors           int               `json:"executors"`
	MemoryPerExecutorMB int               `json:"memory_per_executor_mb"`
	CoresPerExecutor    int               `json:"cores_per_executor"`
	Resources           []ResourceRequest `json:"resources_per_executor"`
	UIURL               string            `json:"ui_url"`
	DriverAddress       string            `json:"driver_address"`
	StartMillis         int64             `json:"start_millis"`
	// EndMillis is 0 while the application is active.
	EndMillis    int64  `json:"end_millis"`
	SparkVersion string `json:"spark_version"`
	WireVersion  string `json:"wire_version"`
	// EndReason explains why a completed application finished, if known.
	EndReason string `json:"end_reason"`
	// Note names both Spark releases if a listed worker that runs or ran its executors has another than the driver.
	Note string `json:"note"`
	Wait
}

// ExecutorParked is the state of an executor whose cores fair sharing has reclaimed. It finishes its tasks and serves
// its data, but gets no new tasks. Spark has no such state.
const ExecutorParked = "PARKED"

// Executor is an unfinished executor.
type Executor struct {
	AppID    string `json:"app_id"`
	ID       int    `json:"id"`
	WorkerID string `json:"worker_id"`
	// Worker is host:port of the worker, and HostName is its Worker.HostName.
	Worker   string `json:"worker"`
	HostName string `json:"host_name"`
	State    string `json:"state"`
	// Cores is the number that it takes from its worker, which is 0 if it is PARKED.
	Cores       int   `json:"cores"`
	MemoryMB    int   `json:"memory_mb"`
	ProfileID   int   `json:"resource_profile_id"`
	StartMillis int64 `json:"start_millis"`
	// ParkedMillis is when it was parked, or 0.
	ParkedMillis int64 `json:"parked_millis"`
}

// Cluster is a consistent copy of the replicated tables. Workers are sorted by ID. Applications and drivers are in
// queue order, followed by the completed ones, oldest first. Executors are fetched separately, as there may be 100,000.
type Cluster struct {
	Workers []Worker `json:"workers"`
	Apps    []App    `json:"apps"`
	Drivers []Driver `json:"drivers"`
	// DrainedHosts is as in WorkersResponse.
	DrainedHosts []string `json:"drained_hosts"`
}

// SetWaits sets Wait of each application and driver to the element of waits with its ID.
func (c *Cluster) SetWaits(waits map[string]Wait) {
	for i := range c.Apps {
		c.Apps[i].Wait = waits[c.Apps[i].ID]
	}
	for i := range c.Drivers {
		c.Drivers[i].Wait = waits[c.Drivers[i].ID]
	}
}
