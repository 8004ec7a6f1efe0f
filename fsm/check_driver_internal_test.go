package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func testDriver(n int) string { return fmt.Sprintf("driver-20260102030405-%04d", n) }

// driverMachine has drivers 0 and 1 running on w4, 2 waiting, 3 relaunched as 4, and 5 killed.
func driverMachine(t testing.TB) *Machine {
	t.Helper()
	m := busyMachine(t)
	meta := Meta{NowMillis: 5, Stamp: "20260102030405"}
	worker := RegisterWorker{ID: "w4", Host: "h4", Port: 1, Address: Address{Host: "h4", Port: 1},
		Cores: 4, MemoryMB: 1024,
		Resources: []Resource{{Name: "gpu", Addresses: []string{"0", "1", "2"}}}}
	submit := SubmitDriver{
		Meta: meta, Cores: 1, MemoryMB: 64, Payload: []byte("p"),
		ResourceReqs: []ResourceAmount{{Name: "gpu", Amount: 1}},
	}
	supervised, small := submit, submit
	supervised.Supervise, small.ResourceReqs = true, nil
	index := m.View().Index()
	for i, cmd := range []Command{submit, submit, submit, supervised, worker,
		PlaceDrivers{Placements: []DriverPlacement{{DriverID: testDriver(3), WorkerID: "w4"}}},
		RemoveWorker{ID: "w4", Reason: "gone"}, worker, small, RequestKillDriver{DriverID: testDriver(5)},
		PlaceDrivers{Placements: []DriverPlacement{{DriverID: testDriver(0), WorkerID: "w4"},
			{DriverID: testDriver(1), WorkerID: "w4"}}},
	} {
		require.NoError(t, m.Apply(index+uint64(i)+1, 1, cmd).Err)
	}
	require.NoError(t, Check(m.View()))
	n := m.View().Totals()
	require.Equal(t, 2, n.DriversRunning)
	require.Equal(t, 2, n.DriversWaiting)
	require.Equal(t, 2, n.DriversCompleted)
	return m
}

func TestCheckDetectsDriverCorruption(t *testing.T) {
	alter := func(n int, change func(*Driver)) func(*tx) {
		return func(t *tx) {
			d := *t.driver(testDriver(n))
			d.Resources = append([]Resource(nil), d.Resources...)
			change(&d)
			t.putDriver(&d)
		}
	}
	alterWorker := func(change func(*Worker)) func(*tx) { return func(t *tx) { change(t.editWorker("w4")) } }
	for name, c := range map[string]struct {
		corrupt func(*tx)
		want    string
	}{
		"driver count":   {alterWorker(func(w *Worker) { w.DriverCount++ }), "the sums are"},
		"cores used":     {alterWorker(func(w *Worker) { w.CoresUsed-- }), "the sums are"},
		"addresses used": {alterWorker(func(w *Worker) { w.ResourcesUsed = nil }), "records resources"},
		"dead worker":    {alterWorker(func(w *Worker) { w.State = WorkerDead }), "not live"},
		"draining":       {alterWorker(func(w *Worker) { w.Draining = true }), "drain flag"},
		"cores":          {alter(0, func(d *Driver) { d.Cores = 2 }), "the sums are"},
		"negative cores": {alter(0, func(d *Driver) { d.Cores = -1 }), "-1 cores"},
		"memory":         {alter(0, func(d *Driver) { d.MemoryMB = 2 }), "the sums are"},
		"shared address": {alter(0, func(d *Driver) {
			d.Resources[0].Addresses = []string{"1"}
		}), "assigned twice"},
		"too few addresses":  {alter(0, func(d *Driver) { d.Resources = nil }), "has resources"},
		"wrong resource":     {alter(0, func(d *Driver) { d.Resources[0].Name = "fpga" }), "has resources"},
		"running and ended":  {alter(0, func(d *Driver) { d.CompletedSeq = 2 }), "completion number"},
		"moved":              {alter(0, func(d *Driver) { d.WorkerID = "w1" }), "assigned twice"},
		"unknown worker":     {alter(0, func(d *Driver) { d.WorkerID = "w9" }), "not live"},
		"state":              {alter(0, func(d *Driver) { d.State = 77 }), "77"},
		"same number":        {alter(0, func(d *Driver) { d.Number = 2 }), "share number"},
		"number":             {alter(0, func(d *Driver) { d.Number = 77 }), "beyond the counter"},
		"payload":            {alter(0, func(d *Driver) { d.Payload = []byte("other") }), "checksum"},
		"waiting on worker":  {alter(2, func(d *Driver) { d.WorkerID = "w4" }), "is waiting, but"},
		"waiting for kill":   {alter(2, func(d *Driver) { d.KillRequested = true }), "is waiting, but"},
		"waiting, delivered": {alter(2, func(d *Driver) { d.Delivered = true }), "is waiting, but"},
		"no successor":       {alter(3, func(d *Driver) { d.Successor = "" }), "RELAUNCHING with"},
		"wrong successor":    {alter(3, func(d *Driver) { d.Successor = testDriver(5) }), "invalid successor"},
		"unknown successor":  {alter(3, func(d *Driver) { d.Successor = "x" }), "invalid successor"},
		"extra successor":    {alter(5, func(d *Driver) { d.Successor = testDriver(4) }), "KILLED with"},
		"no origin":          {alter(4, func(d *Driver) { d.Origin = "" }), "and origin"},
		"extra origin":       {alter(0, func(d *Driver) { d.Origin = testDriver(1) }), "and origin"},
		"completion number":  {alter(5, func(d *Driver) { d.CompletedSeq = 9 }), "invalid completion"},
		"ended with payload": {alter(5, func(d *Driver) {
			d.Payload = []byte{}
			d.PayloadSum = payloadSum(d.Payload)
		}), "has its payload"},
		"queue index":       {func(t *tx) { t.tables.driverQueue.del(numberKey(2)) }, "queue of drivers"},
		"queue surplus":     {func(t *tx) { t.tables.driverQueue.set(numberKey(99), "x") }, "queue of drivers"},
		"active index":      {func(t *tx) { t.tables.driverActive.del(numberKey(0)) }, "unfinished drivers"},
		"active surplus":    {func(t *tx) { t.tables.driverActive.set(numberKey(99), "x") }, "unfinished drivers"},
		"worker index":      {func(t *tx) { t.tables.driversByWorker.del(pairKey("w4", testDriver(0))) }, "by worker"},
		"worker surplus":    {func(t *tx) { t.tables.driversByWorker.set(pairKey("w4", "x"), "x") }, "by worker"},
		"completed index":   {func(t *tx) { t.tables.driverCompleted.del(numberKey(1)) }, "completed drivers"},
		"completed surplus": {func(t *tx) { t.tables.driverCompleted.set(numberKey(99), "x") }, "completed drivers"},
		"totals":            {func(t *tx) { t.totals.DriversWaiting++ }, "totals"},
		"settings":          {func(t *tx) { t.editGlobals().Settings.RetainedDrivers = -1 }, "settings"},
	} {
		t.Run(name, func(t *testing.T) {
			base := driverMachine(t).current.Load()
			broken := newTx(base, NewEncoder(), base.index, base.term, Meta{})
			c.corrupt(broken)
			err := Check(View{s: committed(broken)})
			if c.want == "" {
				assert.NoError(t, err, "Check rejects a valid state")
				return
			}
			assert.ErrorIs(t, err, ErrInvariant)
			assert.ErrorContains(t, err, c.want)
		})
	}
}

func TestCrashLoopDelays(t *testing.T) {
	want := []int64{0, 0, 0, 1000, 2000, 4000, 8000, 16000, 32000, 60000, 60000, 60000}
	for failures, millis := range want {
		assert.Equal(t, millis, crashLoopDelayMillis(failures), "after %d failures", failures)
	}
	assert.EqualValues(t, maxLoopDelayMillis, crashLoopDelayMillis(1<<30), "after very many failures")
}

func TestIDPatternsB201(t *testing.T) {
	for pattern, want := range map[string]string{
		"app-%s-%04d": "app-20260102030405-0012", "%2$d_%1$s": "12_20260102030405", "a%2$s": "a12", "%d": "",
		"%s%s":    "2026010203040512",
		"x%2$03d": "x012", "%%%s": "%20260102030405", "%2$1d": "12", "plain": "plain", "": "", "%": "",
		"%q": "", "%s-%5$s": "",
		"%s %d": "", "%s\t%d": "", "%1$04d": "", "%0$s": "", "%-5d": "", "%2$,d": "", "..": "", "%2$099d": "",
		"a/%s": "", "%s\xff": "",
		strings.Repeat("%s", 100): "",
	} {
		got, err := formatID(pattern, "20260102030405", 12)
		assert.Equal(t, want, got, pattern)
		if want == "" {
			assert.Error(t, err, pattern)
			assert.Error(t, CheckIDPattern(pattern), pattern)
			continue
		}
		assert.NoError(t, err, pattern)
		assert.NoError(t, CheckIDPattern(pattern), pattern)
	}
}

func TestNamesAsIDsB202(t *testing.T) {
	for name, want := range map[string]string{
		"My App": "myapp", "Spark\t Pi\n": "sparkpi", "Zähler Ä": "zählerÄ", "": "", "  ": "", ".. ": "", ".": "",
		"a/b": "", `a\b`: "",
		"a?b": "", "a#b": "", "a%b": "", "a\x00b": "", "a\xff": "", strings.Repeat("x", 240): "", "...": "...",
	} {
		assert.Equal(t, want, nameAsID(name), "%q", name)
	}
}

func TestUniqueIDsG06(t *testing.T) {
	taken := map[string]bool{"a": true, "a-7": true, "a-7-2": true}
	known := func(id string) bool { return taken[id] }
	id, err := uniqueID("b", 7, known)
	require.NoError(t, err)
	assert.Equal(t, "b", id, "free id")
	id, err = uniqueID("a", 8, known)
	require.NoError(t, err)
	assert.Equal(t, "a-8", id, "taken id")
	id, err = uniqueID("a", 7, known)
	require.NoError(t, err)
	assert.Equal(t, "a-7-3", id, "id taken with its number too")
	id, err = uniqueID("a", 7, func(string) bool { return true })
	assert.Error(t, err, "all ids taken: got %q", id)
	id, err = uniqueID(strings.Repeat("x", MaxIDBytes), 7, func(id string) bool {
		return len(id) == MaxIDBytes
	})
	assert.Error(t, err, "id at the length limit: got %q", id)
}

// Only time spent in RUNNING resets the failure count, also on a decommissioned worker.
func TestRanWellG44(t *testing.T) {
	for name, c := range map[string]struct {
		executor Executor
		want     bool
	}{
		"launching":            {Executor{State: ExecutorLaunching}, false},
		"short":                {Executor{State: ExecutorRunning, RunningAtMillis: 70_001}, false},
		"long enough":          {Executor{State: ExecutorRunning, RunningAtMillis: 70_000}, true},
		"other clock":          {Executor{State: ExecutorRunning, RunningAtMillis: 200_000}, false},
		"decommissioned":       {Executor{State: ExecutorDecommissioned, RunningAtMillis: 1}, true},
		"decommissioned early": {Executor{State: ExecutorDecommissioned}, false},
	} {
		assert.Equal(t, c.want, ranWell(&c.executor, 100_000), name)
	}
}

// A snapshot with duplicate keys or orphaned payloads is invalid.
func TestInvalidDriverRecords(t *testing.T) {
	sums := NewEncoder()
	record := func(entity any) []byte { return append([]byte(nil), sums.record(entity)...) }
	waiting := &Driver{ID: "d", PayloadSum: payloadSum([]byte("p"))}
	payload := &driverPayloadRecord{DriverID: "d", Payload: []byte("p")}
	for name, c := range map[string]struct {
		kinds   []recordKind
		records [][]byte
		want    string
	}{
		"good":         {[]recordKind{kindDriver, kindDriverPayload}, [][]byte{record(waiting), record(payload)}, ""},
		"driver twice": {[]recordKind{kindDriver, kindDriver}, [][]byte{record(waiting), record(waiting)}, "duplicate"},
		"payload twice": {[]recordKind{kindDriver, kindDriverPayload, kindDriverPayload},
			[][]byte{record(waiting), record(payload), record(payload)}, "duplicate"},
		"payload alone":     {[]recordKind{kindDriverPayload}, [][]byte{record(payload)}, "without a driver"},
		"driver without id": {[]recordKind{kindDriver}, [][]byte{record(&Driver{Number: 1})}, "is empty"},
	} {
		empty := &state{globals: &globals{}}
		s := &snapshotReader{tx: newTx(empty, NewEncoder(), 1, 1, Meta{})}
		var err error
		for i, kind := range c.kinds {
			s.body = c.records[i]
			if err = s.add(kind); err != nil {
				break
			}
		}
		if c.want == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, c.want, name)
		}
	}
}
