package masterui

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"raftmaster/transport/adminapi"
)

// pageRows is the number of rows on a page of a table.
const pageRows = 50

// selectRows applies the query parameters of a request for a page to rows, for the templates in shared/lists.html. The
// caller handles the parameters named in other.
func selectRows[T any](
	h *Handler, r *http.Request, table adminapi.Table[T], rows []T, other ...string,
) (adminapi.Page[T], error) {
	params := r.URL.Query()
	if limit, err := strconv.Atoi(params.Get("limit")); err != nil || limit > pageRows {
		params.Set("limit", strconv.Itoa(pageRows))
	}
	return table.Select(rows, params, h.opts.Now(), other...)
}

// Param returns a query parameter of the page.
func (f *frame) Param(name string) string { return strings.Join(f.Request.URL.Query()[name], ",") }

// With returns a link to the first page of the same table with one parameter changed. An empty value removes it.
func (f *frame) With(name, value string) string {
	params := f.Request.URL.Query()
	params.Del("page")
	if params.Set(name, value); value == "" {
		params.Del(name)
	}
	return "?" + params.Encode()
}

// activeFirst orders active rows before completed ones, and each of them newest first.
func activeFirst(xEnd, yEnd, xStart, yStart int64) int {
	return cmp.Or(cmp.Compare(min(xEnd, 1), min(yEnd, 1)), cmp.Compare(yEnd, xEnd), cmp.Compare(yStart, xStart))
}

func (h *Handler) appsPage(r *http.Request, v *view) (page, error) {
	table := adminapi.AppTable
	table.Order = func(x, y *adminapi.App) int {
		return activeFirst(x.EndMillis, y.EndMillis, x.StartMillis, y.StartMillis)
	}
	rows, err := selectRows(h, r, table, v.Apps)
	return page{Template: "apps", Data: rows, Title: "Applications", Section: "/apps/"}, err
}

func (h *Handler) driversPage(r *http.Request, v *view) (page, error) {
	table := adminapi.DriverTable
	table.Order = func(x, y *adminapi.Driver) int {
		return activeFirst(x.EndedMillis, y.EndedMillis, x.SubmittedMillis, y.SubmittedMillis)
	}
	rows, err := selectRows(h, r, table, v.Drivers)
	return page{Template: "drivers", Data: rows, Title: "Drivers", Section: "/apps/"}, err
}

// detailPages holds the start of the link to an object's page, by kind.
var detailPages = map[string]string{
	adminapi.KindApp: "/app/?appId=", adminapi.KindDriver: "/driver/?id=", adminapi.KindWorker: "/worker/?id=",
}

// serveSearch redirects to the page of an exact ID, or else lists the first matches of each kind.
func (h *Handler) serveSearch(w http.ResponseWriter, r *http.Request) {
	text := strings.TrimSpace(r.FormValue("q"))
	if ref, err := h.opts.Details.Resolve(text, allKinds...); err == nil && ref.ID == text {
		http.Redirect(w, r, h.root+detailPages[ref.Kind]+url.QueryEscape(text), http.StatusFound)
		return
	}
	h.console(func(_ *http.Request, v *view) (page, error) {
		params, now := url.Values{"q": {text}, "sort": {"-id"}, "limit": {"10"}}, h.opts.Now()
		apps, appsErr := adminapi.AppTable.Select(v.Apps, params, now)
		drivers, driversErr := adminapi.DriverTable.Select(v.Drivers, params, now)
		workers, workersErr := adminapi.WorkerTable.Select(v.Workers, params, now)
		data := map[string]any{"Apps": apps, "Drivers": drivers, "Workers": workers}
		return page{Template: "search", Data: data, Title: "Search"}, cmp.Or(appsErr, driversErr, workersErr)
	})(w, r)
}
