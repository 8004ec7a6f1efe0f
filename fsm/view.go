package fsm

import (
	"math"
	"slices"
)

// View is an immutable version of the state. The zero View is the empty state. Iteration stops when a callback returns
// false.
type View struct{ s *state }

var zeroState = emptyState()

func (v View) state() *state {
	if v.s == nil {
		return zeroState
	}
	return v.s
}

// Counts holds the numbers of workers by state.
type Counts struct{ Alive, Dead, Decommissioned int }

// Totals holds the sums shown by the UI and the metrics. Cores and memory count ALIVE workers only (B-036). CoresUsed
// counts each core once, and CoresOvercommitted its further bookings.
type Totals struct {
	Workers                                  Counts
	WorkersBusy                              int // ALIVE, with an executor or a driver
	Cores, CoresUsed, CoresOvercommitted     int
	MemoryMB, MemoryUsedMB                   int
	AppsWaiting, AppsRunning, AppsCompleted  int
	ExecutorsLaunching, ExecutorsRunning     int
	ExecutorsDecommissioned, ExecutorsParked int
	DriversWaiting, DriversRunning           int
	DriversCompleted                         int
	DriverPayloadBytes                       int // of unfinished drivers
	// HeapBytes is the memory that all entities are charged; see Budget.
	HeapBytes int
}

func (t *Totals) countWorker(w *Worker, n int) {
	switch w.State {
	case WorkerAlive:
		t.Workers.Alive += n
		if w.MemoryUsedMB > 0 { // A parked executor books only memory.
			t.WorkersBusy += n
		}
		t.Cores += n * w.Cores
		t.CoresUsed += n * min(w.CoresUsed, w.Cores)
		t.CoresOvercommitted += n * w.CoresOvercommitted()
		t.MemoryMB += n * w.MemoryMB
		t.MemoryUsedMB += n * w.MemoryUsedMB
	case WorkerDead:
		t.Workers.Dead += n
	case WorkerDecommissioned:
		t.Workers.Decommissioned += n
	}
}

func (t *Totals) countApp(a *Application, n int) {
	switch a.State {
	case AppFinished, AppFailed, AppKilled, AppUnknown:
		t.AppsCompleted += n
	case AppRunning:
		t.AppsRunning += n
	case AppWaiting:
		t.AppsWaiting += n
	}
}

func (t *Totals) countExecutor(s ExecutorState, n int) {
	switch s {
	case ExecutorLaunching:
		t.ExecutorsLaunching += n
	case ExecutorRunning:
		t.ExecutorsRunning += n
	case ExecutorDecommissioned:
		t.ExecutorsDecommissioned += n
	case ExecutorParked:
		t.ExecutorsParked += n
	case ExecutorKilled, ExecutorFailed, ExecutorLost, ExecutorExited:
	}
}

func (t *Totals) countDriver(d *Driver, n int) {
	t.DriverPayloadBytes += n * len(d.Payload)
	switch {
	case d.State.Finished():
		t.DriversCompleted += n
	case d.running():
		t.DriversRunning += n
	default:
		t.DriversWaiting += n
	}
}

// Index returns the index of the last applied entry.
func (v View) Index() uint64 { return v.state().index }

// Term returns the term of the last applied entry.
func (v View) Term() uint64 { return v.state().term }

// FleetVersion changes whenever a worker is added or deleted, or its liveness or WorkerRef changes. Values are
// comparable only within one Machine.
func (v View) FleetVersion() uint64 { return v.state().fleet }

// Counters returns the numbers of the next application and the next driver. Neither ever decreases.
func (v View) Counters() (application, driver uint64) {
	g := v.state().globals
	return g.NextAppNumber, g.NextDriverNumber
}

// Settings returns the settings of the last LeaderElected.
func (v View) Settings() Settings { return v.state().globals.Settings }

// LeaderHistory returns a copy of the recent elections, oldest first.
func (v View) LeaderHistory() []LeaderRecord { return slices.Clone(v.state().globals.Leaders) }

// HadLeader reports whether an election is recorded. Until then, the cluster's settings may be zero values.
func (v View) HadLeader() bool { return len(v.state().globals.Leaders) > 0 }

// Digest returns the hash of the state.
func (v View) Digest() Digest { return v.state().digest.digest() }

// Totals returns the running totals in O(1).
func (v View) Totals() Totals { return v.state().totals }

// WorkerCounts returns Totals().Workers.
func (v View) WorkerCounts() Counts { return v.Totals().Workers }

// Worker returns a worker, which may be DEAD.
func (v View) Worker(id string) (*Worker, bool) { return v.state().tables.workers.get(idKey(id)) }

// WorkerByAddress returns the live worker with the given RPC address.
func (v View) WorkerByAddress(a Address) (*Worker, bool) {
	id, _ := v.state().tables.workerByAddress.get(addressKey(a))
	return v.Worker(id)
}

// Workers visits all workers, including DEAD ones, in id order.
func (v View) Workers(fn func(*Worker) bool) { v.state().tables.workers.scan(anyKey, fn) }

// WorkersByHost visits, in id order, the live workers whose RPC host equals host ignoring case (B-065).
func (v View) WorkersByHost(host string, fn func(*Worker) bool) {
	scanIndex(&v.state().tables.workerByHost, hostKey(host, ""), v.Worker, func(w *Worker) bool {
		return !w.Live() || fn(w)
	})
}

// Application returns an application, which may be completed.
func (v View) Application(id string) (*Application, bool) {
	return v.state().tables.apps.get(idKey(id))
}

// ApplicationByDriver returns the unfinished application whose driver has the given RPC address.
func (v View) ApplicationByDriver(a Address) (*Application, bool) {
	id, _ := v.state().tables.appByDriver.get(addressKey(a))
	return v.Application(id)
}

// ActiveApplications visits the unfinished applications in queue order, which is the order of registration.
func (v View) ActiveApplications(fn func(*Application) bool) { v.appsBy(&v.state().tables.queue, fn) }

// PendingApplications visits, in queue order, the applications that want more executors.
func (v View) PendingApplications(fn func(*Application) bool) {
	v.appsBy(&v.state().tables.pending, fn)
}

// CompletedApplications visits the completed applications, oldest first.
func (v View) CompletedApplications(fn func(*Application) bool) {
	v.appsBy(&v.state().tables.completed, fn)
}

func (v View) appsBy(index *table[string], fn func(*Application) bool) {
	scanIndex(index, anyKey, v.Application, fn)
}

// scanIndex visits the entities that an index refers to.
func scanIndex[K, T any](index *table[K], prefix tableKey, lookup func(K) (T, bool), fn func(T) bool) {
	index.scan(prefix, func(k K) bool {
		entity, ok := lookup(k)
		return !ok || fn(entity)
	})
}

// Executor returns an executor that has not ended.
func (v View) Executor(k ExecutorKey) (*Executor, bool) {
	if k.ExecID < 0 || k.ExecID > math.MaxInt32 {
		return nil, false
	}
	return v.state().tables.executors.get(executorKey(k))
}

// ExecutorsOfApp visits an application's executors, including DECOMMISSIONED and PARKED ones, in id order.
func (v View) ExecutorsOfApp(appID string, fn func(*Executor) bool) {
	v.state().tables.executors.scan(pairKey(appID, ""), fn)
}

// ExecutorsOfWorker visits a worker's executors, ordered by application id and executor id.
func (v View) ExecutorsOfWorker(workerID string, fn func(*Executor) bool) {
	scanIndex(&v.state().tables.byWorker, pairKey(workerID, ""), v.Executor, fn)
}

// LastRemovedExecutor returns the application's executor that ended most recently, if it is retained.
func (v View) LastRemovedExecutor(a *Application) (*RemovedExecutor, bool) {
	return v.state().tables.removed.get(removedKey(a.ID, a.RemovedNext-1))
}

// RemovedExecutors visits an application's last Settings.RetainedExecutors removed executors, oldest first.
func (v View) RemovedExecutors(appID string, fn func(*RemovedExecutor) bool) {
	v.state().tables.removed.scan(pairKey(appID, ""), fn)
}
