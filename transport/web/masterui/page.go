package masterui

import (
	"cmp"
	_ "embed" // for the page templates
	"html/template"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/webauth"
)

// Limits that keep the cluster page readable and cheap to render in a large cluster.
const (
	pageLeaderChanges = 20
	pageEvents        = 30
	maxPageExecutors  = 5000
)

var (
	//go:embed assets/cluster.html
	clusterHTML string
	//go:embed assets/app.html
	appHTML string
	//go:embed assets/environment.html
	environmentHTML string
	//go:embed assets/message.html
	messageHTML string

	clusterTemplate     = uibase.ParsePage("cluster", clusterHTML)
	appTemplate         = uibase.ParsePage("app", appHTML)
	environmentTemplate = uibase.ParsePage("environment", environmentHTML)
	messageTemplate     = uibase.ParsePage("message", messageHTML)
)

// pageBase holds the fields that all templates can use.
type pageBase struct {
	Title, Nonce, Root string
	S                  adminapi.Status
	Links              linker
	// Kill enables the kill buttons, whose forms carry CSRF.
	Kill bool
	CSRF string
}

func (h *Handler) newPage(r *http.Request, title string, st adminapi.Status) pageBase {
	return pageBase{
		Title: title, Nonce: uibase.Nonce(r.Context()), Root: h.root, S: st,
		Links: linker{proxy: h.opts.ReverseProxy, root: h.root}, Kill: h.showKillButtons(r, st), CSRF: h.csrfToken,
	}
}

// linker builds links to the UIs of workers and applications, directly or through /proxy/.
type linker struct {
	proxy bool
	root  string
}

// To returns the link to the UI that a worker or application has registered.
func (l linker) To(id, uiURL string) string {
	if uiURL == "" || !l.proxy {
		return uiURL
	}
	return l.root + "/proxy/" + url.PathEscape(id) + "/"
}

func (h *Handler) writePage(w http.ResponseWriter, r *http.Request, status int, tmpl *template.Template, data any) {
	body, err := uibase.RenderPage(tmpl, h.opts.Now(), data)
	if err != nil {
		h.opts.Log.Error("failed to render page", "path", r.URL.Path, "error", err)
		h.writeError(w, r, errInternal)
		return
	}
	uibase.WriteBody(w, r, status, uibase.HTML, body)
}

// clusterPage is the main page, on the leader and on standbys. History is listed newest first.
type clusterPage struct {
	pageBase
	Health                    adminapi.Health
	Workers                   []adminapi.Worker
	DrainedHosts              []string
	Active, Completed         []adminapi.App
	Drivers, CompletedDrivers []adminapi.Driver
	Executors                 []adminapi.Executor
	Changes                   []adminapi.LeaderChange
	Events                    []adminapi.Event
	// Resources is true if any worker has custom resources.
	Resources bool
}

func (h *Handler) serveClusterPage(w http.ResponseWriter, r *http.Request) {
	st, c := h.opts.State.Status(), h.explainedCluster()
	events, _ := h.opts.Events.Since(0, math.MaxInt)
	p := clusterPage{
		pageBase: h.newPage(r, cmp.Or(h.opts.Title, "Spark Master at "+st.URL), st),
		Health:   adminapi.HealthOf(st), Workers: c.Workers, DrainedHosts: c.DrainedHosts,
		Changes: newest(st.LeaderChanges, pageLeaderChanges), Events: newest(events, pageEvents),
		Resources: slices.ContainsFunc(c.Workers, func(w adminapi.Worker) bool { return len(w.Resources) > 0 }),
	}
	p.Active, p.Completed = partition(c.Apps, appIsActive)
	p.Drivers, p.CompletedDrivers = partition(c.Drivers, driverIsActive)
	slices.Reverse(p.Completed)
	slices.Reverse(p.CompletedDrivers)
	if st.Counts.Executors <= maxPageExecutors {
		p.Executors = h.opts.State.Executors("")
	}
	h.writePage(w, r, http.StatusOK, clusterTemplate, p)
}

func appIsActive(a adminapi.App) bool       { return a.Active }
func driverIsActive(d adminapi.Driver) bool { return d.Active }
func workerIsAlive(w adminapi.Worker) bool  { return w.State == adminapi.StateAlive }

// partition splits list into the elements that match and the rest, keeping their order.
func partition[T any](list []T, match func(T) bool) (matching, rest []T) {
	for _, v := range list {
		if match(v) {
			matching = append(matching, v)
		} else {
			rest = append(rest, v)
		}
	}
	return matching, rest
}

// newest returns the last n elements of list in reverse order.
func newest[T any](list []T, n int) []T {
	out := slices.Clone(list[max(0, len(list)-n):])
	slices.Reverse(out)
	return out
}

// messagePage shows a short text and, for an error on a standby, a link to the leader.
type messagePage struct {
	pageBase
	Text   string
	Leader *adminapi.Leader
}

func (h *Handler) message(w http.ResponseWriter, r *http.Request, status int, title, text string) {
	h.writePage(w, r, status, messageTemplate,
		messagePage{pageBase: h.newPage(r, title, adminapi.Status{}), Text: text})
}

// errorPage is writeError for browsers.
func (h *Handler) errorPage(w http.ResponseWriter, r *http.Request, title string, err error) {
	e := toAPIError(err)
	if e.HTTPStatus == http.StatusUnauthorized {
		w.Header()["Www-Authenticate"] = []string{webauth.BasicChallenge, webauth.BearerChallenge}
	}
	text := strings.TrimSuffix(e.Message, ".") + "."
	text = strings.ToUpper(text[:1]) + text[1:]
	h.writePage(w, r, e.HTTPStatus, messageTemplate,
		messagePage{h.newPage(r, title, adminapi.Status{}), text, e.Leader})
}

// serveUnknown responds with 404. Spark serves its main page with 200 for every unknown path, which makes a mistyped
// health check or scrape look successful (G-72).
func (h *Handler) serveUnknown(w http.ResponseWriter, r *http.Request) {
	if uibase.FromProbe(r) {
		serveHealthz(w, r)
		return
	}
	h.message(w, r, http.StatusNotFound, "Page not found", "This master has no page "+r.URL.Path+". Metrics are at "+
		"/metrics and /metrics/master/json/, health checks at /healthz and /readyz, and the cluster state at /json/.")
}
