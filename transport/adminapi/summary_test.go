package adminapi

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

// followerStatus is the status of master b in a healthy cluster of n, whose leader is a.
func followerStatus(n int) Status {
	st := Status{ClusterID: "c", State: StateStandby, Role: RoleFollower, Leader: &Leader{Address: "a"}}
	st.Quorum = Quorum{Voters: n, Needed: n/2 + 1, Reachable: n, Tolerance: (n - 1) / 2}
	for i := range n {
		st.Quorum.Peers = append(st.Quorum.Peers, Peer{
			Address: fmt.Sprintf("%c", 'a'+i), Self: i == 1, Member: true, Voter: true, Reachable: true,
		})
	}
	st.Quorum.Peers[0].Role = RoleLeader
	return st
}

func lose(peers ...int) func(*Status) {
	return func(st *Status) {
		for _, i := range peers {
			st.Quorum.Peers[i].Reachable = false
			st.Quorum.Reachable--
			st.Quorum.Tolerance--
		}
	}
}

// fillDisks leaves the cluster without a leader, and the given masters unable to write.
func fillDisks(peers ...int) func(*Status) {
	return func(st *Status) {
		st.Leader = nil
		st.Quorum.Peers[0].Role = RoleFollower
		for _, i := range peers {
			st.Quorum.Peers[i].Unwritable = true
			st.Quorum.Tolerance--
		}
	}
}

func TestSummarize(t *testing.T) {
	alarm := func(code string) func(*Status) {
		return func(st *Status) { st.Alarms = []Alarm{{code, "text of " + code}} }
	}
	const healthy = "Healthy: 3 masters are in sync, and 1 may fail"
	const stopped = "No leader: running jobs continue, nothing new starts"
	for _, tt := range []struct {
		name              string
		masters           int
		change            func(*Status)
		level, line, next string
	}{
		{"healthy", 3, lose(), LevelOK, healthy, ""},
		{"advisory alarm", 3, alarm(AlarmSettingsDiffer), LevelOK, healthy, ""},
		{"alarm", 3, alarm(AlarmBackupFailed), LevelWarn, "Alarm: text of backup_failed", ""},
		{"one of three", 3, lose(2), LevelWarn, "At risk: c is down; one more failure stops scheduling", "start c"},
		{"one of five", 5, lose(2), LevelWarn, "Degraded: c is down", "start c"},
		{"lost volume", 3, func(st *Status) {
			lose(2)(st)
			st.Quorum.Peers = append(st.Quorum.Peers, Peer{Address: "c", Reachable: true})
		}, LevelWarn, "At risk: c has lost its data or its mount; one more failure stops scheduling",
			"follow the alarms"},
		{"two lost volumes", 3, func(st *Status) {
			lose(0, 2)(st)
			empty := []Peer{{Address: "a", Reachable: true}, {Address: "c", Reachable: true}}
			st.Quorum.Peers = append(st.Quorum.Peers, empty...)
		}, LevelBad, stopped, "the data of a, c is missing"},
		{"full disk", 3, func(st *Status) { st.Quorum.Peers[2].Unwritable, st.Quorum.Tolerance = true, 0 },
			LevelWarn, "At risk: c cannot write its log; one more failure stops scheduling", "disks"},
		{"sync beyond 30 ms", 3, func(st *Status) { st.Quorum.Peers[2].SyncMillis = 200 },
			LevelOK, healthy + "; a failover may take more than 2 s, because c takes 200 ms per disk sync", ""},
		{"slow disk", 3, func(st *Status) {
			st.Quorum.Peers[2].SyncMillis = 500
			st.Quorum.Peers[2].SlowDisk = true
			st.Quorum.Tolerance = 0
		}, LevelWarn, "At risk: c takes 500 ms per disk sync; that is too slow for a timely failover", "disks"},
		{"election", 3, lose(0), LevelBad, stopped, "wait for the election"},
		{"election with one full disk", 3, fillDisks(0), LevelBad, stopped, "wait for the election"},
		{"all disks full", 3, fillDisks(0, 1, 2), LevelBad, stopped, "repair the disk on 2 of a, b, c"},
		{"one down and one disk full", 3, func(st *Status) {
			fillDisks(0, 2)(st)
			lose(0)(st)
		}, LevelBad, stopped, "repair the disk on 1 of c"},
		{"no majority", 3, lose(0, 2), LevelBad, stopped, "start or reconnect 1 of a, c"},
		{"awaiting restore", 3, alarm(AlarmAwaitingRestore), LevelBad, stopped, "text of awaiting_restore"},
		{"leader without a lease", 3, func(st *Status) { st.Quorum.Peers[0].Self = true }, LevelBad, stopped, "wait"},
		{"stalled", 3, func(st *Status) { st.State, st.LeaseValid, st.Stalled = StateAlive, true, true },
			LevelBad, "Stalled: running jobs continue, nothing new starts", "not committed"},
		{"removed", 3, alarm(AlarmRemoved), LevelBad, "Not a member: text of removed", "another master"},
		{"not formed", 3, func(st *Status) { st.ClusterID = "" },
			LevelBad, "No leader: the cluster has not formed yet", "--cluster"},
		{"a port may be closed", 3, func(st *Status) { st.ClusterID = "" },
			LevelBad, "No leader: the cluster has not formed yet", "(7077 by default) between them; each master's log"},
		{"volumes may be missing", 3, func(st *Status) { st.ClusterID = "" },
			LevelBad, "No leader: the cluster has not formed yet", "if this cluster has run before, check the mounts"},
		{"one with another cluster's data", 3, func(st *Status) {
			lose(2)(st)
			alarm(AlarmPeerOtherCluster)(st)
		}, LevelWarn, "At risk: c is down; one more failure stops scheduling", "replace no master"},
		{"two with another cluster's data", 3, func(st *Status) {
			lose(0, 2)(st)
			alarm(AlarmPeerOtherCluster)(st)
		}, LevelBad, stopped, "replace no master"},
	} {
		st := followerStatus(tt.masters)
		tt.change(&st)
		got := Summarize(st)
		assert.Equal(t, tt.level, got.Level, tt.name)
		assert.Equal(t, tt.line, got.String(), tt.name)
		assert.Contains(t, got.Next, tt.next, tt.name)
	}
}

func TestSummaryOfTwoMasters(t *testing.T) {
	got := Summarize(followerStatus(2))
	assert.Equal(t, LevelOK, got.Level, "the level, which decides exit codes")
	assert.Contains(t, got.Text, "both are needed")
	assert.Contains(t, got.Next, "add a third")
	withoutWorkers := got.WithWorkers(&WorkerOutage{})
	assert.Contains(t, withoutWorkers.Text, "both are needed")
	assert.Contains(t, withoutWorkers.Next, "start a worker; add a third")
	for _, masters := range []int{1, 3, 5} {
		got := Summarize(followerStatus(masters))
		assert.NotContains(t, got.Text, "both", "%d masters", masters)
		assert.Empty(t, got.Next, "%d masters", masters)
	}
}
