package masterui

import (
	"crypto/subtle"
	"net/http"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/web/webauth"
)

// This file serves the forms of Spark's master UI (MasterPage.scala, MasterWebUI.scala), with Spark's parameters,
// responses and settings. There are two differences: the caller must be authorized (docs/operations/security.md), and
// the response reports what was committed, so an unknown ID or a standby yields an error.

// Values of Options.DecommissionAllow.
const (
	AllowLocal = "LOCAL"
	AllowDeny  = "DENY"
	AllowAll   = "ALLOW"
)

// missingCSRF is the message of Spark 4.3.0.
const missingCSRF = "Missing or invalid CSRF token on a state-changing endpoint."

var errOtherSite = forbidden("requests from other sites are not allowed; a proxy in front must preserve the Host " +
	"header or be set as spark.ui.reverseProxyUrl")

func (h *Handler) formRoutes() {
	form := func(path string, serve func(http.ResponseWriter, *http.Request) error) {
		handler := allow(func(w http.ResponseWriter, r *http.Request) {
			err := serve(w, r)
			if err == nil {
				return
			}
			title := "Nothing was changed"
			if outcomeUnknown(err) {
				title = "The outcome is unknown"
			}
			h.errorPage(w, r, title, err)
		}, http.MethodPost)
		h.handle(path, handler)
		h.handle(path+"/{$}", handler)
	}
	for _, kind := range []string{adminapi.KindApp, adminapi.KindDriver} {
		form("/"+kind+"/kill", func(w http.ResponseWriter, r *http.Request) error {
			return h.serveKillForm(w, r, kind)
		})
	}
	form("/workers/kill", h.serveDecommissionForm)
}

// reportRefusedForm reports a refused request for one of Spark's forms, because scripts seldom check the response.
func (h *Handler) reportRefusedForm(r *http.Request, e adminapi.Error) {
	path := strings.TrimSuffix(r.URL.Path, "/")
	if h.opts.OnRefusal == nil || !slices.Contains([]string{"/app/kill", "/driver/kill", "/workers/kill"}, path) {
		return
	}
	switch e.HTTPStatus {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusMethodNotAllowed:
		h.opts.OnRefusal(remoteAddr(r).String(), path+": "+e.Message)
	}
}

func disabled(setting string) error {
	return &adminapi.Error{
		Code:       adminapi.CodeRefused,
		Message:    "this action is disabled by " + setting + "; set it to true on the masters",
		HTTPStatus: http.StatusMethodNotAllowed,
	}
}

// checkKill authorizes a kill by Spark's form or in the console.
func (h *Handler) checkKill(r *http.Request) error {
	if !h.opts.KillEnabled {
		return disabled("spark.ui.killEnabled")
	}
	return h.checkSparkAction(r)
}

// csrfOf returns the token that the caller's forms must carry.
func (h *Handler) csrfOf(r *http.Request) string {
	if csrf := webauth.CredentialsOf(r).CSRF; csrf != "" {
		return csrf
	}
	return h.csrfToken
}

func equalSecrets(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// parseOwnForm is parseForm for a form that must come from a page of this master.
func (h *Handler) parseOwnForm(r *http.Request) error {
	if err := h.checkSameOrigin(r); err != nil {
		return err
	}
	if err := parseForm(r); err != nil {
		return err
	}
	// A page cannot make a browser send a bearer token, so such a request needs no CSRF token.
	if !webauth.CredentialsOf(r).Bearer && !equalSecrets(r.Form.Get("csrfToken"), h.csrfOf(r)) {
		return forbidden(missingCSRF)
	}
	return nil
}

// parseKillForm authorizes and parses Spark's form. A script on this machine needs no CSRF token if it needs no
// credential, because it could as well use /v1/kill.
func (h *Handler) parseKillForm(r *http.Request) error {
	localScript := !fromBrowser(r) && h.checkLocal(r) == nil
	if localScript && h.opts.KillEnabled && !h.secured() {
		return parseForm(r)
	}
	if err := h.checkKill(r); err != nil {
		return err
	}
	return h.parseOwnForm(r)
}

func (h *Handler) serveKillForm(w http.ResponseWriter, r *http.Request, kind string) error {
	if err := h.parseKillForm(r); err != nil {
		return err
	}
	terminate, err := parseBool(strings.ToLower(r.Form.Get("terminate")))
	if err != nil {
		return badRequest("terminate must be true or false")
	}
	req := adminapi.KillRequest{Kind: kind, ID: r.Form.Get("id")}
	// Like Spark, redirect without doing anything if the form is incomplete.
	if terminate && req.ID != "" {
		if _, err := perform(h, r, "kill", operationTimeout, h.opts.Operations.Kill, req); err != nil {
			return err
		}
	}
	w.Header().Set("Location", h.mount.Location(r, "/"))
	w.WriteHeader(http.StatusFound)
	return nil
}

// serveDecommissionForm decommissions all workers on the given hosts. It responds with an empty 200 if there is at
// least one, and with 404 otherwise. No page has this form, so browsers are rejected.
func (h *Handler) serveDecommissionForm(_ http.ResponseWriter, r *http.Request) error {
	if fromBrowser(r) {
		return errFromBrowser
	}
	if err := h.checkDecommission(r); err != nil {
		return err
	}
	if err := parseForm(r); err != nil {
		return err
	}
	req := adminapi.DecommissionRequest{Hosts: r.Form["host"]}
	if len(req.Hosts) == 0 {
		return adminapi.Errorf(adminapi.CodeNotFound, "no host was given")
	}
	_, err := perform(h, r, "decommission", operationTimeout, h.opts.Operations.Decommission, req)
	return err
}

// checkDecommission applies spark.master.ui.decommission.allow.mode to the address of the connection, never to a header
// (G-66), and then requires a credential if the master is secured.
func (h *Handler) checkDecommission(r *http.Request) error {
	mode := h.opts.DecommissionAllow
	if mode == "" {
		mode = AllowLocal
	}
	refuse := func(cause string) error {
		return forbidden("spark.master.ui.decommission.allow.mode is " + mode + cause +
			"; set it to ALLOW, or use raftctl decommission")
	}
	switch {
	case !h.opts.DecommissionEnabled:
		// A worker with the same setting would ignore the request and keep running, marked as decommissioned (S33).
		return disabled("spark.decommission.enabled")
	case mode == AllowDeny:
		return refuse("")
	case mode == AllowLocal && !hosts.Local(remoteAddr(r)):
		return refuse(", and this request comes from another machine")
	case mode == AllowLocal && forwardedBy(r) != "":
		return refuse(", and this request came through a proxy (" + forwardedBy(r) + ")")
	case h.secured():
		return h.checkSparkChange(r, webauth.CredentialsOf(r).Token)
	}
	return nil
}

// parseForm reads the parameters from both the query and the body, as Spark does.
func parseForm(r *http.Request) error {
	if err := r.ParseForm(); err != nil {
		return badRequest("invalid form: %v", err)
	}
	return nil
}

// checkSameOrigin returns an error unless the request comes from a page of this master, also through a proxy in front,
// or not from a browser at all.
func (h *Handler) checkSameOrigin(r *http.Request) error {
	site := r.Header.Get("Sec-Fetch-Site")
	if site == "same-origin" { // browsers send this header only over HTTPS
		return nil
	}
	// A page of another site cannot make a browser send X-Forwarded-Host.
	forwarded, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",")
	own := []string{r.Host, forwarded, hostOf(h.mount.Base), hostOf(h.mount.RedirectURI)}
	origin := r.Header.Get("Origin")
	isOrigin := func(host string) bool { return host != "" && strings.EqualFold(host, hostOf(origin)) }
	ownOrigin := origin == "" || slices.ContainsFunc(own, isOrigin)
	ownSite := site == "" || site == "none"
	if !ownOrigin || !ownSite {
		return errOtherSite
	}
	return nil
}
