package masterui

import (
	"embed"
	"html/template"
	"net/http"
	"net/url"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/webauth"
)

//go:embed assets
var assets embed.FS

// consoleRoutes registers the pages of the console that Spark's master does not have.
func (h *Handler) consoleRoutes() {
	h.get(uibase.StaticPath, uibase.ServeStatic)
	h.page("/apps", h.console(ofState(h.appsPage)))
	h.page("/drivers", h.console(ofState(h.driversPage)))
	h.page("/sharing", h.console(ofState(h.sharingPage)))
	h.page("/workers", h.console(ofState(h.workersPage)))
	h.page("/worker", h.detail(ofState(h.workerPage)))
	h.page("/search", h.serveSearch)
	h.page("/logs", h.logRead(h.serveLogsPage))
	h.page("/driver", h.detail(ofState(h.driverPage)))
	h.page("/events", h.detail(h.eventsPage))
	h.page("/masters", h.console(h.mastersPage))
}

func (h *Handler) newPages() *uibase.Pages {
	return &uibase.Pages{Files: assets, Root: h.mount.Root, Now: h.opts.Now, Log: h.opts.Log, Funcs: template.FuncMap{
		"peerUI":    h.peerUI,
		"executors": adminapi.CountExecutors,
		"shell":     adminapi.ShellQuote,
		// sparkURL formats the REST gateway's URL as spark-submit expects it.
		"sparkURL": func(url string) string { return "spark://" + hostOf(url) },

		"evictionWarning": func() string { return adminapi.EvictionWarning },
	}}
}

// peerUI returns the link to the UI that a worker or application has registered, directly or through /proxy/.
func (h *Handler) peerUI(id, uiURL string) string {
	if uiURL == "" || !h.opts.ReverseProxy {
		return uiURL
	}
	return uibase.RootMarker + "/proxy/" + url.PathEscape(id) + "/"
}

// view is the part of this master's state that the templates read. Requests may share its contents, so pages must not
// modify them.
type view struct {
	Status adminapi.Status
	Health adminapi.Summary
	adminapi.Cluster
}

// fullView returns a view of the whole cluster.
func (h *Handler) fullView() *view {
	st, cluster := h.opts.State.Recent()
	return &view{Status: st, Health: adminapi.Summarize(st).WithWorkers(st.WorkerOutage), Cluster: cluster}
}

// briefView returns what the frame of every page needs: State.Brief, and no Cluster.
func (h *Handler) briefView() *view {
	st := h.opts.State.Brief()
	return &view{Status: st, Health: adminapi.Summarize(st).WithWorkers(st.WorkerOutage)}
}

// page is the result of a console route.
type page struct {
	// Template is the name of a file in assets, without ".html". It reads Data.
	Template string
	Data     any
	Title    string
	// Section is the path of the navigation entry to highlight, such as "/apps/".
	Section string
	// Static is true if the page must not be polled, because it is a form or the result of one.
	Static bool
	// Code is the HTTP status. Zero means 200.
	Code int
}

// pageFunc builds a page.
type pageFunc func(*http.Request, *view) (page, error)

// ofState marks a page that shows nothing but the replicated state, and so fails while that is not loaded.
func ofState(build pageFunc) pageFunc {
	return func(r *http.Request, v *view) (page, error) {
		if !v.Status.StateKnown() {
			return page{}, errNotLoaded
		}
		return build(r, v)
	}
}

// frame is the data of every template.
type frame struct {
	page
	// View is nil if the caller may not read.
	View *view
	// SiteTitle is spark.master.ui.title or Spark's default.
	SiteTitle string
	Request   *http.Request

	h        *Handler
	refusals map[string]string
}

// console adapts a function that builds a page from the full view.
func (h *Handler) console(build pageFunc) http.HandlerFunc { return h.servePage(h.fullView, build) }

// detail adapts a function that looks up its own data, and so gets only the brief view.
func (h *Handler) detail(build pageFunc) http.HandlerFunc { return h.servePage(h.briefView, build) }

func (h *Handler) servePage(read func() *view, build pageFunc) http.HandlerFunc {
	return h.list(func(w http.ResponseWriter, r *http.Request) {
		v := read()
		p, err := build(r, v)
		if err != nil {
			h.errorPage(w, r, http.StatusText(toAPIError(err).HTTPStatus), err)
			return
		}
		h.renderView(w, r, p, v)
	})
}

// render sends a page that was built without a view.
func (h *Handler) render(w http.ResponseWriter, r *http.Request, p page) {
	var v *view
	if h.auth.MayRead(r) && !isProxied(r) { // a proxied page can read the errors below its path
		v = h.briefView()
	}
	h.renderView(w, r, p, v)
}

func (h *Handler) renderView(w http.ResponseWriter, r *http.Request, p page, v *view) {
	f := &frame{page: p, View: v, SiteTitle: "Spark Master", Request: r, h: h, refusals: map[string]string{}}
	if v != nil {
		f.SiteTitle = h.opts.Title
		if f.SiteTitle == "" {
			f.SiteTitle = "Spark Master at " + v.Status.URL
		}
	}
	status := p.Code
	if status == 0 {
		status = http.StatusOK
	}
	h.pages.Write(w, r, status, p.Template, f)
}

// message sends a page with a short text.
func (h *Handler) message(w http.ResponseWriter, r *http.Request, status int, title, text string) {
	h.errorPage(w, r, title, &adminapi.Error{Message: text, HTTPStatus: status})
}

// errorPage is writeError for browsers.
func (h *Handler) errorPage(w http.ResponseWriter, r *http.Request, title string, err error) {
	e := h.failure(r, err)
	p := page{Template: "message", Data: e, Title: title, Static: true, Code: e.HTTPStatus}
	if e.HTTPStatus == http.StatusUnauthorized {
		if !h.offerBasic(w, r) && h.opts.Tokens != nil {
			p.Template = "signin"
			p.Title = "Sign in"
		}
		w.Header().Add("WWW-Authenticate", webauth.BearerChallenge)
	}
	h.render(w, r, p)
}

// serveUnknown responds with 404. Spark serves its main page with 200 for every unknown path, which makes a mistyped
// health check or scrape look successful (G-72).
func (h *Handler) serveUnknown(w http.ResponseWriter, r *http.Request) {
	if uibase.FromProbe(r) {
		h.serveHealthz(w, r)
		return
	}
	h.message(w, r, http.StatusNotFound, "Page not found", "This master has no page "+r.URL.Path+". Metrics are at "+
		"/metrics and /metrics/master/json/, health checks at /healthz and /readyz, and the cluster state at /json/.")
}
