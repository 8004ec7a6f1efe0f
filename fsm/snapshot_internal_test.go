package fsm

import (
	"bytes"
	"os"
	"testing"
)

// TestGoldenSnapshots notices a changed encoding only in the kinds of record that its file contains.
func TestGoldenSnapshotHasEveryRecordKind(t *testing.T) {
	golden, err := os.ReadFile("testdata/snapshots/format-1.snap")
	if err != nil {
		t.Fatal(err)
	}
	m, err := Restore(bytes.NewReader(golden))
	if err != nil {
		t.Fatal(err)
	}
	found := map[recordKind]bool{}
	m.View().state().records(func(kind recordKind, _ any) { found[kind] = true })
	for _, kind := range []recordKind{
		kindGlobals, kindWorker, kindApplication, kindPayload, kindExecutor, kindRemoved, kindStaged, kindDrainedHost,
		kindAction, kindDriver, kindDriverPayload,
	} {
		if !found[kind] {
			t.Errorf("the golden snapshot has no record of kind %d", kind)
		}
	}
}
