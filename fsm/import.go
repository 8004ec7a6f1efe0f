package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// importExecutorGap is added to an imported application's highest executor id. Spark's master does not reveal its
// counter, dynamic allocation may have used far more ids than are running, and a Spark 3 worker fails a launch whose
// directory exists.
const importExecutorGap = 1_000_000

// Import is the state of a cluster under Spark's master (ADR 0044). Applications and drivers are in queue order, and
// their Meta holds the time of their submission.
type Import struct {
	Workers      []ImportedWorker
	Applications []ImportedApplication
	Drivers      []ImportedDriver
	// Executors may have duplicates. Those of no application, or for which there is no room, are left out and then
	// killed by the leader: a worker lists an executor that is being killed even after Spark has reassigned its share.
	Executors []ImportedExecutor
	// ExecutorExits and DriverExits are the exits since the workers listed their processes.
	ExecutorExits []ExecutorChanged
	DriverExits   []DriverChanged
}

// ImportedWorker is a live worker.
type ImportedWorker struct {
	RegisterWorker
	Decommissioned bool
}

// ImportedApplication is an unfinished application.
type ImportedApplication struct {
	RegisterApplication
	ID string
	// Target is the number of executors requested of the default profile, or nil if it is unknown. An application with
	// dynamic allocation then keeps the number that it has, as it does of other profiles.
	Target *int
}

// ImportedDriver is a driver that runs on a worker or, without a WorkerID, waits for one.
type ImportedDriver struct {
	SubmitDriver
	ID, WorkerID string
	// Resources are the assigned addresses. They are missing for a driver that its worker no longer lists.
	Resources []Resource
}

// ImportedExecutor is an executor that a worker lists.
type ImportedExecutor struct {
	ReportedExecutor
	WorkerID string
}

// Snapshot returns the imported state at nowMillis. Its index is 0, which marks it as imported. The error names the
// entity that is invalid.
func (im *Import) Snapshot(nowMillis int64) (Snapshot, error) {
	s, sums := emptyState(), NewEncoder()
	var err error
	// Each step is a transaction of its own, because indexes are updated only when one ends.
	step := func(id string, edit func(*tx) (any, error)) {
		t := newTx(s, sums, 0, 0, Meta{NowMillis: nowMillis})
		if _, failed := edit(t); failed != nil {
			err = cmp.Or(err, fmt.Errorf("import %s: %w", truncate(id), failed))
		} else {
			s = t.finish()
		}
	}
	for _, w := range im.Workers {
		step(w.ID, func(t *tx) (any, error) { t.meta = w.Meta; return t.registerWorker(w.RegisterWorker) })
	}
	for _, a := range im.Applications {
		step(a.ID, func(t *tx) (any, error) { return nil, t.importApplication(a) })
	}
	for _, d := range im.Drivers {
		step(d.ID, func(t *tx) (any, error) { return nil, t.importDriver(d) })
	}
	if err != nil {
		return Snapshot{}, err
	}
	step("executors", func(t *tx) (any, error) { t.importExecutors(im); return nil, nil })
	for _, c := range im.ExecutorExits {
		c.WorkerStopping = true // None was replaced, so their number shows no crash loop.
		step(c.AppID, func(t *tx) (any, error) { return t.executorChanged(c) })
	}
	for _, c := range im.DriverExits {
		step(c.DriverID, func(t *tx) (any, error) { return t.driverChanged(c) })
	}
	s.tables.commit()
	return Snapshot{s}, cmp.Or(err, Check(View{s}))
}

// importNumber returns the number of an imported entity, and advances the counter beyond the digits that end its id.
func importNumber(counter *uint64, id string) uint64 {
	// An id pattern that puts the stamp last gives no usable number.
	if n, err := strconv.ParseUint(id[len(strings.TrimRight(id, "0123456789")):], 10, 31); err == nil {
		*counter = max(*counter, n)
	}
	*counter++
	return *counter - 1
}

func (t *tx) importApplication(c ImportedApplication) error {
	profile, err := checkApplication(c.RegisterApplication)
	if err := firstError(err, checkID("application id", c.ID)); err != nil {
		return err
	}
	t.meta = c.Meta
	a := t.newApplication(c.RegisterApplication, profile)
	a.ID, a.Number, a.Confirmed = c.ID, importNumber(&t.editGlobals().NextAppNumber, c.ID), true
	a.updateState()
	t.putApp(a.ID, a)
	return nil
}

func (t *tx) importDriver(c ImportedDriver) error {
	d, err := newDriver(c.SubmitDriver)
	resources, resourceErr := normalResources(c.Resources)
	if err := firstError(err, resourceErr, checkID("driver id", c.ID)); err != nil {
		return err
	}
	d.ID, d.Number = c.ID, importNumber(&t.editGlobals().NextDriverNumber, c.ID)
	t.putDriver(d)
	switch w := t.worker(c.WorkerID); {
	case c.WorkerID == "":
	case w != nil && resourcesFit(w, Profile{Resources: d.ResourceReqs}, resources):
		t.launchDriver(d, w.ID, resources)
	default:
		t.endDriver(d, driverEnding{state: DriverStateUnknown, reason: "its worker no longer runs the driver"})
	}
	return nil
}

// importExecutors adds the executors, and then sets the targets that depend on them.
func (t *tx) importExecutors(im *Import) {
	newestFirst := slices.Clone(im.Executors)
	slices.SortStableFunc(newestFirst, func(a, b ImportedExecutor) int { return cmp.Compare(b.ExecID, a.ExecID) })
	// Decommissioned executors come first, because they leave the application's cores to their replacements.
	for _, w := range im.Workers {
		if w.Decommissioned {
			for _, e := range newestFirst {
				if e.WorkerID == w.ID {
					t.importExecutor(e)
				}
			}
			t.decommissionWorker(w.ID)
		}
	}
	for _, e := range newestFirst {
		t.importExecutor(e)
	}
	for _, c := range im.Applications {
		a := t.editApp(c.ID)
		switch p := a.profile(DefaultProfileID); {
		case c.Target != nil:
			p.Target = *c.Target
		case c.InitialExecutorLimit != nil:
			p.Target = max(p.Executors, 1) // An application that waits for its first executor does not ask again.
		}
		a.NextExecutorID += importExecutorGap
		a.updateState()
	}
}

// importExecutor adds an executor if there is room for it. A profile other than the default one is derived from it.
func (t *tx) importExecutor(e ImportedExecutor) {
	a, w := t.activeApp(e.AppID), t.worker(e.WorkerID)
	resources, err := normalResources(e.Resources)
	profile := Profile{ID: e.ProfileID, Cores: &e.Cores, MemoryMB: e.MemoryMB}
	for _, r := range resources {
		profile.Resources = append(profile.Resources, ResourceAmount{r.Name, len(r.Addresses)})
	}
	if err != nil || a == nil || w == nil || w.State != WorkerAlive || e.Cores > a.CoresLeft() ||
		t.executor(ExecutorKey{e.AppID, e.ExecID}) != nil || !resourcesFit(w, profile, resources) {
		return
	}
	a = t.editApp(a.ID)
	if a.profile(e.ProfileID) == nil {
		a.Profiles = append(a.Profiles, ProfileState{Profile: profile})
		slices.SortFunc(a.Profiles, func(p, q ProfileState) int { return cmp.Compare(p.Profile.ID, q.Profile.ID) })
	}
	p, next := a.profile(e.ProfileID), max(a.NextExecutorID, e.ExecID+1)
	if e.ProfileID != DefaultProfileID {
		p.Target++
	}
	a.NextExecutorID = e.ExecID
	launched := t.launchExecutor(Placement{AppID: a.ID, WorkerID: w.ID, ProfileID: e.ProfileID, Cores: e.Cores,
		MemoryMB: cmp.Or(e.MemoryMB, p.Profile.MemoryMB), Resources: resources})
	a.NextExecutorID = next
	if t.markDelivered(launched); e.State == ExecutorRunning {
		t.runExecutor(launched)
	}
}
