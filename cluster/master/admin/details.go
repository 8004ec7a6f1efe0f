package admin

import (
	"cmp"
	"slices"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/uiproxy"
)

// App implements masterui.Details.
func (b *Backend) App(id string) (adminapi.AppDetail, bool) {
	view := b.view()
	a, ok := view.Application(id)
	if !ok {
		return adminapi.AppDetail{}, false
	}
	out := adminapi.AppDetail{
		App: appInfo(view, a, b.reading().forecast()), Executors: b.Executors(id),
		Removed:      []adminapi.RemovedExecutor{},
		RemovedTotal: int64(a.RemovedNext), CoreLimit: apiLimit(a.RequestedCores), CoresLeft: adminapi.Unlimited,
	}
	if out.CoreLimit != adminapi.Unlimited {
		out.CoresLeft = max(0, out.CoreLimit-int64(a.CoresGranted))
	}
	for _, p := range a.Profiles {
		if apiLimit(p.Target) == adminapi.Unlimited {
			out.ExecutorLimit = adminapi.Unlimited
			break
		}
		out.ExecutorLimit += int64(p.Target)
	}
	view.RemovedExecutors(id, appendTo(&out.Removed, removedInfo))
	for i, e := range out.Removed {
		if w, ok := view.Worker(e.WorkerID); ok {
			out.Removed[i].HostName = b.names.Of(w.Host, w.RegisteredAtMillis)
		}
	}
	for d := range concat(view.Drivers, view.CompletedDrivers) {
		if wasStarting(d, a.StartMillis) && appOfDriver(view, d) == a.ID {
			out.DriverID = d.ID
		}
	}
	return out, true
}

func removedInfo(e *fsm.RemovedExecutor) adminapi.RemovedExecutor {
	return adminapi.RemovedExecutor{
		AppID: e.AppID, ID: e.ID, WorkerID: e.WorkerID, WorkerWebURL: e.WorkerWebUIURL, State: e.State.String(),
		Cores: e.Cores, MemoryMB: e.MemoryMB, ProfileID: e.ProfileID,
		StartMillis: e.LaunchedAtMillis, EndMillis: e.EndedAtMillis, Message: e.Message, ExitStatus: e.ExitStatus,
		Evicted: e.Evicted(),
	}
}

// maxFailures limits WorkerDetail.Failures.
const maxFailures = 20

// Worker implements masterui.Details.
func (b *Backend) Worker(id string) (adminapi.WorkerDetail, bool) {
	view := b.view()
	w, ok := view.Worker(id)
	if !ok {
		return adminapi.WorkerDetail{}, false
	}
	local := b.local()
	out := adminapi.WorkerDetail{
		Worker:     b.workerInfo(w, &local),
		Executors:  []adminapi.Executor{},
		Drivers:    []adminapi.Driver{},
		Exclusions: slices.DeleteFunc(b.exclusions(local), func(e adminapi.Exclusion) bool { return e.WorkerID != id }),
		Failures:   failuresOn(view, id),
	}
	view.ExecutorsOfWorker(id, appendTo(&out.Executors, b.executorInfo(view)))
	view.DriversOnWorker(id, appendTo(&out.Drivers, driverInfo))
	return out, true
}

// failuresOn returns the value of WorkerDetail.Failures.
func failuresOn(view fsm.View, workerID string) []adminapi.RemovedExecutor {
	var failed []*fsm.RemovedExecutor
	for a := range concat(view.CompletedApplications, view.ActiveApplications) {
		view.RemovedExecutors(a.ID, func(e *fsm.RemovedExecutor) bool {
			// Failed omits lost executors, because their application is not to blame. Their worker may be.
			if e.WorkerID == workerID && (e.Failed() || e.State == fsm.ExecutorLost) {
				failed = append(failed, e)
			}
			return true
		})
	}
	slices.SortFunc(failed, func(x, y *fsm.RemovedExecutor) int {
		return cmp.Compare(y.EndedAtMillis, x.EndedAtMillis)
	})
	out := []adminapi.RemovedExecutor{}
	for _, e := range failed[:min(len(failed), maxFailures)] {
		out = append(out, removedInfo(e))
	}
	return out
}

// apiLimit converts Spark's "no limit" (Int.MaxValue) to adminapi.Unlimited.
func apiLimit(n int) int64 {
	if n >= fsm.UnlimitedExecutors {
		return adminapi.Unlimited
	}
	return int64(n)
}

// Driver implements masterui.Details.
func (b *Backend) Driver(id string) (adminapi.Driver, bool) {
	view := b.view()
	d, ok := view.Driver(id)
	if !ok {
		d, ok = view.DriverByOrigin(id)
	}
	if !ok {
		return adminapi.Driver{}, false
	}
	out := driverInfo(d)
	out.AppID = appOfDriver(view, d)
	return out, true
}

// wasStarting reports whether a driver had been launched shortly before a time, and was still running.
func wasStarting(d *fsm.Driver, atMillis int64) bool {
	const startupMillis = 60_000
	end := d.LaunchedAtMillis + startupMillis
	if d.EndedAtMillis != 0 {
		end = min(end, d.EndedAtMillis)
	}
	return d.LaunchedAtMillis <= atMillis && atMillis <= end
}

// appOfDriver returns the ID of the first application that registered from a driver's host soon after its launch, or
// "" if there is none or another driver was starting there too. Spark's protocol does not link the two.
func appOfDriver(view fsm.View, d *fsm.Driver) string {
	starting := func(x *fsm.Driver, at int64) bool { return x.WorkerHost == d.WorkerHost && wasStarting(x, at) }
	w, known := view.Worker(d.WorkerID)
	apps := slices.AppendSeq(slices.Collect(view.ActiveApplications), view.CompletedApplications)
	apps = slices.DeleteFunc(apps, func(a *fsm.Application) bool {
		sameHost := a.Driver.Host == d.WorkerHost || known && a.Source == w.Source
		return !sameHost || !starting(d, a.StartMillis)
	})
	if len(apps) == 0 {
		return ""
	}
	first := slices.MinFunc(apps, func(x, y *fsm.Application) int { return cmp.Compare(x.Number, y.Number) })
	drivers := slices.AppendSeq(slices.Collect(view.Drivers), view.CompletedDrivers)
	if slices.ContainsFunc(drivers, func(x *fsm.Driver) bool { return x != d && starting(x, first.StartMillis) }) {
		return ""
	}
	return first.ID
}

// Exclusions implements masterui.Details. Driver exclusions are not replicated, and last for one term.
func (b *Backend) Exclusions() []adminapi.Exclusion { return b.exclusions(b.local()) }

func (b *Backend) exclusions(local leader.Status) []adminapi.Exclusion {
	view := b.view()
	out := []adminapi.Exclusion{}
	add := func(e adminapi.Exclusion) {
		if w, ok := view.Worker(e.WorkerID); ok {
			e.Worker = w.HostPort()
			e.SparkVersion = w.Release
			e.WireVersion = wireVersions(w.WireVersions)
		}
		out = append(out, e)
	}
	for a := range view.ActiveApplications {
		for _, id := range a.ExcludedWorkers {
			add(adminapi.Exclusion{WorkerID: id, Kind: adminapi.KindApp, AppID: a.ID, AppName: a.Name})
		}
	}
	for id, masks := range local.DriverExclusions {
		for _, mask := range masks {
			add(adminapi.Exclusion{WorkerID: id, Kind: adminapi.KindDriver, DriverWireVersion: wireVersions(mask)})
		}
	}
	slices.SortFunc(out, func(x, y adminapi.Exclusion) int {
		return cmp.Or(cmp.Compare(x.WorkerID, y.WorkerID), cmp.Compare(x.Kind, y.Kind), cmp.Compare(x.AppID, y.AppID),
			cmp.Compare(x.DriverWireVersion, y.DriverWireVersion))
	})
	return out
}

// PeerUI implements masterui.Details.
func (b *Backend) PeerUI(id string) (uiproxy.Peer, bool) {
	view := b.view()
	if w, ok := view.Worker(id); ok && w.Live() {
		return uiproxy.Peer{URL: w.WebUIURL, Host: w.Address.Host, Port: w.Address.Port, Source: w.Source}, true
	}
	if a, ok := view.Application(id); ok && !a.State.Finished() {
		return uiproxy.Peer{URL: a.UIURL, Host: a.Driver.Host, Port: a.Driver.Port, Source: a.Source}, true
	}
	return uiproxy.Peer{}, false
}
