package sparkmsg

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/javaser"
)

var recordedMasters = map[string]WireVersion{"testdata/master-3.5.9": WireB, "testdata/master-4.3.0": WireE}

// readFiles returns the content of the matching files by base name.
func readFiles(t testing.TB, pattern string) map[string][]byte {
	t.Helper()
	paths, _ := filepath.Glob(pattern)
	require.NotEmpty(t, paths, "no file matches %s", pattern)
	files := map[string][]byte{}
	for _, path := range paths {
		raw, err := os.ReadFile(path)
		require.NoError(t, err)
		files[filepath.Base(path)] = raw
	}
	return files
}

func decodeState(t *testing.T, stream []byte) *MasterStateResponse {
	t.Helper()
	d, err := DecodeLarge(stream)
	require.NoError(t, err)
	return d.Msg.(*MasterStateResponse)
}

func entriesOf(state *MasterStateResponse) map[string]StoreEntry {
	entries := map[string]StoreEntry{}
	add := func(e StoreEntry) { entries[e.Key()] = withoutGraphs(e) }
	for i := range state.Workers {
		add(&state.Workers[i])
	}
	for i := range state.ActiveApps {
		add(&state.ActiveApps[i])
	}
	for i := range state.ActiveDrivers {
		add(&state.ActiveDrivers[i])
	}
	return entries
}

func withoutGraphs(entry StoreEntry) StoreEntry {
	switch e := entry.(type) {
	case *ApplicationInfo:
		e.Desc.Graph, e.Desc.DefaultProfile.Graph = nil, nil
	case *DriverInfo:
		e.Desc.Graph = nil
	}
	return entry
}

func TestRecordedStateEqualsRecordedStore(t *testing.T) {
	for dir, version := range recordedMasters {
		answers := readFiles(t, dir+"/*.bin")
		state := decodeState(t, answers["master-state.bin"])
		assert.Equal(t, MasterAlive, state.Status, dir)
		assert.Equal(t, SetOf(version), state.WireVersions, dir)
		if !slices.ContainsFunc(state.Workers, func(w WorkerInfo) bool {
			return len(w.Resources) == 1 && w.Resources[0].Name == "gpu" && len(w.Resources[0].Addresses) == 3
		}) && version == WireE {
			t.Errorf("%s: no worker has three GPUs: %+v", dir, state.Workers)
		}
		standby := decodeState(t, answers["standby-state.bin"])
		assert.Equal(t, MasterStandby, standby.Status, dir)
		assert.Empty(t, entriesOf(standby), dir)
		assert.True(t, standby.WireVersions.Has(version), "%s: identified as %s", dir, standby.WireVersions)
		live := entriesOf(state)
		for key, raw := range readFiles(t, dir+"/store/*") {
			entry, versions, err := DecodeEntry(raw)
			require.NoError(t, err, key)
			require.True(t, versions.Has(version), "%s: identified as %s, want %s", key, versions, version)
			assert.Equal(t, live[key], withoutGraphs(entry), "%s: the stored entry differs from the live one", key)
		}
	}
}

func TestEncodedEntriesHaveSparksDescriptors(t *testing.T) {
	for dir, version := range recordedMasters {
		for key, raw := range readFiles(t, dir+"/store/*") {
			entry, _, err := DecodeEntry(raw)
			require.NoError(t, err)
			encoded, err := EncodeEntry(entry, version)
			require.NoError(t, err)
			want, _, _ := decodeGraph(raw, limits)
			got, _, err := decodeGraph(encoded, limits)
			require.NoError(t, err, key)
			assert.True(t, got.(*javaser.Object).Class.Equal(want.(*javaser.Object).Class),
				"%s: descriptor differs from Spark's", key)
		}
	}
}

func testState(version WireVersion, workers int) *MasterStateResponse {
	at := time.UnixMilli(1_700_000_000_123)
	state := &MasterStateResponse{
		Host: "m", Port: 7077, RestPort: new(int32(6066)), Status: MasterRecovering,
		ActiveApps: []ApplicationInfo{{
			ID: "app-1", StartTime: 5, SubmitDate: at, Desc: testApplication(version), DefaultCores: 7,
			RequestedCores: 300, RetryCount: 2, Driver: EndpointRef{Name: "AppClient", Address: address("d", 1)},
		}},
		ActiveDrivers: []DriverInfo{{
			ID: "driver-1", StartTime: 6, SubmitDate: at, Resources: manyResources()[:1],
			Desc: &DriverDescription{JarURL: "file:/x.jar", Mem: 512, Cores: 1, Command: testCommand()},
		}},
	}
	for i := range workers {
		host := fmt.Sprint("w", i)
		state.Workers = append(state.Workers, WorkerInfo{
			ID: "worker-" + host, Host: host, Port: 1, Cores: 2, Memory: 3, WebUIAddress: "http://" + host,
			Endpoint: EndpointRef{Name: "Worker", Address: address(host, 1)}, Resources: manyResources(),
		})
	}
	return state
}

func TestMasterStateRoundTripInEveryWireVersion(t *testing.T) {
	for version := WireA; version < wireEnd; version++ {
		want := testState(version, 2)
		stream, err := Encode(want, version)
		require.NoError(t, err)
		got := decodeState(t, stream)
		want.WireVersions = got.WireVersions
		for key, entry := range entriesOf(got) {
			raw, err := EncodeEntry(entry, version)
			require.NoError(t, err)
			again, _, err := DecodeEntry(raw)
			require.NoError(t, err, "%s %s", version, key)
			assert.Equal(t, entry, withoutGraphs(again), "%s %s", version, key)
		}
		assert.True(t, got.WireVersions.Has(version), "%s: identified as %s", version, got.WireVersions)
		assert.Equal(t, want, got, version)
	}
}

func TestRequestsToSparksMasterDependOnlyOnScala(t *testing.T) {
	for _, msg := range []Message{&RequestMasterState{}, &RevokedLeadership{}} {
		for _, versions := range []WireVersionSet{SetOf(WireA, WireB), SetOf(WireC, WireD, WireE, WireF, WireG)} {
			stream, err := EncodeAny(msg, versions)
			require.NoError(t, err)
			d, err := Decode(stream)
			require.NoError(t, err, msg.MessageName())
			assert.Equal(t, msg, d.Msg, msg.MessageName())
		}
	}
}

func TestOnlyDecodeLargeAcceptsALargeState(t *testing.T) {
	stream, err := Encode(testState(WireE, 10_000), WireE)
	require.NoError(t, err)
	_, err = Decode(stream)
	assert.ErrorIs(t, err, javaser.ErrLimit, "Decode")
	assert.Len(t, decodeState(t, stream).Workers, 10_000, "DecodeLarge: workers")
}

func TestEntryWithAnotherUIDIsRead(t *testing.T) {
	raw, err := EncodeEntry(&testState(WireB, 1).Workers[0], WireB)
	require.NoError(t, err)
	const workerInfoClass = masterPackage + "WorkerInfo"
	raw[bytes.Index(raw, []byte(workerInfoClass))+len(workerInfoClass)]++
	entry, versions, err := DecodeEntry(raw)
	require.NoError(t, err)
	assert.Equal(t, SetOf(WireB), versions)
	assert.Equal(t, "worker_worker-w0", entry.Key())
}

func FuzzDecodeMasterState(f *testing.F) {
	for dir := range recordedMasters {
		for _, pattern := range []string{"/*.bin", "/store/*"} {
			for _, raw := range readFiles(f, dir+pattern) {
				f.Add(raw)
			}
		}
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		_, _ = DecodeLarge(stream)
		entry, versions, err := DecodeEntry(stream)
		if err != nil {
			return
		}
		if again, err := EncodeEntry(entry, versions.Lowest()); err == nil {
			_, _, err := DecodeEntry(again)
			require.NoError(t, err, "%s cannot be decoded after encoding", entry.Key())
		}
	})
}
