package ctl

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"raftmaster/transport/adminapi"
)

// ExitCode is an exit status of raftctl. Scripts rely on the values.
type ExitCode int

// The exit codes.
const (
	ExitOK        ExitCode = 0
	ExitError     ExitCode = 1
	ExitUsage     ExitCode = 2
	ExitNoLeader  ExitCode = 3 // no leader or no quorum
	ExitUnhealthy ExitCode = 4 // unhealthy, or a partial result
	ExitRefused   ExitCode = 5 // refused for safety
	ExitTimeout   ExitCode = 124
)

type exitError struct {
	error
	code ExitCode
}

func (e exitError) Unwrap() error { return e.error }

// Errorf is fmt.Errorf for an error with this exit code. It escapes string arguments. By convention, advice follows on
// a line that starts with "next: ".
func (c ExitCode) Errorf(format string, args ...any) error {
	return c.Wrap(fmt.Errorf(format, escapeArgs(args)...))
}

// Wrap attaches the exit code to err, which must not be nil.
func (c ExitCode) Wrap(err error) error { return exitError{err, c} }

// apiExitCodes maps admin API error codes to exit codes other than ExitError.
var apiExitCodes = map[string]ExitCode{
	adminapi.CodeBadRequest: ExitUsage,
	adminapi.CodeNotLeader:  ExitNoLeader,
	adminapi.CodeNoLeader:   ExitNoLeader,
	adminapi.CodeRefused:    ExitRefused,
	adminapi.CodeTimeout:    ExitTimeout,
}

// CodeOf returns the exit code for err.
func CodeOf(err error) ExitCode {
	if e, ok := errors.AsType[exitError](err); ok {
		return e.code
	}
	switch {
	case err == nil:
		return ExitOK
	case isTimeout(err):
		return ExitTimeout
	}
	if code, ok := apiExitCodes[adminapi.ErrorCode(err)]; ok {
		return code
	}
	return ExitError
}

// Failure is the JSON output of a command that failed before it had a result, so that scripts always get an object.
type Failure struct {
	Error    string   `json:"error"`
	ExitCode ExitCode `json:"exit_code"`
}

// NewFailure describes err, which may be nil.
func NewFailure(err error) Failure {
	if err == nil {
		return Failure{}
	}
	return Failure{err.Error(), CodeOf(err)}
}

// Exit reports the error of a command, if any, and returns the exit code.
func (e *Env) Exit(err error) ExitCode {
	if err != nil {
		if e.JSON() && !e.wroteOutput {
			err = errors.Join(err, e.Print(NewFailure(err), nil))
		}
		e.Notef("raftctl: %v", err)
	}
	return CodeOf(err)
}

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout() || errors.Is(err, context.DeadlineExceeded)
}

// Reason describes a failed request without repeating its method and URL.
func Reason(err error) string {
	if isTimeout(err) {
		return "timed out"
	}
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	return err.Error()
}

// EndpointResult reports in JSON output whether an endpoint responded.
type EndpointResult struct {
	Endpoint string `json:"endpoint"`
	OK       bool   `json:"ok"`
	Error    string `json:"error"`
}

// NewEndpointResult describes the outcome of a request; err may be nil.
func NewEndpointResult(endpoint string, err error) EndpointResult {
	if err == nil {
		return EndpointResult{Endpoint: endpoint, OK: true}
	}
	return EndpointResult{Endpoint: endpoint, Error: Reason(err)}
}

// Failures lists the results that are errors. The list is never nil.
func Failures[T any](results []adminapi.Result[T]) []EndpointResult {
	failed := []EndpointResult{}
	for _, r := range results {
		if r.Err != nil {
			failed = append(failed, NewEndpointResult(r.Endpoint, r.Err))
		}
	}
	return failed
}

// PartialError returns an ExitUnhealthy error if some of the results are errors, and nil otherwise.
func PartialError[T any](e *Env, results []adminapi.Result[T]) error {
	var failed []string
	for _, r := range results {
		if r.Err != nil {
			failed = append(failed, r.Endpoint+" ("+Reason(r.Err)+")")
		}
	}
	if failed == nil {
		return nil
	}
	err := ExitUnhealthy.Errorf("%d of %d endpoints failed: %s", len(failed), len(results), List(failed))
	return WithHint(err, firstHint(e, results))
}

// firstHint returns the advice for the first failed request that has any, or "".
func firstHint[T any](e *Env, results []adminapi.Result[T]) string {
	for _, r := range results {
		if hint := e.Hint(r.Err); hint != "" {
			return hint
		}
	}
	return ""
}

// PortHint is the advice for an endpoint that does not respond like a master.
const PortHint = "check that the masters are running and that --endpoints lists their web UI ports (8080 by " +
	"default), not their cluster or REST ports"

// UnreachableError returns an error if all results are errors, and nil otherwise. Its exit code is ExitTimeout if all
// of them timed out. It wraps adminapi.ErrNoResponse if each timed out or could not be dialed.
func UnreachableError[T any](e *Env, results []adminapi.Result[T]) error {
	code := ExitTimeout
	title := "no master responded:"
	text := ""
	cause := adminapi.ErrNoResponse
	for _, r := range results {
		if r.Err == nil {
			return nil
		}
		if !isTimeout(r.Err) {
			code = ExitError
			if op, ok := errors.AsType[*net.OpError](r.Err); !ok || op.Op != "dial" {
				cause = nil
			}
		}
		if adminapi.ErrorCode(r.Err) == adminapi.CodeUnauthorized {
			title = "the masters refused the request:"
		}
		text += Sprintf("\n  %s: %s", r.Endpoint, Reason(r.Err))
	}
	hint := firstHint(e, results)
	if hint == "" {
		hint = PortHint
	}
	return WithHint(code.Wrap(requestError{title + text, cause}), hint)
}

// RequestError adds the endpoint and advice to the error of a request. It returns nil for nil.
func (e *Env) RequestError(endpoint string, err error) error {
	if err == nil {
		return nil
	}
	return WithHint(requestError{Sprintf("%s: %s", endpoint, Reason(err)), err}, e.Hint(err))
}

// requestError replaces the message of its cause with an escaped one.
type requestError struct {
	message string
	cause   error
}

func (e requestError) Error() string { return e.message }
func (e requestError) Unwrap() error { return e.cause }

// WithHint appends a "next:" line to err, unless hint is empty.
func WithHint(err error, hint string) error {
	if hint == "" {
		return err
	}
	return CodeOf(err).Errorf("%w\nnext: %s", err, hint)
}

// Hint returns advice for a failed request, or "".
func (e *Env) Hint(err error) string {
	apiErr, ok := errors.AsType[*adminapi.Error](err)
	switch {
	case !ok:
		return TLSHint(err)
	case apiErr.Code == adminapi.CodeNotLeader, apiErr.Code == adminapi.CodeNoLeader:
		return "raftctl status"
	case apiErr.Code == adminapi.CodeReadOnlyToken:
		return "pass a token with the role operate in --token-file or RAFTCTL_TOKEN"
	case apiErr.HTTPStatus == http.StatusForbidden && strings.Contains(apiErr.Message, "spark.authenticate"):
		return "start the masters with --token-file, and pass the token in --token-file or RAFTCTL_TOKEN"
	case apiErr.Code == adminapi.CodeUnauthorized && apiErr.HTTPStatus == http.StatusForbidden:
		// A master without a token accepts changes only from its own machine.
		return "run raftctl on the leader's machine, with localhost or its advertised host in --endpoints"
	case apiErr.HTTPStatus != http.StatusUnauthorized:
		return ""
	case e.Client.Token != "":
		return "the master rejected the token; compare it with the master's --token-file"
	}
	return "pass the token in --token-file or RAFTCTL_TOKEN, even on the master's own machine"
}
