package drills

import (
	"testing"

	"raftmaster/fsm"
)

// Raft's own entries precede the first command after a start or a snapshot. They are no gap in the history.
func TestHistoryCoversEntriesBeforeFirstCommand(t *testing.T) {
	hooks := NewHooks(false)
	d := NewBackend(Config{Hooks: hooks})
	check := func(from uint64) {
		t.Helper()
		hooks.Applied([]fsm.Applied{{Index: from + 4, Cmd: fsm.LeaderElected{}}})
		if log := d.DrillLog(0, 10); log.From != from || log.To != from+4 || len(log.Entries) != 1 {
			t.Errorf("log = %+v, want one entry in (%d, %d]", log, from, from+4)
		}
	}
	check(0)
	hooks.Restored(50)
	check(50)
}
