package masterui

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/httpserver"
)

const (
	// snapshotTimeout limits a whole transfer, and snapshotIOTimeout each read or write in it.
	snapshotTimeout   = 30 * time.Minute
	snapshotIOTimeout = 30 * time.Second
	// maxSnapshotUpload is a little above the largest snapshot that can be restored, so that the restore itself
	// rejects an oversized one with a clear reason.
	maxSnapshotUpload = 600 << 20
)

// SnapshotHead is sent in the response headers, for progress displays.
type SnapshotHead struct {
	Index uint64
	// EstimatedBytes is the estimated size of the snapshot, or 0 if unknown.
	EstimatedBytes int64
}

// snapshotRoutes restricts downloads to operators too, because a snapshot contains the secrets of applications.
func (h *Handler) snapshotRoutes() {
	if h.opts.Snapshots == nil {
		return
	}
	limiter := uibase.NewConcurrencyLimiter(maxTransfers, maxTransfers)
	save := limiter.Wrap(0, h.serveSnapshot, h.serveBusy)
	h.actions["snapshot"] = action{check: h.checkAction, download: save}
	h.handle("/v1/snapshot", allow(h.operatorsOnly(save), http.MethodGet))
	h.handle("/v1/snapshot/restore",
		allow(h.operatorsOnly(limiter.Wrap(0, h.serveRestore, h.serveBusy)), http.MethodPost))
}

func (h *Handler) serveSnapshot(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), snapshotTimeout)
	defer cancel()
	out := &transfer{h: h, w: w, r: r.WithContext(ctx)}
	index := uint64(0)
	err := h.opts.Snapshots.SaveSnapshot(ctx, out, func(head SnapshotHead) {
		index = head.Index
		w.Header().Set("Content-Type", adminapi.SnapshotContentType)
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Content-Disposition", `attachment; filename="raftmaster.snapshot"`)
		w.Header().Set(adminapi.HeaderSnapshotIndex, strconv.FormatUint(head.Index, 10))
		if head.EstimatedBytes > 0 {
			w.Header().Set(adminapi.HeaderSnapshotBytes, strconv.FormatInt(head.EstimatedBytes, 10))
		}
	})
	h.record(r, Action{Operation: "snapshot save", Err: err,
		Request: fmt.Sprintf("%d bytes at log index %d", out.written, index)})
	switch {
	case err == nil:
		h.opts.Log.Info("snapshot sent", "remote", r.RemoteAddr, "actor", actor(r), "bytes", out.written)
	case out.written > 0:
		// The trailing checksum is missing, so the client detects the truncation.
		h.opts.Log.Warn("snapshot download aborted", "remote", r.RemoteAddr, "bytes", out.written, "error", err)
		panic(http.ErrAbortHandler)
	default:
		h.writeError(w, r, err)
	}
}

func (h *Handler) serveRestore(w http.ResponseWriter, r *http.Request) {
	req, err := parseRestoreRequest(r)
	if err != nil {
		h.writeError(w, r, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), snapshotTimeout)
	defer cancel()
	setWriteTimeout(w, snapshotTimeout+httpserver.WriteTimeout)
	httpserver.AllowBody(r, maxSnapshotUpload)
	body := &transfer{h: h, w: w, r: r.WithContext(ctx)}
	result, err := h.opts.Snapshots.RestoreSnapshot(ctx, req, body)
	if !req.DryRun {
		c := result.Snapshot
		h.record(r, Action{Operation: "snapshot restore", Err: err,
			Request: fmt.Sprintf("forceothercluster=%t cluster=%s index=%d workers=%d applications=%d drivers=%d",
				req.ForceOtherCluster, result.Cluster, result.Index, c.WorkersLive, c.AppsActive, c.DriversActive)})
	}
	if err != nil {
		h.opts.Log.Warn("snapshot restore failed", "remote", r.RemoteAddr, "actor", actor(r), "error", err)
		h.writeError(w, r, err)
		return
	}
	h.writeJSON(w, r, http.StatusOK, result)
}

func parseRestoreRequest(r *http.Request) (req adminapi.RestoreRequest, err error) {
	if r.Header.Get("Content-Type") != adminapi.SnapshotContentType {
		return req, unsupportedMediaType(adminapi.SnapshotContentType)
	}
	for name, field := range map[string]*bool{"dry_run": &req.DryRun, "force_other_cluster": &req.ForceOtherCluster} {
		value := r.URL.Query().Get(name)
		*field, err = parseBool(value)
		if err != nil {
			return req, badRequest("%s must be true or false, not %q", name, value)
		}
	}
	return req, nil
}

// transfer reads a request body or writes a response for a long time. Before each call it renews the connection's
// deadline and checks that the caller's token has not been revoked.
type transfer struct {
	h       *Handler
	w       http.ResponseWriter
	r       *http.Request
	written int64
}

func (t *transfer) check() error {
	if token, _ := t.h.auth.Current(t.r); !token.Operate && t.h.secured() {
		return forbidden("the token was revoked or expired during the transfer")
	}
	return t.r.Context().Err()
}

func (t *transfer) Write(b []byte) (int, error) {
	if err := t.check(); err != nil {
		return 0, err
	}
	setWriteTimeout(t.w, snapshotIOTimeout)
	n, err := t.w.Write(b)
	t.written += int64(n)
	return n, err
}

func (t *transfer) Read(b []byte) (int, error) {
	if err := t.check(); err != nil {
		return 0, err
	}
	_ = http.NewResponseController(t.w).SetReadDeadline(time.Now().Add(snapshotIOTimeout)) // see setWriteTimeout
	return t.r.Body.Read(b)
}
