package fsm_test

import (
	"bytes"
	"errors"
	"strconv"
	"testing"

	"raftmaster/fsm"
)

func TestDrainsAreBoundedAndSurviveBackups(t *testing.T) {
	var entries []fsm.Entry
	for i := range fsm.MaxDrainedHosts {
		entries = append(entries, fsm.Entry{Index: uint64(i + 1), Cmd: fsm.DrainHost{Host: strconv.Itoa(i), On: true}})
	}
	m := fsm.NewMachine()
	m.ApplyBatch(entries)
	if r := m.Apply(1<<20, 1, fsm.DrainHost{Host: "more", On: true}); !errors.Is(r.Err, fsm.ErrTooLarge) {
		t.Errorf("drain beyond the limit: %+v", r)
	}
	var backup bytes.Buffer
	if err := m.Snapshot().Write(&backup); err != nil {
		t.Fatal(err)
	}
	restored := restoredCluster(t, backup.Bytes())
	if n := len(restored.View().DrainedHosts()); n != fsm.MaxDrainedHosts {
		t.Errorf("%d hosts are drained after a restore, want %d", n, fsm.MaxDrainedHosts)
	}
}
