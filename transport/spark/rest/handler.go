package rest

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/limit"
)

const (
	version = "v1"
	base    = "/" + version + "/submissions"
	// backendTimeout bounds a call to the Backend. Spark's client waits ten seconds for a response
	// (deploy/rest/RestSubmissionClient.scala).
	backendTimeout = 8 * time.Second
	// maxIDBytes bounds a submission ID, far above the length of any generated one.
	maxIDBytes = 512
	// maxPolls and maxPollsPerIP limit the concurrent status requests of callers without a credential, so that they
	// cannot crowd out submissions at the leader. Further ones wait for up to backendTimeout.
	maxPolls, maxPollsPerIP = 16, 8
	// statusUnknownVersion is Spark's own status code.
	statusUnknownVersion = 468
)

// Options configures a Handler. Backend, Log, ClusterURL and SparkVersion are required.
type Options struct {
	Backend Backend
	Log     hclog.Logger
	// SparkVersion is sent as serverSparkVersion in every response.
	SparkVersion string
	// ClusterURL, such as spark://a:7077,b:7077, becomes a driver's spark.master.
	ClusterURL string
	// MaxBodyBytes bounds one request body; 0 means 4 MiB.
	MaxBodyBytes int64
	// AllowResource, if not nil, reports whether a submission may have the given appResource.
	AllowResource func(url string) bool
	// Closed, if set, is the message with which every request is refused.
	Closed string
	// Filter, if not nil, is called first for every request, like a servlet filter. Its error is sent with status 403.
	// It may replace the context of the request, which the Backend receives.
	Filter func(http.ResponseWriter, *http.Request) error
	// OpenStatus serves the status route even to a caller that Closed or Filter refuses, but without the message.
	OpenStatus bool
	// OnRefusal, if not nil, is called before each response with status 403.
	OnRefusal func(r *http.Request, reason string)
	// PlaceholderEnv, if not nil, looks up the variables that a submission may reference as {{NAME}}.
	PlaceholderEnv func(name string) (string, bool)
	// Redact, if not nil, hides secrets in the message of a response, which may quote the request or an exception.
	Redact func(string) string
	// Observe, if not nil, is called for each response with its status and route name, such as "create", or "" for an
	// unknown path and for a refused caller.
	Observe func(call string, status int)
}

// Handler serves every route of the protocol.
type Handler struct {
	opts   Options
	bodies *limit.Pool
	// polls limits the requests that only Options.OpenStatus admits.
	polls    *uibase.ConcurrencyLimiter
	throttle limit.Throttle
}

// NewHandler returns a Handler. It panics if a required option is missing.
func NewHandler(opts Options) *Handler {
	if opts.Backend == nil || opts.Log == nil || opts.ClusterURL == "" || opts.SparkVersion == "" {
		panic("rest: Backend, Log, ClusterURL and SparkVersion are required")
	}
	if opts.MaxBodyBytes <= 0 {
		opts.MaxBodyBytes = DefaultBodyBytes
	}
	return &Handler{
		opts:   opts,
		bodies: limit.NewPool(maxBodiesTotal, maxBodiesPerIP),
		polls:  uibase.NewConcurrencyLimiter(maxPolls, maxPollsPerIP),
	}
}

// route is one call of the protocol. It also matches all paths below its own.
type route struct {
	name, method string
	serve        func(h *Handler, r *http.Request, id string) reply
	// needsID means that the next path element must be a submission ID.
	needsID bool
}

var routes = []route{
	{name: "create", method: http.MethodPost, serve: (*Handler).create},
	{name: "kill", method: http.MethodPost, serve: (*Handler).kill, needsID: true},
	{name: "killall", method: http.MethodPost, serve: (*Handler).killAll},
	{name: "status", method: http.MethodGet, serve: (*Handler).status, needsID: true},
	{name: "clear", method: http.MethodPost, serve: (*Handler).clear},
	{name: "readyz", method: http.MethodGet, serve: (*Handler).readyz},
}

// reply is a response that has not been written yet.
type reply struct {
	status int
	fields fields
	// text, if set, is sent as HTML instead of fields. Spark's client then stops instead of trying the next master.
	text string
}

// message returns the text that explains the reply, if any.
func (r reply) message() string {
	if message, ok := r.fields["message"].(string); ok {
		return message
	}
	return r.text
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer h.recoverPanic(w, r)
	r = r.WithContext(r.Context()) // a copy: the server inspects the original body
	r.Body = interruptibleBody{r.Body, http.NewResponseController(w)}
	rt, id := findRoute(r.URL.Path)
	var call string
	var out reply
	refusal := h.filter(w, r)
	openStatus := h.opts.OpenStatus && rt != nil && rt.name == "status" && rt.allows(r.Method)
	switch {
	case refusal != nil && openStatus:
		call = rt.name
		out = h.serveOpenStatus(w, r, rt, id)
	case refusal != nil:
		out = *refusal
	case rt == nil:
		out = h.unknownPath(r.URL.Path)
	default:
		call = rt.name
		out = h.serveRoute(w, r, rt, id)
	}
	if out.status == http.StatusForbidden && h.opts.OnRefusal != nil {
		h.opts.OnRefusal(r, out.message())
	}
	h.write(w, r, out)
	if h.opts.Observe != nil {
		h.opts.Observe(call, out.status)
	}
}

// serveOpenStatus serves the status route to a caller without a credential.
func (h *Handler) serveOpenStatus(w http.ResponseWriter, r *http.Request, rt *route, id string) reply {
	ip := uibase.RemoteIP(r)
	if !h.polls.Acquire(r.Context(), ip, backendTimeout) {
		return h.failure(http.StatusServiceUnavailable, "Too many status requests are in progress. Please retry.")
	}
	defer h.polls.Release(ip)
	out := h.serveRoute(w, r, rt, id)
	if out.status == http.StatusOK {
		delete(out.fields, "message") // a driver's exception can quote its command and configuration
	}
	return out
}

// serveRoute checks a request for a known route and serves it. id is the submission ID from the path, if any.
func (h *Handler) serveRoute(w http.ResponseWriter, r *http.Request, rt *route, id string) reply {
	switch {
	case !rt.allows(r.Method):
		return rt.rejectMethod(w, r.Method)
	case r.Method == http.MethodPost && fromBrowser(r):
		return h.failure(http.StatusForbidden, "Requests from web pages are not allowed. A proxy that "+
			"forwards them must remove the Origin and Sec-Fetch-Site headers.")
	case rt.needsID && id == "":
		return h.failure(http.StatusBadRequest, "Submission ID is missing in "+rt.name+" request.")
	case len(id) > maxIDBytes:
		return h.failure(http.StatusBadRequest, fmt.Sprintf("Submission ID is longer than %d bytes.", maxIDBytes))
	}
	return rt.serve(h, r, id)
}

// filter returns the response to a caller that may not use the gateway, or nil.
func (h *Handler) filter(w http.ResponseWriter, r *http.Request) *reply {
	if h.opts.Closed != "" {
		return new(h.failure(http.StatusForbidden, h.opts.Closed))
	}
	if h.opts.Filter != nil {
		if err := h.opts.Filter(w, r); err != nil {
			return &reply{status: http.StatusForbidden, text: err.Error()}
		}
	}
	return nil
}

// fromBrowser reports whether a web page made the request. Browsers send plain-text POST requests to any host without a
// preflight, so any page could otherwise start a driver, even through a gateway on loopback. Browsers always set Origin
// on a POST; other clients do not.
func fromBrowser(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	return r.Header.Get("Origin") != "" || (site != "" && site != "none")
}

// backendContext returns the context for a call to the Backend. The timeout starts now, after the body has been read,
// and the call is not canceled if the client disconnects or the server stops.
func backendContext(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(r.Context()), backendTimeout)
}

// findRoute returns the route of a path, or nil, and the next path element.
func findRoute(path string) (*route, string) {
	below, ok := strings.CutPrefix(path, base+"/")
	if !ok {
		return nil, ""
	}
	name, rest, _ := strings.Cut(below, "/")
	for i := range routes {
		if routes[i].name == name {
			id, _, _ := strings.Cut(rest, "/")
			return &routes[i], id
		}
	}
	return nil, ""
}

// unknownPath responds to a path without a route, like Spark's ErrorServlet. For a wrong second element Spark reports
// an unknown version; this reports the missing prefix.
func (h *Handler) unknownPath(path string) reply {
	parts := strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
	status, text := http.StatusBadRequest, ""
	switch {
	case len(parts) == 0:
		text = "Missing protocol version."
	case parts[0] != version:
		status = statusUnknownVersion
		text = fmt.Sprintf("Unknown protocol version '%s'.", clip(parts[0]))
	case len(parts) == 1 || parts[1] != "submissions":
		text = "Missing the /submissions prefix."
	default:
		text = "Missing an action: please specify one of /create, /kill, /killall, /clear, /status, or /readyz."
	}
	out := h.failure(status, text+" Please submit requests through http://[host]:[port]/"+version+"/submissions/...")
	if status == statusUnknownVersion {
		out.fields["highestProtocolVersion"] = version
	}
	return out
}

// allows reports whether the route accepts the method.
func (rt *route) allows(method string) bool {
	return method == rt.method || (rt.method == http.MethodGet && method == http.MethodHead)
}

// rejectMethod responds to another method as a servlet does.
func (rt *route) rejectMethod(w http.ResponseWriter, method string) reply {
	allow := rt.method + ", OPTIONS"
	if rt.method == http.MethodGet {
		allow = "GET, HEAD, OPTIONS"
	}
	w.Header().Set("Allow", allow)
	if method == http.MethodOptions {
		return reply{status: http.StatusOK}
	}
	return reply{status: http.StatusMethodNotAllowed,
		text: fmt.Sprintf("HTTP method %s is not supported by this URL", clip(method))}
}

// failure returns an ErrorResponse.
func (h *Handler) failure(status int, message string) reply {
	return reply{status: status, fields: h.response("ErrorResponse", fields{"message": message})}
}

// response adds the fields that every response has.
func (h *Handler) response(action string, f fields) fields {
	f["action"], f["serverSparkVersion"] = action, h.opts.SparkVersion
	return f
}

func (h *Handler) write(w http.ResponseWriter, r *http.Request, out reply) {
	if message, ok := out.fields["message"].(string); ok && h.opts.Redact != nil {
		out.fields["message"] = h.opts.Redact(message)
	}
	var body []byte
	switch {
	case out.text != "":
		w.Header().Set("Content-Type", "text/html;charset=utf-8")
		body = fmt.Appendf(nil,
			"<html><head><title>Error %d</title></head><body><h2>HTTP ERROR %d</h2><p>%s</p></body></html>\n",
			out.status, out.status, html.EscapeString(out.text))
	case out.fields != nil:
		w.Header().Set("Content-Type", "application/json;charset=utf-8")
		body = out.fields.encode()
	}
	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(out.status)
	if r.Method == http.MethodHead {
		return
	}
	if _, err := w.Write(body); err != nil {
		h.opts.Log.Debug("failed to write response", "remote", r.RemoteAddr, "error", err)
	}
}

// recoverPanic turns a panic into a failed request.
func (h *Handler) recoverPanic(w http.ResponseWriter, r *http.Request) {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(p)
	}
	h.opts.Log.Error("panic in REST handler", "path", clip(r.URL.Path), "panic", p, "stack", string(debug.Stack()))
	h.write(w, r, reply{status: http.StatusInternalServerError, text: "Internal error. See the master's log."})
}

// clip shortens client input before it is echoed or logged.
func clip(s string) string {
	const limit = 100
	if len(s) > limit {
		return strings.ToValidUTF8(s[:limit], "") + "..."
	}
	return s
}
