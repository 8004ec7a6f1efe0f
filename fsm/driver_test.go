package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

const testStamp = "20260102030405"

func driverNumbered(n int) string { return fmt.Sprintf("driver-%s-%04d", testStamp, n) }

// A relaunched driver's successor inherits its description.
func TestSuccessorInheritsDescriptionB138(t *testing.T) {
	worker := benchWorker(1)
	worker.Resources = []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}}
	submit := fsm.SubmitDriver{Meta: fsm.Meta{NowMillis: 1, Stamp: testStamp}, Cores: 2, MemoryMB: 64, Supervise: true,
		ResourceReqs: []fsm.ResourceAmount{{Name: "gpu", Amount: 1}}, MainClass: "Main",
		JarURL: "file:/a.jar", WireVersions: 3, Name: "billing", User: "etl",
		Release: "4.3.0", Client: "10.0.0.9:1", Payload: []byte("payload"), IDPattern: "driver-%s-%04d"}
	m := machineOf(t, []fsm.Command{worker, submit,
		fsm.PlaceDrivers{Meta: fsm.Meta{NowMillis: 2},
			Placements: []fsm.DriverPlacement{{DriverID: driverNumbered(0), WorkerID: worker.ID}}},
		fsm.RemoveWorker{Meta: fsm.Meta{NowMillis: 1_000_000, Stamp: "20260102040506"}, ID: worker.ID, Reason: "gone"}})
	old, _ := m.View().Driver(driverNumbered(0))
	next, ok := m.View().Driver(old.Successor)
	require.True(t, ok, "no successor: %+v", old)
	want := &fsm.Driver{ID: "driver-20260102040506-0001", Number: 1, State: fsm.DriverStateSubmitted,
		SubmittedAtMillis: 1_000_000,
		SubmitStamp:       "20260102040506", IDPattern: "driver-%s-%04d", Cores: 2, MemoryMB: 64, Supervise: true,
		ResourceReqs: submit.ResourceReqs, Name: "billing", User: "etl",
		MainClass: "Main", JarURL: "file:/a.jar", WireVersions: 3, Release: "4.3.0", Payload: []byte("payload"),
		Client: submit.Client, Predecessor: old.ID, Origin: old.ID, Attempt: 1}
	ignore := cmp.FilterPath(func(p cmp.Path) bool {
		return p.String() == "PayloadSum" || p.String() == "sum"
	}, cmp.Ignore())
	if diff := cmp.Diff(want, next, ignore, cmp.Exporter(exportAll)); diff != "" {
		t.Errorf("the successor differs (-want +got):\n%s", diff)
	}
	assert.Equal(t, fsm.DriverStateRelaunching, old.State)
	assert.Nil(t, old.Payload)
	assert.Equal(t, worker.ID, old.WorkerID)
	assert.Len(t, old.Resources, 1)
}

// The exception text reported by a worker is truncated.
func TestDriverTextsAreBounded(t *testing.T) {
	worker := benchWorker(1)
	m := machineOf(t, []fsm.Command{worker, fsm.SubmitDriver{Meta: fsm.Meta{Stamp: testStamp}},
		fsm.PlaceDrivers{Placements: []fsm.DriverPlacement{{DriverID: driverNumbered(0), WorkerID: worker.ID}}},
		fsm.DriverChanged{
			DriverID: driverNumbered(0), WorkerID: worker.ID, State: fsm.DriverStateError,
			Exception: strings.Repeat("é", fsm.MaxTextBytes),
		}})
	d, _ := m.View().Driver(driverNumbered(0))
	assert.Equal(t, fsm.DriverStateError, d.State)
	assert.Equal(t, strings.Repeat("é", fsm.MaxTextBytes/2), d.Exception)
}

// With short ids the number of placements limits a command; with long ids its size does.
func TestFullPlanOfDriversFitsIntoACommand(t *testing.T) {
	for name, long := range map[string]bool{"number": false, "bytes": true} {
		t.Run(name, func(t *testing.T) {
			worker, pattern := benchWorker(1), ""
			if long {
				worker.ID, pattern = hostileName("w", 1), hostileName("d", 1)[:230]+"%2$d"
			}
			worker.Cores = 1 << 20
			m := machineOf(t, []fsm.Command{worker})
			for i := range uint64(fsm.MaxPlacements + 1) {
				r := m.Apply(i+2, 1, fsm.SubmitDriver{
					Meta: fsm.Meta{Stamp: testStamp}, Cores: 1, IDPattern: pattern,
				})
				require.NoError(t, r.Err)
			}
			placed := 0
			for more := true; more; {
				plan := fsm.Plan(m.View(), fsm.PlanParams{})
				if more = plan.More; more && len(plan.Drivers) < 500 {
					t.Fatalf("a command was full with %d drivers, want at least 500", len(plan.Drivers))
				}
				if long && len(plan.Drivers) == fsm.MaxPlacements {
					t.Error("the sizes of ids were not counted")
				}
				entry, err := fsm.EncodeCommand(fsm.PlaceDrivers{Placements: plan.Drivers})
				require.NoError(t, err)
				cmd, err := fsm.DecodeCommand(entry)
				require.NoError(t, err)
				placed += len(m.Apply(m.View().Index()+1, 1, cmd).Value.(fsm.PlaceDriversResult).Placed)
			}
			assert.Equal(t, fsm.MaxPlacements+1, placed, "drivers placed")
		})
	}
	r := fsm.NewMachine().Apply(1, 1,
		fsm.PlaceDrivers{Placements: make([]fsm.DriverPlacement, fsm.MaxPlacements+1)})
	assert.Error(t, r.Err, "a command above the limit was applied")
}

// Executors get the cores and resource addresses that drivers leave.
func TestDriversFirstB171(t *testing.T) {
	worker := benchWorker(1)
	worker.Cores, worker.Resources = 3, []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1", "2"}}}
	app := benchApp(1, 3, nil)
	app.DefaultProfile.Resources = []fsm.ResourceAmount{{Name: "gpu", Amount: 1}}
	m := machineOf(t, []fsm.Command{worker, app, fsm.SubmitDriver{Meta: fsm.Meta{Stamp: testStamp}, Cores: 1,
		ResourceReqs: []fsm.ResourceAmount{{Name: "gpu", Amount: 2}}}})
	plan := fsm.Plan(m.View(), fsm.PlanParams{})
	require.Len(t, plan.Drivers, 1)
	require.Len(t, plan.Placements, 1)
	launch := m.Apply(10, 1, fsm.PlaceDrivers{Placements: plan.Drivers}).Effects[0].(fsm.LaunchDriver)
	executors := m.Apply(11, 1, fsm.PlaceExecutors{Placements: plan.Placements}).Value.(fsm.PlaceResult)
	assert.Equal(t, []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}}, launch.Resources)
	assert.Len(t, executors.Placed, 1)
	assert.Equal(t, "2", plan.Placements[0].Resources[0].Addresses[0])
}

// Spreading uses a fixed order in place of Spark's shuffle (B-172); without spreading, drivers go to the first worker
// by id (B-174).
func TestDriverSpreadOrderG48(t *testing.T) {
	big, small, full := benchWorker(1), benchWorker(2), benchWorker(3)
	big.Cores, small.Cores, full.Cores = 16, 4, 1
	submit := fsm.SubmitDriver{Meta: fsm.Meta{Stamp: testStamp}, Cores: 1}
	m := machineOf(t, []fsm.Command{big, small, full, submit, submit, submit, submit,
		fsm.PlaceDrivers{Placements: []fsm.DriverPlacement{{DriverID: driverNumbered(0), WorkerID: big.ID}}}})
	for spread, want := range map[bool]string{true: small.ID + " " + full.ID + " " + big.ID,
		false: big.ID + " " + big.ID + " " + big.ID} {
		var got []string
		for _, p := range fsm.Plan(m.View(), fsm.PlanParams{SpreadOutDrivers: spread}).Drivers {
			got = append(got, p.WorkerID)
		}
		if diff := cmp.Diff(want, strings.Join(got, " ")); diff != "" {
			t.Errorf("spread out is %t (-want +got):\n%s", spread, diff)
		}
	}
}

// A pattern without a number yields the same id every time. The id of a deleted first driver still refers to its
// successor, so it must not be assigned to a later successor or to another submission.
func TestOriginIDIsNotReusedS10(t *testing.T) {
	submit := fsm.SubmitDriver{Meta: fsm.Meta{Stamp: testStamp}, Supervise: true, IDPattern: "d"}
	forgotten := slices.Concat([]fsm.Command{submit}, runAndLose("d", 1), []fsm.Command{fsm.ClearCompleted{}})
	for name, c := range map[string]struct {
		then    []fsm.Command
		current string
	}{
		"to a successor":        {runAndLose("d-1", 2), "d-2"},
		"to another submission": {[]fsm.Command{submit}, "d-1"},
	} {
		t.Run(name, func(t *testing.T) {
			v := machineOf(t, slices.Concat(forgotten, c.then)).View()
			d, ok := v.CurrentDriver("d")
			require.True(t, ok, "the first ID resolves to no driver")
			assert.Equal(t, c.current, d.ID)
			assert.NoError(t, fsm.Check(v))
		})
	}
}

// runAndLose places a driver on the nth worker and then removes that worker.
func runAndLose(id string, n int) []fsm.Command {
	w, meta := benchWorker(n), fsm.Meta{NowMillis: int64(n) * 1_000_000, Stamp: testStamp}
	return []fsm.Command{w,
		fsm.PlaceDrivers{Meta: meta, Placements: []fsm.DriverPlacement{{DriverID: id, WorkerID: w.ID}}},
		fsm.RemoveWorker{Meta: meta, ID: w.ID, Reason: "gone"}}
}

func TestRestartsAreCountedAndRarelyRecorded(t *testing.T) {
	id, worker := driverNumbered(0), benchWorker(1)
	m := machineOf(t, []fsm.Command{worker, fsm.SubmitDriver{Meta: fsm.Meta{Stamp: testStamp}, Supervise: true},
		fsm.PlaceDrivers{Placements: []fsm.DriverPlacement{{DriverID: id, WorkerID: worker.ID}}}})
	var reasons []string
	minutes := map[int]int64{1: 1, 2: 2, 3: 7, 5: 8, 6: 600, 4: 700} // by restart
	for _, n := range []int{1, 2, 3, 5, 6, 4} {
		c := fsm.DriverRestarted{DriverID: id, WorkerID: worker.ID, Restarts: n, Cause: fmt.Sprint(n, "\ntraceback")}
		c.NowMillis = minutes[n] * 60_000
		for _, e := range m.Apply(m.View().Index()+1, 1, c).Events {
			reasons = append(reasons, e.Reason)
		}
	}
	m.Apply(m.View().Index()+1, 1, fsm.DriverRestarted{DriverID: id, WorkerID: "another", Restarts: 9})
	d, _ := m.View().Driver(id)
	assert.Equal(t, 6, d.Restarts)
	assert.Equal(t, "6\ntraceback", d.RestartCause)
	assert.Equal(t, []string{"restart 1: 1", "restart 3: 3", "restart 6: 6"}, reasons)
}
