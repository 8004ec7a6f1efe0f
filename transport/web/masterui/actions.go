package masterui

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/forward"
	"raftmaster/transport/web/webauth"
)

// This file authorizes and performs the actions of the console. A standby passes them to the leader (ADR 0047).

const (
	// maxActionWorkers limits the workers of one action, each of which takes a commit.
	maxActionWorkers = 100
	// actionTimeout limits a whole action.
	actionTimeout = membershipTimeout
	// maxActionBytes limits a forwarded actionRequest or actionResult.
	maxActionBytes = 8 << 20
)

// actionMethod has the leader run an action.
var actionMethod = forward.Method[actionRequest, actionResult]{
	Name: "action", Timeout: actionTimeout, MaxBytes: maxActionBytes,
}

// action is an entry of Handler.actions.
type action struct {
	// check returns an error if the settings or the caller's rights do not allow the action.
	check func(*http.Request) error
	// Either run makes a change on the leader, or download sends a file from this master.
	run      func(*http.Request, actionRequest, *actionResult) error
	download http.HandlerFunc
}

// actionRequest is one use of an action.
type actionRequest struct {
	Name   string
	Params url.Values
	DryRun bool
	// Caller is nil without a credential.
	Caller *webauth.Token
}

// actionResult holds the responses of the operations behind an action. If one has failed, it holds the earlier ones.
type actionResult struct {
	Kill     *adminapi.KillResult
	Transfer *adminapi.TransferResult
	Sharing  *adminapi.SharingChange
	Changes  []adminapi.WorkerChange
	Err      *adminapi.Error
}

// Workers returns the workers of all Changes.
func (r actionResult) Workers() (all []adminapi.Worker) {
	for _, c := range r.Changes {
		all = append(all, c.Workers...)
	}
	return all
}

// actionRoutes registers the changes, and the routes of all actions. The downloads are added with their routes in /v1.
func (h *Handler) actionRoutes() {
	h.handle("/action/{name}", allow(h.serveAction, http.MethodGet, http.MethodHead, http.MethodPost))
	if h.opts.Tokens != nil {
		h.handle(signInPath+"{$}", allow(h.serveSignIn, http.MethodGet, http.MethodHead, http.MethodPost))
		h.handle(signOutPath+"{$}", allow(h.serveSignOut, http.MethodPost))
	}
	if ops := h.opts.Operations; ops != nil {
		h.actions["kill"] = action{check: h.checkKill, run: h.kill}
		h.actions["decommission"] = action{check: h.checkDecommissionAction, run: eachWorker(h.decommission)}
		h.actions["drain"] = action{check: h.checkAction, run: eachWorker(h.drain)}
		h.actions["undrain"] = h.actions["drain"]
		h.actions["sharing-on"] = action{check: h.checkAction, run: h.setSharing}
		h.actions["sharing-off"] = h.actions["sharing-on"]
	}
	if h.opts.Leadership != nil {
		h.actions["transfer-leadership"] = action{check: h.checkAction, run: h.transferLeadership}
	}
}

func (h *Handler) checkDecommissionAction(r *http.Request) error {
	if err := h.checkDecommission(r); err != nil {
		return err
	}
	return h.checkSparkAction(r)
}

func (h *Handler) kill(r *http.Request, a actionRequest, out *actionResult) error {
	req := adminapi.KillRequest{Kind: a.Params.Get("kind"), ID: a.Params.Get("id"), DryRun: a.DryRun}
	result, err := perform(h, r, a.Name, operationTimeout, h.opts.Operations.Kill, req)
	out.Kill = &result
	return err
}

func (h *Handler) transferLeadership(r *http.Request, a actionRequest, out *actionResult) error {
	req := adminapi.TransferRequest{To: a.Params.Get("to"), DryRun: a.DryRun}
	result, err := perform(h, r, a.Name, membershipTimeout, h.opts.Leadership.TransferLeadership, req)
	out.Transfer = &result
	return err
}

func (h *Handler) setSharing(r *http.Request, a actionRequest, out *actionResult) error {
	grace := strings.TrimSpace(a.Params.Get("grace"))
	overcommit, err := adminapi.ParseOvercommit(strings.TrimSpace(a.Params.Get("overcommit")))
	if err != nil {
		return err
	}
	req := adminapi.SharingRequest{On: a.Name == "sharing-on", Grace: grace, Overcommit: overcommit, DryRun: a.DryRun}
	result, err := perform(h, r, a.Name, operationTimeout, h.opts.Operations.SetSharing, req)
	out.Sharing = &result
	return err
}

func (h *Handler) drain(r *http.Request, a actionRequest, worker string) (adminapi.WorkerChange, error) {
	req := adminapi.DrainRequest{Worker: worker, On: a.Name == "drain", DryRun: a.DryRun}
	return perform(h, r, "drain", operationTimeout, h.opts.Operations.Drain, req)
}

func (h *Handler) decommission(r *http.Request, a actionRequest, worker string) (adminapi.WorkerChange, error) {
	req := adminapi.DecommissionRequest{Worker: worker, DryRun: a.DryRun}
	return perform(h, r, a.Name, operationTimeout, h.opts.Operations.Decommission, req)
}

// eachWorker returns an action.run that changes the selected workers one by one, up to the first error.
func eachWorker(change func(*http.Request, actionRequest, string) (adminapi.WorkerChange, error),
) func(*http.Request, actionRequest, *actionResult) error {
	return func(r *http.Request, a actionRequest, out *actionResult) error {
		workers := a.Params["worker"]
		if len(workers) == 0 || len(workers) > maxActionWorkers {
			return badRequest("select between 1 and %d workers", maxActionWorkers)
		}
		for _, id := range workers {
			// A drain covers all workers of a host.
			if slices.ContainsFunc(out.Workers(), func(w adminapi.Worker) bool { return w.ID == id }) {
				continue
			}
			result, err := change(r, a, id)
			if err != nil {
				return err
			}
			out.Changes = append(out.Changes, result)
		}
		return nil
	}
}

// refusal returns the reason why the caller may not use an action, or nil.
func (h *Handler) refusal(r *http.Request, name string) error {
	if a, ok := h.actions[name]; ok {
		return a.check(r)
	}
	return adminapi.Errorf(adminapi.CodeNotFound, "this master has no action %q", name)
}

// runAction authorizes an action and runs it on this master.
func (h *Handler) runAction(r *http.Request, req actionRequest) (out actionResult) {
	ctx, cancel := context.WithTimeout(r.Context(), actionTimeout)
	defer cancel()
	err := h.refusal(r, req.Name)
	if run := h.actions[req.Name].run; err == nil && run != nil {
		err = run(r.WithContext(ctx), req, &out)
	}
	if err != nil {
		out.Err = new(toAPIError(err))
	}
	return out
}

// runOnLeader is like runAction, but passes the action to the leader if that is another master. The caller then needs
// the permission of both masters.
func (h *Handler) runOnLeader(r *http.Request, req actionRequest) actionResult {
	mayForward := h.opts.DialLeader != nil && h.actions[req.Name].run != nil && h.refusal(r, req.Name) == nil
	if !mayForward {
		return h.runAction(r, req)
	}
	out, err := actionMethod.Call(r.Context(), h.opts.DialLeader, r.RemoteAddr, req)
	if errors.Is(err, forward.ErrNotLeader) {
		return h.runAction(r, req)
	}
	if err != nil {
		out.Err = &adminapi.Error{Code: adminapi.CodeTimeout, Message: "the leader did not respond: " + err.Error()}
	}
	return out
}

// Forwarded returns the handler for the actions that standbys forward to this master. The standby has authenticated the
// client, but the tokens and settings of this master decide about its rights.
func (h *Handler) Forwarded() forward.Handler { return actionMethod.Handler(h.runForwarded) }

func (h *Handler) runForwarded(ctx context.Context, from forward.Origin, req actionRequest) (actionResult, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://localhost/", nil)
	if err != nil {
		return actionResult{}, err
	}
	r.RemoteAddr = from.Client.String()
	// A client on the standby's machine is local only if that is this machine too.
	if remoteAddr(r).IsLoopback() {
		r.RemoteAddr = from.Standby.String()
	}
	r = webauth.WithCredentials(r, webauth.Credentials{Token: h.auth.Adopt(req.Caller)})
	return h.runAction(r, req), nil
}
