package fsmtest_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftmaster/fsm"
	"raftmaster/fsm/fsmtest"
)

func snapshot(t *rapid.T, m *fsm.Machine) []byte {
	var b bytes.Buffer
	require.NoError(t, m.Snapshot().Write(&b), "snapshot")
	return b.Bytes()
}

func restore(t *rapid.T, data []byte) *fsm.Machine {
	m, err := fsm.Restore(bytes.NewReader(data))
	require.NoError(t, err, "restore")
	return m
}

func throughTheLog(t *rapid.T, cmd fsm.Command) fsm.Command {
	entry, err := fsm.EncodeCommand(cmd)
	require.NoError(t, err, "encode %+v", cmd)
	decoded, err := fsm.DecodeCommand(entry)
	require.NoError(t, err, "decode %+v", cmd)
	if diff := cmp.Diff(cmd, decoded, cmpopts.EquateEmpty()); diff != "" {
		t.Fatalf("decode(encode(x)) differs from x:\n%s", diff)
	}
	return decoded
}

// effectChecker verifies properties of effects that must hold for any sequence of commands.
type effectChecker struct {
	launched map[fsm.ExecutorKey]bool
	// drivers holds those that were launched and have not been queued again since.
	drivers map[string]bool
}

func newEffectChecker() *effectChecker {
	return &effectChecker{launched: map[fsm.ExecutorKey]bool{}, drivers: map[string]bool{}}
}

// forget clears the history of an id that is assigned again. That can happen to an id made from a name or with a
// modulo, once its previous owner has been deleted.
func (c *effectChecker) forget(t *rapid.T, before fsm.View, result fsm.Result) {
	switch r := result.Value.(type) {
	case fsm.RegisterApplicationResult:
		if r.Outcome == fsm.AppRepeated {
			return
		}
		_, known := before.Application(r.AppID)
		require.False(t, known, "application %s got an id that is in use (G-06, G-07)", r.AppID)
		for key := range c.launched {
			if key.AppID == r.AppID {
				delete(c.launched, key)
			}
		}
	case fsm.SubmitDriverResult:
		_, known := before.Driver(r.ID)
		require.False(t, known, "driver %s got an id that is in use (G-06)", r.ID)
		delete(c.drivers, r.ID)
	case fsm.ReconcileResult:
		for _, id := range r.EndedDrivers {
			delete(c.drivers, id)
		}
	}
}

func (c *effectChecker) check(t *rapid.T, v fsm.View, cmd fsm.Command, result fsm.Result) {
	if result.Err != nil {
		require.Empty(t, result.Effects, "%T was refused, but has effects", cmd)
	}
	for _, effect := range result.Effects {
		switch e := effect.(type) {
		case fsm.LaunchExecutor:
			key := fsm.ExecutorKey{AppID: e.AppID, ExecID: e.ExecID}
			require.False(t, c.launched[key], "executor %s was launched twice (G-15)", key)
			c.launched[key] = true
		case fsm.LaunchDriver:
			require.False(t, c.drivers[e.DriverID], "driver %s was launched twice (S19, G-45)", e.DriverID)
			c.drivers[e.DriverID] = true
			d, ok := v.Driver(e.DriverID)
			require.True(t, ok, "the unknown driver %s was launched", e.DriverID)
			require.Equal(t, e.Worker.ID, d.WorkerID,
				"driver %s was launched on a worker it is not assigned to", e.DriverID)
		case fsm.KillDriver:
			if d, ok := v.Driver(e.DriverID); ok && d.State == fsm.DriverStateRunning && d.WorkerID == e.Worker.ID {
				require.True(t, d.KillRequested, "driver %s is killed without a kill request but stays RUNNING", d.ID)
			}
		case fsm.KillExecutor:
			if held, ok := v.Executor(fsm.ExecutorKey{AppID: e.AppID, ExecID: e.ExecID}); ok &&
				held.WorkerID == e.Worker.ID {
				t.Fatalf("executor %s/%d is killed but stays in the state", e.AppID, e.ExecID)
			}
		case fsm.ApplicationFinished:
			if a, ok := v.Application(e.AppID); ok && !a.State.Finished() {
				t.Fatalf("application %s is announced as finished, but is %s", e.AppID, a.State)
			}
		}
	}
}

// TestRandomCommands applies one log to two machines. The second decodes every command from its encoding and is
// occasionally restored from its own snapshot. Both must agree after every entry.
func TestRandomCommands(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		first, second := fsm.NewMachine(), fsm.NewMachine()
		checker := newEffectChecker()
		index := uint64(0)
		for range rapid.IntRange(1, 60).Draw(t, "length") {
			index += uint64(rapid.IntRange(1, 2).Draw(t, "gap"))
			term := index/20 + 1
			cmd := fsmtest.Command(first.View()).Draw(t, "command")
			before := first.View()
			a := first.Apply(index, term, cmd)
			b := second.Apply(index, term, throughTheLog(t, cmd))
			if diff := cmp.Diff(a, b, cmpopts.EquateEmpty(), sameText); diff != "" {
				t.Fatalf("%T: results differ:\n%s", cmd, diff)
			}
			v := first.View()
			checker.forget(t, before, a)
			checker.check(t, v, cmd, a)
			require.NoError(t, fsm.Check(v), "after %T", cmd)
			require.Equal(t, fsm.RecomputeDigest(v), v.Digest(),
				"after %T: the incremental digest differs from the recomputed one", cmd)
			require.Equal(t, second.View().Digest(), v.Digest(), "after %T: the replicas' digests differ", cmd)
			if rapid.IntRange(0, 9).Draw(t, "restart") == 9 {
				data := snapshot(t, second)
				require.Equal(t, snapshot(t, first), data, "equal states gave different snapshots")
				second = restore(t, data)
				require.Equal(t, data, snapshot(t, second),
					"the snapshot of a restored state differs from what was restored")
				require.Equal(t, v.Digest(), second.View().Digest(), "the restored state differs")
				require.Equal(t, v.Totals(), second.View().Totals())
			}
		}
	})
}

// sameText compares errors by their text, since each machine creates its own.
var sameText = cmp.FilterValues(func(a, b error) bool { return a != nil && b != nil },
	cmp.Comparer(func(a, b error) bool {
		return a.Error() == b.Error() && errors.Is(a, fsm.ErrInvalidCommand) == errors.Is(b, fsm.ErrInvalidCommand)
	}))

// grow returns a machine after some random commands.
func grow(t *rapid.T, length int) (*fsm.Machine, uint64) {
	m := fsm.NewMachine()
	n := rapid.IntRange(1, length).Draw(t, "length")
	for i := range n {
		m.Apply(uint64(i+1), 1, fsmtest.Command(m.View()).Draw(t, "command"))
	}
	return m, uint64(n)
}

func fork(t *rapid.T, m *fsm.Machine) *fsm.Machine { return restore(t, snapshot(t, m)) }

// A view does not change when later commands are applied.
func TestOldViewsDoNotChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := fsm.NewMachine()
		var views []fsm.View
		var digests []fsm.Digest
		for i := range rapid.IntRange(1, 40).Draw(t, "length") {
			m.Apply(uint64(i+1), 1, fsmtest.Command(m.View()).Draw(t, "command"))
			views, digests = append(views, m.View()), append(digests, m.View().Digest())
		}
		for i, v := range views {
			require.Equal(t, digests[i], fsm.RecomputeDigest(v), "the view at index %d changed later", v.Index())
			require.NoError(t, fsm.Check(v), "the view at index %d", v.Index())
		}
	})
}

// ApplyBatch equals Apply entry by entry, including for rejected commands.
func TestRandomBatches(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		single, batched := fsm.NewMachine(), fsm.NewMachine()
		index := uint64(0)
		for range rapid.IntRange(1, 12).Draw(t, "batches") {
			var entries []fsm.Entry
			var want []fsm.Result
			for range rapid.IntRange(0, 12).Draw(t, "length") {
				index++
				cmd := fsmtest.Command(single.View()).Draw(t, "command")
				entries = append(entries, fsm.Entry{Index: index, Term: 1, Cmd: throughTheLog(t, cmd)})
				want = append(want, single.Apply(index, 1, cmd))
			}
			before := batched.View()
			old := before.Digest()
			got := batched.ApplyBatch(entries)
			if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), sameText); diff != "" {
				t.Fatalf("results differ:\n%s", diff)
			}
			require.Equal(t, old, before.Digest(), "the batch changed a view that was taken before it")
			require.Equal(t, old, fsm.RecomputeDigest(before))
			require.NoError(t, fsm.Check(before))
			require.NoError(t, fsm.Check(batched.View()))
			require.Equal(t, snapshot(t, single), snapshot(t, batched), "the states differ")
		}
	})
}

// A command with several placements or workers has the same effects as one command for each.
func TestBatchOrSingle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		batch, index := grow(t, 40)
		single := fork(t, batch)
		planned := fsm.Plan(batch.View(), fsmtest.Params().Draw(t, "params"))
		plan, drivers := planned.Placements, planned.Drivers
		var ids []string
		batch.View().Workers(func(w *fsm.Worker) bool { ids = append(ids, w.ID); return len(ids) < 3 })

		var effects []fsm.Effect
		for i, cmd := range []fsm.Command{fsm.PlaceDrivers{Placements: drivers}, fsm.PlaceExecutors{Placements: plan},
			fsm.DecommissionWorkers{IDs: ids, Notify: true}} {
			effects = append(effects, batch.Apply(index+uint64(i)+1, 1, cmd).Effects...)
		}
		var parts []fsm.Effect
		for _, p := range drivers {
			index++
			parts = append(parts,
				single.Apply(index, 1, fsm.PlaceDrivers{Placements: []fsm.DriverPlacement{p}}).Effects...)
		}
		for _, p := range plan {
			index++
			parts = append(parts, single.Apply(index, 1, fsm.PlaceExecutors{Placements: []fsm.Placement{p}}).Effects...)
		}
		for _, id := range ids {
			index++
			parts = append(parts,
				single.Apply(index, 1, fsm.DecommissionWorkers{IDs: []string{id}, Notify: true}).Effects...)
		}
		if diff := cmp.Diff(effects, parts); diff != "" {
			t.Fatalf("effects differ:\n%s", diff)
		}
		require.Equal(t, single.View().Digest(), batch.View().Digest(), "states differ")
	})
}

// TestPlannerEqualsModel compares Plan with the reference model, with and without the leader's filters, and verifies
// that Apply accepts every placement of a fresh plan.
func TestPlannerEqualsModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, index := grow(t, 60)
		params := fsmtest.Params().Draw(t, "params")
		if rapid.Bool().Draw(t, "filters") {
			salt := rapid.IntRange(0, 3).Draw(t, "salt")
			params.Usable = func(w *fsm.Worker) bool { return (len(w.ID)+w.Port+salt)%4 != 0 }
			params.Compatible = func(a *fsm.Application, w *fsm.Worker) bool {
				return a.WireVersions&w.WireVersions != 0
			}
			params.DriverCompatible = func(d *fsm.Driver, w *fsm.Worker) bool {
				return d.WireVersions&w.WireVersions != 0
			}
		}
		params.Sharing = &fsm.Sharing{GraceMillis: fsm.GraceNever} // the model is that of Spark's scheduler
		v := m.View()
		drivers, executors := fsmtest.ScheduleAll(v, params)
		got := fsm.Plan(v, params)
		if diff := cmp.Diff(drivers, got.Drivers, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("drivers (-model +planner):\n%s", diff)
		}
		if diff := cmp.Diff(executors, got.Placements, cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("executors (-model +planner):\n%s", diff)
		}
		index++
		dropped := m.Apply(index, 1,
			fsm.PlaceDrivers{Placements: got.Drivers}).Value.(fsm.PlaceDriversResult).Dropped
		require.Empty(t, dropped, "placements of a fresh plan were dropped")
		checkHeldBack(t, v, params, got)
		result := m.Apply(index+1, 1, fsm.PlaceExecutors{Placements: got.Placements}).Value.(fsm.PlaceResult)
		require.Empty(t, result.Dropped, "placements of a fresh plan were dropped")
		require.NoError(t, fsm.Check(m.View()))
	})
}

// checkHeldBack verifies what a plan reports about the drivers that it did not place.
func checkHeldBack(t *rapid.T, v fsm.View, params fsm.PlanParams, plan fsm.PlanResult) {
	placed, wake, over := map[string]bool{}, int64(0), 0
	for _, p := range plan.Drivers {
		placed[p.DriverID] = true
	}
	earliest := func(millis, longest int64) {
		if fsmtest.Waits(millis, params.NowMillis, longest) && (wake == 0 || millis < wake) {
			wake = millis
		}
	}
	var unschedulable []string
	running := v.Totals().DriversRunning
	v.WaitingDrivers(func(d *fsm.Driver) bool {
		earliest(d.NotBeforeMillis, fsmtest.LongestDriverPause(v))
		switch {
		case fsmtest.Waits(d.NotBeforeMillis, params.NowMillis, fsmtest.LongestDriverPause(v)):
		case placed[d.ID]:
			running++
		case params.MaxDrivers > 0 && running >= params.MaxDrivers:
			over++
		case fitsNoIdleWorker(v, d):
			unschedulable = append(unschedulable, d.ID)
		}
		return true
	})
	v.PendingApplications(func(a *fsm.Application) bool {
		earliest(a.NotBeforeMillis, fsmtest.LongestPause)
		return true
	})
	for w := range v.Workers { // The planner waits only for the suspended workers that it has come across.
		if w.Fault != nil && w.Fault.NotBeforeMillis == plan.WakeAtMillis {
			earliest(w.Fault.NotBeforeMillis, fsmtest.LongestPause)
		}
	}
	require.Equal(t, wake, plan.WakeAtMillis)
	require.Equal(t, over, plan.DriversOverLimit)
	if diff := cmp.Diff(unschedulable, plan.UnschedulableDrivers); diff != "" {
		t.Fatalf("unschedulable drivers (-want +got):\n%s", diff)
	}
}

func fitsNoIdleWorker(v fsm.View, d *fsm.Driver) bool {
	none := true
	v.Workers(func(w *fsm.Worker) bool {
		fits := w.State == fsm.WorkerAlive && w.Cores >= d.Cores && w.MemoryMB >= d.MemoryMB
		for _, need := range d.ResourceReqs {
			have := 0
			for _, r := range w.Resources {
				if r.Name == need.Name {
					have = len(r.Addresses)
				}
			}
			fits = fits && have >= need.Amount
		}
		none = none && !fits
		return true
	})
	return none
}

// Applying the same worker report twice changes nothing the second time.
func TestReconcileTwiceG17(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, index := grow(t, 60)
		var cmd fsm.Command
		for cmd == nil {
			if c, ok := fsmtest.Command(m.View()).Draw(t, "command").(fsm.ReconcileWorker); ok {
				cmd = c
			}
		}
		m.Apply(index+1, 1, cmd)
		before := m.View().Digest()
		again := m.Apply(index+2, 1, cmd)
		require.Equal(t, before, m.View().Digest(), "the second report changed the state")
		for _, effect := range again.Effects {
			_, kill := effect.(fsm.KillExecutor)
			_, killDriver := effect.(fsm.KillDriver)
			if !kill && !killDriver {
				t.Fatalf("the second report has the effect %#v, want only kills", effect)
			}
		}
	})
}

// Replaying a log from its encoding gives the same results.
func TestReplay(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := fsm.NewMachine()
		var log [][]byte
		var outcomes []string
		for i := range rapid.IntRange(1, 50).Draw(t, "length") {
			cmd := fsmtest.Command(m.View()).Draw(t, "command")
			entry, err := fsm.EncodeCommand(cmd)
			require.NoError(t, err)
			log = append(log, entry)
			outcomes = append(outcomes, fmt.Sprintf("%+v", m.Apply(uint64(i+1), 1, cmd).Value))
		}
		again := fsm.NewMachine()
		for i, entry := range log {
			cmd, err := fsm.DecodeCommand(entry)
			require.NoError(t, err)
			require.Equal(t, outcomes[i], fmt.Sprintf("%+v", again.Apply(uint64(i+1), 1, cmd).Value), "entry %d", i)
		}
		require.Equal(t, m.View().Digest(), again.View().Digest(), "the replayed state differs")
	})
}
