package admin

import (
	"cmp"
	"slices"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/security/redact"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// appendTo returns a visitor for the iteration methods of fsm.View that converts each element and appends it to list.
func appendTo[T, U any](list *[]U, convert func(T) U) func(T) bool {
	return func(v T) bool {
		*list = append(*list, convert(v))
		return true
	}
}

// Cluster implements masterui.State.
func (b *Backend) Cluster() adminapi.Cluster { return b.cluster(b.reading().forecast()) }

func (b *Backend) cluster(f *forecast) adminapi.Cluster {
	view := b.view()
	appInfo := func(a *fsm.Application) adminapi.App { return appInfo(view, a, f) }
	c := adminapi.Cluster{DrainedHosts: view.DrainedHosts()}
	n := view.WorkerCounts()
	c.Workers = slices.Grow(c.Workers, n.Alive+n.Dead+n.Decommissioned)
	view.Workers(appendTo(&c.Workers, func(w *fsm.Worker) adminapi.Worker { return b.workerInfo(w, &f.local) }))
	view.ActiveApplications(appendTo(&c.Apps, appInfo))
	view.CompletedApplications(appendTo(&c.Apps, appInfo))
	view.Drivers(appendTo(&c.Drivers, driverInfo))
	view.CompletedDrivers(appendTo(&c.Drivers, driverInfo))
	return c
}

// Executors implements masterui.State.
func (b *Backend) Executors(appID string) []adminapi.Executor {
	view := b.view()
	out := []adminapi.Executor{}
	add := appendTo(&out, b.executorInfo(view))
	if appID != "" {
		view.ExecutorsOfApp(appID, add)
		return out
	}
	// Iterate over workers, because executors of a finished application may still hold resources.
	for w := range view.Workers {
		view.ExecutorsOfWorker(w.ID, add)
	}
	slices.SortFunc(out, func(x, y adminapi.Executor) int { return cmp.Or(cmp.Compare(x.AppID, y.AppID), x.ID-y.ID) })
	return out
}

func (b *Backend) executorInfo(view fsm.View) func(*fsm.Executor) adminapi.Executor {
	return func(e *fsm.Executor) adminapi.Executor {
		x := adminapi.Executor{
			AppID: e.AppID, ID: e.ID, WorkerID: e.WorkerID, State: e.State.String(), Cores: e.BookedCores(),
			MemoryMB: e.MemoryMB, ProfileID: e.ProfileID, StartMillis: e.LaunchedAtMillis,
			ParkedMillis: e.ParkedAtMillis,
		}
		if w, ok := view.Worker(e.WorkerID); ok {
			x.Worker = w.HostPort()
			x.HostName = b.names.Of(w.Host, w.RegisteredAtMillis)
		}
		return x
	}
}

func (b *Backend) workerInfo(w *fsm.Worker, local *leader.Status) adminapi.Worker {
	out := adminapi.Worker{
		ID: w.ID, Host: w.Host, HostName: b.names.Of(w.Host, w.RegisteredAtMillis), Port: w.Port,
		WebURL: w.WebUIURL, State: w.State.String(),
		Cores: w.Cores, CoresUsed: min(w.CoresUsed, w.Cores), CoresOvercommitted: w.CoresOvercommitted(),
		MemoryMB: w.MemoryMB, MemoryUsedMB: w.MemoryUsedMB,
		Resources: resources(w.Resources, w.ResourcesUsed), Executors: w.ExecutorCount, Drivers: w.DriverCount,
		ParkedExecutors: w.ParkedCount, Draining: w.Draining, RegisteredMillis: w.RegisteredAtMillis,
		SparkVersion: w.Release, WireVersion: wireVersions(w.WireVersions), Note: local.WorkerNotes[w.ID],
	}
	if w.Fault != nil && w.State == fsm.WorkerAlive && out.Note == "" {
		out.Note = "cannot start processes: " + w.Fault.Reason
	}
	if local.UndialableWorkers[w.ID] && w.Live() && out.Note == "" {
		out.Note = undialableNote(w)
	}
	if at, ok := local.LastHeartbeats[w.ID]; ok {
		out.LastHeartbeatMillis = at.UnixMilli()
	}
	if w.State == fsm.WorkerDead {
		out.DiedMillis = w.RemovedAtMillis
		if out.Note == "" {
			out.Note = w.RemovalReason
		}
		out.Stopped = w.Stopped
		out.Successor = successorOf(b.view(), w)
	}
	return out
}

// undialableNote describes a worker of leader.Status.UndialableWorkers.
func undialableNote(w *fsm.Worker) string {
	return "the leader cannot connect to " + w.Address.String() + ", so a failover can lose this worker's jobs; " +
		"open that port to all masters, or correct the worker's --host and --port"
}

// successorOf returns the ID of a live worker that has registered from a DEAD one's host since that fell silent, or
// "". One that registered earlier is just another worker on the same host.
func successorOf(view fsm.View, dead *fsm.Worker) (id string) {
	view.WorkersByHost(dead.Address.Host, func(w *fsm.Worker) bool {
		if w.RegisteredAtMillis >= dead.RemovedAtMillis-dead.SilentMillis {
			id = w.ID
		}
		return id == ""
	})
	return id
}

// endedByDriver is the reason of a FINISHED application. A driver unregisters in the same way after an exception.
const endedByDriver = "ended by its driver, with or without an error"

// releaseNote returns the value of adminapi.App.Note. Different patch releases often work together, so the scheduler
// allows them, but Spark does not keep its serialized classes compatible.
func releaseNote(view fsm.View, a *fsm.Application) (note string) {
	if a.Release == "" {
		return ""
	}
	check := func(workerID string) (more bool) {
		if w, ok := view.Worker(workerID); ok && w.Release != "" && w.Release != a.Release {
			note = "its driver has Spark " + a.Release + ", but " + w.ID + " has Spark " + w.Release +
				"; if it fails with InvalidClassException, submit it with the workers' release"
		}
		return note == ""
	}
	view.RemovedExecutors(a.ID, func(e *fsm.RemovedExecutor) bool { return check(e.WorkerID) })
	view.ExecutorsOfApp(a.ID, func(e *fsm.Executor) bool { return check(e.WorkerID) })
	return note
}

// appInfo converts an application of view. The forecast, which supplies its share, may be that of an earlier state.
func appInfo(view fsm.View, a *fsm.Application, f *forecast) adminapi.App {
	out := adminapi.App{
		ID: a.ID, Name: a.Name, User: a.User, State: a.State.String(), Active: !a.State.Finished(),
		Cores: a.CoresGranted, Executors: a.ExecutorCount, UIURL: a.UIURL, DriverAddress: a.Driver.String(),
		StartMillis: a.StartMillis, EndMillis: a.EndMillis, EndReason: a.EndReason, Note: releaseNote(view, a),
		SparkVersion: a.Release, WireVersion: wireVersions(a.WireVersions), Resources: resourceRequests(nil),
		SharingUser: a.SharingUser(), NeverReclaim: a.NeverReclaim, ParkedExecutors: a.ParkedCount,
	}
	if out.Active {
		out.MemoryMB = heldBy(view, a).MemoryMB
		out.Share = f.shareOf(a.ID)
	}
	if a.State == fsm.AppFinished {
		out.EndReason = endedByDriver
	}
	if a.MaxCores != nil {
		out.MaxCores = *a.MaxCores
	}
	for _, p := range a.Profiles {
		if p.Profile.ID != fsm.DefaultProfileID {
			continue
		}
		out.MemoryPerExecutorMB = p.Profile.MemoryMB
		out.Resources = resourceRequests(p.Profile.Resources)
		if p.Profile.Cores != nil {
			out.CoresPerExecutor = *p.Profile.Cores
		}
	}
	return out
}

// heldBy returns what the executors of an active application hold, including the parked ones.
func heldBy(view fsm.View, a *fsm.Application) adminapi.Size {
	parked := map[int]int{} // by profile
	if a.ParkedCount > 0 {
		view.ExecutorsOfApp(a.ID, func(e *fsm.Executor) bool {
			if e.State == fsm.ExecutorParked {
				parked[e.ProfileID]++
			}
			return true
		})
	}
	var out adminapi.Size
	for _, p := range a.Profiles {
		out = plus(out, p.Profile.Demand(), p.Executors+parked[p.Profile.ID])
	}
	out.Cores = a.CoresGranted // executors without spark.executor.cores take more than their demand
	return out
}

func driverInfo(d *fsm.Driver) adminapi.Driver {
	return adminapi.Driver{
		ID: d.ID, State: d.State.String(), Active: !d.State.Finished(), Waiting: d.State == fsm.DriverStateSubmitted,
		Supervise: d.Supervise, Cores: d.Cores, MemoryMB: d.MemoryMB,
		Resources: resources(d.Resources, d.Resources), Requests: resourceRequests(d.ResourceReqs),
		Name: d.Name, User: d.User, MainClass: d.MainClass, JarURL: redact.URL(d.JarURL),
		SubmittedMillis: d.SubmittedAtMillis, LaunchedMillis: d.LaunchedAtMillis, EndedMillis: d.EndedAtMillis,
		NotBeforeMillis: d.NotBeforeMillis,
		WorkerID:        d.WorkerID, Worker: d.WorkerHostPort(), WorkerWebURL: d.WorkerWebUIURL,
		KillRequested: d.KillRequested, LaunchUnconfirmed: d.State == fsm.DriverStateRunning && !d.Delivered,
		Attempt: d.Attempt, Predecessor: d.Predecessor, Successor: d.Successor,
		Restarts: d.Restarts, RestartCause: d.RestartCause,
		Exception: driverException(d), SparkVersion: d.Release, WireVersion: wireVersions(d.WireVersions),
	}
}

// driverException returns the error that a worker reported for a driver, or else why the driver ended.
func driverException(d *fsm.Driver) string {
	if d.Exception != "" {
		return d.Exception
	}
	if killedWithoutRequest(d) {
		return "killed without a request, as happens when its worker is stopped; it is not relaunched"
	}
	return d.EndReason
}

// killedWithoutRequest reports whether a driver's worker killed it although no client asked for that. A driver that was
// killed while it waited has an EndReason in place of KillRequested.
func killedWithoutRequest(d *fsm.Driver) bool {
	return d.State == fsm.DriverStateKilled && !d.KillRequested && d.EndReason == ""
}

// resources, like resourceRequests, never returns nil, so that JSON has [] instead of null.
func resources(all, used []fsm.Resource) []adminapi.Resource {
	out := make([]adminapi.Resource, len(all))
	for i, r := range all {
		out[i] = adminapi.Resource{
			Name: r.Name, Addresses: append([]string{}, r.Addresses...), UsedAddresses: []string{},
		}
		for _, u := range used {
			if u.Name == r.Name {
				out[i].UsedAddresses = append(out[i].UsedAddresses, u.Addresses...)
			}
		}
	}
	return out
}

func resourceRequests(amounts []fsm.ResourceAmount) []adminapi.ResourceRequest {
	out := make([]adminapi.ResourceRequest, len(amounts))
	for i, r := range amounts {
		out[i] = adminapi.ResourceRequest{Name: r.Name, Amount: int64(r.Amount)}
	}
	return out
}
