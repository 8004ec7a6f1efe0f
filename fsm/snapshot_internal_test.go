package fsm

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestGoldenSnapshots notices a changed encoding only in the kinds of record that its file contains.
func TestGoldenSnapshotHasEveryRecordKind(t *testing.T) {
	golden, err := os.ReadFile("testdata/snapshots/format-1.snap")
	require.NoError(t, err)
	m, err := Restore(bytes.NewReader(golden))
	require.NoError(t, err)
	found := map[recordKind]bool{}
	m.View().state().records(func(kind recordKind, _ any) { found[kind] = true })
	for _, kind := range []recordKind{
		kindGlobals, kindWorker, kindApplication, kindPayload, kindExecutor, kindRemoved, kindStaged, kindDrainedHost,
		kindAction, kindDriver, kindDriverPayload,
	} {
		assert.True(t, found[kind], "the golden snapshot has no record of kind %d", kind)
	}
}
