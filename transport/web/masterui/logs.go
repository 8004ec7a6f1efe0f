package masterui

import (
	"context"
	"net/http"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/webauth"
)

// logRead applies the concurrency limit for the routes that read logs.
func (h *Handler) logRead(serve http.HandlerFunc) http.HandlerFunc {
	return h.logReads.Wrap(queueTimeout, serve, h.serveBusy)
}

// readLog returns a part of a log, if the caller may read it. The route must limit its concurrency.
func (h *Handler) readLog(r *http.Request, q adminapi.LogQuery) (log adminapi.Log, err error) {
	if q.Stream == "" {
		q.Stream = "stderr"
	}
	switch {
	case q.Stream != "stderr" && q.Stream != "stdout":
		return log, badRequest("stream must be stderr or stdout, not %q", q.Stream)
	case q.App != "" && q.Driver != "", q.App == "" && q.Executor != "":
		return log, badRequest("name either an application, with an optional executor, or a driver")
	case q.App == "" && q.Driver == "":
		// A master without any protection shows its log to every caller, as Spark does.
		if err := h.checkOperator(r, webauth.CredentialsOf(r).Token); err != nil && h.secured() {
			return log, err
		}
		return h.opts.OwnLog(q.Offset, q.Length), nil
	}
	return h.readWorkerLog(r.Context(), webauth.Authenticated(r), q)
}

// readWorkerLog returns a part of the log of an executor or a driver. The master presents its credentials to the worker
// only if authenticated is set.
func (h *Handler) readWorkerLog(ctx context.Context, authenticated bool, q adminapi.LogQuery) (adminapi.Log, error) {
	log, worker, err := h.opts.Details.FindLog(q)
	log.Stream = q.Stream
	if err != nil {
		return log, err
	}
	ctx, cancel := context.WithTimeout(ctx, adminapi.LogTimeout)
	defer cancel()
	err = h.opts.Peers.ReadLog(ctx, authenticated, worker, &log, q.Offset, q.Length)
	return log, err
}

// logQuery returns the parameters that identify a log.
func logQuery(r *http.Request) adminapi.LogQuery {
	q := r.URL.Query()
	return adminapi.LogQuery{App: q.Get("app"), Executor: q.Get("executor"), Driver: q.Get("driver"),
		Stream: q.Get("stream")}
}

// serveLogs serves /v1/logs.
func (h *Handler) serveLogs(r *http.Request) (any, error) {
	params := r.URL.Query()
	if err := adminapi.CheckParams(params, "app", "executor", "driver", "stream", "offset", "length"); err != nil {
		return nil, err
	}
	offset, length, err := uibase.LogRange(params, "length")
	if err != nil {
		return nil, err
	}
	q := logQuery(r)
	q.Offset = offset
	q.Length = length
	return h.readLog(r, q)
}

// serveSparkLog serves this master's log in the format of Spark's /log/. All log types are the same here.
func (h *Handler) serveSparkLog(w http.ResponseWriter, r *http.Request) {
	offset, length, err := uibase.LogRange(r.URL.Query(), "byteLength")
	if err != nil {
		h.errorPage(w, r, "No log", err)
		return
	}
	log, err := h.readLog(r, adminapi.LogQuery{Offset: offset, Length: length})
	if err != nil {
		h.errorPage(w, r, "No log", err)
		return
	}
	uibase.WriteBody(w, r, http.StatusOK, uibase.PlainText, uibase.SparkLog(log, log.Name))
}
