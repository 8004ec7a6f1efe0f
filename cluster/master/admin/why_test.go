package admin

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// whyFixture has an application whose executors need 2 cores, 1024 MiB and a GPU, and one worker that has them.
type whyFixture struct {
	t     *testing.T
	n     *fakeNode
	local leader.Status
	app   string
}

func newWhyFixture(t *testing.T) *whyFixture {
	w := &whyFixture{t: t, n: newNode(), local: leader.Status{WorkerNotes: map[string]string{}}}
	w.n.apply(t, fsm.LeaderElected{Meta: fsm.Meta{NowMillis: 600}, NodeID: "n1", Settings: fsm.DefaultSettings()})
	w.worker("worker-1", func(*fsm.RegisterWorker) {})
	cores, maxCores := 2, 4
	res := w.n.apply(t, fsm.RegisterApplication{Meta: fsm.Meta{NowMillis: 600, Stamp: "20261130120000"}, Name: "Pi",
		Driver:   fsm.Address{Host: "d", Port: 1},
		MaxCores: &maxCores, DefaultCores: fsm.UnlimitedCores, Payload: []byte{1}, WireVersions: 0b10000,
		DefaultProfile: fsm.Profile{
			Cores: &cores, MemoryMB: 1024, Resources: []fsm.ResourceAmount{{Name: "gpu", Amount: 1}},
		}})
	w.app = res.(fsm.RegisterApplicationResult).AppID
	return w
}

func (w *whyFixture) worker(id string, change func(*fsm.RegisterWorker)) {
	w.t.Helper()
	r := fsm.RegisterWorker{Meta: fsm.Meta{NowMillis: 600}, ID: id, Host: id, Port: 9,
		Address: fsm.Address{Host: id, Port: 9}, Cores: 8, MemoryMB: 4096,
		WireVersions: 0b10000, Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"0"}}}}
	change(&r)
	w.n.apply(w.t, r)
}

func (w *whyFixture) why() adminapi.WhyWaiting {
	w.t.Helper()
	out, ok := newBackend(w.n, w.local).WhyWaiting(w.app)
	require.True(w.t, ok, "unknown application")
	return out
}

func (w *whyFixture) place() { w.placeFor(w.app) }

func (w *whyFixture) placeFor(app string) {
	w.t.Helper()
	w.n.apply(w.t, fsm.PlaceExecutors{Meta: fsm.Meta{NowMillis: 700},
		Placements: []fsm.Placement{{AppID: app, WorkerID: "worker-1", Cores: 2, MemoryMB: 1024,
			Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"0"}}}}}})
}

// occupy places the only executor of another application on worker-1.
func (w *whyFixture) occupy() {
	w.t.Helper()
	cores := 2
	res := w.n.apply(w.t, fsm.RegisterApplication{Meta: fsm.Meta{NowMillis: 650, Stamp: "20261130120001"},
		Name: "Other", Driver: fsm.Address{Host: "e", Port: 1},
		MaxCores: &cores, DefaultCores: fsm.UnlimitedCores, Payload: []byte{1}, WireVersions: 0b10000,
		DefaultProfile: fsm.Profile{
			Cores: &cores, MemoryMB: 1024, Resources: []fsm.ResourceAmount{{Name: "gpu", Amount: 1}},
		}})
	w.placeFor(res.(fsm.RegisterApplicationResult).AppID)
}

func TestRunningApplicationAtCapacityIsNormal(t *testing.T) {
	w := newWhyFixture(t)
	w.place()
	got := w.why()
	assert.Equal(t, adminapi.LimitResources, got.Limit)
	assert.Equal(t, "has 1 executor and wants more, but the cluster is full", got.Text)
	assert.Regexp(t, `^No action is needed\.`, got.Next)
	assert.Equal(t, got.Text, newBackend(w.n, w.local).Explain()[w.app].WhyWaiting, "Explain")
	w.n.apply(t, fsm.DrainHost{Meta: fsm.Meta{NowMillis: 700}, Host: "worker-1", On: true})
	got = w.why()
	assert.Contains(t, got.Text, "1 drained by an operator", "on a drained worker")
	assert.Contains(t, got.Next, "undrain")
}

// A machine inherits the drain of an earlier one at its address, so the operator may not know of it.
func TestAdviceNamesUndrainBesideOtherLimits(t *testing.T) {
	s := newScene(t)
	s.worker("busy", 2, 4096)
	s.worker("idle", 2, 4096)
	s.n.apply(t, fsm.DrainHost{Meta: s.meta(), Host: "idle", On: true})
	running := s.app(2, 1024)
	app := s.app(2, 1024)
	driver := s.driver(2, 1024)
	next := func(id string) string {
		why, ok := s.b.WhyWaiting(id)
		require.True(t, ok, id)
		return why.Next
	}
	assert.Regexp(t, "^Wait for free cores.*raftctl undrain", next(app))
	assert.Regexp(t, "^Wait for free cores.*raftctl undrain", next(driver))
	assert.Contains(t, next(running), "raftctl undrain", "an application that wants more")

	s.n.apply(t, fsm.DrainHost{Meta: s.meta(), Host: "busy", On: true})
	assert.Equal(t, "Run raftctl undrain HOST.", next(app), "with only drained workers")

	s.n.apply(t, fsm.DrainHost{Meta: s.meta(), Host: "busy"})
	s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: "idle", Reason: "gone"})
	assert.NotContains(t, next(app), "undrain", "without a drained worker")
}

// Each reason why an application waits has a code and a text.
func TestS35_ApplicationLimits(t *testing.T) {
	for _, c := range []struct {
		name  string
		setup func(w *whyFixture)
		limit string
		text  string
	}{
		{"nothing", func(*whyFixture) {}, adminapi.LimitNone,
			"1 worker can run one executor with 2 cores, 1 GiB, 1 gpu"},
		{"no worker", func(w *whyFixture) {
			w.n.apply(t, fsm.RemoveWorker{Meta: fsm.Meta{NowMillis: 700}, ID: "worker-1", Reason: "gone"})
		}, adminapi.LimitNoWorker, "no worker is ALIVE"},
		{"decommissioned", func(w *whyFixture) {
			w.n.apply(t, fsm.DecommissionWorkers{Meta: fsm.Meta{NowMillis: 700}, IDs: []string{"worker-1"}})
		}, adminapi.LimitDecommission, "1 decommissioned"},
		{"drained", func(w *whyFixture) {
			w.n.apply(t, fsm.DrainHost{Meta: fsm.Meta{NowMillis: 700}, Host: "worker-1", On: true})
		}, adminapi.LimitDrain, "1 drained by an operator"},
		{"not reconciled", func(w *whyFixture) {
			w.local.WorkerNotes["worker-1"] = "awaiting its list"
		}, adminapi.LimitReconcile, "1 not ready for work"},
		{"other wire version", func(w *whyFixture) {
			w.n.apply(t, fsm.SetRelease{
				Meta: fsm.Meta{NowMillis: 700}, WorkerID: "worker-1", Release: "3.5.9", WireVersions: 0b1000,
			})
		}, adminapi.LimitRelease, "; the workers have Spark 3.5.9"},
		{"excluded", func(w *whyFixture) {
			w.place()
			w.n.apply(t, fsm.ExcludeWorker{
				Meta: fsm.Meta{NowMillis: 700}, AppID: w.app, ExecID: 0, WorkerID: "worker-1", Reason: "silent",
			})
		}, adminapi.LimitIncompatible, "1 excluded after failed launches"},
		{"resources", func(w *whyFixture) {
			w.occupy()
		}, adminapi.LimitResources, "1 without enough free custom resources"},
		{"cores in use", func(w *whyFixture) {
			w.occupy()
			w.worker("worker-1", func(r *fsm.RegisterWorker) {
				r.Cores, r.Resources = 3, []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}}
			})
		}, adminapi.LimitCores, "1 without enough free cores"},
		{"memory in use", func(w *whyFixture) {
			w.occupy()
			w.worker("worker-1", func(r *fsm.RegisterWorker) {
				r.MemoryMB, r.Resources = 1500, []fsm.Resource{{Name: "gpu", Addresses: []string{"0", "1"}}}
			})
		}, adminapi.LimitMemory, "1 without enough free memory"},
		{"target", func(w *whyFixture) {
			w.n.apply(t, fsm.SetTargets{
				Meta: fsm.Meta{NowMillis: 700}, AppID: w.app,
				Targets: []fsm.ProfileTarget{{Profile: fsm.Profile{ID: 0}, Total: 0}},
			})
		}, adminapi.LimitTarget, "requests no executors"},
		{"cores.max", func(w *whyFixture) {
			w.worker("worker-1b", func(*fsm.RegisterWorker) {})
			w.place()
			w.n.apply(t, fsm.PlaceExecutors{Meta: fsm.Meta{NowMillis: 700},
				Placements: []fsm.Placement{{AppID: w.app, WorkerID: "worker-1b", Cores: 2, MemoryMB: 1024,
					Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"0"}}}}}})
		}, adminapi.LimitMaxCores, "uses 4 of at most 4 cores, and another executor needs 2 cores"},
		{"completed", func(w *whyFixture) {
			w.n.apply(t, fsm.FinishApplication{Meta: fsm.Meta{NowMillis: 700}, AppID: w.app, State: fsm.AppFinished})
		}, adminapi.LimitEnded, endedByDriver},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWhyFixture(t)
			w.t = t
			c.setup(w)
			got := w.why()
			assert.Equal(t, c.limit, got.Limit)
			assert.Contains(t, got.Text, c.text)
			wants := c.limit != adminapi.LimitTarget && c.limit != adminapi.LimitMaxCores &&
				c.limit != adminapi.LimitEnded
			assert.Equal(t, wants, got.Waiting, "Waiting")
			assert.Equal(t, wants, got.QueuePosition == 1,
				"whether it is first in the queue; position %d", got.QueuePosition)
		})
	}
}

// All obstacles are counted, and that of the closest-fitting worker is the limit. A request that no worker could ever
// satisfy is reported as such (G-54).
func TestS35_ClosestWorkerDeterminesLimit(t *testing.T) {
	w := newWhyFixture(t)
	w.occupy()
	w.worker("worker-2", func(r *fsm.RegisterWorker) { r.Cores = 1 })
	w.worker("worker-3", func(r *fsm.RegisterWorker) { r.MemoryMB = 512 })
	w.worker("worker-4", func(r *fsm.RegisterWorker) { r.WireVersions = 0b1 })
	got := w.why()
	assert.Equal(t, adminapi.LimitResources, got.Limit)
	assert.Regexp(t, `: 1 without enough free custom resources, 2 too small, 1 on another Spark release$`, got.Text)
	want := map[string]int{adminapi.LimitResources: 1, adminapi.LimitTooLarge: 2, adminapi.LimitRelease: 1}
	assert.Equal(t, want, got.Profiles[0].Workers, "workers by limit")
	w.n.apply(t, fsm.RemoveWorker{Meta: fsm.Meta{NowMillis: 700}, ID: "worker-1", Reason: "gone"})
	got = w.why()
	require.Equal(t, adminapi.LimitTooLarge, got.Limit, got.Text)
	assert.True(t, got.Profiles[0].Unsatisfiable, "Unsatisfiable: %s", got.Text)
}

// An application whose executors fail early waits for its backoff.
func TestG44_BackoffIsExplained(t *testing.T) {
	w := newWhyFixture(t)
	status := 1
	for i := range 3 {
		w.place()
		w.n.apply(t, fsm.ExecutorChanged{
			Meta: fsm.Meta{NowMillis: 710}, AppID: w.app, ExecID: i, WorkerID: "worker-1", State: fsm.ExecutorRunning,
		})
		w.n.apply(t, fsm.ExecutorChanged{
			Meta: fsm.Meta{NowMillis: 720}, AppID: w.app, ExecID: i, WorkerID: "worker-1", State: fsm.ExecutorExited,
			ExitStatus: &status,
		})
	}
	got := w.why()
	require.Equal(t, adminapi.LimitExiting, got.Limit, got.Text)
	assert.Equal(t, adminapi.LimitBackOff, got.Profiles[0].Limit, got.Text)
	assert.Contains(t, got.Profiles[0].Text, "3 executors in a row failed early; the next starts in 0.7 s")
	assert.EqualValues(t, 1720, got.Profiles[0].UntilMillis)
	assert.Equal(t, got.Text, newBackend(w.n, w.local).Explain()[w.app].WhyWaiting, "Explain")
	expectDemand(t, newBackend(w.n, w.local), 0, 0) // more workers would not help
}

func TestB141_DriverViews(t *testing.T) {
	n, _, _, _, _ := newOperationsFixture(t)
	b := newBackend(n, leader.Status{})
	waiting, running, killed := submit(t, n, true), submit(t, n, false), submit(t, n, false)
	n.apply(t, fsm.PlaceDrivers{Meta: fsm.Meta{NowMillis: 700},
		Placements: []fsm.DriverPlacement{{DriverID: running, WorkerID: "worker-1"}}})
	n.apply(t, fsm.RequestKillDriver{Meta: fsm.Meta{NowMillis: 900}, DriverID: killed})
	var ids, states []string
	for _, d := range b.Cluster().Drivers {
		ids, states = append(ids, d.ID), append(states, d.State)
	}
	assert.Equal(t, []string{waiting, running, killed}, ids)
	assert.Equal(t, []string{"SUBMITTED", "RUNNING", "KILLED"}, states)
	d, ok := b.Driver(running)
	require.True(t, ok, "the running driver was not found")
	assert.Equal(t, "h:9", d.Worker)
	assert.Equal(t, "http://h:8081", d.WorkerWebURL)
	assert.Equal(t, "org.example.Main", d.MainClass)
	assert.True(t, d.Active, "Active")
	assert.False(t, d.Waiting, "Waiting")
	assert.EqualValues(t, 700, d.LaunchedMillis)
	assert.True(t, d.LaunchUnconfirmed, "LaunchUnconfirmed")
	n.apply(t, fsm.LaunchReceipts{Meta: fsm.Meta{NowMillis: 800}, WorkerID: "worker-1", Drivers: []string{running}})
	d, _ = b.Driver(running)
	assert.False(t, d.LaunchUnconfirmed, "the launch is unconfirmed after its receipt")
	d, _ = b.Driver(waiting)
	assert.False(t, d.LaunchUnconfirmed, "LaunchUnconfirmed")
	assert.True(t, d.Waiting, "Waiting")
	assert.True(t, d.Supervise, "Supervise")
	assert.Empty(t, d.WorkerID)
	c := b.Status().Counts
	assert.Equal(t, 1, c.WaitingDrivers)
	assert.Equal(t, 1, c.DriversByState["SUBMITTED"])
	assert.Equal(t, 1, c.DriversByState["RUNNING"])
	assert.Equal(t, 1, c.DriversByState["COMPLETED"])
	w := b.Cluster().Workers[0]
	assert.Equal(t, 1, w.Drivers)
	assert.Equal(t, 1, w.Executors)
	_, ok = b.Driver("driver-9")
	assert.False(t, ok, "found an unknown driver")
}

func TestDriverJarURLIsRedacted(t *testing.T) {
	n, _, _, _, _ := newOperationsFixture(t)
	id := n.apply(t, fsm.SubmitDriver{Meta: fsm.Meta{NowMillis: 600, Stamp: "20261130120000"}, Cores: 1, MemoryMB: 1024,
		MainClass: "Main",
		JarURL:    "https://me:s3cret@host/a.jar?sig=s3cret"}).(fsm.SubmitDriverResult).ID
	d, _ := newBackend(n, leader.Status{}).Driver(id)
	assert.Equal(t, "https://...@host/a.jar?...", d.JarURL, "JarURL")
}

func TestB113_ApplicationDetail(t *testing.T) {
	w := newWhyFixture(t)
	w.place()
	status := 3
	w.n.apply(t, fsm.ExecutorChanged{
		Meta: fsm.Meta{NowMillis: 720}, AppID: w.app, ExecID: 0, WorkerID: "worker-1", State: fsm.ExecutorFailed,
		ExitStatus: &status,
	})
	w.place()
	d, ok := newBackend(w.n, w.local).App(w.app)
	require.True(t, ok, "the application was not found")
	assert.EqualValues(t, 4, d.CoreLimit)
	assert.EqualValues(t, 2, d.CoresLeft)
	assert.Equal(t, adminapi.Unlimited, d.ExecutorLimit)
	assert.Len(t, d.Executors, 1)
	require.Len(t, d.Removed, 1)
	assert.EqualValues(t, 1, d.RemovedTotal)
	assert.Equal(t, "FAILED", d.Removed[0].State)
	assert.Equal(t, 3, *d.Removed[0].ExitStatus)
	w.n.apply(t, fsm.SetTargets{
		Meta: fsm.Meta{NowMillis: 730}, AppID: w.app,
		Targets: []fsm.ProfileTarget{{Profile: fsm.Profile{ID: 0}, Total: 3}},
	})
	d, _ = newBackend(w.n, w.local).App(w.app)
	assert.EqualValues(t, 3, d.ExecutorLimit)
	_, ok = newBackend(w.n, w.local).App("app-9")
	assert.False(t, ok, "found an unknown application")
}

// Only live workers and unfinished applications can be proxied.
func TestG69_PeerUI(t *testing.T) {
	n, _, _, appID, doneID := newOperationsFixture(t)
	b := newBackend(n, leader.Status{})
	ui, ok := b.PeerUI("worker-1")
	require.True(t, ok, "the worker has no UI")
	assert.Equal(t, "http://h:8081", ui.URL)
	ui, ok = b.PeerUI(appID)
	require.True(t, ok, "the application has no UI")
	assert.Equal(t, "http://d:4040", ui.URL)
	n.apply(t, fsm.RemoveWorker{Meta: fsm.Meta{NowMillis: 900}, ID: "worker-1", Reason: "gone"})
	for _, id := range []string{"worker-1", doneID, "", "http://evil.example"} {
		ui, ok := b.PeerUI(id)
		assert.False(t, ok, "%q can be proxied to %v", id, ui)
	}
}

// BenchmarkLists measures a page or scrape with 10,000 workers that are too small for 1,000 waiting applications,
// which make 20 different requests.
func BenchmarkLists(b *testing.B) {
	n := newNode()
	apply := func(cmd fsm.Command) { n.apply(b, cmd) }
	apply(fsm.LeaderElected{Meta: fsm.Meta{NowMillis: 600}, NodeID: "n1", Settings: fsm.DefaultSettings()})
	for i := range 10_000 {
		host := fmt.Sprintf("10.0.%d.%d", i/250, i%250)
		apply(fsm.RegisterWorker{Meta: fsm.Meta{NowMillis: 600}, ID: "worker-" + host, Host: host, Port: 9,
			Address: fsm.Address{Host: host, Port: 9},
			Cores:   1, MemoryMB: 4096, WireVersions: 0b10000})
	}
	for i := range 1000 {
		cores := 2 + i%20
		apply(fsm.RegisterApplication{Meta: fsm.Meta{NowMillis: 600, Stamp: "20261130120000"}, Name: "Pi",
			Driver:       fsm.Address{Host: "d", Port: 1 + i},
			DefaultCores: fsm.UnlimitedCores, Payload: []byte{1}, WireVersions: 0b10000,
			DefaultProfile: fsm.Profile{Cores: &cores, MemoryMB: 1024}})
	}
	backend := newBackend(n, leader.Status{})
	b.Run("Cluster", func(b *testing.B) {
		for b.Loop() {
			backend.Cluster()
		}
	})
	b.Run("WhyWaiting", func(b *testing.B) {
		for b.Loop() {
			backend.WhyWaiting("app-20261130120000-0999")
		}
	})
	b.Run("Explain", func(b *testing.B) {
		for b.Loop() {
			backend.Explain()
		}
	})
}

func TestEqualWorkersAreCountedSinglyUnlessExcluded(t *testing.T) {
	w := newWhyFixture(t)
	for i := range 4 {
		w.worker(fmt.Sprint("plain-", i), func(r *fsm.RegisterWorker) { r.Resources, r.Cores = nil, 16 })
	}
	local := leader.Status{DriverExclusions: map[string][]fsm.WireVersionSet{"plain-2": {0}}}
	c := newCandidates(newBackend(w.n, local).newForecast(local))
	got := c.explain(c.driverRequest(&fsm.Driver{Cores: 16, MemoryMB: 1})).Workers
	assert.Len(t, c.list, 3)
	assert.Equal(t, 3, got[adminapi.LimitNone])
	assert.Equal(t, 1, got[adminapi.LimitIncompatible])
}

func TestWhyWaitingGivesTheReasonOfAFailure(t *testing.T) {
	w := newWhyFixture(t)
	w.n.apply(t, fsm.FinishApplication{AppID: w.app, State: fsm.AppFailed, Reason: "no worker has Spark 3.5.1"})
	require.Equal(t, "completed with state FAILED: no worker has Spark 3.5.1", w.why().Text)
}

func TestApplicationNotesAnotherPatchRelease(t *testing.T) {
	w := newWhyFixture(t)
	note := func() string {
		a, _ := w.n.View().Application(w.app)
		return appInfo(w.n.View(), a, newBackend(w.n, w.local).newForecast(w.local)).Note
	}
	w.place()
	w.n.apply(t, fsm.SetRelease{AppID: w.app, Release: "3.5.1"})
	require.Empty(t, note(), "on a worker of an unknown release")
	w.n.apply(t, fsm.SetRelease{WorkerID: "worker-1", Release: "3.5.1"})
	require.Empty(t, note(), "on a worker of the same release")

	const want = "its driver has Spark 3.5.1, but worker-1 has Spark 3.5.10"
	w.n.apply(t, fsm.SetRelease{WorkerID: "worker-1", Release: "3.5.10"})
	require.Contains(t, note(), want, "while it runs")
	w.n.apply(t, fsm.FinishApplication{AppID: w.app, State: fsm.AppFinished})
	require.Contains(t, note(), want, "after its end")
	require.Contains(t, w.why().Next, want)
}
