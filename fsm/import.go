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
	// killed by the leader: a worker lists an executor that is being killed even after Spark has reassigned its cores.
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
	b := &importer{state: emptyState(), sums: NewEncoder(), nowMillis: nowMillis}
	t := b.begin()
	t.editGlobals().ProtocolVersion = CurrentProtocolVersion // the entities may use any field
	b.state = t.finish()
	if err := b.addEntities(im); err != nil {
		return Snapshot{}, err
	}
	if err := b.applyExits(im); err != nil {
		return Snapshot{}, err
	}
	b.state.tables.commit()
	if err := Check(View{b.state}); err != nil {
		return Snapshot{}, err
	}
	return Snapshot{b.state}, nil
}

// importer builds a state. Each entity has a transaction of its own, because indexes are updated only when one ends.
type importer struct {
	state     *state
	sums      *Encoder
	nowMillis int64
}

func (b *importer) begin() *tx { return newTx(b.state, b.sums, 0, 0, Meta{NowMillis: b.nowMillis}) }

func importError(id string, err error) error { return fmt.Errorf("import %s: %w", truncate(id), err) }

func (b *importer) addEntities(im *Import) error {
	for _, w := range im.Workers {
		t := b.begin()
		t.meta = w.Meta
		if _, err := t.registerWorker(w.RegisterWorker); err != nil {
			return importError(w.ID, err)
		}
		b.state = t.finish()
	}
	for _, a := range im.Applications {
		t := b.begin()
		if err := t.importApplication(a); err != nil {
			return importError(a.ID, err)
		}
		b.state = t.finish()
	}
	for _, d := range im.Drivers {
		t := b.begin()
		if err := t.importDriver(d); err != nil {
			return importError(d.ID, err)
		}
		b.state = t.finish()
	}
	t := b.begin()
	t.importExecutors(im)
	b.state = t.finish()
	return nil
}

func (b *importer) applyExits(im *Import) error {
	for _, c := range im.ExecutorExits {
		c.WorkerStopping = true // None was replaced, so their number shows no crash loop.
		t := b.begin()
		if _, err := t.executorChanged(c); err != nil {
			return importError(c.AppID, err)
		}
		b.state = t.finish()
	}
	for _, c := range im.DriverExits {
		t := b.begin()
		if _, err := t.driverChanged(c); err != nil {
			return importError(c.DriverID, err)
		}
		b.state = t.finish()
	}
	return nil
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
	if err != nil {
		return err
	}
	if err := checkID("application id", c.ID); err != nil {
		return err
	}
	t.meta = c.Meta
	a := newApplication(c.RegisterApplication, profile)
	a.ID = c.ID
	a.Number = importNumber(&t.editGlobals().NextAppNumber, c.ID)
	a.Confirmed = true
	a.updateState()
	t.putApp(a.ID, a)
	return nil
}

func (t *tx) importDriver(c ImportedDriver) error {
	d, err := newDriver(c.SubmitDriver)
	if err != nil {
		return err
	}
	resources, err := normalResources(c.Resources)
	if err != nil {
		return err
	}
	if err := checkID("driver id", c.ID); err != nil {
		return err
	}
	d.ID = c.ID
	d.Number = importNumber(&t.editGlobals().NextDriverNumber, c.ID)
	t.putDriver(d)
	if c.WorkerID == "" {
		return nil
	}
	w := t.worker(c.WorkerID)
	if w != nil && resourcesFit(w, Profile{Resources: d.ResourceReqs}, resources) {
		t.launchDriver(d, w.ID, resources)
	} else {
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
		p := a.profile(DefaultProfileID)
		switch {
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
	a := t.activeApp(e.AppID)
	if a == nil || e.Cores > a.CoresLeft() {
		return
	}
	w := t.worker(e.WorkerID)
	if w == nil || w.State != WorkerAlive {
		return
	}
	if t.executor(ExecutorKey{e.AppID, e.ExecID}) != nil {
		return
	}
	resources, err := normalResources(e.Resources)
	if err != nil {
		return
	}
	profile := Profile{ID: e.ProfileID, Cores: &e.Cores, MemoryMB: e.MemoryMB}
	for _, r := range resources {
		profile.Resources = append(profile.Resources, ResourceAmount{r.Name, len(r.Addresses)})
	}
	if !resourcesFit(w, profile, resources) {
		return
	}
	a = t.editApp(a.ID)
	if a.profile(e.ProfileID) == nil {
		a.Profiles = append(a.Profiles, ProfileState{Profile: profile})
		slices.SortFunc(a.Profiles, func(p, q ProfileState) int { return cmp.Compare(p.Profile.ID, q.Profile.ID) })
	}
	p := a.profile(e.ProfileID)
	if e.ProfileID != DefaultProfileID {
		p.Target++
	}
	memoryMB := e.MemoryMB
	if memoryMB == 0 {
		memoryMB = p.Profile.MemoryMB
	}
	next := max(a.NextExecutorID, e.ExecID+1)
	a.NextExecutorID = e.ExecID
	launched := t.launchExecutor(Placement{AppID: a.ID, WorkerID: w.ID, ProfileID: e.ProfileID, Cores: e.Cores,
		MemoryMB: memoryMB, Resources: resources})
	a.NextExecutorID = next
	t.markDelivered(launched)
	if e.State == ExecutorRunning {
		t.runExecutor(launched)
	}
}
