package uiproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"raftmaster/transport/adminapi"
)

// ReadLog reads up to length bytes of the log that log identifies from a worker's /log/ route (worker/ui/LogPage.scala)
// and fills in the range and the masked text. A negative offset selects the end. The master presents its credentials
// only if authenticated is set (see webauth.Authenticated). The error is an *adminapi.Error.
func (c *Client) ReadLog(ctx context.Context, authenticated bool, worker Peer, log *adminapi.Log,
	offset, length int64,
) error {
	if err := c.readLog(ctx, authenticated, worker, log, offset, length); err != nil {
		return logError(err, authenticated, worker, log)
	}
	return nil
}

// ReadLogAsMaster is like ReadLog for the master's own use. It presents the credentials, and returns a plain error.
func (c *Client) ReadLogAsMaster(ctx context.Context, worker Peer, log *adminapi.Log, offset, length int64) error {
	return c.readLog(ctx, true, worker, log, offset, length)
}

func (c *Client) readLog(ctx context.Context, withCredentials bool, worker Peer, log *adminapi.Log,
	offset, length int64,
) error {
	q := url.Values{"logType": {log.Stream}}
	if log.DriverID != "" {
		q.Set("driverId", log.DriverID)
	} else {
		q.Set("appId", log.AppID)
		q.Set("executorId", log.ExecutorID)
	}
	source := logSource{client: c, peer: worker, withCredentials: withCredentials, mask: c.mask(), query: q}
	body, err := source.read(ctx, offset, length)
	if err != nil {
		return err
	}
	if err := parseLog(body, log); err != nil {
		return err
	}
	log.Text, err = source.maskPart(ctx, *log)
	return err
}

// logError returns the API error for a failed ReadLog, with the next step.
func logError(err error, authenticated bool, worker Peer, log *adminapi.Log) error {
	e := &adminapi.Error{Code: adminapi.CodeUnreachable}
	next := "check that this master can reach the worker's web UI at " + worker.URL
	switch {
	case errors.Is(err, ErrForbiddenPeer):
		next = "the log is also in the worker's work directory"
	case errors.Is(err, errNoLog) && log.Ended:
		e.Code = adminapi.CodeNotFound
		next = "to keep logs longer, raise spark.worker.cleanup.appDataTtl"
	case errors.Is(err, errNoLog):
		e.Code = adminapi.CodeRefused
		next = "the process may not have started yet; retry shortly"
	case errors.Is(err, errDenied) && !authenticated:
		e.Code = adminapi.CodeUnauthorized
		e.HTTPStatus = http.StatusUnauthorized
		next = "present a token of the masters (--token-file), or read the log at " + worker.URL
	case errors.Is(err, errDenied):
		next = "check that the clocks, spark.authenticate, spark.ui.filters and the CAs of master and worker agree"
	}
	e.Message = fmt.Sprintf("read the log of %s on %s: %v; %s", log.Name, log.WorkerID, err, next)
	return e
}

var (
	errDenied  = errors.New("the worker denied access")
	errNoLog   = errors.New("the worker has cleaned it up or never created it")
	errNotALog = errors.New("the response is not a log")
)

// IsTLSAlert reports whether a request failed because the peer rejected the TLS handshake, for example for a missing
// client certificate.
func IsTLSAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" // crypto/tls has no other name for it
}

// readText returns up to maxBytes of a page with status 200.
func (c *Client) readText(ctx context.Context, peer Peer, path string, withCredentials bool, maxBytes int64,
) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	if err != nil {
		return "", err
	}
	resp, err := c.send(req, peer, withCredentials)
	if IsTLSAlert(err) {
		return "", fmt.Errorf("%w (%w)", errDenied, err)
	}
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		body, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxBytes))
		return string(body), err
	case http.StatusUnauthorized, http.StatusForbidden:
		return "", errDenied
	}
	return "", fmt.Errorf("HTTP status %d", resp.StatusCode)
}

// parseLogRange parses the first line of a response of /log/.
func parseLogRange(head string, log *adminapi.Log) error {
	_, err := fmt.Sscanf(head, logPrefix+"%d-%d of %d of", &log.Start, &log.End, &log.Size)
	if err != nil || log.Start < 0 || log.End < log.Start || log.Size < log.End {
		return errNotALog
	}
	return nil
}

// parseLog parses a response of /log/: a line with the byte range, followed by the text or, with size 0, by an error.
func parseLog(body string, log *adminapi.Log) error {
	head, text, _ := strings.Cut(body, "\n")
	if err := parseLogRange(head, log); err != nil {
		return err
	}
	switch {
	case log.Size == 0 && strings.HasPrefix(text, "Error: invalid log directory"):
		return errNoLog
	case log.Size == 0 && text != "":
		return fmt.Errorf("the worker reports %.200q", text)
	}
	// If more follows, end after a complete line, so that no character is split between two parts. The offset of that
	// line is known only if the worker has replaced nothing before it.
	lines := text[:strings.LastIndexByte(text, '\n')+1]
	exact := int64(len(text)) == log.End-log.Start || !strings.ContainsRune(lines, utf8.RuneError)
	n := int64(len(lines))
	moreFollows := log.End < log.Size
	if exact && moreFollows && 0 < n && n <= log.End-log.Start {
		log.End = log.Start + n
		text = lines
	}
	log.Text = text
	return nil
}
