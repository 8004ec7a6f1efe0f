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
	if value == "" {
		params.Del(name)
	} else {
		params.Set(name, value)
	}
	return "?" + params.Encode()
}

// column is the header of a sortable column.
type column struct {
	// Order is the value of aria-sort, or "" if the table is not sorted by this column.
	Order string
	Link  string
}

// Column returns the header of a column whose first click sets the parameter "sort" to first. The next reverses it.
func (f *frame) Column(first string) column {
	field := strings.TrimPrefix(first, "-")
	switch f.Param("sort") {
	case field:
		return column{Order: "ascending", Link: f.With("sort", "-"+field)}
	case "-" + field:
		return column{Order: "descending", Link: f.With("sort", field)}
	}
	return column{Link: f.With("sort", first)}
}

// activeThenLastEnded orders active rows, which compare equal, before completed ones, and those newest first.
func activeThenLastEnded(xEnd, yEnd int64) int {
	return cmp.Or(cmp.Compare(min(xEnd, 1), min(yEnd, 1)), cmp.Compare(yEnd, xEnd))
}

// activeFirst orders active rows before completed ones, and each of them newest first.
func activeFirst(xEnd, yEnd, xStart, yStart int64) int {
	return cmp.Or(activeThenLastEnded(xEnd, yEnd), cmp.Compare(yStart, xStart))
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

// serveSearch redirects to the page of an exact ID, or else lists the first matches of each kind.
func (h *Handler) serveSearch(w http.ResponseWriter, r *http.Request) {
	if link := h.detailLink(searchText(r)); link != "" {
		http.Redirect(w, r, h.mount.Root(r)+link, http.StatusFound)
		return
	}
	h.console(ofState(h.searchPage))(w, r)
}

func searchText(r *http.Request) string { return strings.TrimSpace(r.URL.Query().Get("q")) }

// detailLink returns the link to the page of the object with an ID, or "". Every poll of the search page calls it, so
// it avoids Details.Resolve, which compares the text with every object.
func (h *Handler) detailLink(id string) string {
	if _, ok := h.opts.Details.App(id); ok {
		return "/app/?appId=" + url.QueryEscape(id)
	}
	if d, ok := h.opts.Details.Driver(id); ok && d.ID == id {
		return "/driver/?id=" + url.QueryEscape(id)
	}
	if _, ok := h.opts.Details.Worker(id); ok {
		return "/worker/?id=" + url.QueryEscape(id)
	}
	return ""
}

func (h *Handler) searchPage(r *http.Request, v *view) (page, error) {
	params := url.Values{"q": {searchText(r)}, "sort": {"-id"}, "limit": {"10"}}
	now := h.opts.Now()
	apps, err := adminapi.AppTable.Select(v.Apps, params, now)
	if err != nil {
		return page{}, err
	}
	drivers, err := adminapi.DriverTable.Select(v.Drivers, params, now)
	if err != nil {
		return page{}, err
	}
	workers, err := adminapi.WorkerTable.Select(v.Workers, params, now)
	if err != nil {
		return page{}, err
	}
	data := map[string]any{"Apps": apps, "Drivers": drivers, "Workers": workers}
	return page{Template: "search", Data: data, Title: "Search"}, nil
}
