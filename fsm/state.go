package fsm

// globals holds the state that belongs to no entity. Like the entities, it is immutable.
type globals struct {
	Settings Settings `codec:",omitempty"`
	// NextAppNumber is the number of the next application. It never decreases (G-06).
	NextAppNumber uint64 `codec:",omitempty"`
	// NextCompleted is the CompletedSeq of the next completed application, starting at 1.
	NextCompleted uint64         `codec:",omitempty"`
	Leaders       []LeaderRecord `codec:",omitempty"`
	// NextDriverNumber is the number of the next driver. It never decreases (G-06).
	NextDriverNumber uint64 `codec:",omitempty"`
	// CompletedDrivers is the CompletedSeq of the most recently completed driver.
	CompletedDrivers uint64 `codec:",omitempty"`
	// HostsExpired is the CompletedSeq up to which expireHosts has dealt with the completed applications.
	HostsExpired uint64 `codec:",omitempty"`
	// StagedID identifies the restore being staged, if any; StagedChunks and StagedBytes are its size so far.
	StagedID                  string `codec:",omitempty"`
	StagedChunks, StagedBytes int    `codec:",omitempty"`
	// ProtocolVersion is the version that the cluster uses.
	ProtocolVersion ProtocolVersion `codec:",omitempty"`
	// HandedOver means that Spark's own master has the cluster.
	HandedOver bool `codec:",omitempty"`
	// Sharing, unlike Settings, stays as it is when another master is elected.
	Sharing Sharing `codec:",omitempty"`

	sum digestSum
}

// tables holds the entities and their indexes. Indexes are derived from the entities and are part of neither the digest
// nor a snapshot.
type tables struct {
	workers   table[*Worker]
	apps      table[*Application]
	executors table[*Executor]
	removed   table[*RemovedExecutor]
	appHosts  table[appHost]      // by application id and host
	staged    table[*stagedChunk] // by chunk number
	drained   table[*drainedHost]
	actions   table[Event] // by Seq

	workerByAddress table[string]      // live workers, by RPC address
	workerByHost    table[string]      // all workers, by lower-case host and id
	deadByHostPort  table[string]      // DEAD workers, by advertised host:port and id (B-014)
	free            table[*Worker]     // workers that take work, even full ones, in CoresFreeDesc order
	appByDriver     table[string]      // unfinished applications
	queue           table[string]      // unfinished applications by number
	pending         table[string]      // unfinished applications that want executors, by number
	completed       table[string]      // completed applications by CompletedSeq
	byWorker        table[ExecutorKey] // executors by worker

	accounts table[account] // by source

	drivers         table[*Driver]
	driverQueue     table[string] // waiting drivers by number
	driverActive    table[string] // waiting and running drivers by number
	driverCompleted table[string] // completed drivers by CompletedSeq
	driversByWorker table[string] // running drivers by worker
}

func (t *tables) commit() {
	t.workers.commit()
	t.apps.commit()
	t.executors.commit()
	t.removed.commit()
	t.appHosts.commit()
	t.staged.commit()
	t.drained.commit()
	t.actions.commit()
	t.workerByAddress.commit()
	t.workerByHost.commit()
	t.deadByHostPort.commit()
	t.free.commit()
	t.appByDriver.commit()
	t.queue.commit()
	t.pending.commit()
	t.completed.commit()
	t.byWorker.commit()
	t.accounts.commit()
	t.drivers.commit()
	t.driverQueue.commit()
	t.driverActive.commit()
	t.driverCompleted.commit()
	t.driversByWorker.commit()
}

// state is one version of the whole state. Once committed, it is immutable and shared by views and snapshots.
type state struct {
	index, term uint64
	globals     *globals
	tables      tables
	totals      Totals
	// fleet is incremented whenever a worker's liveness or WorkerRef changes. It is local to this process and part of
	// neither the digest nor a snapshot.
	fleet  uint64
	digest digestSum
}

// emptyState returns the state of a new cluster.
func emptyState() *state {
	g := &globals{Settings: DefaultSettings(), NextCompleted: 1, ProtocolVersion: FirstProtocolVersion}
	g.sum = NewEncoder().sum(kindGlobals, g)
	return &state{globals: g, digest: g.sum}
}

// wantsExecutors reports whether the planner needs to consider the application.
func wantsExecutors(a *Application) bool {
	if a.State.Finished() {
		return false
	}
	for i := range a.Profiles {
		if profileOpen(&a.Profiles[i], a.CoresLeft()) {
			return true
		}
	}
	return false
}

// profileOpen reports whether a profile is below its target (B-182) and one more executor fits into the application's
// remaining cores (B-176).
func profileOpen(p *ProfileState, coresLeft int) bool {
	return p.Hold(coresLeft) == NotHeld
}

// coresPerExecutor returns the minimum cores of an executor, which is 1 if the profile specifies none (B-176).
func coresPerExecutor(p Profile) int {
	if p.Cores != nil {
		return *p.Cores
	}
	return 1
}

// profile returns the state of a profile, or nil.
func (a *Application) profile(id int) *ProfileState {
	for i := range a.Profiles {
		if a.Profiles[i].Profile.ID == id {
			return &a.Profiles[i]
		}
	}
	return nil
}

// Profile returns the application's target and executor count for a profile.
func (a *Application) Profile(id int) (ProfileState, bool) {
	if p := a.profile(id); p != nil {
		return *p, true
	}
	return ProfileState{}, false
}
