package runner

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
)

// savedExits is sampleExits in a file. Later releases must be able to read it.
const savedExits = `[{"driver":"driver-1","worker":"worker-1","state":2},` +
	`{"driver":"driver-2","worker":"worker-1","state":7,"error":"no such jar"}]` + "\n"

var sampleExits = []DriverExit{
	{DriverID: "driver-1", WorkerID: "worker-1", State: sparkmsg.DriverFinished},
	{DriverID: "driver-2", WorkerID: "worker-1", State: sparkmsg.DriverError, Error: "no such jar"},
}

func wantExits(t *testing.T, f ExitFile, want []DriverExit) {
	t.Helper()
	got, err := f.Load()
	require.NoError(t, err)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("exits in %s (-want +got):\n%s", f, diff)
	}
}

func TestExitsBelongToAnAddress(t *testing.T) {
	work := newRunner(t).workDir()
	f := ExitFileOf(work, "[::1]", 7078)
	require.NoError(t, f.Save(sampleExits))
	require.NoError(t, ExitFileOf(work, "[::1]-2", 7079).Save(sampleExits))
	if diff := cmp.Diff(savedExits, read(t, string(f))); diff != "" {
		t.Errorf("content (-want +got):\n%s", diff)
	}
	wantExits(t, f, sampleExits)
	wantExits(t, ExitFileOf(work, "[::1]", 7079), nil)
	if diff := cmp.Diff([]int{7078}, PortsWithExits(work, "[::1]")); diff != "" {
		t.Errorf("ports (-want +got):\n%s", diff)
	}

	require.NoError(t, f.Save(nil))
	assert.Empty(t, PortsWithExits(work, "[::1]"), "ports after the removal")
}

func TestDamagedExitFileIsReportedOnce(t *testing.T) {
	f := ExitFileOf(newRunner(t).workDir(), "host", 7078)
	for _, text := range []string{
		"", "[]", savedExits[:70], `[{"driver":"d","worker":"w","state":1}]`, `[{"driver":"d","state":2}]`,
	} {
		require.NoError(t, os.WriteFile(string(f), []byte(text), fileMode))
		exits, err := f.Load()
		assert.Error(t, err, "Load of %q = %v", text, exits)
		wantExits(t, f, nil)
	}
}

func FuzzDecodeExits(f *testing.F) {
	f.Add([]byte(savedExits))
	f.Fuzz(func(t *testing.T, text []byte) {
		exits, err := decodeExits(text)
		if err != nil {
			return
		}
		text, err = json.Marshal(exits)
		require.NoError(t, err)
		again, err := decodeExits(text)
		require.NoError(t, err)
		if diff := cmp.Diff(exits, again); diff != "" {
			t.Errorf("round trip (-want +got):\n%s", diff)
		}
	})
}
