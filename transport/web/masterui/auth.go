package masterui

import (
	"errors"
	"net/http"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/uiproxy"
	"raftmaster/transport/web/webauth"
)

// openPaths never require a credential, because probes and metrics collectors use them, or browsers to get one. They
// reveal the leader and totals, but no names. The paths under openMetrics are Spark's equivalent, which JWSFilter
// covers as it does in Spark. Spark's application metrics contain names and are not open.
var openPaths = map[string]bool{
	"/healthz": true, "/readyz": true, "/leader": true, "/metrics": true, signInPath: true, signOutPath: true,
}

const openMetrics = "/metrics/master/"

const tokenAdvice = "start the masters with --token-file (restarting one that keeps no state kills its jobs)"

var (
	errFromBrowser   = forbidden("requests from web pages are not allowed")
	errNoCredentials = forbidden("with spark.authenticate this request requires a credential, but none is " +
		"configured; " + tokenAdvice + ", or set spark.ui.filters=org.apache.spark.ui.JWSFilter")
)

func forbidden(reason string) error { return adminapi.Errorf(adminapi.CodeUnauthorized, "%s", reason) }

func tokenRequired(reason string) error {
	return &adminapi.Error{Code: adminapi.CodeUnauthorized, Message: reason, HTTPStatus: http.StatusUnauthorized}
}

// secured reports whether changes require a credential, even from this machine.
func (h *Handler) secured() bool { return h.auth.Enabled() || h.opts.Authenticate }

// authenticate identifies the caller, checks that it may read, and routes the request.
func (h *Handler) authenticate(w http.ResponseWriter, r *http.Request) {
	r = h.auth.Identify(w, r)
	switch {
	case uiproxy.FromMaster(r):
		h.writeError(w, r, forbidden(uiproxy.ErrFromMaster.Error()))
	case h.escapesProxy(r):
		h.writeError(w, r, forbidden("pages below /proxy/ cannot use the sign-in; reload the page"))
	case h.isOpen(r.URL.Path) || h.auth.MayRead(r):
		h.mux.ServeHTTP(w, r)
	case strings.HasPrefix(r.URL.Path, "/v1/"):
		h.offerBasic(w, r)
		h.writeError(w, r, tokenRequired("reading requires "+h.credentialName()))
	default:
		h.errorPage(w, r, "Token required", h.auth.PageRefusal(r))
	}
}

// isOpen reports whether a path can be read without a credential.
func (h *Handler) isOpen(path string) bool {
	if strings.HasPrefix(path, openMetrics) {
		return len(h.opts.JWSKey) == 0
	}
	return openPaths[path] || strings.HasPrefix(path, uibase.StaticPath)
}

func isProxied(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/proxy/") }

// escapesProxy reports whether a page below /proxy/ may have sent the request to use the sign-in cookie. Its content
// security policy forbids that, but is evaded by dot segments that a server decodes. The console's own script is
// recognized by its CSRF token.
func (h *Handler) escapesProxy(r *http.Request) bool {
	if isProxied(r) {
		return strings.Contains(r.URL.Path, "/..")
	}
	csrf := webauth.CredentialsOf(r).CSRF
	if !h.opts.ReverseProxy || csrf == "" || strings.HasPrefix(r.URL.Path, uibase.StaticPath) {
		return false
	}
	mode := r.Header.Get("Sec-Fetch-Mode")
	navigates := mode == "" || mode == "navigate"
	return !navigates && !equalSecrets(r.Header.Get("X-CSRF-Token"), csrf)
}

// offerBasic adds the challenge for a password, and reports whether it did. Browsers sign in instead, except for a
// change in a peer's UI, which a sign-in cookie cannot make.
func (h *Handler) offerBasic(w http.ResponseWriter, r *http.Request) bool {
	browser := strings.HasPrefix(r.UserAgent(), "Mozilla/")
	offer := !browser || isProxied(r) && h.auth.MayRead(r) && uiproxy.AccessOf(r) == uiproxy.MayChange
	if offer {
		w.Header().Add("WWW-Authenticate", webauth.BasicChallenge)
	}
	return offer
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

// checkSparkChange authorizes a change that Spark's UIs offer too, such as a kill. Spark allows those to anyone who has
// passed JWSFilter, so a JWS is enough even without the role operate. Any other caller must pass checkOperator.
func (h *Handler) checkSparkChange(r *http.Request, token *webauth.Token) error {
	if token != nil && token.JWS {
		return nil
	}
	return h.checkOperator(r, token)
}

// checkAction authorizes an action of the console that Spark's UI does not have.
func (h *Handler) checkAction(r *http.Request) error {
	if err := h.checkSharedOrigin(); err != nil {
		return err
	}
	return h.checkOperator(r, webauth.CredentialsOf(r).Token)
}

// checkSparkAction is checkAction for the changes that Spark's UI offers too.
func (h *Handler) checkSparkAction(r *http.Request) error {
	if err := h.checkSharedOrigin(); err != nil {
		return err
	}
	return h.checkSparkChange(r, webauth.CredentialsOf(r).Token)
}

// checkSharedOrigin refuses changes from browsers if they would need no credential and pages below /proxy/ could make
// them too: those share this master's origin, so their scripts have the rights of their visitor.
func (h *Handler) checkSharedOrigin() error {
	if h.opts.ReverseProxy && !h.secured() {
		return forbidden("with spark.ui.reverseProxy, changes in a browser require an admin token; " +
			tokenAdvice + ", or use raftctl on the leader's machine")
	}
	return nil
}

// operatorsOnly restricts an API route that makes changes or reveals secrets. It accepts bearer tokens only.
func (h *Handler) operatorsOnly(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		c := webauth.CredentialsOf(r)
		if !c.Bearer {
			c.Token = nil
		}
		if fromBrowser(r) {
			h.writeError(w, r, errFromBrowser)
			return
		}
		if err := h.checkOperator(r, c.Token); err != nil {
			h.writeError(w, r, err)
			return
		}
		serve(w, r)
	}
}

// checkProxied returns an error if a request for a peer's UI could change something there or reveal a job's secrets,
// and the caller may not make changes.
func (h *Handler) checkProxied(r *http.Request) error {
	c := webauth.CredentialsOf(r)
	access := uiproxy.AccessOf(r)
	switch {
	case access == uiproxy.ReadsStatus || !h.secured():
		return nil
	case access == uiproxy.ReadsConfiguration:
		return h.checkConfiguration(r, c.Token)
	case h.checkSameOrigin(r) != nil:
		return errOtherSite
	case c.CSRF != "" && c.Token.Operate:
		// Any proxied page could have sent the browser here.
		return tokenRequired("a sign-in cannot make changes in a proxied UI; enter the token as the password")
	}
	return h.checkSparkChange(r, c.Token)
}

// checkConfiguration authorizes the reading of a proxied page with configuration, and adds the reason to a refusal.
func (h *Handler) checkConfiguration(r *http.Request, token *webauth.Token) error {
	err := h.checkSparkChange(r, token)
	refusal, ok := errors.AsType[*adminapi.Error](err)
	if !ok {
		return err
	}
	explained := *refusal
	explained.Message = "the page can show secrets in a job's configuration or command line; " + refusal.Message
	return &explained
}

// fromBrowser reports whether a web page caused the request. Browsers send Origin with every POST. The master's own
// pages make no changes through the API, so such a request could only be an attempt to use a visitor's rights.
func fromBrowser(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	return r.Header.Get("Origin") != "" || (site != "" && site != "none")
}

// actor returns the value of Action.Actor for a request.
func actor(r *http.Request) string {
	if name := callerName(r); name != "" {
		return name
	}
	return uibase.RemoteIP(r)
}

// callerName returns the name of the caller's token, "local" for a caller on this machine without one, or else "".
func callerName(r *http.Request) string {
	if token := webauth.CredentialsOf(r).Token; token != nil {
		return token.Name
	}
	if hosts.Local(remoteAddr(r)) && !fromSidecar(r) {
		return "local"
	}
	return ""
}
