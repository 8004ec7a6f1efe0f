package masterui

import (
	"context"
	"net/http"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
)

// logPageTimeout plus the time to the next poll is shorter than the five seconds after which a page reports that its
// master does not respond.
const logPageTimeout = 3 * time.Second

// serveLogsPage serves /logs/, and Spark's /logPage/. It does not use console, so that a slow worker cannot occupy the
// slots of the other pages.
func (h *Handler) serveLogsPage(w http.ResponseWriter, r *http.Request) {
	q := logQuery(r)
	if r.URL.Query().Has("download") {
		h.downloadLog(w, r, q)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), logPageTimeout)
	defer cancel()
	v := uibase.ViewLog(r.URL.Query(), func(offset, length int64) (adminapi.Log, error) {
		q.Offset = offset
		q.Length = length
		return h.readLog(r.WithContext(ctx), q)
	})
	// With these two errors the page keeps polling, because they can pass.
	code := adminapi.ErrorCode(v.Err)
	temporary := code == adminapi.CodeRefused || code == adminapi.CodeUnreachable
	if v.Err != nil && !temporary {
		h.errorPage(w, r, "No log", v.Err)
		return
	}
	if v.ExecutorID != "" {
		v.Query.Set("executor", v.ExecutorID)
	}
	name := v.Name
	if name == "" {
		name = q.App + q.Driver // at most one is set
	}
	h.render(w, r, page{Template: "logs", Data: v, Title: "Log of " + name})
}

// downloadLog sends a log up to the size that it has at first.
func (h *Handler) downloadLog(w http.ResponseWriter, r *http.Request, q adminapi.LogQuery) {
	q.Length = adminapi.MaxLogBytes
	log, err := h.readLog(r, q)
	if err != nil {
		h.errorPage(w, r, "No log", err)
		return
	}
	out := uibase.NewLogDownload(w, log)
	size := log.Size
	for err == nil {
		_, err = out.Write([]byte(log.Text))
		if log.End >= size || r.Method == http.MethodHead {
			return
		}
		// An empty part means that the log has shrunk.
		if err != nil || log.Start == log.End {
			break
		}
		q.Executor = log.ExecutorID
		q.Offset = log.End
		log, err = h.readLog(r, q)
	}
	h.opts.Log.Debug("log download aborted", "remote", r.RemoteAddr, "error", err)
	panic(http.ErrAbortHandler) // so that the client does not take the file for complete
}
