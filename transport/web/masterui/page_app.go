package masterui

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/webauth"
)

// executorHistory is the table of an application's executors. Live ones have no end time and come first.
var executorHistory = adminapi.Table[adminapi.RemovedExecutor]{
	Search: []string{"worker_id", "host_name", "message"}, Time: "start_millis", End: "end_millis",
	Filters: []string{"state"},
	Groups: map[string]func(*adminapi.RemovedExecutor) bool{
		"LIVE":  func(e *adminapi.RemovedExecutor) bool { return e.EndMillis == 0 },
		"ENDED": func(e *adminapi.RemovedExecutor) bool { return e.EndMillis != 0 },
	},
	Order: func(x, y *adminapi.RemovedExecutor) int {
		return cmp.Or(cmp.Compare(min(x.EndMillis, 1), min(y.EndMillis, 1)), y.ID-x.ID)
	},
}

// appData is the data of the page of an application.
type appData struct {
	adminapi.AppDetail
	Why         adminapi.WhyWaiting
	Rows        adminapi.Page[adminapi.RemovedExecutor]
	HistoryLink string
	// From and To are the times at the ends of the executors' bars.
	From, To int64
}

// Percent returns the position of a time on the bars. Zero is their end.
func (d *appData) Percent(millis int64) float64 {
	if millis == 0 {
		millis = d.To
	}
	return 100 * float64(millis-d.From) / float64(max(d.To-d.From, 1))
}

// appPage is /app/?appId=ID. As in Spark (ApplicationPage.scala), an unknown ID has the status 200.
func (h *Handler) appPage(r *http.Request, _ *view) (_ page, err error) {
	id := r.URL.Query().Get("appId")
	if id == "" {
		return page{}, badRequest("the query parameter appId is required")
	}
	detail, ok := h.opts.Details.App(id)
	if !ok {
		return page{Template: "message", Title: "No running application with ID " + id, Static: true,
			Data: &adminapi.Error{Message: "it may no longer be retained"}}, nil
	}
	d := &appData{AppDetail: detail, To: endOrNow(detail.App, h.opts.Now())}
	d.Why, _ = h.whyWaiting(r.Context(), webauth.Authenticated(r), id)
	if !d.App.Active && h.opts.HistoryServerURL != "" {
		d.HistoryLink = strings.TrimRight(h.opts.HistoryServerURL, "/") + "/history/" + url.PathEscape(id)
	}
	all := d.Removed
	for _, e := range d.Executors {
		all = append(all, executorRow(e))
	}
	// This is Spark's URL, to which gateways add parameters of their own.
	foreign := r.URL.Query()
	for _, name := range executorHistory.Params() {
		foreign.Del(name)
	}
	d.Rows, err = selectRows(h, r, executorHistory, all, slices.Collect(maps.Keys(foreign))...)
	d.From = d.To
	for _, e := range d.Rows.Rows {
		d.From = min(d.From, e.StartMillis)
	}
	return page{Template: "app", Data: d, Title: "Application: " + d.App.Name, Section: "/apps/"}, err
}

// executorRow describes a live executor in the same way as a removed one.
func executorRow(e adminapi.Executor) adminapi.RemovedExecutor {
	return adminapi.RemovedExecutor{
		ID: e.ID, WorkerID: e.WorkerID, HostName: e.HostName, State: e.State, Cores: e.Cores, MemoryMB: e.MemoryMB,
		ProfileID: e.ProfileID, StartMillis: e.StartMillis,
	}
}

// driverPage is /driver/?id=ID.
func (h *Handler) driverPage(r *http.Request, _ *view) (page, error) {
	d, ok := h.opts.Details.Driver(r.URL.Query().Get("id"))
	if !ok {
		return page{}, adminapi.Errorf(adminapi.CodeNotFound, "no driver has this ID; it may no longer be retained")
	}
	// The diagnosis is that of the latest driver of the chain, from which the chain is listed backwards.
	why, _ := h.opts.Details.WhyWaiting(d.ID)
	var chain []*adminapi.Driver
	id := why.ID
	if id == "" {
		id = d.ID
	}
	for id != "" && len(chain) < pageRows {
		link, _ := h.opts.Details.Driver(id)
		if link.ID != id {
			break // no longer retained
		}
		chain = append(chain, &link)
		id = link.Predecessor
	}
	data := map[string]any{"Driver": d, "Why": why, "Chain": chain}
	return page{Template: "driver", Data: data, Title: "Driver: " + d.ID, Section: "/apps/"}, nil
}

// serveAppJSON serves /app/json/?appId=ID: the application as in /json/, with its executors. Spark's response is empty.
func (h *Handler) serveAppJSON(w http.ResponseWriter, r *http.Request) {
	var out uibase.Object
	loaded := h.opts.State.Brief().StateKnown()
	if d, ok := h.opts.Details.App(r.URL.Query().Get("appId")); ok && loaded {
		out = append(sparkApp(d.App, h.opts.Now()), uibase.Object{
			{"executors", uibase.ListOf(d.Executors, func(e adminapi.Executor) any {
				return sparkExecutor(executorRow(e))
			})},
			{"removedexecutors", uibase.ListOf(d.Removed, func(e adminapi.RemovedExecutor) any {
				return append(sparkExecutor(e), uibase.Object{{"endtime", e.EndMillis}, {"message", e.Message}}...)
			})},
		}...)
	}
	uibase.StreamJSON(w, r, h.opts.Log, out)
}

func sparkExecutor(e adminapi.RemovedExecutor) uibase.Object {
	if e.State == adminapi.ExecutorParked {
		e.State = "DECOMMISSIONED" // Spark has no other state for it, and this is what its driver was told
	}
	return uibase.Object{
		{"id", e.ID}, {"worker", e.WorkerID}, {"cores", e.Cores}, {"memory", e.MemoryMB},
		{"resourceprofileid", e.ProfileID}, {"state", e.State}, {"starttime", e.StartMillis},
	}
}
