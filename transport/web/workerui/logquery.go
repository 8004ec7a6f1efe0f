package workerui

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
)

// logQuery holds the parameters of a log request (worker/ui/LogPage.scala).
type logQuery struct {
	// names is the path of the log's directory below the work directory. It is nil if self is set.
	names []string
	// self selects the worker's own log.
	self bool
	// logType is the unvalidated name of the log: stderr, stdout or, with self, out.
	logType string
	// The request is for length bytes at offset, or for the last length bytes if offset is negative.
	offset, length int64
	// download is set if the request is for the whole log.
	download bool
}

// clientError is an error whose text is shown to the client, often in Spark's words.
type clientError string

func (e clientError) Error() string { return string(e) }

// parseLogQuery parses the parameters. Its errors result in status 400, including missing identifiers, for which Spark
// responds with 500. As in Spark, all later errors are reported in place of the log text.
func parseLogQuery(q url.Values) (out logQuery, err error) {
	out = logQuery{logType: q.Get("logType")}
	app := q.Has("appId")
	executor := q.Has("executorId")
	driver := q.Has("driverId")
	self := q.Has("self")
	switch {
	case app && executor && !driver && !self:
		out.names = []string{q.Get("appId"), q.Get("executorId")}
	case driver && !app && !executor && !self:
		out.names = []string{q.Get("driverId")}
	case self && !app && !executor && !driver:
		out.self = true
	default:
		return out, clientError("Request must specify either application or driver identifiers")
	}
	out.offset, out.length, err = uibase.LogRange(q, "byteLength")
	return out, err
}

// describe returns the log without its content.
func (q logQuery) describe() adminapi.Log {
	log := adminapi.Log{Name: strings.Join(q.names, "/"), Stream: q.logType}
	if log.Name == "" {
		log.Name = "worker"
	}
	switch len(q.names) {
	case 1:
		log.DriverID = q.names[0]
	case 2:
		log.AppID = q.names[0]
		log.ExecutorID = q.names[1]
	}
	return log
}

// types returns the valid log types.
func (q logQuery) types() []string {
	if q.self {
		return []string{"stderr", "stdout", "out"}
	}
	return []string{"stderr", "stdout"}
}

// shownDir returns the log's directory for display, with a trailing slash.
func (h *Handler) shownDir(q logQuery) string {
	if q.self {
		return ""
	}
	return printable(h.opts.WorkDir + "/" + strings.Join(q.names, "/") + "/")
}

// printable replaces control characters, so that a client cannot forge lines.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '?'
		}
		return r
	}, s)
}

// openLog returns the files of a log, which the caller must close, and its path for display.
func (h *Handler) openLog(ctx context.Context, q logQuery) (*logFiles, string, error) {
	shown := h.shownDir(q)
	if !slices.Contains(q.types(), q.logType) {
		return nil, shown + printable(q.logType),
			clientError("Error: Log type must be one of " + strings.Join(q.types(), ", "))
	}
	if q.self {
		return h.openOwnLog(q.logType)
	}
	for _, name := range q.names {
		if !validName(name) {
			return nil, shown + q.logType, clientError("Error: invalid log directory " + shown)
		}
	}
	dir, err := openLogDir(h.opts.WorkDir, q.names)
	if errors.Is(err, errOutside) || errors.Is(err, fs.ErrNotExist) {
		return nil, shown + q.logType, clientError("Error: invalid log directory " + shown)
	}
	if err != nil {
		return nil, shown + q.logType, h.publicError(err, shown)
	}
	l, err := h.listLog(ctx, dir, shown, q)
	if err != nil {
		return nil, shown + q.logType, h.publicError(err, shown)
	}
	return l, shown + q.logType, nil
}

// openOwnLog opens the worker's own log. The path comes from the configuration, not from the request.
func (h *Handler) openOwnLog(logType string) (*logFiles, string, error) {
	path := ""
	if h.opts.LogFiles != nil {
		path = h.opts.LogFiles()[logType]
	}
	if path == "" {
		return nil, logType, clientError("Error: the worker's " + logType +
			" is not a file; it goes to a terminal, a pipe or the systemd journal")
	}
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, path, h.publicError(err, path)
	}
	dir, err := os.OpenRoot(filepath.Dir(resolved))
	if err != nil {
		return nil, path, h.publicError(err, path)
	}
	file, info, err := openActive(dir, filepath.Base(resolved))
	if err == nil && file == nil {
		err = errIrregular
	}
	if err != nil {
		closeReadOnly(dir)
		return nil, path, h.publicError(err, path)
	}
	files := []logFile{{name: info.Name(), info: info, size: info.Size()}}
	return &logFiles{dir: dir, live: file, files: files, size: info.Size()}, path, nil
}

// publicError converts err to a message that is safe to show, with Spark's prefix.
func (h *Handler) publicError(err error, shown string) error {
	why := "cannot read the log, see the worker's log"
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		why = "timed out decompressing the log"
	case errors.Is(err, context.Canceled):
		why = "the request was canceled"
	case errors.Is(err, errTooMany):
		why = "the log directory has too many files"
	case isChanging(err), errors.Is(err, errIrregular):
		why = "the log is being rolled, try again"
	default:
		h.throttle.Logger(h.opts.Log, "read").Warn("failed to read log", "log", shown, "error", err)
	}
	return clientError("Error getting logs due to exception: " + why)
}

// readLog reads the requested part of a log, and returns its path for display. The error is a clientError.
func (h *Handler) readLog(r *http.Request, q logQuery) (adminapi.Log, string, error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	log := q.describe()
	for attempt := 1; ; attempt++ {
		l, path, err := h.openLog(ctx, q)
		if err != nil {
			return log, path, err
		}
		start, data, err := h.readPart(ctx, l, q)
		l.close()
		if err == nil {
			log.Start = start
			log.End = start + int64(len(data))
			log.Size = l.size
			log.Text = string(data)
			return log, path, nil
		}
		if attempt == listAttempts || !isChanging(err) {
			return log, path, h.publicError(err, path)
		}
	}
}

func (h *Handler) readPart(ctx context.Context, l *logFiles, q logQuery) (start int64, data []byte, err error) {
	if q.offset >= 0 {
		return h.readFrom(ctx, l, q.offset, q.length)
	}
	if l.live == nil {
		return h.readFrom(ctx, l, l.size-q.length, q.length)
	}
	// Reading the end of a compressed file requires decompressing all of it. If that fails or takes too long, fall back
	// to the active file alone.
	tailCtx, cancel := context.WithTimeout(ctx, h.tailTimeout)
	defer cancel()
	start, data, err = h.readFrom(tailCtx, l, l.size-q.length, q.length)
	if err != nil && !isChanging(err) && ctx.Err() == nil {
		return h.readFrom(ctx, l, l.size-min(q.length, l.files[len(l.files)-1].size), q.length)
	}
	return start, data, err
}

// readFrom reads up to length bytes at offset start, which it clamps and returns.
func (h *Handler) readFrom(ctx context.Context, l *logFiles, start, length int64) (int64, []byte, error) {
	start = min(max(0, start), l.size)
	reader := h.maskedReader(ctx, l)
	defer reader.close()
	reader.pos = start
	data := make([]byte, min(length, l.size-start))
	n, err := io.ReadFull(reader, data)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil // the file has shrunk since it was listed
	}
	return start, data[:n], err
}
