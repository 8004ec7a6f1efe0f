package masterui

import (
	"net/http"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/uiproxy"
	"raftmaster/transport/web/webauth"
)

// openPaths never require a credential, because probes and metrics collectors use them. They reveal the leader and
// totals, but no names. The paths under openMetrics are Spark's equivalent, which JWSFilter covers as it does in Spark.
// Spark's application metrics contain names and are not open.
var openPaths = map[string]bool{"/healthz": true, "/readyz": true, "/leader": true, "/metrics": true}

const openMetrics = "/metrics/master/"

var (
	errFromBrowser   = forbidden("requests from web pages are not allowed")
	errNoCredentials = forbidden("with spark.authenticate this request requires a credential, but none is " +
		"configured; start the masters with --token-file, or set spark.ui.filters=org.apache.spark.ui.JWSFilter")
)

func forbidden(reason string) error { return adminapi.Errorf(adminapi.CodeUnauthorized, "%s", reason) }

func tokenRequired(reason string) error {
	return &adminapi.Error{Code: adminapi.CodeUnauthorized, Message: reason, HTTPStatus: http.StatusUnauthorized}
}

// secured reports whether changes require a credential, even from this machine.
func (h *Handler) secured() bool { return h.auth.Enabled() || h.opts.Authenticate }

// authenticate identifies the caller, checks that it may read, and routes the request.
func (h *Handler) authenticate(w http.ResponseWriter, r *http.Request) {
	r, err := h.auth.Identify(w, r)
	if err != nil {
		h.authLimited.Inc()
		h.writeError(w, r, err)
		return
	}
	switch path := r.URL.Path; {
	case uiproxy.FromMaster(r):
		h.writeError(w, r, forbidden(uiproxy.ErrFromMaster.Error()))
	case openPaths[path], strings.HasPrefix(path, uibase.StaticPath), h.auth.MayRead(r),
		strings.HasPrefix(path, openMetrics) && len(h.opts.JWSKey) == 0:
		h.mux.ServeHTTP(w, r)
	case strings.HasPrefix(path, "/v1/"):
		w.Header().Add("WWW-Authenticate", webauth.BasicChallenge)
		h.writeError(w, r, tokenRequired("reading requires "+h.credentialName()))
	default:
		h.errorPage(w, r, "Token required", h.auth.PageRefusal(r))
	}
}

// credentialName names the credential that a caller should present.
func (h *Handler) credentialName() string {
	if h.opts.Tokens == nil {
		return "a valid JWS as the token (spark.ui.filters)"
	}
	return "a token"
}

// checkOperator returns an error unless a caller with this token, which may be nil, is allowed to make changes.
func (h *Handler) checkOperator(r *http.Request, token *webauth.Token) error {
	switch {
	case !h.secured():
		return h.checkLocal(r)
	case !h.auth.Enabled():
		return errNoCredentials
	case token == nil:
		return tokenRequired("this request requires the admin token")
	case !token.Operate:
		return adminapi.Errorf(adminapi.CodeReadOnlyToken,
			"this request requires a token with the role operate, but %s has the role read", token.Name)
	}
	return nil
}

// checkSparkChange is checkOperator for the changes that Spark's UIs offer too, for which a JWS is always enough.
func (h *Handler) checkSparkChange(r *http.Request, token *webauth.Token) error {
	if token != nil && token.JWS {
		return nil
	}
	return h.checkOperator(r, token)
}

// operatorsOnly guards an API route that makes changes or reveals secrets. It accepts bearer tokens only.
func (h *Handler) operatorsOnly(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		c := webauth.CredentialsOf(r)
		if !c.Bearer {
			c.Token = nil
		}
		if fromBrowser(r) {
			h.writeError(w, r, errFromBrowser)
		} else if err := h.checkOperator(r, c.Token); err != nil {
			h.writeError(w, r, err)
		} else {
			serve(w, r)
		}
	}
}

// checkProxied returns an error if a request for a peer's UI could change something there and the caller may not make
// changes. A driver's UI kills jobs and stages on GET too (ui/jobs/JobsTab.scala, StagesTab.scala).
func (h *Handler) checkProxied(r *http.Request) error {
	_, path, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/proxy/"), "/")
	reads := (r.Method == http.MethodGet || r.Method == http.MethodHead) && !strings.Contains(path, "kill")
	switch {
	case reads || !h.secured():
		return nil
	case !h.sameOrigin(r):
		return errOtherSite
	}
	return h.checkSparkChange(r, webauth.CredentialsOf(r).Token)
}

// fromBrowser reports whether a web page caused the request. Browsers send Origin with every POST. The master's own
// pages never call the API, so such a request could only be an attempt to use the rights of the page's visitor.
func fromBrowser(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	return r.Header.Get("Origin") != "" || (site != "" && site != "none")
}

// actor returns the value of Action.Actor for a request.
func actor(r *http.Request) string {
	if token := webauth.CredentialsOf(r).Token; token != nil {
		return token.Name
	}
	if remoteAddr(r).IsLoopback() {
		return "local"
	}
	return uibase.RemoteIP(r)
}
