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
	// maxBodyBytes limits the body of a POST. Legitimate ones have a few dozen bytes.
	maxBodyBytes = 16 << 10
	// operationTimeout limits a change, including its commit. Changes of leadership and membership get longer.
	operationTimeout  = 15 * time.Second
	membershipTimeout = 30 * time.Second
	// claimPath is requested every few seconds while a drill runs, so it is not logged or recorded as an action.
	claimPath = "/v1/drill/claim"
)

// changeRoutes registers the POST routes under /v1 that take a JSON body.
func (h *Handler) changeRoutes() {
	if l := h.opts.Leadership; l != nil {
		h.handle("/v1/transfer-leadership", change(h, membershipTimeout, l.TransferLeadership))
		h.handle("/v1/peers/add", change(h, membershipTimeout, l.AddPeer))
		h.handle("/v1/peers/remove", change(h, membershipTimeout, l.RemovePeer))
		h.handle("/v1/peers/promote", change(h, membershipTimeout, l.PromotePeer))
	}
	if ops := h.opts.Operations; ops != nil {
		h.handle("/v1/kill", change(h, operationTimeout, ops.Kill))
		h.handle("/v1/decommission", change(h, operationTimeout, ops.Decommission))
		h.handle("/v1/drain", change(h, operationTimeout, ops.Drain))
		h.handle("/v1/clear", change(h, operationTimeout, ops.ClearCompleted))
		h.handle("/v1/clear-incompatible", change(h, operationTimeout, ops.ClearExclusions))
	}
	if handOver := h.opts.HandOver; handOver != nil {
		h.handle("/v1/hand-over", change(h, operationTimeout, handOver))
	}
	if drills := h.opts.Drills; drills != nil {
		h.handle(claimPath, change(h, operationTimeout, drills.Claim))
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
		get, set := h.value(func() any { return levels.LogLevel() }), change(h, operationTimeout, levels.SetLogLevel)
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
			if err := decodeRequest(w, r, &req); err != nil {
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
func decodeRequest(w http.ResponseWriter, r *http.Request, req any) error {
	// An HTML form cannot send this type, which is a second defense against cross-site requests.
	mediaType, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || mediaType != "application/json" {
		return unsupportedMediaType("application/json")
	}
	dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodyBytes))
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
	log := h.opts.Log.With("operation", operation, "request", request, "caller", caller)
	routine := r.URL.Path == claimPath
	if !routine {
		log.Info("change requested")
	}
	resp, err := do(ctx, req)
	if err != nil {
		log.Info("change failed", "error", err)
	}
	if !routine && !dryRun {
		h.record(r, operation, request, err)
	}
	return resp, err
}

type callerKey struct{}

// CallerOf returns the actor and remote address of the request behind a change, such as "ops (10.0.0.7:53122)".
func CallerOf(ctx context.Context) string {
	s, _ := ctx.Value(callerKey{}).(string)
	return s
}

// Action is a change that an operator attempted over HTTP. Dry runs are not reported.
type Action struct {
	// Actor is the name of the token, "local" for a caller on this machine without one, or else the caller's IP.
	Actor string
	// Operation is the route without /v1/, such as "peers/remove".
	Operation string
	// Request lists the parameters as name=value.
	Request string
	// Err is nil if the change was made.
	Err error
}

func (h *Handler) record(r *http.Request, operation, request string, err error) {
	if h.opts.OnAction != nil {
		h.opts.OnAction(Action{Actor: actor(r), Operation: operation, Request: request, Err: err})
	}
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
