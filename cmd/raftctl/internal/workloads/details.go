package workloads

import (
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
	t.Row("State", named(a.State, appNote(a)))
	if outcome := v.Outcome(); outcome != "" {
		t.Row("Outcome", outcome)
	}
	if a.Note != "" {
		t.Row("Note", a.Note)
	}
	t.Row("User", a.SharingUser)
	if a.User != a.SharingUser {
		t.Row("Runs as", a.User)
	}
	t.Row("Cores", appCores(a))
	if a.Share != nil {
		t.Row("Share", named(describeShare(a.Share), optOutNote(a)))
		t.Row("Holds", coresAndMemory(a.Cores, a.MemoryMB))
	}
	size, unlimited := strings.CutPrefix(resources(a.CoresPerExecutor, a.MemoryPerExecutorMB, a.Resources), "0 ")
	if unlimited {
		size = "all free " + size
	}
	t.Row("Per executor", size)
	t.Row("Driver", a.DriverAddress)
	t.Row("Web UI", a.UIURL)
	t.Row("Started", ctl.TimeAndAge(a.StartMillis))
	t.Row("Ended", ctl.TimeAndAge(a.EndMillis))
	executorList(adminapi.ExecutorsResponse{Executors: v.Executors}, time.Now().UnixMilli()).printSection(t)
	endedExecutors(v.Removed).printSection(t)
	id := adminapi.ShellQuote(a.ID)
	next := "events --subject " + id
	if a.Active {
		next = "why-waiting " + id
	}
	if a.State == "KILLED" {
		next += " for who killed it"
	}
	t.Notef("next: raftctl logs %s, or raftctl %s", id, next)
}

func workerDetails(t *ctl.Table, v adminapi.WorkerResponse) {
	w := v.Worker
	now := time.Now().UnixMilli()
	t.Row("Worker", w.ID)
	t.Row("State", named(w.State, workerNote(w)))
	t.Row("Host", w.Name())
	t.Field("Address", "%s:%d", w.Host, w.Port)
	t.Row("Web UI", w.WebURL)
	t.Row("Release", release(w.SparkVersion, w.WireVersion))
	t.Field("Booked", "%d of %d cores, %s of %s", w.CoresUsed, w.Cores, ctl.Memory(w.MemoryUsedMB),
		ctl.Memory(w.MemoryMB))
	if w.CoresOvercommitted > 0 {
		t.Row("Overcommitted", ctl.Count(w.CoresOvercommitted, "core"))
	}
	for _, r := range w.Resources {
		t.Field("Booked "+r.Name, "%d of %d", len(r.UsedAddresses), len(r.Addresses))
	}
	t.Row("Registered", ctl.TimeAndAge(w.RegisteredMillis))
	t.Row("Heartbeat", ctl.TimeAndAge(w.LastHeartbeatMillis))
	t.Row("Excluded for", ctl.List(allExcludedFor(v.Exclusions)))
	executorList(adminapi.ExecutorsResponse{Executors: v.Executors}, now).printSection(t)
	driverList(adminapi.DriversResponse{Drivers: v.Drivers}, now).printSection(t)
	endedExecutors(v.Failures).printSection(t)
}

func endedExecutors(all []adminapi.RemovedExecutor) list {
	l := list{header: []any{"ENDED EXECUTOR", "STATE", "RAN FOR", "WORKER", "REASON"}}
	for _, e := range all[max(0, len(all)-maxEndedExecutors):] {
		l.add(fmt.Sprint(e.AppID, "/", e.ID), e.Status(), ctl.Since(e.StartMillis, e.EndMillis), e.WorkerID, e.Message)
	}
	return l
}

// printSection prints the list after a blank line, unless it is empty.
func (l list) printSection(t *ctl.Table) {
	if len(l.rows) > 0 {
		t.Row()
		l.print(t)
	}
}
