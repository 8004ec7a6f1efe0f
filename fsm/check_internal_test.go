package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	testApp    = "app-20260102030405-0000"
	testDone   = "app-20260102030405-0001"
	testWorker = "w1"
)

// busyMachine has workers, applications and executors in every state.
func busyMachine(t testing.TB) *Machine {
	t.Helper()
	meta := Meta{NowMillis: 5, Stamp: "20260102030405"}
	one, limit := 1, 3
	worker := func(id, host string) RegisterWorker {
		return RegisterWorker{ID: id, Host: host, Port: 1, Address: Address{Host: host, Port: 1},
			Cores: 4, MemoryMB: 1024,
			Resources: []Resource{{Name: "gpu", Addresses: []string{"0", "1", "2"}}}}
	}
	app := func(host string) RegisterApplication {
		return RegisterApplication{Meta: meta, Driver: Address{Host: host, Port: 1}, Payload: []byte("p"),
			InitialExecutorLimit: &limit,
			DefaultProfile: Profile{
				Cores: &one, MemoryMB: 64, Resources: []ResourceAmount{{Name: "gpu", Amount: 1}},
			}}
	}
	place := func(id, worker, address string) Placement {
		return Placement{
			AppID: id, WorkerID: worker, Cores: 1, MemoryMB: 64,
			Resources: []Resource{{Name: "gpu", Addresses: []string{address}}},
		}
	}
	m := NewMachine()
	for i, cmd := range []Command{
		worker(testWorker, "h1"), worker("w2", "h2"), worker("w3", "h3"), app("d1"), app("d2"),
		PlaceExecutors{Placements: []Placement{place(testApp, testWorker, "0"), place(testApp, testWorker, "1"),
			place(testApp, "w2", "0"), place(testDone, testWorker, "2")}},
		ExecutorChanged{AppID: testApp, ExecID: 1, WorkerID: testWorker, State: ExecutorRunning},
		DecommissionWorkers{IDs: []string{"w2"}},
		RemoveWorker{ID: "w3", Reason: "gone"},
		FinishApplication{AppID: testDone, State: AppFailed},
		KillExecutors{AppID: testApp, IDs: []int{7}},
	} {
		require.NoError(t, m.Apply(uint64(i+1), 1, cmd).Err, "apply %T", cmd)
	}
	require.NoError(t, Check(m.View()))
	return m
}

// Each case corrupts a valid state in one way.
func TestCheckDetectsCorruption(t *testing.T) {
	alterExecutor := func(id int, alter func(*Executor)) func(*tx) {
		return func(t *tx) {
			e := *t.executor(ExecutorKey{testApp, id})
			alter(&e)
			t.putExecutor(&e)
		}
	}
	alterWorker := func(alter func(*Worker)) func(*tx) { return func(t *tx) { alter(t.editWorker(testWorker)) } }
	alterApp := func(id string, alter func(*Application)) func(*tx) { return func(t *tx) { alter(t.editApp(id)) } }
	for name, c := range map[string]struct {
		corrupt func(*tx)
		want    string
	}{
		"cores used":     {alterWorker(func(w *Worker) { w.CoresUsed++ }), "the sums are"},
		"memory used":    {alterWorker(func(w *Worker) { w.MemoryUsedMB-- }), "the sums are"},
		"executor count": {alterWorker(func(w *Worker) { w.ExecutorCount++ }), "the sums are"},
		"addresses used": {alterWorker(func(w *Worker) { w.ResourcesUsed = nil }), "records resources"},
		"flag":           {alterWorker(func(w *Worker) { w.Decommissioned = true }), "decommissioned flag"},
		"worker state":   {alterWorker(func(w *Worker) { w.State = 9 }), "not live"},
		"dead worker":    {alterWorker(func(w *Worker) { w.State = WorkerDead }), "not live"},
		"worker gone":    {func(t *tx) { t.putWorker(testWorker, nil) }, "not live"},
		"same address":   {func(t *tx) { t.editWorker("w2").Address = t.worker(testWorker).Address }, "by address"},
		"address index":  {func(t *tx) { t.tables.workerByAddress.del(addressKey(Address{"h1", 1})) }, "by address"},
		"host index":     {func(t *tx) { t.tables.workerByHost.del(hostKey("h1", "w1")) }, "by host"},
		"host count":     {alterApp(testApp, func(a *Application) { a.HostCount++ }), "2 hosts"},
		"hosts unknown":  {alterApp(testApp, func(a *Application) { a.HostsUnknown = true }), "known hosts"},
		"dead index":     {func(t *tx) { t.tables.deadByHostPort.del(pairKey("h3:1", "w3")) }, "DEAD"},
		"free index":     {func(t *tx) { t.tables.free.del(freeKey(t.worker("w1"))) }, "free workers"},
		"free surplus":   {func(t *tx) { t.tables.free.set("x", t.worker("w2")) }, "take work"},
		"queue surplus":  {func(t *tx) { t.tables.queue.set(numberKey(99), "x") }, "queue"},
		"exec state":     {alterExecutor(0, func(e *Executor) { e.State = ExecutorExited }), "but EXITED"},
		"exec decommed":  {alterExecutor(0, func(e *Executor) { e.State = ExecutorDecommissioned }), "that is ALIVE"},
		"exec launching": {alterExecutor(2, func(e *Executor) { e.State = ExecutorLaunching }), "LAUNCHING on"},
		"exec profile":   {alterExecutor(0, func(e *Executor) { e.ProfileID = 4 }), "unknown profile"},
		"exec cores":     {alterExecutor(0, func(e *Executor) { e.Cores = 0 }), "0 cores"},
		"exec moved":     {alterExecutor(0, func(e *Executor) { e.WorkerID = "w2" }), "worker's index"},
		"shared address": {alterExecutor(0, func(e *Executor) {
			e.Resources[0].Addresses[0] = "1"
		}), "assigned twice"},
		"exec gone":      {func(t *tx) { t.deleteExecutor(t.executor(ExecutorKey{testApp, 0})) }, "the sums are"},
		"app finished":   {alterApp(testApp, func(a *Application) { a.State = AppFailed }), "no unfinished"},
		"app gone":       {func(t *tx) { t.putApp(testApp, nil) }, "no unfinished"},
		"granted":        {alterApp(testApp, func(a *Application) { a.CoresGranted++ }), "the sums are"},
		"app executors":  {alterApp(testApp, func(a *Application) { a.ExecutorCount++ }), "the sums are"},
		"running count":  {alterApp(testApp, func(a *Application) { a.RunningCount++ }), "the sums are"},
		"decommed count": {alterApp(testApp, func(a *Application) { a.DecommissionedCount++ }), "the sums are"},
		"cores.max":      {alterApp(testApp, func(a *Application) { a.RequestedCores = 1 }), "cores of 1"},
		"app state":      {alterApp(testApp, func(a *Application) { a.State = AppWaiting }), "WAITING with"},
		"next executor":  {alterApp(testApp, func(a *Application) { a.NextExecutorID = 1 }), "next executor id"},
		"profile count":  {alterApp(testApp, func(a *Application) { a.Profiles[0].Executors++ }), "of profile"},
		"no profile":     {alterApp(testApp, func(a *Application) { a.Profiles[0].Profile.ID = 5 }), "profile"},
		"profile order": {alterApp(testApp, func(a *Application) {
			a.Profiles = append(a.Profiles, a.Profiles[0])
		}), "comes after"},
		"payload":         {alterApp(testApp, func(a *Application) { a.Payload = []byte("other") }), "checksum"},
		"number":          {alterApp(testApp, func(a *Application) { a.Number = 77 }), "beyond the counter"},
		"same number":     {alterApp(testApp, func(a *Application) { a.Number = 1 }), "share number"},
		"completed seq":   {alterApp(testDone, func(a *Application) { a.CompletedSeq = 9 }), "invalid completion"},
		"completed execs": {alterApp(testDone, func(a *Application) { a.ExecutorCount = 1 }), "but has executors"},
		"driver index":    {func(t *tx) { t.tables.appByDriver.del(addressKey(t.app(testApp).Driver)) }, "by driver"},
		"queue index":     {func(t *tx) { t.tables.queue.del(numberKey(0)) }, "queue"},
		"pending surplus": {func(t *tx) { t.tables.pending.set(numberKey(5), testApp) }, "want executors"},
		"pending index":   {func(t *tx) { t.tables.pending.del(numberKey(0)) }, "pending index"},
		"completed index": {func(t *tx) { t.tables.completed.del(numberKey(1)) }, "completed applications"},
		"removed app":     {func(t *tx) { t.putRemoved(&RemovedExecutor{AppID: "x"}) }, "has no application"},
		"removed number": {func(t *tx) {
			t.putRemoved(&RemovedExecutor{AppID: testDone, Seq: 9, State: ExecutorLost})
		}, "number 9"},
		"removed missing": {func(t *tx) { t.deleteRemoved(testDone, 0) }, "has 0 removed"},
		"both":            {bothLiveAndRemoved, "both live and removed"},
		"totals":          {func(t *tx) { t.totals.Cores++ }, "totals"},
		"settings":        {func(t *tx) { t.editGlobals().Settings.RetainedExecutors = -1 }, "settings"},
	} {
		t.Run(name, func(t *testing.T) {
			base := busyMachine(t).current.Load()
			broken := newTx(base, NewEncoder(), base.index, base.term, Meta{})
			c.corrupt(broken)
			err := Check(View{s: committed(broken)})
			assert.ErrorIs(t, err, ErrInvariant)
			assert.ErrorContains(t, err, c.want)
		})
	}
}

func bothLiveAndRemoved(t *tx) {
	a := t.editApp(testApp)
	t.putRemoved(&RemovedExecutor{AppID: testApp, ID: 0, State: ExecutorLost, Seq: a.RemovedNext})
	a.RemovedNext++
}

// Changing any field of any entity must change the digest.
func TestDigestCoversEveryField(t *testing.T) {
	sums := NewEncoder()
	for kind, entity := range map[recordKind]any{kindGlobals: &globals{}, kindWorker: &Worker{},
		kindApplication: &Application{},
		kindExecutor:    &Executor{}, kindRemoved: &RemovedExecutor{}, kindDriver: &Driver{},
		kindAppHost: &appHost{}} {
		before := sums.sum(kind, entity)
		v := reflect.ValueOf(entity).Elem()
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if !field.IsExported() || field.Name == "Payload" { // represented by PayloadSum
				continue
			}
			saved := reflect.New(field.Type).Elem()
			saved.Set(v.Field(i))
			modify(t, v.Field(i))
			assert.NotEqual(t, before, sums.sum(kind, entity), "%s.%s is not part of the digest", v.Type(), field.Name)
			v.Field(i).Set(saved)
		}
	}
}

// If zero fields were encoded, adding a field would change the digest of existing entities and replicas of two releases
// would appear to diverge. A struct that contains slices is never omitted, so such a field must be a pointer.
func TestZeroFieldsAreNotEncoded(t *testing.T) {
	sums := NewEncoder()
	for _, entity := range []any{&globals{}, &Worker{}, &Application{}, &Executor{}, &RemovedExecutor{}, &Driver{},
		&Resource{}, &ResourceAmount{},
		&Profile{}, &Settings{}, &LeaderRecord{}, &Address{}, &appHost{}} {
		const emptyMap = 0x80
		assert.Equal(t, []byte{emptyMap}, sums.record(entity), "%T", entity)
	}
	zero := 0
	for _, entity := range []any{&RemovedExecutor{ExitStatus: &zero},
		&Application{MaxCores: &zero, InitialExecutors: &zero}} {
		again := reflect.New(reflect.TypeOf(entity).Elem()).Interface()
		require.NoError(t, decodeMsgpack(bytes.Clone(sums.record(entity)), again))
		assert.Equal(t, entity, again, "a pointer to zero is lost")
	}
}

func modify(t *testing.T, v reflect.Value) {
	t.Helper()
	switch v.Kind() {
	case reflect.String:
		v.SetString("x")
	case reflect.Int, reflect.Int64:
		v.SetInt(7)
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		v.SetUint(7)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Struct:
		modify(t, v.Field(0))
	default:
		t.Fatalf("cannot modify a %s", v.Type())
	}
}

// FuzzRestoreRecords puts arbitrary records behind a valid checksum, so that Restore has to decode them.
func FuzzRestoreRecords(f *testing.F) {
	var b bytes.Buffer
	require.NoError(f, busyMachine(f).Snapshot().Write(&b))
	var withDrivers bytes.Buffer
	require.NoError(f, driverMachine(f).Snapshot().Write(&withDrivers))
	headerBytes := len(snapshotMagic) + 3 + len(snapshotWriter) + 16
	header := bytes.Clone(b.Bytes()[:headerBytes])
	f.Add(b.Bytes()[headerBytes:b.Len()-5-trailerBytes], uint64(12))
	f.Add(withDrivers.Bytes()[headerBytes:withDrivers.Len()-5-trailerBytes], uint64(20))
	f.Fuzz(func(t *testing.T, records []byte, count uint64) {
		data := append(bytes.Clone(header), records...)
		data = binary.BigEndian.AppendUint32(append(data, byte(kindTrailer)), trailerBytes)
		data = binary.BigEndian.AppendUint64(data, count)
		data = append(data, make([]byte, sha256.Size)...)
		sum := sha256.Sum256(data)
		m, err := Restore(bytes.NewReader(append(data, sum[:]...)))
		if err == nil {
			t.Fatalf("a digest of zeroes was accepted: %+v", m.View().Totals())
		}
		require.ErrorIs(t, err, ErrSnapshot)
	})
}

// committed finishes and commits a transaction.
func committed(t *tx) *state {
	s := t.finish()
	s.tables.commit()
	return s
}
