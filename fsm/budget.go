package fsm

import (
	"fmt"
	"slices"
)

// One budget bounds the memory that peers can make a master hold (ADR 0040). Every entity is charged to its source, the
// IP address from which it was registered or submitted; executors are charged to the source of their application.
//
// Apply keeps the accounts and trims the history, but rejects nothing because of the budget. The leader does that
// before it proposes a command, so a refused request never reaches the log. The sizes below decide what is trimmed, and
// are therefore part of the log format.

// DefaultMaxStateBytes applies if Settings.MaxStateBytes is 0. BudgetSetting is the name that operators know it by.
const (
	DefaultMaxStateBytes = 256 << 20
	BudgetSetting        = "spark.raftmaster.state.maxSize"
)

// Heap bytes of an entity apart from its texts and lists: its record, its index entries, and the leader's session and
// timers. Tests in package leader compare them with the measured heap.
const (
	workerBytes   = 2304
	appBytes      = 1280
	driverBytes   = 896
	executorBytes = 512
	removedBytes  = 256
	appHostBytes  = 112
	// elementBytes is the size of a struct in a list, and stringBytes that of a string header.
	elementBytes = 64
	stringBytes  = 16
	// ordinaryPayload is the size up to which the launches in outboxes are not charged.
	ordinaryPayload = 32 << 10
)

// A source's history is trimmed when it exceeds a fraction of the free budget. Removed executors go first, then
// completed entities, and last the hosts of a running application.
const (
	removedFraction   = 8
	completedFraction = 4
	hostsFraction     = 3
)

// Budget is the state of the budget as it concerns one source. All sizes are heap bytes.
type Budget struct {
	Source string
	// Limit is the size of the budget. Used is held by all sources together, Held by this one.
	Limit, Used, Held int
}

// Quota returns how much the source may hold: half of the budget that other sources do not use. No source can thus take
// all that is free, and a single one, such as a gateway host, still gets a useful part.
func (b Budget) Quota() int { return max(b.Limit-b.Used+b.Held, 0) / 2 }

// Add returns the budget after the source has taken size more bytes.
func (b Budget) Add(size int) Budget {
	b.Used += size
	b.Held += size
	return b
}

// Fits reports whether the source may take size more bytes. A request must leave room for several more of its size, so
// that large ones are refused first and do not block ordinary ones from the same host.
func (b Budget) Fits(size int) bool { return b.Held+size+min(8*size, b.Limit/32) <= b.Quota() }

// FitsExecutor is like Fits for another executor of the application. Its launch is charged only briefly, so it may use
// the room that the application has left.
func (b Budget) FitsExecutor(a *Application) bool {
	return b.Add(launchBytes(a.Payload)).Fits(executorBytes)
}

// Refusal returns the error for a request that does not fit. It wraps ErrOverBudget.
func (b Budget) Refusal() error { return fmt.Errorf("%w: %s", ErrOverBudget, b) }

// Crowded reports whether the source holds three quarters of its quota or more.
func (b Budget) Crowded() bool { return b.Held > 0 && b.Held >= b.Quota()-b.Quota()/4 }

// String describes the budget and the next step.
func (b Budget) String() string {
	source := b.Source
	if source == "" {
		source = "(unknown)"
	}
	return fmt.Sprintf("address %s holds %d MiB of its quota of %d MiB (all addresses: %d of %d MiB); end some of its "+
		"drivers or applications, or raise %s on the masters",
		source, b.Held>>20, b.Quota()>>20, b.Used>>20, b.Limit>>20, BudgetSetting)
}

// Budget returns the budget of a source in O(log n).
func (v View) Budget(source string) Budget {
	s := v.state()
	a, _ := s.tables.accounts.get(idKey(source))
	return Budget{Source: source, Limit: s.globals.Settings.budget(), Used: s.totals.HeapBytes, Held: a.bytes}
}

// LargestBudget returns the budget of the source that holds the most, which is also the closest to its quota.
func (v View) LargestBudget() Budget {
	var largest account
	v.state().tables.accounts.scan(anyKey, func(a account) bool {
		if a.bytes > largest.bytes {
			largest = a
		}
		return true
	})
	return v.Budget(largest.source)
}

func (s Settings) budget() int {
	if s.MaxStateBytes == 0 {
		return DefaultMaxStateBytes
	}
	return s.MaxStateBytes
}

// account holds the bytes that are charged to a source. history is the part that can be trimmed: entities that
// have ended, and the hosts of applications.
type account struct {
	source         string
	bytes, history int
}

// charge adds size bytes, which may be negative, to a source.
func (t *tx) charge(source string, size int, history bool) {
	if size == 0 {
		return
	}
	t.totals.HeapBytes += size
	a, _ := t.tables.accounts.get(idKey(source))
	a.source = source
	a.bytes += size
	if history {
		a.history += size
	}
	if a.bytes == 0 {
		t.tables.accounts.del(idKey(source))
	} else {
		t.tables.accounts.set(idKey(source), a)
	}
}

// The following functions add (n = 1) or subtract (n = -1) an entity. A worker or an application may be nil.

func (t *tx) chargeWorker(w *Worker, n int) {
	if w != nil {
		t.charge(w.Source, n*w.HeapBytes(), false)
	}
}

func (t *tx) chargeApp(a *Application, n int) {
	if a != nil {
		t.charge(a.Source, n*a.HeapBytes(), a.State.Finished())
	}
}

func (t *tx) chargeDriver(d *Driver, n int) { t.charge(d.Source, n*d.HeapBytes(), d.State.Finished()) }

// chargeExecutor, chargeRemoved and chargeAppHost find no application only in a damaged snapshot, which Check rejects.
func (t *tx) chargeExecutor(e *Executor, n int) {
	if a := t.app(e.AppID); a != nil {
		t.charge(a.Source, n*e.heapBytes(a), false)
	}
}

func (t *tx) chargeRemoved(r *RemovedExecutor, n int) {
	if a := t.app(r.AppID); a != nil {
		t.charge(a.Source, n*r.heapBytes(), true)
	}
}

func (t *tx) chargeAppHost(h appHost, n int) {
	if a := t.app(h.AppID); a != nil {
		t.charge(a.Source, n*(appHostBytes+allocated(len(h.AppID)+1+len(h.Host))), true)
	}
}

// excessHistory returns the bytes by which a source's history exceeds a fraction of the free budget.
func (t *tx) excessHistory(source string, fraction int) int {
	a, _ := t.tables.accounts.get(idKey(source))
	return a.history - max(t.globals.Settings.budget()-t.totals.HeapBytes, 0)/fraction
}

// trimHistory deletes up to two of a source's oldest completed entities, if its history is too large. It is called
// before one is added, so the history shrinks. One source cannot erase the history of another this way.
func trimHistory[T any](t *tx, source string, completed func() []T, sourceOf func(T) string, remove func(T)) {
	if t.excessHistory(source, completedFraction) <= 0 {
		return
	}
	own := slices.DeleteFunc(completed(), func(entity T) bool { return sourceOf(entity) != source })
	for _, entity := range own[:min(len(own), 2)] {
		remove(entity)
	}
}

// allocated returns the heap bytes of allocations of the given sizes, which are rounded up by as much as an eighth.
func allocated(sizes ...int) int {
	total := 0
	for _, n := range sizes {
		total += (n + n/8 + 7) &^ 7
	}
	return total
}

func stringsBytes(list []string) int {
	n := len(list) * stringBytes
	for _, s := range list {
		n += allocated(len(s))
	}
	return n
}

func resourcesBytes(resources []Resource) int {
	n := len(resources) * elementBytes
	for i := range resources {
		n += allocated(len(resources[i].Name)) + stringsBytes(resources[i].Addresses)
	}
	return n
}

func amountsBytes(amounts []ResourceAmount) int {
	n := len(amounts) * elementBytes
	for i := range amounts {
		n += allocated(len(amounts[i].Name))
	}
	return n
}

// launchBytes returns the bytes of a launch that waits in an outbox, where it is encoded for its worker.
func launchBytes(payload []byte) int {
	if len(payload) <= ordinaryPayload {
		return 0
	}
	return allocated(len(payload))
}

// HeapBytes returns the bytes that the worker is charged. Its ID and host recur in indexes and in its session.
// ResourcesUsed is charged to the executors and drivers.
func (w *Worker) HeapBytes() int {
	n := workerBytes + resourcesBytes(w.Resources) + 4*allocated(len(w.ID), len(w.Address.Host)) +
		allocated(len(w.Host), len(w.WebUIURL), len(w.Release), len(w.RemovalReason))
	if w.Fault != nil {
		n += elementBytes + allocated(len(w.Fault.Reason))
	}
	return n
}

// HeapBytes returns the bytes that the profile adds to its application.
func (p *Profile) HeapBytes() int { return elementBytes + amountsBytes(p.Resources) }

// HeapBytes returns the bytes that the application is charged, without its executors.
func (a *Application) HeapBytes() int {
	n := appBytes + stringsBytes(a.ExcludedWorkers) + 3*allocated(len(a.ID), len(a.Driver.Host)) +
		allocated(len(a.Name), len(a.User), len(a.Submitter), len(a.UIURL)) +
		allocated(len(a.EndReason), len(a.Release), len(a.Payload))
	for i := range a.Profiles {
		n += a.Profiles[i].Profile.HeapBytes()
	}
	return n
}

// HeapBytes returns the bytes that the driver is charged.
func (d *Driver) HeapBytes() int {
	n := driverBytes + amountsBytes(d.ResourceReqs) + 2*resourcesBytes(d.Resources) +
		allocated(len(d.ID), len(d.MainClass), len(d.JarURL), len(d.Client), len(d.Release), len(d.Payload)) +
		allocated(len(d.Name), len(d.User), len(d.RestartCause)) +
		allocated(len(d.WorkerID), len(d.WorkerHost), len(d.WorkerWebUIURL), len(d.Exception), len(d.EndReason))
	if d.running() && !d.Delivered {
		n += launchBytes(d.Payload)
	}
	return n
}

func (e *Executor) heapBytes(a *Application) int {
	n := executorBytes + 2*resourcesBytes(e.Resources) + 2*allocated(len(e.AppID), len(e.WorkerID))
	if !e.Delivered {
		n += launchBytes(a.Payload)
	}
	return n
}

func (r *RemovedExecutor) heapBytes() int {
	return removedBytes +
		allocated(len(r.AppID), len(r.WorkerID), len(r.WorkerHost), len(r.WorkerWebUIURL), len(r.Message))
}

// accounts verifies the accounts by charging every entity again.
func (c *checker) accounts() error {
	t := &tx{tables: tables{apps: c.t.apps}}
	chargeAll(&c.t.workers, t.chargeWorker)
	chargeAll(&c.t.apps, t.chargeApp)
	chargeAll(&c.t.drivers, t.chargeDriver)
	chargeAll(&c.t.executors, t.chargeExecutor)
	chargeAll(&c.t.removed, t.chargeRemoved)
	chargeAll(&c.t.appHosts, t.chargeAppHost)
	c.totals.HeapBytes = t.totals.HeapBytes
	got := c.t.accounts.collect(anyKey)
	want := t.tables.accounts.collect(anyKey)
	if !slices.Equal(got, want) {
		return fmt.Errorf("accounts are %v, want %v", got, want)
	}
	return nil
}

func chargeAll[T any](entities *table[T], charge func(T, int)) {
	entities.scan(anyKey, func(entity T) bool {
		charge(entity, 1)
		return true
	})
}
