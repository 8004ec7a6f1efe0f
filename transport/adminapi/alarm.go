package adminapi

// Alarm is a condition that needs an operator.
type Alarm struct {
	// Code identifies the condition and is stable. Programs must match on it, never on Text. The codes for Raft, disks
	// and peers are defined in cluster/master/node; docs/operations/troubleshooting.md lists all of them.
	Code string `json:"code"`
	// Text describes the condition and the next step in one line.
	Text string `json:"text"`
}

// String returns the text.
func (a Alarm) String() string { return a.Text }

// Advisory reports whether the alarm leaves the cluster healthy, because it is expected during a rolling change or may
// describe an intended setup.
func (a Alarm) Advisory() bool {
	return a.Code == AlarmSettingsDiffer || a.Code == AlarmDeviceOfferedTwice
}

// Alarm codes.
const (
	// AlarmCommitStalled means that the leader cannot commit entries. It equals node.AlarmCommitStalled.
	AlarmCommitStalled = "commit_stalled"
	// AlarmCannotServe means that the master is fenced, or that its event loop stands still. It equals
	// node.AlarmCannotServe.
	AlarmCannotServe = "cannot_serve"
	// AlarmRemoved means that the master is no longer a member of its cluster. It equals node.AlarmRemoved.
	AlarmRemoved = "removed"
	// AlarmPeerNoData means that another master is empty and not a member. It equals node.AlarmPeerNoData.
	AlarmPeerNoData = "peer_no_data"
	// AlarmPeerOtherCluster means that another master has the data of another cluster. It equals
	// node.AlarmPeerOtherCluster.
	AlarmPeerOtherCluster = "peer_other_cluster"
	// AlarmReplacementPending means that a master that lost its data does not vote yet. It equals
	// node.AlarmReplacementPending.
	AlarmReplacementPending = "replacement_pending"
	// AlarmSettingsDiffer means that the masters disagree on a setting. It equals node.AlarmSettingsDiffer.
	AlarmSettingsDiffer = "settings_differ"
	// AlarmReloadFailed means that a changed certificate or token file is invalid; the previous version is in use.
	AlarmReloadFailed = "reload_failed"
	// AlarmCertificateExpiring means that a certificate has less than 30 days, and a third of its lifetime, left.
	AlarmCertificateExpiring = "certificate_expiring"
	// AlarmCertificateExpired means that a certificate in use has expired.
	AlarmCertificateExpired = "certificate_expired"
	// AlarmBackupFailed means that scheduled snapshots are failing or overdue.
	AlarmBackupFailed = "backup_failed"
	// AlarmStateBudget means that an address has used most of its quota of the memory budget.
	AlarmStateBudget = "state_budget"
	// AlarmDriversHoldCluster means that cluster-mode drivers leave no room for the executors that they wait for.
	AlarmDriversHoldCluster = "drivers_hold_cluster"
	// AlarmPeersMissLeader means that workers or applications wait at a standby that does not forward, and have not
	// reached the leader.
	AlarmPeersMissLeader = "peers_miss_leader"
	// AlarmWorkersTaken means that most workers have stopped their heartbeats to the leader but still respond, as they
	// do when they follow another cluster.
	AlarmWorkersTaken = "workers_taken"
	// AlarmDeviceOfferedTwice means that two workers on one host offer the same address of a resource, such as a GPU.
	AlarmDeviceOfferedTwice = "device_offered_twice"
	// AlarmAwaitingRestore means that --await-restore keeps the master in STANDBY until a snapshot is restored.
	AlarmAwaitingRestore = "awaiting_restore"
	// AlarmHandedOver means that the master stays in STANDBY because Spark's own master has the cluster.
	AlarmHandedOver = "handed_over"
)
