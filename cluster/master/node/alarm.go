package node

import (
	"sync"
)

// AlarmCode identifies a condition that needs an operator. Codes are stable: programs match on them, never on the text
// of an alarm. Each has an entry in docs/operations/troubleshooting.md.
type AlarmCode string

// Alarms about this master.
const (
	// AlarmHalted means that the node has stopped applying entries and the process is about to exit.
	AlarmHalted AlarmCode = "halted"
	// AlarmCommitStalled means that this node leads but cannot commit entries.
	AlarmCommitStalled AlarmCode = "commit_stalled"
	// AlarmCannotServe means that this master is fenced, or that Config.CheckService fails.
	AlarmCannotServe AlarmCode = "cannot_serve"
	// AlarmStateDiverged means that the masters computed different digests of their state.
	AlarmStateDiverged AlarmCode = "state_diverged"
	// AlarmSettingsDiffer means that the members have different values for one of Config.Settings.
	AlarmSettingsDiffer AlarmCode = "settings_differ"
	// AlarmSecurityDiffers means that the members have different values for one of Config.SecuritySettings.
	AlarmSecurityDiffers AlarmCode = "security_differs"
	// AlarmNotJoined means that this master has no data while another master in its list belongs to a cluster.
	AlarmNotJoined AlarmCode = "not_joined"
	// AlarmRemoved means that this master is no longer a member of its cluster.
	AlarmRemoved AlarmCode = "removed"
	// AlarmReplacementPending means that the leader is replacing a voter that lost its data, and the master at that
	// address does not vote yet.
	AlarmReplacementPending AlarmCode = "replacement_pending"
)

// Alarms of the leader about its followers.
const (
	// AlarmFollowerStuck means that a follower acknowledges heartbeats but is neither in sync nor catching up.
	AlarmFollowerStuck AlarmCode = "follower_stuck"
	// AlarmEntriesLost means that a member lacks committed entries that it had stored before, as after a restore of
	// its disk. It lasts until the member has them again, even if this node no longer leads.
	AlarmEntriesLost AlarmCode = "entries_lost"
	// AlarmLinkBroken means that two followers are in sync but cannot exchange entries with each other.
	AlarmLinkBroken AlarmCode = "link_broken"
)

// Alarms about the data directory.
const (
	// AlarmDiskUnwritable means that writes to the Raft log fail or hang.
	AlarmDiskUnwritable AlarmCode = "disk_unwritable"
	// AlarmDiskSlow means that every recent write to the Raft log was slow.
	AlarmDiskSlow AlarmCode = "disk_slow"
	// AlarmDiskLowSpace means that less than 256 MiB are free.
	AlarmDiskLowSpace AlarmCode = "disk_low_space"
	// AlarmDiskUnreadable means that reading the size of the data directory fails or hangs.
	AlarmDiskUnreadable AlarmCode = "disk_unreadable"
	// AlarmSnapshotFailed means that the last snapshot failed, so the log is not being compacted.
	AlarmSnapshotFailed AlarmCode = "snapshot_failed"
)

// Alarms about another master. There is at most one per peer.
const (
	// AlarmPeerNoData means that the peer has an empty data directory and is not a member.
	AlarmPeerNoData AlarmCode = "peer_no_data"
	// AlarmPeerOtherCluster means that the peer has a different cluster ID.
	AlarmPeerOtherCluster AlarmCode = "peer_other_cluster"
	// AlarmPeerListMismatch means that the peer was started with a different --cluster list.
	AlarmPeerListMismatch AlarmCode = "peer_list_mismatch"
	// AlarmPeerRefused means that a master keeps dialing this one, which knows it neither from its --cluster list nor
	// as a member.
	AlarmPeerRefused AlarmCode = "peer_refused"
	// AlarmPeerDuplicateID means that two running masters have the same node ID.
	AlarmPeerDuplicateID AlarmCode = "peer_duplicate_id"
	// AlarmPeerAuthFailed means that TLS authentication between this master and the peer keeps failing.
	AlarmPeerAuthFailed AlarmCode = "peer_auth_failed"
	// AlarmNameUnresolved means that the peer is connected, but lookups of its host name fail or take seconds.
	AlarmNameUnresolved AlarmCode = "name_unresolved"
	// AlarmPeerNonMember means that a removed or replaced master is still running on its old data directory.
	AlarmPeerNonMember AlarmCode = "peer_non_member"
)

// Alarm is a condition that needs an operator.
type Alarm struct {
	Code AlarmCode
	// Text describes the condition and the next step, in one line.
	Text string
}

// String returns the text.
func (a Alarm) String() string { return a.Text }

// alarmSet holds the alarms that the node's parts raise and clear explicitly. The zero value is ready to use.
type alarmSet struct {
	texts sync.Map // AlarmCode to string
}

// set raises an alarm, or clears it if text is empty.
func (s *alarmSet) set(code AlarmCode, text string) { s.texts.Store(code, text) }

func (s *alarmSet) list() (alarms []Alarm) {
	for code, text := range s.texts.Range {
		if text != "" {
			alarms = append(alarms, Alarm{code.(AlarmCode), text.(string)})
		}
	}
	return alarms
}
