package snapshots

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/masterui"
)

type emptyNode struct{ Node }

func (emptyNode) NodeID() string         { return "n" }
func (emptyNode) ClusterID() string      { return "c" }
func (emptyNode) Snapshot() fsm.Snapshot { return fsm.NewMachine().Snapshot() }

func TestOutdatedStateIsSavedOnlyOnRequest(t *testing.T) {
	const leader, self = 0, 1
	for name, tt := range map[string]struct {
		change    func(*adminapi.Status)
		scheduled bool
	}{
		"in sync": {func(*adminapi.Status) {}, true},
		"last survivor": {func(st *adminapi.Status) {
			st.Quorum.Peers[leader].Reachable = false
			st.Quorum.Peers[self].OutOfSync = "no leader is known"
		}, true},
		"leader with a failed disk": {func(st *adminapi.Status) {
			st.Quorum.Peers[leader].Role = adminapi.RoleFollower
			st.Quorum.Peers[self].Role = adminapi.RoleLeader
			st.Quorum.Peers[self].OutOfSync = "waiting for its disk"
		}, true},
		"behind its leader": {func(st *adminapi.Status) {
			st.Quorum.Peers[self].OutOfSync = "has not acknowledged the latest entries"
		}, false},
		"fenced":  {func(st *adminapi.Status) { st.Fenced = true }, false},
		"removed": {func(st *adminapi.Status) { st.Role = adminapi.RoleRemoved }, false},
	} {
		t.Run(name, func(t *testing.T) {
			st := adminapi.Status{ClusterID: "c", CommitIndex: 7}
			st.Quorum.Peers = []adminapi.Peer{
				leader: {Role: adminapi.RoleLeader, Reachable: true},
				self:   {Role: adminapi.RoleFollower, Reachable: true, Self: true},
			}
			tt.change(&st)
			b := &Backend{Node: emptyNode{}, Status: func() adminapi.Status { return st }}

			_, _, scheduled := b.Take()
			assert.Equal(t, tt.scheduled, scheduled, "scheduled backup")
			assert.NoError(t, b.SaveSnapshot(t.Context(), io.Discard, func(masterui.SnapshotHead) {}), "on request")
		})
	}
}
