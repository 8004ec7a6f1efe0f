package drills

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/fsm"
)

// Raft's own entries precede the first command after a start or a snapshot. They are no gap in the history.
func TestHistoryCoversEntriesBeforeFirstCommand(t *testing.T) {
	hooks := NewHooks(false)
	d := NewBackend(Config{Hooks: hooks})
	check := func(from uint64) {
		t.Helper()
		hooks.Applied([]fsm.Applied{{Index: from + 4, Cmd: fsm.LeaderElected{}}})
		log := d.DrillLog(0, 10)
		assert.Equal(t, from, log.From)
		assert.Equal(t, from+4, log.To)
		assert.Len(t, log.Entries, 1)
	}
	check(0)
	hooks.Restored(50)
	check(50)
}
