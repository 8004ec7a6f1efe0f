package workloads

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

// maxEndedExecutors is the number of ended executors that a detail view shows.
const maxEndedExecutors = 10

func appDetails(t *ctl.Table, v adminapi.AppResponse) {
	a := v.App
	t.Row("Application", named(a.ID, a.Name))
	t.Row("State", named(a.State, cmp.Or(a.WhyWaiting, a.EndReason)))
	t.Row("User", a.User)
	t.Row("Cores", appCores(a))
	size, unlimited := strings.CutPrefix(resources(a.CoresPerExecutor, a.MemoryPerExecutorMB, a.Resources), "0 ")
	t.Row("Per executor", ctl.If(unlimited, "all free ")+size)
	t.Row("Driver", a.DriverAddress)
	t.Row("Web UI", a.UIURL)
	t.Row("Started", ctl.TimeAndAge(a.StartMillis))
	t.Row("Ended", ctl.TimeAndAge(a.EndMillis))
	executors(adminapi.ExecutorsResponse{Executors: v.Executors}, time.Now().UnixMilli()).printSection(t)
	endedExecutors(v.Removed).printSection(t)
	t.Notef("next: raftctl logs %s, or raftctl %s %[1]s%[3]s", a.ID,
		cmp.Or(ctl.If(a.Active, "why-waiting"), "events --subject"), ctl.If(a.State == "KILLED", " for who killed it"))
}

func workerDetails(t *ctl.Table, v adminapi.WorkerResponse) {
	w, now := v.Worker, time.Now().UnixMilli()
	t.Row("Worker", w.ID)
	t.Row("State", named(w.State, workerNote(w)))
	t.Field("Address", "%s:%d", w.Host, w.Port)
	t.Row("Web UI", w.WebURL)
	t.Row("Release", release(w.SparkVersion, w.WireVersion))
	t.Field("Booked", "%d of %d cores, %s of %s", w.CoresUsed, w.Cores, ctl.Memory(w.MemoryUsedMB), memory(w.MemoryMB))
	for _, r := range w.Resources {
		t.Field("Booked "+r.Name, "%d of %d", len(r.UsedAddresses), len(r.Addresses))
	}
	t.Row("Registered", ctl.TimeAndAge(w.RegisteredMillis))
	t.Row("Heartbeat", ctl.TimeAndAge(w.LastHeartbeatMillis))
	t.Row("Excluded for", ctl.List(ctl.Map(v.Exclusions, excludedFor)))
	executors(adminapi.ExecutorsResponse{Executors: v.Executors}, now).printSection(t)
	Drivers(adminapi.DriversResponse{Drivers: v.Drivers}, now).printSection(t)
	endedExecutors(v.Failures).printSection(t)
}

func endedExecutors(all []adminapi.RemovedExecutor) List {
	return List{
		Header: []any{"ENDED EXECUTOR", "STATE", "RAN FOR", "WORKER", "REASON"},
		Rows: ctl.Map(all[max(0, len(all)-maxEndedExecutors):], func(e adminapi.RemovedExecutor) []any {
			return []any{
				fmt.Sprint(e.AppID, "/", e.ID), e.State, ctl.Since(e.StartMillis, e.EndMillis), e.WorkerID, e.Message,
			}
		}),
	}
}

// printSection prints the list after a blank line, unless it is empty.
func (l List) printSection(t *ctl.Table) {
	if len(l.Rows) > 0 {
		t.Row()
		l.print(t)
	}
}
