package workerui

import (
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/limit"
	"raftmaster/transport/web/logmask"
	"raftmaster/transport/web/webauth"
)

// Handler serves all routes of the worker's web port.
type Handler struct {
	opts          Options
	backend       Backend
	mux           *http.ServeMux
	patterns      []string // of all routes, for tests
	auth          *webauth.Authenticator
	headers       uibase.Headers
	requests      webauth.Limiter
	downloads     webauth.Limiter
	openRoutes    webauth.Limiter
	mount         uibase.Mount
	throttle      limit.Throttle // of the log lines that readers cause
	pages         *uibase.Pages
	lengths       *lengthCache
	metrics       *prometheus.Registry
	rejectedConns prometheus.Counter
	busyResponses prometheus.Counter

	// These limits are constant except in tests.
	maxFiles                    int
	measureTimeout, tailTimeout time.Duration
}

// NewHandler returns a Handler. opts.Log, opts.WorkDir and backend are required.
func NewHandler(opts Options, backend Backend) *Handler {
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Mask == nil {
		opts.Mask = func() logmask.Mask { return logmask.Mask{} }
	}
	h := &Handler{
		opts: opts, backend: backend, mux: http.NewServeMux(), auth: webauth.New(opts.Auth, opts.Log, opts.Now),
		headers: uibase.Headers{
			AllowFramingFrom: opts.AllowFramingFrom, XXSSProtection: opts.XXSSProtection,
			ContentSecurityPolicy: opts.ContentSecurityPolicy, StrictTransportSecurity: opts.StrictTransportSecurity,
		},
		requests:   webauth.NewLimiter(maxRequests, maxRequestsPerIP),
		downloads:  webauth.NewLimiter(maxDownloads, maxDownloadsPerIP),
		openRoutes: webauth.NewLimiter(uibase.MaxOpenRequests, uibase.MaxOpenRequestsPerIP),
		lengths:    newLengthCache(opts.CompressedLogLengths),
		maxFiles:   maxLogFiles, measureTimeout: measureTimeout, tailTimeout: tailTimeout,
	}
	h.mount.RedirectURI = opts.ProxyRedirectURI
	if !opts.ReverseProxy { // otherwise the prefix is the master's, which sends the worker's own in a header
		h.mount.Base = opts.ProxyBase
	}
	h.pages = h.newPages()
	h.registerMetrics()
	h.routes()
	return h
}

func (h *Handler) routes() {
	h.handle("/", h.serveUnknown)
	h.handle("/{$}", h.get(h.limited(h.servePage)))
	h.redirect("/json")
	// As on Spark's worker, every path below /json/ returns the whole object.
	h.handle("/json/", h.get(h.limited(h.serveJSON)))
	h.page("/logPage", h.limited(h.withLogQuery(h.serveLogPage)))
	h.page("/log", h.limited(h.withLogQuery(h.serveLog)))
	h.page("/download", h.downloads.Wrap(queueTimeout, h.withLogQuery(h.serveDownload), h.busy))
	h.page("/metrics/json", h.openRoute(h.sparkMetrics(uibase.SparkJSON, uibase.WriteMetricsJSON)))
	h.page("/metrics/prometheus", h.openRoute(h.sparkMetrics(uibase.PlainText, uibase.WriteMetricsPrometheus)))
	h.handle("/metrics", h.get(h.openRoute(h.opts.MetricsPaths.Metrics(h.metrics, h.opts.Log, func() []uibase.Gauge {
		return gauges(h.backend.View())
	}))))
	h.handle("/healthz", h.get(h.serveHealthz))
	h.handle("/readyz", h.get(h.serveReadyz))
	h.handle(uibase.StaticPath, h.get(uibase.ServeStatic))
}

func (h *Handler) handle(pattern string, serve http.HandlerFunc) {
	h.patterns = append(h.patterns, pattern)
	h.mux.HandleFunc(pattern, serve)
}

// page registers a handler for path with a trailing slash, and a redirect for path without it.
func (h *Handler) page(path string, serve http.HandlerFunc) {
	h.redirect(path)
	h.handle(path+"/{$}", h.get(serve))
}

// redirect adds the trailing slash with status 301, as Spark 4 does. The target is relative, because some proxies add
// their prefix to an absolute path and others do not.
func (h *Handler) redirect(from string) {
	h.handle(from, h.get(func(w http.ResponseWriter, r *http.Request) {
		to := path.Base(from) + "/"
		if h.mount.RedirectURI != "" {
			to = h.mount.Location(r, from+"/")
		}
		uibase.Redirect(w, r, to)
	}))
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r = h.mount.Strip(r, h.mux)
	r = h.opts.MetricsPaths.Resolve(r, []string{"/metrics/json/", "/metrics/prometheus/"})
	uibase.Serve(w, r, h.headers, h.opts.Log, h.authenticate, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "internal error, see the worker's log", http.StatusInternalServerError)
	})
}

// openPaths never require a credential, because probes and metrics collectors use them. Spark's own metrics are open
// too unless JWSFilter, which covers them in Spark, is enabled. All show only totals.
var openPaths = map[string]bool{"/healthz": true, "/readyz": true, "/metrics": true}

// authenticate checks that the caller may read, and routes the request.
func (h *Handler) authenticate(w http.ResponseWriter, r *http.Request) {
	r = h.auth.Identify(w, r)
	if h.isOpen(r.URL.Path) || h.auth.MayRead(r) {
		h.mux.ServeHTTP(w, r)
		return
	}
	refusal := h.auth.PageRefusal(r)
	h.auth.Refuse(r, refusal.Message)
	if refusal.HTTPStatus == http.StatusUnauthorized {
		w.Header()["Www-Authenticate"] = []string{webauth.WorkerChallenge, webauth.BearerChallenge}
	}
	h.message(w, r, refusal.HTTPStatus, "Token required", refusal.Message)
}

// isOpen reports whether a path can be read without a credential.
func (h *Handler) isOpen(path string) bool {
	if strings.HasPrefix(path, "/metrics/") {
		return len(h.auth.JWSKey) == 0
	}
	return openPaths[path] || strings.HasPrefix(path, uibase.StaticPath)
}

// get allows GET and HEAD. Like Spark's servlets, it lists them for OPTIONS and rejects other methods with 405.
func (h *Handler) get(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions {
			w.Header().Set("Allow", "GET, HEAD, OPTIONS")
			w.WriteHeader(http.StatusOK)
			return
		}
		if uibase.AllowMethods(w, r, http.MethodGet, http.MethodHead) {
			next(w, r)
		}
	}
}

// limited applies the limit on concurrent requests.
func (h *Handler) limited(next http.HandlerFunc) http.HandlerFunc {
	return h.requests.Wrap(queueTimeout, next, h.busy)
}

// openRoute applies the limit for the metrics, which need no credential.
func (h *Handler) openRoute(next http.HandlerFunc) http.HandlerFunc {
	return uibase.Buffered(h.openRoutes.Wrap(queueTimeout, next, h.busy))
}

func (h *Handler) busy(w http.ResponseWriter, r *http.Request) {
	h.busyResponses.Inc()
	h.message(w, r, http.StatusServiceUnavailable, "Busy", "Too many concurrent requests. Try again in a moment.")
}

// ConnectionRefused counts a connection that was rejected at the connection limit. Package httpserver calls it.
func (h *Handler) ConnectionRefused() { h.rejectedConns.Inc() }

// serveUnknown responds with 404. Spark serves its main page with 200 for any unknown path, which makes a mistyped
// scrape URL look successful (G-72). Only health checkers get that status here.
func (h *Handler) serveUnknown(w http.ResponseWriter, r *http.Request) {
	if uibase.FromProbe(r) {
		h.serveHealthz(w, r)
		return
	}
	h.message(w, r, http.StatusNotFound, "No such page", "This worker has no page "+printable(r.URL.Path)+
		". Try /, /json/, /metrics, /metrics/json/, /healthz or /readyz.")
}

// serveHealthz reports that the process is up.
func (h *Handler) serveHealthz(w http.ResponseWriter, r *http.Request) {
	uibase.WriteBody(w, r, http.StatusOK, uibase.PlainText, []byte(adminapi.HealthzWorker+"\n"))
}

// serveReadyz reports whether the worker accepts executors.
func (h *Handler) serveReadyz(w http.ResponseWriter, r *http.Request) {
	status, text := http.StatusOK, "ready"
	if why := h.backend.View().NotReady(); why != "" {
		status, text = http.StatusServiceUnavailable, why
	}
	uibase.WriteBody(w, r, status, uibase.PlainText, []byte(text+"\n"))
}

// NotReady returns the reason why the worker accepts no executors, or "".
func (v View) NotReady() string {
	switch {
	case v.Decommissioned:
		return "the worker is decommissioned"
	case !v.Registered:
		return "not registered with a master"
	case !v.Connected:
		return "disconnected from the master"
	}
	return ""
}
