package fsm

import (
	"crypto/sha256"
	"math"
	"slices"
)

// tx applies one command. Workers and applications are edited as private copies and written to the tables, indexes and
// digest once, by finish. Executors and drivers are written immediately, because a command may list them again after
// changing them. A tx whose tables are not committed has no effect.
type tx struct {
	base    *state
	tables  tables
	totals  Totals
	digest  digestSum
	fleet   uint64
	globals *globals // a private copy once globalsEdited is set
	sums    *Encoder

	globalsEdited bool
	workers       edits[Worker]
	apps          edits[Application]

	meta    Meta
	index   uint64
	term    uint64
	effects []Effect
	events  []Event
	// replacement is the state produced by CommitRestore, with committed tables.
	replacement *state
}

// edit holds an entity before the command (nil if it is new) and after it (nil if it is deleted).
type edit[T any] struct{ old, new *T }

// edits holds a command's pending changes to one table, in the order in which the entities were first touched.
type edits[T any] struct {
	list  []edit[T]
	index map[string]int // position in list, by id
}

// get returns the edited entity, or else the one in the table, or nil.
func (e *edits[T]) get(t *table[*T], id string) *T {
	if i, ok := e.index[id]; ok {
		return e.list[i].new
	}
	v, _ := t.get(idKey(id))
	return v
}

// put adds or replaces an entity, or deletes it if v is nil.
func (e *edits[T]) put(t *table[*T], id string, v *T) {
	if i, ok := e.index[id]; ok {
		e.list[i].new = v
		return
	}
	if e.index == nil {
		e.index = map[string]int{}
	}
	old := e.get(t, id)
	e.index[id] = len(e.list)
	e.list = append(e.list, edit[T]{old, v})
}

func newTx(base *state, sums *Encoder, index, term uint64, meta Meta) *tx {
	return &tx{base: base, tables: base.tables, totals: base.totals, digest: base.digest, fleet: base.fleet,
		globals: base.globals,
		sums:    sums, meta: meta, index: index, term: term}
}

func (t *tx) emit(e Effect) { t.effects = append(t.effects, e) }

// worker returns a worker including this command's edits, or nil.
func (t *tx) worker(id string) *Worker { return t.workers.get(&t.tables.workers, id) }

// putWorker adds or replaces a worker, or deletes it if w is nil.
func (t *tx) putWorker(id string, w *Worker) { t.workers.put(&t.tables.workers, id, w) }

// editWorker returns a writable copy of an existing worker.
func (t *tx) editWorker(id string) *Worker {
	if _, edited := t.workers.index[id]; !edited {
		w := *t.worker(id)
		t.putWorker(id, &w)
	}
	return t.worker(id)
}

// app returns an application including this command's edits, or nil.
func (t *tx) app(id string) *Application { return t.apps.get(&t.tables.apps, id) }

// putApp adds or replaces an application, or deletes it if a is nil.
func (t *tx) putApp(id string, a *Application) { t.apps.put(&t.tables.apps, id, a) }

// activeApp returns an unfinished application, or nil.
func (t *tx) activeApp(id string) *Application {
	if a := t.app(id); a != nil && !a.State.Finished() {
		return a
	}
	return nil
}

// editApp returns a writable copy of an existing application. Its Profiles are writable too.
func (t *tx) editApp(id string) *Application {
	if _, edited := t.apps.index[id]; !edited {
		a := *t.app(id)
		a.Profiles = slices.Clone(a.Profiles)
		t.putApp(id, &a)
	}
	return t.app(id)
}

func (t *tx) editGlobals() *globals {
	if !t.globalsEdited {
		g := *t.globals
		t.globals = &g
		t.globalsEdited = true
	}
	return t.globals
}

// executor returns a live executor, or nil. The key may come from a peer and be out of range.
func (t *tx) executor(k ExecutorKey) *Executor {
	if k.ExecID < 0 || k.ExecID > math.MaxInt32 {
		return nil
	}
	e, _ := t.tables.executors.get(executorKey(k))
	return e
}

// putExecutor adds or replaces an executor and takes ownership of e.
func (t *tx) putExecutor(e *Executor) {
	key := executorKey(e.Key())
	if old, ok := t.tables.executors.get(key); ok {
		t.digest.subtract(old.sum)
		t.totals.countExecutor(old.State, -1)
		t.chargeExecutor(old, -1)
	} else {
		t.tables.byWorker.set(workerExecutorKey(e.WorkerID, e.Key()), e.Key())
	}
	e.sum = t.sums.sum(kindExecutor, e)
	t.digest.add(e.sum)
	t.totals.countExecutor(e.State, 1)
	t.chargeExecutor(e, 1)
	t.tables.executors.set(key, e)
}

func (t *tx) deleteExecutor(e *Executor) {
	t.digest.subtract(e.sum)
	t.totals.countExecutor(e.State, -1)
	t.chargeExecutor(e, -1)
	t.tables.executors.del(executorKey(e.Key()))
	t.tables.byWorker.del(workerExecutorKey(e.WorkerID, e.Key()))
}

// executorsOfWorker returns a worker's executors, ordered by application id and executor id.
func (t *tx) executorsOfWorker(workerID string) []*Executor {
	keys := t.tables.byWorker.collect(pairKey(workerID, ""))
	out := make([]*Executor, len(keys))
	for i, k := range keys {
		out[i] = t.executor(k)
	}
	return out
}

func (t *tx) executorsOfApp(appID string) []*Executor {
	return t.tables.executors.collect(pairKey(appID, ""))
}

func (t *tx) putRemoved(r *RemovedExecutor) {
	r.sum = t.sums.sum(kindRemoved, r)
	t.digest.add(r.sum)
	t.chargeRemoved(r, 1)
	t.tables.removed.set(removedKey(r.AppID, r.Seq), r)
}

func (t *tx) deleteRemoved(appID string, seq uint64) {
	key := removedKey(appID, seq)
	if r, ok := t.tables.removed.get(key); ok {
		t.digest.subtract(r.sum)
		t.chargeRemoved(r, -1)
		t.tables.removed.del(key)
	}
}

// finish writes the edits and returns the new state; the caller must commit its tables. All old index entries are
// removed before new ones are added, so one entity can take over another's address. Entries that do not change are left
// in place, which saves copying tree nodes.
func (t *tx) finish() *state {
	for _, e := range t.workers.list {
		if e.old == nil || e.new == nil || e.old.Live() != e.new.Live() || e.old.Ref() != e.new.Ref() {
			t.fleet++
		}
		t.unindexWorker(e.old, e.new)
	}
	for _, e := range t.workers.list {
		t.indexWorker(e.old, e.new)
		t.chargeWorker(e.new, 1)
		t.chargeWorker(e.old, -1)
	}
	for _, e := range t.apps.list {
		t.unindexApp(e.old, e.new)
	}
	for _, e := range t.apps.list {
		t.indexApp(e.old, e.new)
		t.chargeApp(e.new, 1)
		t.chargeApp(e.old, -1)
	}
	if t.globalsEdited {
		t.digest.subtract(t.base.globals.sum)
		t.globals.sum = t.sums.sum(kindGlobals, t.globals)
		t.digest.add(t.globals.sum)
	}
	return &state{
		index:   t.index,
		term:    t.term,
		globals: t.globals,
		tables:  t.tables,
		totals:  t.totals,
		fleet:   t.fleet,
		digest:  t.digest,
	}
}

// sameWorkerPlace reports whether two versions of a worker have the same entries in the address and host indexes.
func sameWorkerPlace(old, w *Worker) bool {
	return old != nil && w != nil && old.Live() && w.Live() && old.Address == w.Address
}

// sameFreeKey reports whether two versions of a worker have the same key in the index of free workers.
func sameFreeKey(old, w *Worker) bool {
	return old != nil && w != nil && old.takesWork() && w.takesWork() && old.CoresFree() == w.CoresFree()
}

func (t *tx) unindexWorker(old, w *Worker) {
	if old == nil {
		return
	}
	t.digest.subtract(old.sum)
	t.totals.countWorker(old, -1)
	if !sameWorkerPlace(old, w) {
		t.tables.workerByHost.del(hostKey(old.Address.Host, old.ID))
		if old.Live() {
			t.tables.workerByAddress.del(addressKey(old.Address))
		} else {
			t.tables.deadByHostPort.del(pairKey(old.HostPort(), old.ID))
		}
	}
	if old.takesWork() && !sameFreeKey(old, w) {
		t.tables.free.del(freeKey(old))
	}
}

func (t *tx) indexWorker(old, w *Worker) {
	if w == nil {
		if old != nil {
			t.tables.workers.del(idKey(old.ID))
		}
		return
	}
	w.sum = t.sums.sum(kindWorker, w)
	t.digest.add(w.sum)
	t.totals.countWorker(w, 1)
	t.tables.workers.set(idKey(w.ID), w)
	if !sameWorkerPlace(old, w) {
		t.tables.workerByHost.set(hostKey(w.Address.Host, w.ID), w.ID)
		if w.Live() {
			t.tables.workerByAddress.set(addressKey(w.Address), w.ID)
		} else {
			t.tables.deadByHostPort.set(pairKey(w.HostPort(), w.ID), w.ID)
		}
	}
	if w.takesWork() {
		t.tables.free.set(freeKey(w), w)
	}
}

// sameAppPlace reports whether two versions of an application have the same entries in the queue and the driver index.
func sameAppPlace(old, a *Application) bool {
	return old != nil && a != nil && !old.State.Finished() && !a.State.Finished() && old.Driver == a.Driver &&
		old.Number == a.Number
}

func (t *tx) unindexApp(old, a *Application) {
	if old == nil {
		return
	}
	t.digest.subtract(old.sum)
	t.totals.countApp(old, -1)
	same := sameAppPlace(old, a)
	switch {
	case same:
	case old.State.Finished():
		t.tables.completed.del(numberKey(old.CompletedSeq))
		return
	default:
		t.tables.appByDriver.del(addressKey(old.Driver))
		t.tables.queue.del(numberKey(old.Number))
	}
	if wantsExecutors(old) && (!same || !wantsExecutors(a)) {
		t.tables.pending.del(numberKey(old.Number))
	}
}

func (t *tx) indexApp(old, a *Application) {
	if a == nil {
		if old != nil {
			t.tables.apps.del(idKey(old.ID))
		}
		return
	}
	a.sum = t.sums.sum(kindApplication, a)
	t.digest.add(a.sum)
	t.totals.countApp(a, 1)
	t.tables.apps.set(idKey(a.ID), a)
	same := sameAppPlace(old, a)
	switch {
	case same:
	case a.State.Finished():
		t.tables.completed.set(numberKey(a.CompletedSeq), a.ID)
		return
	default:
		t.tables.appByDriver.set(addressKey(a.Driver), a.ID)
		t.tables.queue.set(numberKey(a.Number), a.ID)
	}
	if wantsExecutors(a) && (!same || !wantsExecutors(old)) {
		t.tables.pending.set(numberKey(a.Number), a.ID)
	}
}

func payloadSum(payload []byte) []byte {
	if payload == nil {
		return nil
	}
	sum := sha256.Sum256(payload)
	return sum[:]
}
