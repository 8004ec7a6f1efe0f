package masterui

import (
	"net/http"

	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/webauth"
)

// actionPage is the preview or the result of an action.
type actionPage struct {
	actionRequest
	actionResult
	// Apps counts the applications that have executors on the workers of a preview.
	Apps int
}

// serveAction responds to GET with a dry run, and performs the action for POST.
func (h *Handler) serveAction(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	dryRun := r.Method != http.MethodPost
	parse := h.parseOwnForm
	if dryRun {
		parse = parseForm
	}
	err := h.refusal(r, name)
	if err == nil {
		err = parse(r)
	}
	if err != nil {
		h.errorPage(w, r, "Action not available", err)
		return
	}
	r.Form.Del("csrfToken")
	p := actionPage{actionRequest: actionRequest{name, r.Form, dryRun, webauth.CredentialsOf(r).Token}}
	if download := h.actions[name].download; download == nil {
		setWriteTimeout(w, actionTimeout+httpserver.WriteTimeout)
		p.actionResult = h.runOnLeader(r, p.actionRequest)
	} else if !dryRun {
		download(w, r)
		return
	}
	if dryRun && p.Changes != nil {
		p.Apps = h.countApps(p.actionResult)
	}
	out := page{Template: "action", Data: p, Title: "Action", Static: true}
	if p.Err != nil {
		out.Code = h.failure(r, p.Err).HTTPStatus
	}
	h.render(w, r, out)
}

func (h *Handler) countApps(result actionResult) int {
	workers := map[string]bool{}
	apps := map[string]bool{}
	for _, w := range result.Workers() {
		workers[w.ID] = true
	}
	for _, e := range h.opts.State.Executors("") {
		if workers[e.WorkerID] {
			apps[e.AppID] = true
		}
	}
	return len(apps)
}

// Refusal returns the reason why the caller may not use an action, or "". A table asks once per row, so it is cached.
func (f *frame) Refusal(name string) string {
	reason, ok := f.refusals[name]
	if !ok {
		if err := f.h.refusal(f.Request, name); err != nil {
			reason = err.Error()
		}
		f.refusals[name] = reason
	}
	return reason
}
