package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

var update = flag.Bool("update", false,
	"write the golden files that are missing, except those of released versions")

func ref[T any](v T) *T { return &v }

// sampleCommands returns one command of each type with every field set, so that each field appears in the encoding.
func sampleCommands() []fsm.Command {
	meta := fsm.Meta{NowMillis: 1767322985123, Stamp: "20260102030405", RequestID: "request-1"}
	const app, worker = "app-20260102030405-0007", "worker-20260102030000-10.0.0.1-7078"
	const driver = "driver-20260102030405-0003"
	resources := []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}}
	profile := fsm.Profile{
		ID: 3, Cores: ref(2), MemoryMB: 2048, Resources: []fsm.ResourceAmount{{Name: "gpu", Amount: 1}}, TaskCores: 2,
	}
	key := fsm.ExecutorKey{AppID: app, ExecID: 5}
	return []fsm.Command{
		fsm.RegisterWorker{Meta: meta, ID: worker, Host: "10.0.0.1", Port: 7078,
			Address: fsm.Address{Host: "10.0.0.1", Port: 7078}, Cores: 16, MemoryMB: 65536,
			WebUIURL: "http://10.0.0.1:8081", Resources: resources, WireVersions: 0x0c, ReplaceHolder: "worker-old",
			Source: "10.0.0.1"},
		fsm.RemoveWorker{Meta: meta, ID: worker, Reason: "no heartbeat in 60 seconds", Code: fsm.ReasonTimeout,
			SilentMillis: 60_000},
		fsm.ReapWorkers{Meta: meta, IDs: []string{worker, "worker-2"}},
		fsm.RegisterApplication{Meta: meta,
			HolderUnseen: true, Name: "SparkPi", User: "spark", UIURL: "http://driver:4040",
			Driver: fsm.Address{Host: "driver", Port: 40001}, MaxCores: ref(8), DefaultCores: 4,
			DefaultProfile:       profile,
			InitialExecutorLimit: ref(2), Payload: []byte{0xac, 0xed, 0x00, 0x05}, WireVersions: 1, KeepID: true,
			IDPattern: "app-%s-%06d", NumberModulo: 10000, NameAsID: true, Source: "10.0.0.9",
			Submitter: "ann", NeverReclaim: true},
		fsm.FinishApplication{
			Meta: meta, AppID: app, State: fsm.AppFailed, Reason: "driver exited", Code: fsm.ReasonDisconnected,
		},
		fsm.ConfirmApplication{Meta: meta, AppID: app},
		fsm.SetSharing{Meta: meta, Sharing: fsm.Sharing{On: true, GraceMillis: 60_000, Overcommit: 3}},
		fsm.ReclaimExecutors{Meta: meta, EvictAll: true,
			Park: []fsm.Reclaim{{Executor: key, For: driver}}, Evict: []fsm.Reclaim{{Executor: key, For: app}}},
		fsm.PlaceExecutors{Meta: meta,
			Placements: []fsm.Placement{{AppID: app, ProfileID: 3, WorkerID: worker, Cores: 2,
				MemoryMB: 2048, Resources: resources}}},
		fsm.ExecutorChanged{Meta: meta,
			WorkerStopping: true, WorkerFault: true, AppID: app, ExecID: 5, WorkerID: worker, State: fsm.ExecutorExited,
			Message: ref("Command exited with code 137"), ExitStatus: ref(137)},
		fsm.SetTargets{
			Meta: meta, AppID: app, Targets: []fsm.ProfileTarget{{Profile: profile, Total: 12}}, DropIdleProfiles: true,
		},
		fsm.KillExecutors{Meta: meta, AppID: app, IDs: []int{5, 300, 70000}},
		fsm.ReconcileWorker{Meta: meta, WorkerID: worker, Missing: []fsm.ExecutorKey{key},
			ReportedDrivers: []string{driver}, UnstartedDrivers: []string{driver},
			NoReport: true,
			Reported: []fsm.ReportedExecutor{{AppID: app, ExecID: 5, ProfileID: 3, Cores: 2, MemoryMB: 2048,
				State: fsm.ExecutorRunning, Resources: resources}}},
		fsm.DecommissionWorkers{Meta: meta, IDs: []string{worker}, Notify: true},
		fsm.MarkUndialable{Meta: meta, WorkerID: worker},
		fsm.LaunchReceipts{Meta: meta, WorkerID: worker, Executors: []fsm.ExecutorKey{key}, Drivers: []string{driver}},
		fsm.CheckDigest{Meta: meta},
		fsm.ExcludeWorker{Meta: meta, AppID: app, ExecID: 5, WorkerID: worker, Reason: "no RUNNING in 30 seconds"},
		fsm.SetRelease{
			Meta: meta, WorkerID: worker, AppID: app, DriverID: driver, Release: "4.3.0", WireVersions: 0x10,
		},
		fsm.LeaderElected{Meta: meta, NodeID: "node-1", Reason: "the leader's process died", LeaderlessMillis: 80,
			Sharing: fsm.Sharing{On: true, GraceMillis: fsm.GraceNever, Overcommit: 3},
			Settings: fsm.Settings{MaxExecutorRetries: 10, RetainedApplications: 200, RetainedDrivers: 150,
				RetainedExecutors: 100, LeaderHistory: 64, DriverRelaunchDelayMillis: 60000, MaxStateBytes: 1 << 30}},
		fsm.ClearCompleted{Meta: meta},
		fsm.HandOver{Meta: meta},
		fsm.SubmitDriver{Meta: meta, Cores: 2, MemoryMB: 2048, Supervise: true, ResourceReqs: profile.Resources,
			MainClass: "org.example.Main", JarURL: "file:/jars/example.jar", WireVersions: 1, Release: "4.3.0",
			Name: "billing-export", User: "etl", Client: "10.0.0.9:40123",
			Payload: []byte{0xac, 0xed, 0x00, 0x05}, IDPattern: "driver-%s-%06d", Source: "10.0.0.9"},
		fsm.RequestKillDriver{Meta: meta, DriverID: driver, Failure: "no worker"},
		fsm.KillAllDrivers{Meta: meta},
		fsm.DriverRestarted{Meta: meta, DriverID: driver, WorkerID: worker, Restarts: 5, LogOffset: 4096, Cause: "a.E"},
		fsm.DriverChanged{Meta: meta, DriverID: driver, WorkerID: worker, State: fsm.DriverStateError,
			Exception: "java.io.FileNotFoundException: example.jar", WorkerFault: true},
		fsm.PlaceDrivers{Meta: meta, Placements: []fsm.DriverPlacement{{DriverID: driver, WorkerID: worker}}},
		fsm.DrainHost{Meta: meta, Host: "node1", On: true, IdleOnly: true},
		fsm.ClearExclusions{Meta: meta, WorkerID: worker, AppID: app},
		fsm.StageRestore{Meta: meta, RestoreID: "restore-1", Seq: 3, Data: []byte("RAFTMSTR")},
		fsm.CommitRestore{Meta: meta, RestoreID: "restore-1", Chunks: 4},
		fsm.RaiseProtocolVersion{Meta: meta, Version: fsm.FirstProtocolVersion},
		fsm.RecordEvent{Meta: meta, Event: fsm.Event{Seq: 1, TimeMillis: 2, Kind: fsm.EventOperator, Term: 3,
			Node: "a:7077", Subject: app, Message: "kill", Reason: "etl", Actor: "ops", Remote: "10.0.0.9:4000",
			Failure: true, Name: "etl", User: "ann", Diagnosis: "why", Next: "retry"}},
	}
}

// firstZero returns the path of a field that is not set, or "".
func firstZero(v reflect.Value, path string) string {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if zero := firstZero(v.Field(i), path+"."+v.Type().Field(i).Name); zero != "" {
				return zero
			}
		}
		return ""
	case reflect.Slice:
		if v.Len() == 0 {
			return path
		}
		// The first element of a slice of structs represents all of them.
		if v.Type().Elem().Kind() == reflect.Struct {
			return firstZero(v.Index(0), path+"[0]")
		}
		return ""
	}
	if v.IsZero() {
		return path
	}
	return ""
}

// TestGoldenCommands pins the encoding of every command in the protocol version that its sample requires.
func TestGoldenCommands(t *testing.T) {
	seen := map[fsm.CommandType]bool{}
	for _, cmd := range sampleCommands() {
		name := fsm.TypeOf(cmd).String()
		seen[fsm.TypeOf(cmd)] = true
		t.Run(name, func(t *testing.T) {
			require.Empty(t, firstZero(reflect.ValueOf(cmd), name), "the sample must set every field")
			entry, err := fsm.EncodeCommand(cmd)
			require.NoError(t, err)
			file := filepath.Join("testdata", "commands", fmt.Sprint("v", fsm.RequiredVersion(cmd)), name+".hex")
			if !isReleased(t, file) {
				require.False(t, hasReleasedFiles(t, filepath.Dir(file)), "%s would be new in a released protocol "+
					"version, whose masters cannot read it; return a new version from RequiredVersion", file)
				writeIfMissing(t, file, hex.Dump(entry))
			}
			if diff := cmp.Diff(hex.Dump(readHexDump(t, file)), hex.Dump(entry)); diff != "" {
				t.Errorf("the encoding differs from %s; a new field needs a case in RequiredVersion:\n%s", file, diff)
			}
			decoded, err := fsm.DecodeCommand(entry)
			require.NoError(t, err)
			if diff := cmp.Diff(cmd, decoded); diff != "" {
				t.Errorf("decode(encode(x)) differs from x:\n%s", diff)
			}
		})
	}
	for n := range 256 {
		kind := fsm.CommandType(n)
		if known := !strings.Contains(kind.String(), "("); known && !seen[kind] {
			t.Errorf("no sample of %s", kind)
		}
	}
}

// This release reads the entries of every protocol version, and writes the same bytes for them. Masters of older
// releases can therefore read its log until the upgrade is finalized.
func TestGoldenCommandsOfAllVersions(t *testing.T) {
	files, err := filepath.Glob(filepath.Join("testdata", "commands", "v*", "*.hex"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		golden := readHexDump(t, file)
		cmd, err := fsm.DecodeCommand(golden)
		require.NoError(t, err, file)
		entry, err := fsm.EncodeCommand(cmd)
		require.NoError(t, err, file)
		if diff := cmp.Diff(hex.Dump(golden), hex.Dump(entry)); diff != "" {
			t.Errorf("%s is encoded differently now; a new field needs the tag omitempty:\n%s", file, diff)
		}
	}
}

// releasedList names the golden files of the released versions, in the format of sha256sum.
const releasedList = "testdata/released.sha256"

// releasedSums returns the checksums of releasedList by path.
func releasedSums(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile(releasedList)
	require.NoError(t, err)
	sums := map[string]string{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		require.Len(t, fields, 2, "line %q of %s", line, releasedList)
		sums[filepath.Join("testdata", fields[1])] = fields[0]
	}
	return sums
}

func isReleased(t *testing.T, file string) bool { return releasedSums(t)[filepath.Clean(file)] != "" }

func hasReleasedFiles(t *testing.T, dir string) bool {
	for file := range releasedSums(t) {
		if filepath.Dir(file) == dir {
			return true
		}
	}
	return false
}

func TestReleasedGoldenFilesAreUnchanged(t *testing.T) {
	for file, want := range releasedSums(t) {
		content, err := os.ReadFile(file)
		require.NoError(t, err, "a released golden file must stay")
		assert.Equal(t, want, fmt.Sprintf("%x", sha256.Sum256(content)), "checksum of the released file %s", file)
	}
}

// writeIfMissing writes a new golden file under -update.
func writeIfMissing(t *testing.T, file, content string) {
	t.Helper()
	if _, err := os.Stat(file); err == nil || !*update {
		return
	}
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(t, os.WriteFile(file, []byte(content), 0o644))
}

// readHexDump returns the bytes of a file in the format of hex.Dump.
func readHexDump(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var digits strings.Builder
	for line := range strings.Lines(string(text)) {
		columns, _, _ := strings.Cut(line, "|")
		digits.WriteString(strings.Join(strings.Fields(columns)[1:], "")) // the first column is the offset
	}
	data, err := hex.DecodeString(digits.String())
	require.NoError(t, err, file)
	return data
}

// The first bytes of some commands.
const (
	typeRegisterWorker     = 1
	typeReapWorkers        = 3
	typeConfirmApplication = 6
)

func TestEncodeRejectsUnregisteredCommands(t *testing.T) {
	for _, cmd := range []fsm.Command{fsm.Meta{}, &fsm.CheckDigest{}} {
		_, err := fsm.EncodeCommand(cmd)
		assert.ErrorIs(t, err, fsm.ErrInvalidCommand, "%T", cmd)
	}
}

// The envelope alone shows that an entry is from a newer release, whatever that release has changed.
func TestUnknownCommands(t *testing.T) {
	const emptyMap = 0x80
	const newer = byte(nextVersion)
	for name, entry := range map[string][]byte{
		"new type":  {99, newer, emptyMap},
		"new field": {typeRegisterWorker, newer, 0x81, 0xa3, 'N', 'e', 'w', 1},
	} {
		cmd, err := fsm.DecodeCommand(entry)
		var got *fsm.ProtocolVersionError
		require.ErrorAs(t, err, &got, "%s: decoded %+v", name, cmd)
		assert.Equal(t, nextVersion, got.Needed, name)
		assert.Equal(t, fsm.CurrentProtocolVersion, got.Known, name)
	}
}

func TestMalformedCommands(t *testing.T) {
	good, err := fsm.EncodeCommand(fsm.ConfirmApplication{AppID: "a"})
	require.NoError(t, err)
	deep := append([]byte{typeConfirmApplication, 1, 0x81, 0xa5, 'A', 'p', 'p', 'I', 'D'},
		bytes.Repeat([]byte{0x91}, 100)...)
	for name, entry := range map[string][]byte{
		"empty":         {},
		"type alone":    {1},
		"no body":       {1, 1},
		"unknown type":  {99, 1, 0x80},
		"version 0":     append([]byte{good[0], 0}, good[2:]...),
		"truncated":     good[:len(good)-1],
		"trailing byte": append(bytes.Clone(good), 0),
		"another type":  append([]byte{typeReapWorkers, 1}, good[2:]...), // an unknown field
		"huge string": {typeConfirmApplication, 1, 0x81, 0xa5, 'A', 'p', 'p', 'I', 'D', 0xdb, 0xff,
			0xff, 0xff, 0xff},
		"huge list":       {typeReapWorkers, 1, 0x81, 0xa3, 'I', 'D', 's', 0xdd, 0x7f, 0xff, 0xff, 0xff},
		"deep":            deep,
		"too large":       append([]byte{1, 1}, make([]byte, fsm.MaxCommandBytes)...),
		"payload too big": append([]byte{4, 1}, make([]byte, fsm.MaxPayloadCommandBytes)...),
	} {
		cmd, err := fsm.DecodeCommand(entry)
		assert.ErrorIs(t, err, fsm.ErrMalformed, "%s: %+v", name, cmd)
	}
}

func TestCommandLimits(t *testing.T) {
	fits := fsm.RegisterApplication{Meta: fsm.Meta{Stamp: "20260102030405"}, Driver: fsm.Address{Host: "d", Port: 1},
		Payload: make([]byte, fsm.MaxPayloadBytes)}
	entry, err := fsm.EncodeCommand(fits)
	require.NoError(t, err, "the largest payload")
	cmd, err := fsm.DecodeCommand(entry)
	require.NoError(t, err)
	assert.NoError(t, fsm.NewMachine().Apply(1, 1, cmd).Err, "the largest payload")
	fits.Payload = make([]byte, fsm.MaxPayloadBytes+1)
	assert.ErrorIs(t, fsm.NewMachine().Apply(1, 1, fits).Err, fsm.ErrInvalidCommand, "a larger payload")
	fits.Payload = make([]byte, fsm.MaxPayloadCommandBytes)
	_, err = fsm.EncodeCommand(fits)
	assert.ErrorIs(t, err, fsm.ErrTooLarge, "a payload above the command's limit")
	large := fsm.RemoveWorker{ID: "w", Reason: strings.Repeat("r", fsm.MaxCommandBytes)}
	_, err = fsm.EncodeCommand(large)
	assert.ErrorIs(t, err, fsm.ErrTooLarge, "a large reason")
}

// Plan's size estimate must never be too low.
func TestFullPlanFitsIntoACommand(t *testing.T) {
	m, index := fsm.NewMachine(), uint64(0)
	apply := func(cmd fsm.Command) {
		index++
		require.NoError(t, m.Apply(index, 1, cmd).Err)
	}
	long := strings.Repeat("x", 200)
	for i := range 40 {
		host := long + string(rune('A'+i))
		cmd := fsm.RegisterWorker{ID: "worker-" + host, Host: host, Port: 7078,
			Address: fsm.Address{Host: host, Port: 7078},
			Cores:   100, MemoryMB: 1 << 20, Resources: []fsm.Resource{{Name: long}}}
		for j := range 100 {
			cmd.Resources[0].Addresses = append(cmd.Resources[0].Addresses,
				long+string(rune('A'+j/26))+string(rune('A'+j%26)))
		}
		apply(cmd)
	}
	for _, resources := range [][]fsm.ResourceAmount{{{Name: long, Amount: 1}}, nil} {
		app := benchApp(0, 1<<20, nil)
		app.DefaultProfile.Resources, app.DefaultProfile.MemoryMB = resources, 1
		apply(app)
		plan := fsm.Plan(m.View(), fsm.PlanParams{})
		require.True(t, plan.More, "the plan is not full")
		require.GreaterOrEqual(t, len(plan.Placements), 500)
		entry, err := fsm.EncodeCommand(fsm.PlaceExecutors{Placements: plan.Placements})
		require.NoError(t, err)
		t.Logf("%d placements, %d bytes", len(plan.Placements), len(entry))
		apply(fsm.FinishApplication{AppID: "app-20260102030405-0000", State: fsm.AppFinished})
	}
}

// FuzzDecodeCommand checks that decoding never panics, and that a decoded command can be applied and re-encoded.
func FuzzDecodeCommand(f *testing.F) {
	for _, cmd := range sampleCommands() {
		entry, err := fsm.EncodeCommand(cmd)
		require.NoError(f, err)
		f.Add(entry)
	}
	f.Add([]byte{0x80, 1, 0x80})
	f.Fuzz(func(t *testing.T, entry []byte) {
		cmd, err := fsm.DecodeCommand(entry)
		if err != nil {
			return
		}
		m := fsm.NewMachine()
		m.Apply(1, 1, cmd)
		require.NoError(t, fsm.Check(m.View()))
		again, err := fsm.EncodeCommand(cmd)
		if errors.Is(err, fsm.ErrTooLarge) {
			return // the canonical encoding can be longer than the input
		}
		require.NoError(t, err)
		second, err := fsm.DecodeCommand(again)
		require.NoError(t, err)
		if diff := cmp.Diff(cmd, second); diff != "" {
			t.Fatalf("the command changed in a round trip (-before +after):\n%s", diff)
		}
	})
}
