package fsm_test

import (
	"bytes"
	"testing"

	"raftmaster/fsm"
)

func TestHandOverLastsUntilTheNextLeaderIsRecorded(t *testing.T) {
	elected := fsm.LeaderElected{NodeID: "spark", Settings: fsm.DefaultSettings()}
	m := machineOf(t, []fsm.Command{elected})
	if m.View().HandedOver() {
		t.Fatal("the ID of a node counts as a handover")
	}

	m.Apply(2, 1, fsm.HandOver{})
	restarted, err := fsm.Restore(bytes.NewReader(snapshotOf(t, m)))
	if err != nil {
		t.Fatal(err)
	}
	if !restarted.View().HandedOver() {
		t.Error("the handover did not survive a snapshot")
	}
	if history := restarted.View().LeaderHistory(); len(history) != 1 {
		t.Errorf("the handover is listed as an election: %+v", history)
	}

	restarted.Apply(3, 1, elected)
	if restarted.View().HandedOver() {
		t.Error("the handover outlasted LeaderElected")
	}
}

// The backup that a migration saves is taken after the handover. It must not hold a new cluster in STANDBY.
func TestRestoreDoesNotCopyHandOver(t *testing.T) {
	backup := snapshotOf(t, machineOf(t, []fsm.Command{fsm.HandOver{}}))
	m := machineOf(t, []fsm.Command{
		fsm.StageRestore{RestoreID: "r", Data: backup},
		fsm.CommitRestore{RestoreID: "r", Chunks: 1},
	})
	if m.View().HandedOver() {
		t.Error("the restored cluster is handed over")
	}
}
