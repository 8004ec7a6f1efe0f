package admin

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// driverFixture has a driver of wire version E that needs 2 cores, 1024 MiB and a GPU, and one worker that has them.
type driverFixture struct {
	*whyFixture
	id         string
	maxDrivers int
}

func newDriverFixture(t *testing.T) *driverFixture {
	w := &driverFixture{whyFixture: newWhyFixture(t)}
	w.n.apply(t, fsm.FinishApplication{Meta: fsm.Meta{NowMillis: 600}, AppID: w.app, State: fsm.AppFinished})
	w.id = w.submit()
	return w
}

func (w *driverFixture) submit() string {
	w.t.Helper()
	return w.n.apply(w.t, fsm.SubmitDriver{Meta: fsm.Meta{NowMillis: 600, Stamp: "20261130120000"}, Cores: 2,
		MemoryMB: 1024, Supervise: true,
		ResourceReqs: []fsm.ResourceAmount{{Name: "gpu", Amount: 1}}, MainClass: "org.example.Main", Payload: []byte{1},
		WireVersions: 0b10000}).(fsm.SubmitDriverResult).ID
}

func (w *driverFixture) placeDriver(id string) {
	w.t.Helper()
	w.n.apply(w.t, fsm.PlaceDrivers{Meta: fsm.Meta{NowMillis: 700},
		Placements: []fsm.DriverPlacement{{DriverID: id, WorkerID: "worker-1"}}})
	d, _ := w.n.View().Driver(id)
	require.Equal(w.t, fsm.DriverStateRunning, d.State, "driver %s", id)
}

func (w *driverFixture) backend() *Backend {
	b := newBackend(w.n, w.local)
	b.cfg.Scheduling.MaxDrivers = w.maxDrivers
	return b
}

func (w *driverFixture) explain(id string) adminapi.WhyWaiting {
	w.t.Helper()
	out, ok := w.backend().WhyWaiting(id)
	require.True(w.t, ok, "unknown driver")
	return out
}

// checkAgainstPlanner compares an explanation with the scheduler's decision on the same state.
func (w *driverFixture) checkAgainstPlanner(got adminapi.WhyWaiting) {
	w.t.Helper()
	plan := fsm.Plan(w.n.View(), fsm.PlanParams{NowMillis: 1000, MaxDrivers: w.maxDrivers,
		Usable: func(x *fsm.Worker) bool { return w.local.WorkerNotes[x.ID] == "" },
		DriverCompatible: func(d *fsm.Driver, x *fsm.Worker) bool {
			return d.WireVersions&x.WireVersions != 0 && len(w.local.DriverExclusions[x.ID]) == 0
		}})
	placed := false
	for _, p := range plan.Drivers {
		placed = placed || p.DriverID == got.ID
	}
	placeable := got.Waiting && got.Limit == adminapi.LimitNone
	assert.Equal(w.t, placed, placeable,
		"the planner places %+v, the explanation is %s: %s", plan.Drivers, got.Limit, got.Text)
	for _, id := range plan.UnschedulableDrivers {
		if id == got.ID && got.Limit != adminapi.LimitNoWorker {
			assert.True(w.t, got.Driver.Unsatisfiable,
				"the planner finds it unschedulable, the explanation is %s: %s", got.Limit, got.Text)
		}
	}
}

// Each reason why a driver waits has a code and a text, and agrees with the scheduler.
func TestS35_DriverLimits(t *testing.T) {
	at := fsm.Meta{NowMillis: 700}
	for _, c := range []struct {
		name     string
		setup    func(w *driverFixture)
		limit    string
		text     string
		hopeless bool
	}{
		{"nothing", func(*driverFixture) {}, adminapi.LimitNone,
			"1 worker can run one driver with 2 cores, 1 GiB, 1 gpu; it should start shortly", false},
		{"no worker", func(w *driverFixture) {
			w.n.apply(w.t, fsm.RemoveWorker{Meta: at, ID: "worker-1", Reason: "gone"})
		}, adminapi.LimitNoWorker, "no worker is ALIVE", false},
		{"decommissioned", func(w *driverFixture) {
			w.n.apply(w.t, fsm.DecommissionWorkers{Meta: at, IDs: []string{"worker-1"}})
		}, adminapi.LimitDecommission, "1 decommissioned", true},
		{"drained", func(w *driverFixture) {
			w.n.apply(w.t, fsm.DrainHost{Meta: at, Host: "worker-1", On: true})
		}, adminapi.LimitDrain, "1 drained by an operator", false},
		{"after a takeover", func(w *driverFixture) {
			w.local.WorkerNotes["worker-1"] = "awaiting its list"
		}, adminapi.LimitReconcile, "1 not ready for work", false},
		{"other wire version", func(w *driverFixture) {
			w.n.apply(w.t, fsm.SetRelease{Meta: at, WorkerID: "worker-1", Release: "3.5.9", WireVersions: 0b1000})
		}, adminapi.LimitRelease, "; the workers have Spark 3.5.9", true},
		{"excluded", func(w *driverFixture) {
			w.local.DriverExclusions = map[string][]fsm.WireVersionSet{"worker-1": {0b10000}}
		}, adminapi.LimitIncompatible, "1 excluded after failed launches", true},
		{"resources in use", func(w *driverFixture) {
			w.placeDriver(w.submit())
		}, adminapi.LimitDrivers, "1 occupied by cluster-mode drivers", false},
		{"cores", func(w *driverFixture) {
			w.worker("worker-1", func(r *fsm.RegisterWorker) { r.Cores = 1 })
		}, adminapi.LimitTooLarge, "the best has 1 core, 4 GiB, 1 gpu", true},
		{"memory", func(w *driverFixture) {
			w.worker("worker-1", func(r *fsm.RegisterWorker) { r.MemoryMB = 1000 })
		}, adminapi.LimitTooLarge, "the best has 8 cores, 1000 MiB, 1 gpu", true},
		{"a drained worker is large enough", func(w *driverFixture) {
			w.worker("worker-1", func(r *fsm.RegisterWorker) { r.Cores = 1 })
			w.worker("worker-2", func(*fsm.RegisterWorker) {})
			w.n.apply(w.t, fsm.DrainHost{Meta: at, Host: "worker-2", On: true})
		}, adminapi.LimitDrain, ": 1 drained by an operator, 1 too small", false},
		{"the one worker of its release is drained", func(w *driverFixture) {
			w.worker("worker-2", func(r *fsm.RegisterWorker) { r.WireVersions = 0b1 })
			w.n.apply(w.t, fsm.DrainHost{Meta: at, Host: "worker-1", On: true})
		}, adminapi.LimitDrain, ": 1 drained by an operator, 1 on another Spark release", false},
		{"every drained worker is of another release", func(w *driverFixture) {
			w.worker("worker-1", func(r *fsm.RegisterWorker) { r.WireVersions = 0b1 })
			w.n.apply(w.t, fsm.DrainHost{Meta: at, Host: "worker-1", On: true})
		}, adminapi.LimitRelease, "no worker has Spark", true},
		{"drained, and too small", func(w *driverFixture) {
			w.worker("worker-1", func(r *fsm.RegisterWorker) { r.Cores = 1 })
			w.n.apply(w.t, fsm.DrainHost{Meta: at, Host: "worker-1", On: true})
		}, adminapi.LimitTooLarge, "fits no worker, even an idle one", true},
		{"maxDrivers", func(w *driverFixture) {
			w.worker("worker-1", func(r *fsm.RegisterWorker) {
				r.Resources = []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}}
			})
			w.placeDriver(w.submit())
			w.maxDrivers = 1
		}, adminapi.LimitMaxDrivers, "1 driver running, and spark.deploy.maxDrivers is 1", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newDriverFixture(t)
			c.setup(w)
			got := w.explain(w.id)
			require.Equal(t, c.limit, got.Limit)
			assert.Contains(t, got.Text, c.text)
			assert.Equal(t, c.hopeless, got.Driver.Unsatisfiable)
			assert.True(t, got.Waiting, "Waiting")
			assert.Equal(t, 1, got.QueuePosition)
			assert.Equal(t, adminapi.KindDriver, got.Kind)
			assert.Equal(t, w.id, got.ID)
			assert.Equal(t, w.id, got.RequestedID)
			if got.Limit != adminapi.LimitNone {
				assert.NotEmpty(t, got.Next, "advice")
			}
			if c.limit == adminapi.LimitTooLarge {
				assert.Contains(t, got.Next, "Waiting will not help")
			} else {
				assert.NotContains(t, got.Next, "Waiting will not help")
			}
			assert.Equal(t, got.Text, w.backend().Explain()[w.id].WhyWaiting, "Explain")
			w.checkAgainstPlanner(got)
		})
	}
}

// A relaunched driver is found by its first ID, even after that entry has been cleared.
func TestS35_S10_ReplacedDriverIsFollowed(t *testing.T) {
	w := newDriverFixture(t)
	settings := fsm.DefaultSettings()
	settings.DriverRelaunchDelayMillis = 2000
	w.n.apply(t, fsm.LeaderElected{Meta: fsm.Meta{NowMillis: 600}, NodeID: "n1", Settings: settings})
	w.placeDriver(w.id)
	got := w.explain(w.id)
	assert.False(t, got.Waiting, "Waiting")
	assert.Equal(t, adminapi.LimitNone, got.Limit)
	assert.Equal(t, "running on worker-1", got.Text)
	w.n.apply(t, fsm.RemoveWorker{Meta: fsm.Meta{NowMillis: 900}, ID: "worker-1", Reason: "gone"})
	old, _ := w.n.View().Driver(w.id)
	check := func() {
		t.Helper()
		got := w.explain(w.id)
		assert.Equal(t, old.Successor, got.ID)
		assert.Equal(t, w.id, got.RequestedID)
		assert.True(t, got.Waiting, "Waiting")
		require.Equal(t, adminapi.LimitPause, got.Limit)
		assert.Greater(t, got.Driver.UntilMillis, int64(1000))
		assert.Contains(t, got.Text, "(relaunch 1, after "+w.id+")")
		w.checkAgainstPlanner(got)
	}
	check()
	w.n.apply(t, fsm.ClearCompleted{Meta: fsm.Meta{NowMillis: 950}})
	_, ok := w.n.View().Driver(w.id)
	require.False(t, ok, "the old entry is still there")
	check()
	d, ok := w.backend().Driver(w.id)
	require.True(t, ok, "lookup by the first ID")
	assert.Equal(t, old.Successor, d.ID)
	w.n.apply(t, fsm.RequestKillDriver{Meta: fsm.Meta{NowMillis: 960}, DriverID: old.Successor})
	got = w.explain(old.Successor)
	assert.False(t, got.Waiting, "Waiting")
	assert.Equal(t, adminapi.LimitEnded, got.Limit)
	assert.Equal(t, "completed with state KILLED: killed while waiting", got.Text)
	_, ok = w.backend().WhyWaiting("driver-9")
	assert.False(t, ok, "found an unknown driver")
}
