package masterui

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
)

// javaDate is the format of java.util.Date.toString, which Spark uses for "submitdate".
const javaDate = "Mon Jan 02 15:04:05 MST 2006"

// jsonFieldPattern extracts the field from /json/<field> (JsonProtocol.writeMasterState in Spark 4).
var jsonFieldPattern = regexp.MustCompile(`^/json/([a-zA-Z]+)`)

// serveSparkJSON serves /json/ and /json/<field> as Spark 4 does, except on a standby that forwards. That one lists the
// replicated state, because a script that saw no driver there would submit its job again, and succeed.
func (h *Handler) serveSparkJSON(w http.ResponseWriter, r *http.Request) {
	st, c := h.sparkView()
	if h.opts.Forward && !st.Serving() && st.ClusterID != "" {
		if !st.StateKnown() || st.AlarmText(adminapi.AlarmAwaitingRestore) != "" {
			h.writeError(w, r, errNotLoaded)
			return
		}
		c = h.opts.State.Cluster()
	}
	out := masterState(st.URL, st.State, c, h.opts.Now())
	if m := jsonFieldPattern.FindStringSubmatch(r.URL.Path); m != nil {
		out = selectField(out, m[1], c)
	}
	uibase.StreamJSON(w, r, h.opts.Log, out)
}

// sparkView returns the state as Spark's routes show it. A master that is not serving reports STANDBY and an empty
// cluster, as Spark's standbys do, so that sums over all masters are correct.
func (h *Handler) sparkView() (adminapi.Status, adminapi.Cluster) {
	st := h.opts.State.Brief()
	if !st.Serving() {
		st.State = adminapi.StateStandby
		return st, adminapi.Cluster{}
	}
	return st, h.opts.State.Cluster()
}

// selectField returns {name: value}. The value of an unknown field is "".
func selectField(full uibase.Object, name string, c adminapi.Cluster) uibase.Object {
	if name == "clusterutilization" {
		return clusterUtilization(c)
	}
	for _, f := range full {
		if f.Name == name {
			return uibase.Object{f}
		}
	}
	return uibase.Object{{name, ""}}
}

// capacity returns the ALIVE workers and the sums of their cores and memory.
func capacity(c adminapi.Cluster) (alive []adminapi.Worker, sum adminapi.Counts) {
	alive = filter(c.Workers, workerIsAlive)
	for _, w := range alive {
		sum.Cores += w.Cores
		sum.CoresUsed += w.CoresUsed
		sum.MemoryMB += w.MemoryMB
		sum.MemoryUsedMB += w.MemoryUsedMB
	}
	return alive, sum
}

// masterState returns the fields in the order of JsonProtocol.writeMasterState.
func masterState(url, status string, c adminapi.Cluster, now time.Time) uibase.Object {
	alive, sum := capacity(c)
	activeApps := filter(c.Apps, appIsActive)
	completedApps := filter(c.Apps, func(a adminapi.App) bool { return !a.Active })
	activeDrivers := filter(c.Drivers, func(d adminapi.Driver) bool { return d.Active })
	completedDrivers := filter(c.Drivers, func(d adminapi.Driver) bool { return !d.Active })
	app := func(a adminapi.App) any { return sparkApp(a, now) }
	driver := func(d adminapi.Driver) any { return sparkDriver(d, now) }
	return uibase.Object{
		{"url", url},
		{"workers", uibase.ListOf(c.Workers, sparkWorker)},
		{"aliveworkers", len(alive)},
		{"cores", sum.Cores},
		{"coresused", sum.CoresUsed},
		{"memory", sum.MemoryMB},
		{"memoryused", sum.MemoryUsedMB},
		{"resources", uibase.ListOf(alive, func(w adminapi.Worker) any {
			return sparkResources(w.Resources, allAddresses)
		})},
		{"resourcesused", uibase.ListOf(alive, func(w adminapi.Worker) any {
			return sparkResources(w.Resources, usedAddresses)
		})},
		{"activeapps", uibase.ListOf(activeApps, app)},
		{"completedapps", uibase.ListOf(completedApps, app)},
		{"activedrivers", uibase.ListOf(activeDrivers, driver)},
		{"completeddrivers", uibase.ListOf(completedDrivers, driver)},
		{"status", status},
	}
}

func sparkWorker(w adminapi.Worker) any {
	return uibase.Object{
		{"id", w.ID},
		{"host", w.Host},
		{"port", w.Port},
		{"webuiaddress", w.WebURL},
		{"cores", w.Cores},
		{"coresused", w.CoresUsed},
		{"coresfree", w.Cores - w.CoresUsed},
		{"memory", w.MemoryMB},
		{"memoryused", w.MemoryUsedMB},
		{"memoryfree", w.MemoryMB - w.MemoryUsedMB},
		{"resources", sparkResources(w.Resources, allAddresses)},
		{"resourcesused", sparkResources(w.Resources, usedAddresses)},
		{"resourcesfree", sparkResources(w.Resources, freeAddresses)},
		{"state", w.State},
		{"lastheartbeat", w.LastHeartbeatMillis},
	}
}

func allAddresses(r adminapi.Resource) []string  { return r.Addresses }
func usedAddresses(r adminapi.Resource) []string { return r.UsedAddresses }
func freeAddresses(r adminapi.Resource) []string {
	return filter(r.Addresses, func(a string) bool { return !slices.Contains(r.UsedAddresses, a) })
}

// sparkResources returns name -> {name, addresses} with the selected addresses of each resource, sorted.
func sparkResources(resources []adminapi.Resource, selected func(adminapi.Resource) []string) uibase.Object {
	var out uibase.Object
	for _, r := range resources {
		var addresses uibase.Array
		for _, a := range slices.Sorted(slices.Values(selected(r))) {
			addresses = append(addresses, a)
		}
		out = append(out, uibase.Field{r.Name, uibase.Object{{"name", r.Name}, {"addresses", addresses}}})
	}
	return out
}

// runtimeMillis returns how long an application has run.
func runtimeMillis(a adminapi.App, now time.Time) int64 {
	return endOrNow(a, now) - a.StartMillis
}

// endOrNow returns the time in milliseconds up to which an application has run.
func endOrNow(a adminapi.App, now time.Time) int64 {
	if a.EndMillis == 0 {
		return now.UnixMilli()
	}
	return a.EndMillis
}

func sparkApp(a adminapi.App, now time.Time) uibase.Object {
	var requests uibase.Array
	for _, r := range a.Resources {
		requests = append(requests, uibase.Object{{"name", r.Name}, {"amount", r.Amount}})
	}
	return uibase.Object{
		{"id", a.ID},
		{"starttime", a.StartMillis},
		{"name", a.Name},
		{"cores", a.Cores},
		{"user", a.User},
		{"memoryperexecutor", a.MemoryPerExecutorMB},
		{"memoryperslave", a.MemoryPerExecutorMB},
		{"resourcesperexecutor", requests},
		{"resourcesperslave", requests},
		{"submitdate", time.UnixMilli(a.StartMillis).In(now.Location()).Format(javaDate)},
		{"state", a.State},
		{"duration", runtimeMillis(a, now)},
	}
}

// sparkDriver follows JsonProtocol.writeDriverInfo, where starttime is a string and the worker of a waiting driver is
// "None". Spark takes mainclass from the third argument of the driver's command and fails the whole response if there
// is none (G-72); here it is "" in that case.
func sparkDriver(d adminapi.Driver, now time.Time) uibase.Object {
	worker := d.WorkerID
	if worker == "" {
		worker = "None"
	}
	return uibase.Object{
		{"id", d.ID},
		{"starttime", strconv.FormatInt(d.SubmittedMillis, 10)},
		{"state", d.State},
		{"cores", d.Cores},
		{"memory", d.MemoryMB},
		{"resources", sparkResources(d.Resources, allAddresses)},
		{"submitdate", time.UnixMilli(d.SubmittedMillis).In(now.Location()).Format(javaDate)},
		{"worker", worker},
		{"mainclass", d.MainClass},
	}
}

// clusterUtilization is a computed field of Spark 4. Percentages are truncated, and are 100 if there is no capacity.
func clusterUtilization(c adminapi.Cluster) uibase.Object {
	percent := func(used, total int) int {
		if total == 0 {
			return 100
		}
		return used * 100 / total
	}
	_, sum := capacity(c)
	waiting := filter(c.Drivers, func(d adminapi.Driver) bool { return d.Waiting })
	return uibase.Object{
		{"waitingDrivers", len(waiting)},
		{"cores", sum.Cores},
		{"coresused", sum.CoresUsed},
		{"coresutilization", percent(sum.CoresUsed, sum.Cores)},
		{"memory", sum.MemoryMB},
		{"memoryused", sum.MemoryUsedMB},
		{"memoryutilization", percent(sum.MemoryUsedMB, sum.MemoryMB)},
	}
}

func appIsActive(a adminapi.App) bool      { return a.Active }
func workerIsAlive(w adminapi.Worker) bool { return w.State == adminapi.StateAlive }

// filter returns a new slice with the elements that match.
func filter[T any](list []T, match func(T) bool) []T {
	var out []T
	for _, v := range list {
		if match(v) {
			out = append(out, v)
		}
	}
	return out
}
