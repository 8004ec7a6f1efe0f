package fsm_test

import (
	"bytes"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

func TestDrainsAreBoundedAndSurviveBackups(t *testing.T) {
	var entries []fsm.Entry
	for i := range fsm.MaxDrainedHosts {
		entries = append(entries, fsm.Entry{Index: uint64(i + 1), Cmd: fsm.DrainHost{Host: strconv.Itoa(i), On: true}})
	}
	m := fsm.NewMachine()
	m.ApplyBatch(entries)
	assert.ErrorIs(t, m.Apply(1<<20, 1, fsm.DrainHost{Host: "more", On: true}).Err, fsm.ErrTooLarge,
		"drain beyond the limit")
	var backup bytes.Buffer
	require.NoError(t, m.Snapshot().Write(&backup))
	restored := restoredCluster(t, backup.Bytes())
	assert.Len(t, restored.View().DrainedHosts(), fsm.MaxDrainedHosts, "hosts drained after a restore")
}
