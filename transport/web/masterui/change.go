package masterui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"strings"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/httpserver"
)

const (
	// operationTimeout limits a change, including its commit. Changes of leadership and membership get longer.
	operationTimeout  = 15 * time.Second
	membershipTimeout = 30 * time.Second
	// drillLockPath is requested every few seconds while a drill runs, so it is treated like a dry run.
	drillLockPath = "/v1/drill/lock"
)

// changeRoutes registers the POST routes under /v1 that take a JSON body.
func (h *Handler) changeRoutes() {
	if l := h.opts.Leadership; l != nil {
		h.handle("/v1/transfer-leadership", change(h, membershipTimeout, l.TransferLeadership))
		h.handle("/v1/peers/add", change(h, membershipTimeout, l.AddPeer))
		h.handle("/v1/peers/remove", change(h, membershipTimeout, l.RemovePeer))
		h.handle("/v1/peers/promote", change(h, membershipTimeout, l.PromotePeer))
		h.handle("/v1/upgrade/finalize", change(h, membershipTimeout, l.FinalizeUpgrade))
	}
	if ops := h.opts.Operations; ops != nil {
		h.handle("/v1/kill", change(h, operationTimeout, ops.Kill))
		h.handle("/v1/decommission", change(h, operationTimeout, ops.Decommission))
		h.handle("/v1/drain", change(h, operationTimeout, ops.Drain))
		h.handle("/v1/clear", change(h, operationTimeout, ops.ClearCompleted))
		h.handle("/v1/clear-incompatible", change(h, operationTimeout, ops.ClearExclusions))
		h.handle("/v1/sharing/set", change(h, operationTimeout, ops.SetSharing))
	}
	if handOver := h.opts.HandOver; handOver != nil {
		h.handle("/v1/hand-over", change(h, operationTimeout, handOver))
	}
	if drills := h.opts.Drills; drills != nil {
		h.handle(drillLockPath, change(h, operationTimeout, drills.Lock))
		h.handle("/v1/drill/release", change(h, operationTimeout, drills.Release))
		for _, kind := range []string{
			adminapi.DrillExit, adminapi.DrillRestart, adminapi.DrillPause, adminapi.DrillPartition,
			adminapi.DrillSlowDisk, adminapi.DrillFullDisk, adminapi.DrillEnd,
		} {
			inject := func(ctx context.Context, req adminapi.DrillFaultRequest) (adminapi.DrillStatus, error) {
				req.Kind = kind
				return drills.Inject(ctx, req)
			}
			h.handle("/v1/drill/"+kind, change(h, operationTimeout, inject))
		}
	}
	if levels := h.opts.LogLevels; levels != nil {
		get := h.value(func() any { return levels.LogLevel() })
		set := change(h, operationTimeout, levels.SetLogLevel)
		h.handle("/v1/log-level", allow(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				set(w, r)
			} else {
				get(w, r)
			}
		}, http.MethodGet, http.MethodHead, http.MethodPost))
	}
}

// change returns the handler of a POST route: it authorizes the caller, decodes the request and calls do.
func change[Req, Resp any](
	h *Handler, timeout time.Duration, do func(context.Context, Req) (Resp, error),
) http.HandlerFunc {
	return allow(h.operatorsOnly(func(w http.ResponseWriter, r *http.Request) {
		h.api(func(r *http.Request) (any, error) {
			var req Req
			if err := decodeRequest(r, &req); err != nil {
				return nil, err
			}
			timeout := timeout
			if add, ok := any(req).(adminapi.AddPeerRequest); ok {
				timeout += add.Wait()
			}
			setWriteTimeout(w, timeout+httpserver.WriteTimeout)
			return perform(h, r, strings.TrimPrefix(r.URL.Path, "/v1/"), timeout, do, req)
		})(w, r)
	}), http.MethodPost)
}

// decodeRequest reads a JSON body strictly, because a misspelled or ignored dry_run must not cause a real change.
func decodeRequest(r *http.Request, req any) error {
	// An HTML form cannot send this type, which is a second defense against cross-site requests.
	mediaType, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || mediaType != "application/json" {
		return unsupportedMediaType("application/json")
	}
	dec := json.NewDecoder(r.Body)
	dec.DisallowUnknownFields()
	if err := dec.Decode(req); err != nil && !errors.Is(err, io.EOF) {
		return badRequest("invalid request body for %s: %v", r.URL.Path, err)
	}
	if dec.More() {
		return badRequest("invalid request body for %s: data after the first value", r.URL.Path)
	}
	return nil
}

// perform makes a change for an authorized caller, and logs and records it.
func perform[Req, Resp any](
	h *Handler, r *http.Request, operation string, timeout time.Duration,
	do func(context.Context, Req) (Resp, error), req Req,
) (Resp, error) {
	caller := actor(r) + " (" + r.RemoteAddr + ")"
	ctx, cancel := context.WithTimeout(context.WithValue(r.Context(), callerKey{}, caller), timeout)
	defer cancel()
	request, dryRun := describe(req)
	if drain, ok := any(req).(adminapi.DrainRequest); ok && !drain.On {
		operation = "undrain"
	}
	if sharing, ok := any(req).(adminapi.SharingRequest); ok {
		operation = "sharing off"
		if sharing.On {
			operation = "sharing on"
		}
	}
	log := h.opts.Log.With("operation", operation, "request", request, "caller", caller)
	routine := dryRun || r.URL.Path == drillLockPath
	logf := log.Info
	if routine {
		logf = log.Debug
	}
	logf("change requested")
	if remove, ok := any(req).(adminapi.RemovePeerRequest); ok && remove.Force && !dryRun {
		// A leader that has removed itself cannot record anything.
		h.record(r, Action{Operation: operation + " requested", Subject: remove.Peer, Request: request})
	}
	resp, err := do(ctx, req)
	if err != nil {
		logf("change failed", "error", err)
	}
	a := Action{Operation: operation, Request: request, Err: err}
	if a, changed := a.withResult(resp); changed && !routine {
		h.record(r, a)
	}
	return resp, err
}

type callerKey struct{}

// CallerOf returns the actor and remote address of the request behind a change, such as "ops (10.0.0.7:53122)".
func CallerOf(ctx context.Context) string {
	s, _ := ctx.Value(callerKey{}).(string)
	return s
}

// Action is a change that an operator attempted over HTTP. Dry runs and repetitions are not reported.
type Action struct {
	// Actor, Remote and Subject are as in adminapi.Event.
	Actor, Remote, Subject string
	// Anonymous marks a caller on another machine that presented no credential. Actor is then its IP address.
	Anonymous bool
	// Operation is the route without /v1/, such as "peers/remove", or "undrain", "sharing on" or "sharing off".
	Operation string
	// Request holds further details, such as the parameters as name=value.
	Request string
	// Err is nil if the change was made.
	Err error
	// Local marks a request that certainly changed nothing, or belongs to a drill. It need not be replicated.
	Local bool
}

// withResult names the objects that a successful action has affected, however the request referred to them. It
// returns false if they were in the requested state already.
func (a Action) withResult(result any) (_ Action, changed bool) {
	changed = true
	if a.Err != nil {
		return a, changed
	}
	switch r := result.(type) {
	case adminapi.KillResult:
		a.Subject = r.ID
		a.Request = r.Name
		changed = !r.Already
	case adminapi.WorkerChange:
		changed = r.Changed > 0
		ids := make([]string, len(r.Workers))
		for i, w := range r.Workers {
			ids[i] = w.ID
		}
		a.Subject = r.Host
		a.Request = strings.Join(ids, ", ")
		if r.Host == "" && len(ids) == 1 {
			a.Subject = ids[0]
			a.Request = ""
		}
	case adminapi.ClearExclusionsResult:
		a.Subject = r.WorkerID
	case adminapi.SharingChange:
		changed = r.Changed
		a.Request = fmt.Sprintf("grace period: %s, overcommit factor: %d", r.Grace(), r.Overcommit)
	case adminapi.TransferResult:
		a.Subject = r.To.Address
		a.Request = "the leader was " + r.From.Address
	case adminapi.PeerChange:
		a.Subject = r.Address
		a.Request = ""
	case adminapi.FinalizeResult:
		changed = r.To > r.From
		a.Request = fmt.Sprintf("protocol version %d to %d", r.From, r.To)
	case adminapi.DrillStatus:
		a.Local = true
	}
	return a, changed
}

func (h *Handler) record(r *http.Request, a Action) {
	a.Actor = actor(r)
	a.Anonymous = callerName(r) == ""
	a.Remote = r.RemoteAddr
	if a.Err != nil && !outcomeUnknown(a.Err) {
		a.Local = true
	}
	if h.opts.OnAction != nil {
		h.opts.OnAction(a)
	}
}

// outcomeUnknown reports whether a change that failed with err may have taken effect.
func outcomeUnknown(err error) bool {
	code := toAPIError(err).Code
	return code == adminapi.CodeTimeout || code == adminapi.CodeInternal
}

// describe formats the non-zero fields of a request struct, and reports whether its DryRun field is set.
func describe(request any) (text string, dryRun bool) {
	var parts []string
	for field, value := range reflect.ValueOf(request).Fields() {
		if !value.IsZero() {
			parts = append(parts, fmt.Sprintf("%s=%v", strings.ToLower(field.Name), value))
			dryRun = dryRun || field.Name == "DryRun"
		}
	}
	return strings.Join(parts, " "), dryRun
}
