package adminapi

import (
	"errors"
	"fmt"
)

// Values of Error.Code.
const (
	CodeBadRequest    = "bad_request"
	CodeUnauthorized  = "unauthorized"    // no valid token (401), or a caller that may not make the request (403)
	CodeReadOnlyToken = "read_only_token" // the token is valid but lacks the role "operate"
	CodeNotFound      = "not_found"       // the request names an unknown worker, application, driver or peer
	CodeUnknownRoute  = "unknown_route"   // this master does not serve the path
	CodeNotLeader     = "not_leader"      // another master is the leader; see Error.Leader
	CodeNoLeader      = "no_leader"
	CodeRefused       = "refused"     // the request is valid but not safe or possible in the current state
	CodeTimeout       = "timeout"     // the change may or may not have been made
	CodeBusy          = "busy"        // a concurrency limit was reached; retry shortly
	CodeUnreachable   = "unreachable" // the master could not read from a worker
	CodeInternal      = "internal"
)

// Error is the JSON body of every failed /v1 request.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"error"`
	// Leader is set with CodeNotLeader.
	Leader *Leader `json:"leader,omitempty"`
	// HTTPStatus is the status of the response. Client always sets it; on the server, 0 selects the default for Code.
	HTTPStatus int `json:"-"`
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error with the given code and a formatted message.
func Errorf(code, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// ErrorCode returns the code of the *Error in err's chain, or "" if there is none.
func ErrorCode(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}
