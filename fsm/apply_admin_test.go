package fsm_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

func TestHandOverLastsUntilTheNextLeaderIsRecorded(t *testing.T) {
	elected := fsm.LeaderElected{NodeID: "spark", Settings: fsm.DefaultSettings()}
	m := machineOf(t, []fsm.Command{elected})
	require.False(t, m.View().HandedOver(), "the ID of a node counts as a handover")

	m.Apply(2, 1, fsm.HandOver{})
	restarted, err := fsm.Restore(bytes.NewReader(snapshotOf(t, m)))
	require.NoError(t, err)
	assert.True(t, restarted.View().HandedOver(), "the handover did not survive a snapshot")
	assert.Len(t, restarted.View().LeaderHistory(), 1, "the handover is listed as an election")

	restarted.Apply(3, 1, elected)
	assert.False(t, restarted.View().HandedOver(), "the handover outlasted LeaderElected")
}

// The backup that a migration saves is taken after the handover. It must not hold a new cluster in STANDBY.
func TestRestoreDoesNotCopyHandOver(t *testing.T) {
	backup := snapshotOf(t, machineOf(t, []fsm.Command{fsm.HandOver{}}))
	m := machineOf(t, []fsm.Command{
		fsm.StageRestore{RestoreID: "r", Data: backup},
		fsm.CommitRestore{RestoreID: "r", Chunks: 1},
	})
	assert.False(t, m.View().HandedOver(), "the restored cluster is handed over")
}
