package masterui

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/webauth"
)

const jsonType = "application/json;charset=utf-8"

var errInternal = adminapi.Errorf(adminapi.CodeInternal, "internal error; see the master's log")

// defaultStatus maps an error code to its HTTP status. Codes that are not listed get 500.
var defaultStatus = map[string]int{
	adminapi.CodeBadRequest:    http.StatusBadRequest,
	adminapi.CodeUnauthorized:  http.StatusForbidden,
	adminapi.CodeReadOnlyToken: http.StatusForbidden,
	adminapi.CodeNotFound:      http.StatusNotFound,
	adminapi.CodeUnknownRoute:  http.StatusNotFound,
	adminapi.CodeNotLeader:     http.StatusConflict,
	adminapi.CodeRefused:       http.StatusConflict,
	adminapi.CodeNoLeader:      http.StatusServiceUnavailable,
	adminapi.CodeBusy:          http.StatusServiceUnavailable,
	adminapi.CodeUnreachable:   http.StatusBadGateway,
	adminapi.CodeTimeout:       http.StatusGatewayTimeout,
}

// toAPIError converts err to an API error with HTTPStatus set.
func toAPIError(err error) adminapi.Error {
	e := adminapi.Error{Code: adminapi.CodeInternal, Message: err.Error()}
	if apiErr, ok := errors.AsType[*adminapi.Error](err); ok {
		e = *apiErr
	} else if errors.Is(err, context.DeadlineExceeded) {
		e.Code = adminapi.CodeTimeout
	}
	if e.HTTPStatus == 0 {
		e.HTTPStatus = defaultStatus[e.Code]
	}
	if e.HTTPStatus == 0 {
		e.HTTPStatus = http.StatusInternalServerError
	}
	return e
}

func badRequest(format string, args ...any) error {
	return adminapi.Errorf(adminapi.CodeBadRequest, format, args...)
}

func unsupportedMediaType(want string) error {
	return &adminapi.Error{
		Code:       adminapi.CodeBadRequest,
		Message:    "Content-Type must be " + want,
		HTTPStatus: http.StatusUnsupportedMediaType,
	}
}

// failure is toAPIError for an error that is about to be sent. It records a refusal.
func (h *Handler) failure(r *http.Request, err error) adminapi.Error {
	e := toAPIError(err)
	if e.HTTPStatus == http.StatusUnauthorized || e.HTTPStatus == http.StatusForbidden {
		h.auth.Refuse(r, e.Message)
	}
	h.reportRefusedForm(r, e)
	return e
}

func (h *Handler) writeError(w http.ResponseWriter, r *http.Request, err error) {
	e := h.failure(r, err)
	if e.HTTPStatus == http.StatusUnauthorized {
		w.Header().Add("WWW-Authenticate", webauth.BearerChallenge)
	}
	h.writeJSON(w, r, e.HTTPStatus, e)
}

// writeJSON sends v as indented JSON with a final newline.
func (h *Handler) writeJSON(w http.ResponseWriter, r *http.Request, status int, v any) {
	body, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		h.opts.Log.Error("failed to encode response", "path", r.URL.Path, "error", err)
		h.writeError(w, r, errInternal)
		return
	}
	uibase.WriteBody(w, r, status, jsonType, append(body, '\n'))
}

// api adapts a function that returns a JSON response or an error.
func (h *Handler) api(serve func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if v, err := serve(r); err != nil {
			h.writeError(w, r, err)
		} else {
			h.writeJSON(w, r, http.StatusOK, v)
		}
	}
}

// listHead holds the fields that precede the rows of a table.
type listHead struct {
	adminapi.Source
	Total        int      `json:"total"`
	DrainedHosts []string `json:"drained_hosts,omitzero"`
}

// writeTable sends the rows that the query parameters select. The caller handles the parameters named in other.
func writeTable[T any](
	h *Handler, w http.ResponseWriter, r *http.Request, head listHead, field string, table adminapi.Table[T], rows []T,
	other ...string,
) {
	page, err := table.Select(rows, r.URL.Query(), h.opts.Now(), other...)
	if err != nil {
		h.writeError(w, r, err)
		return
	}
	head.Total = page.Total
	writeList(h, w, r, head, field, page.Rows)
}

// writeList sends the struct first with one more field that holds list. The output equals that of writeJSON, but the
// elements are encoded one at a time, because a list of 100,000 executors takes 40 MB.
func writeList[T any](h *Handler, w http.ResponseWriter, r *http.Request, first any, field string, list []T) {
	uibase.Stream(w, r, h.opts.Log, jsonType, func(w io.Writer) error {
		head, err := json.MarshalIndent(first, "", "  ")
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "%s,\n  %q: [", bytes.TrimSuffix(head, []byte("\n}")), field); err != nil {
			return err
		}
		separator := ""
		end := "]\n}\n"
		for i := range list {
			element, err := json.MarshalIndent(&list[i], "    ", "  ")
			if err != nil {
				return err
			}
			if _, err := fmt.Fprintf(w, "%s\n    %s", separator, element); err != nil {
				return err
			}
			separator = ","
			end = "\n  ]\n}\n"
		}
		_, err = io.WriteString(w, end)
		return err
	})
}

// notNil makes a nil slice encode as [] instead of null.
func notNil[T any](s []T) []T {
	if s == nil {
		return []T{}
	}
	return s
}

// uintParam returns a query parameter as a number, or 0 if it is absent.
func uintParam(r *http.Request, name string) (uint64, error) {
	s := r.URL.Query().Get(name)
	if s == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0, badRequest("%s must be a non-negative integer, not %q", name, s)
	}
	return n, nil
}

// parseBool is strconv.ParseBool for a parameter that is false if it is absent.
func parseBool(s string) (bool, error) {
	if s == "" {
		return false, nil
	}
	return strconv.ParseBool(s)
}

// setWriteTimeout replaces the server's write deadline for this response.
func setWriteTimeout(w http.ResponseWriter, timeout time.Duration) {
	// This fails only on a closed connection, where the next write fails too, or on a test's recorder.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(timeout))
}
