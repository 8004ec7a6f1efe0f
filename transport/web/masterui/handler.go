package masterui

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/uiproxy"
	"raftmaster/transport/web/webauth"
)

// Limits on concurrent requests, in total and per remote address. Each list and each snapshot transfer holds a copy of
// part of the state for as long as its client takes to read it.
const (
	maxLists, maxListsPerIP     = 16, 4
	maxProxied, maxProxiedPerIP = 64, 16
	maxLogReads                 = 32
	maxLogReadsPerIP            = 8
	maxTransfers                = 2
	maxChecks, maxChecksPerIP   = 64, 16
	// queueTimeout is how long a list or proxied request waits for a slot.
	queueTimeout = time.Second
)

// Handler serves all routes of the web UI port. It is safe for concurrent use.
type Handler struct {
	opts Options
	mux  *http.ServeMux
	// patterns lists the registered routes, so that a test can check the access rules of every one.
	patterns []string
	headers  uibase.Headers
	mount    uibase.Mount
	// metricRoutes lists the routes of Spark's metrics servlets.
	metricRoutes []string
	// csrfToken is the CSRF token of callers without a sign-in cookie.
	csrfToken string
	actions   map[string]action
	pages     *uibase.Pages
	causes    causeCache[cause]
	unreached causeCache[*adminapi.Executor]

	auth                        *webauth.Authenticator
	lists, logReads, openRoutes webauth.Limiter

	metrics            *prometheus.Registry
	refusedConns, busy prometheus.Counter
}

// NewHandler returns a Handler with the routes that opts enables.
func NewHandler(opts Options) *Handler {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	metrics := prometheus.NewRegistry()
	counter := func(name, help string) prometheus.Counter {
		return promauto.With(metrics).NewCounter(prometheus.CounterOpts{Name: "raftmaster_" + name, Help: help})
	}
	mount := mountOf(opts)
	cookiePath := func(r *http.Request) string { return mount.Root(r) + "/" }
	auth := webauth.Config{Tokens: opts.Tokens, CookiePath: cookiePath, JWSKey: opts.JWSKey}
	h := &Handler{
		opts: opts, mux: http.NewServeMux(), mount: mount, actions: map[string]action{},
		csrfToken: fmt.Sprintf("%.16x", rand.Text()), // 32 hexadecimal digits, like Spark's
		headers: uibase.Headers{
			AllowFramingFrom: opts.AllowFramingFrom, XXSSProtection: opts.XXSSProtection,
			ContentSecurityPolicy: opts.ContentSecurityPolicy, StrictTransportSecurity: opts.StrictTransportSecurity,
			UntrustedOrigin: confinesPeers(opts),
		},
		auth:         webauth.New(auth, opts.Log, opts.Now),
		lists:        webauth.NewLimiter(maxLists, maxListsPerIP),
		logReads:     webauth.NewLimiter(maxLogReads, maxLogReadsPerIP),
		openRoutes:   webauth.NewLimiter(uibase.MaxOpenRequests, uibase.MaxOpenRequestsPerIP),
		metrics:      metrics,
		refusedConns: counter("http_connections_refused_total", "Web UI connections closed at a connection limit."),
		busy:         counter("http_busy_total", "Web UI requests rejected with 503 at a concurrency limit."),
	}
	h.auth.OnInvalid = counter("auth_failures_total", "Web UI requests with an invalid token.").Inc
	h.pages = h.newPages()
	h.sparkRoutes()
	h.consoleRoutes()
	h.probeRoutes()
	h.readRoutes()
	h.changeRoutes()
	h.snapshotRoutes()
	h.debugRoutes()
	h.actionRoutes()
	return h
}

// mountOf returns where the pages are served. As in Spark, the URL of the reverse proxy overrides spark.ui.proxyBase.
func mountOf(opts Options) uibase.Mount {
	mount := uibase.Mount{Base: opts.ProxyBase, RedirectURI: opts.ProxyRedirectURI}
	if opts.ReverseProxy && opts.ReverseProxyURL != "" {
		mount.Base = opts.ReverseProxyURL
	}
	// A proxied page that chose its own prefix could be redirected out of the path that confines it.
	mount.IgnoreHeader = confinesPeers(opts)
	return mount
}

// confinesPeers reports whether the pages of peers share an origin for which browsers hold credentials (ADR 0047).
func confinesPeers(opts Options) bool {
	return opts.ReverseProxy && (opts.Tokens != nil || len(opts.JWSKey) > 0)
}

// ConnectionRefused implements httpserver.DropCounter.
func (h *Handler) ConnectionRefused() { h.refusedConns.Inc() }

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r = h.mount.Strip(r, h.mux)
	r = h.opts.MetricsPaths.Resolve(r, h.metricRoutes)
	uibase.Serve(w, r, h.headers, h.opts.Log, h.authenticate, func(w http.ResponseWriter, r *http.Request) {
		h.writeError(w, r, errInternal)
	})
}

// sparkRoutes registers the routes that Spark's master has too.
func (h *Handler) sparkRoutes() {
	h.handle("/", h.serveUnknown)
	h.get("/{$}", h.console(h.overviewPage))
	h.redirect("/json")
	h.get("/json/", h.list(h.serveSparkJSON))
	h.page("/app", h.detail(ofState(h.appPage)))
	h.page("/app/json", h.list(h.serveAppJSON))
	h.page("/environment", h.detail(h.environmentPage))
	h.page("/logPage", h.logRead(h.serveLogsPage))
	h.page("/log", h.logRead(h.serveSparkLog))
	h.sparkMetricRoutes("master", h.openRoute, masterGauges)
	h.sparkMetricRoutes("applications", h.list, h.applicationGauges)
	if h.opts.Operations != nil {
		h.formRoutes()
	}
	if h.opts.ReverseProxy {
		h.proxyRoute()
	}
}

func (h *Handler) proxyRoute() {
	opts := uiproxy.Options{
		Root: h.mount.Root, Log: h.opts.Log, WriteError: h.message, Lookup: h.opts.Details.PeerUI, Client: h.opts.Peers,
		Secured: h.auth.Enabled(),
	}
	if h.opts.Tokens != nil {
		opts.Challenge = webauth.BasicChallenge
	}
	limiter := webauth.NewLimiter(maxProxied, maxProxiedPerIP)
	forward := limiter.Wrap(queueTimeout, uiproxy.New(opts).ServeHTTP, h.serveBusy)
	h.handle("/proxy/", func(w http.ResponseWriter, r *http.Request) {
		if err := h.checkProxied(r); err != nil {
			h.errorPage(w, r, "Not forwarded", err)
			return
		}
		forward(w, r)
	})
}

// probeRoutes registers the routes for load balancers and monitoring.
func (h *Handler) probeRoutes() {
	probe := func(w http.ResponseWriter, r *http.Request, ok bool, body any) {
		status := http.StatusServiceUnavailable
		if ok {
			status = http.StatusOK
		}
		h.writeJSON(w, r, status, body)
	}
	h.get("/healthz", h.serveHealthz)
	h.get("/readyz", func(w http.ResponseWriter, r *http.Request) {
		health := adminapi.HealthOf(h.opts.State.Brief())
		probe(w, r, health.Ready, health)
	})
	h.get("/leader", func(w http.ResponseWriter, r *http.Request) {
		leader := adminapi.LeaderOf(h.opts.State.Brief())
		probe(w, r, leader.IsLeader, leader)
	})
	if h.opts.Metrics != nil {
		h.get("/metrics", h.openRoute(h.metricsHandler()))
	}
}

// metricsHandler serves /metrics to everybody, but the names of users only to a caller that may read the pages.
func (h *Handler) metricsHandler() http.HandlerFunc {
	sparkGauges := func() []uibase.Gauge {
		_, c := h.sparkView()
		return masterGauges(c)
	}
	own := prometheus.Gatherers{h.opts.Metrics, h.metrics}
	serveAll := h.opts.MetricsPaths.Metrics(own, h.opts.Log, sparkGauges)
	serveTotals := h.opts.MetricsPaths.Metrics(withoutUsers(own), h.opts.Log, sparkGauges)
	return func(w http.ResponseWriter, r *http.Request) {
		if h.auth.MayRead(r) {
			serveAll(w, r)
			return
		}
		serveTotals(w, r)
	}
}

// withoutUsers returns the metrics of g that have no label "user".
func withoutUsers(g prometheus.Gatherer) prometheus.GathererFunc {
	isUser := func(label *dto.LabelPair) bool { return label.GetName() == "user" }
	namesUser := func(m *dto.Metric) bool { return slices.ContainsFunc(m.GetLabel(), isUser) }
	return func() ([]*dto.MetricFamily, error) {
		families, err := g.Gather()
		families = slices.DeleteFunc(families, func(f *dto.MetricFamily) bool {
			return slices.ContainsFunc(f.GetMetric(), namesUser)
		})
		return families, err
	}
}

func (h *Handler) serveHealthz(w http.ResponseWriter, r *http.Request) {
	if h.opts.CheckLive != nil {
		if err := h.opts.CheckLive(); err != nil {
			text := "this master cannot serve: " + err.Error() + "\n"
			uibase.WriteBody(w, r, http.StatusServiceUnavailable, uibase.PlainText, []byte(text))
			return
		}
	}
	uibase.WriteBody(w, r, http.StatusOK, uibase.PlainText, []byte(adminapi.HealthzMaster+"\n"))
}

func (h *Handler) handle(pattern string, serve http.HandlerFunc) {
	h.patterns = append(h.patterns, pattern)
	h.mux.HandleFunc(pattern, serve)
}

// get registers a route for GET and HEAD. A method in the ServeMux pattern would send other methods to the catch-all
// route, with 404 instead of 405.
func (h *Handler) get(pattern string, serve http.HandlerFunc) {
	h.handle(pattern, allow(serve, http.MethodGet, http.MethodHead))
}

func allow(serve http.HandlerFunc, methods ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if uibase.AllowMethods(w, r, methods...) {
			serve(w, r)
		}
	}
}

// page registers a path of Spark's UI with a trailing slash, and a redirect for the path without it.
func (h *Handler) page(path string, serve http.HandlerFunc) {
	h.redirect(path)
	h.get(path+"/{$}", serve)
}

func (h *Handler) redirect(path string) {
	h.get(path, func(w http.ResponseWriter, r *http.Request) { uibase.Redirect(w, r, h.mount.Location(r, path+"/")) })
}

// list applies the concurrency limit for responses whose size grows with the cluster.
func (h *Handler) list(serve http.HandlerFunc) http.HandlerFunc {
	return h.lists.Wrap(queueTimeout, serve, h.serveBusy)
}

// openRoute applies the concurrency limit for small responses that need no credential but take work to compute.
func (h *Handler) openRoute(serve http.HandlerFunc) http.HandlerFunc {
	return uibase.Buffered(h.openRoutes.Wrap(queueTimeout, serve, h.serveBusy))
}

func (h *Handler) serveBusy(w http.ResponseWriter, r *http.Request) {
	h.busy.Inc()
	h.writeError(w, r, adminapi.Errorf(adminapi.CodeBusy, "too many concurrent requests of this kind; retry shortly"))
}
