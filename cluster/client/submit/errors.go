package submit

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftmaster/transport/spark/frame"
)

// ErrUnsupported is returned for a request that the master's Spark release lacks.
var ErrUnsupported = errors.New("request not supported by the master: it needs Spark 4.0 or later")

// InvalidError reports invalid input. Nothing was sent.
type InvalidError struct{ Message string }

func (e *InvalidError) Error() string { return e.Message }

func invalidf(format string, args ...any) error { return &InvalidError{fmt.Sprintf(format, args...)} }

// NoLeaderError reports that none of the masters is the leader.
type NoLeaderError struct {
	// Answers has one entry per master.
	Answers []Answer
}

// Answer is the result of querying a master that is not the leader.
type Answer struct {
	Master string
	// Cause is the standby's refusal, or the reason why the request failed.
	Cause error
}

func (e *NoLeaderError) Error() string {
	lines := []string{"no leader found"}
	for _, a := range e.Answers {
		cause := strings.TrimPrefix(fmt.Sprint(a.Cause), a.Master+": ") // a *GatewayError names the master too
		lines = append(lines, "  "+a.Master+": "+cause)
	}
	return strings.Join(lines, "\n")
}

// hasStandby reports whether any master responded as a standby.
func (e *NoLeaderError) hasStandby() bool {
	return slices.ContainsFunc(e.Answers, func(a Answer) bool { return is[*standbyError](a.Cause) })
}

// NamedLeader returns the leader that a standby has named, if err is a *NoLeaderError of the RPC gateway. Spark's
// standbys name none.
func NamedLeader(err error) (frame.Address, bool) {
	none, ok := errors.AsType[*NoLeaderError](err)
	if !ok {
		return frame.Address{}, false
	}
	for _, a := range none.Answers {
		if _, leader, found := strings.Cut(a.Cause.Error(), leaderPrefix); found {
			return parseHostPort(strings.TrimSuffix(leader, "."), 0)
		}
	}
	return frame.Address{}, false
}

// RefusedError reports that the leader refused a request, which had no effect.
type RefusedError struct{ Master, Message string }

func (e *RefusedError) Error() string { return e.Master + " refused: " + e.Message }

// GatewayError reports that an address does not serve the expected gateway, cannot decode this Spark release, or has
// other security settings. The request had no effect.
type GatewayError struct {
	Master string
	Cause  error
}

func (e *GatewayError) Error() string { return e.Master + ": " + e.Cause.Error() }

func (e *GatewayError) Unwrap() error { return e.Cause }

// UnknownError reports that a submission was sent but its response was lost. It may have succeeded and was not
// repeated.
type UnknownError struct {
	Master    string
	Name      string
	Submitted time.Time
	Cause     error
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("unknown whether %s accepted the driver: %v; it was not sent again; "+
		"look for a driver named %.200s submitted around %s",
		e.Master, e.Cause, e.Name, e.Submitted.UTC().Format("2006-01-02 15:04:05 MST"))
}

func (e *UnknownError) Unwrap() error { return e.Cause }

// standbyError is a standby's refusal. The request had no effect.
type standbyError struct{ text string }

func (e *standbyError) Error() string { return e.text }

const (
	// standbyPrefix starts a standby's refusal (Utils.BACKUP_STANDALONE_MASTER_PREFIX). The protocol has no other
	// marker.
	standbyPrefix = "Current state is not alive"
	// leaderPrefix starts the last sentence of the refusal, if a raftmaster knows the leader (leader.NotLeaderError).
	leaderPrefix = "The leader is spark://"
	// exceptionPrefix precedes the exception in a REST status (deploy/rest/StandaloneRestServer.scala).
	exceptionPrefix = "Exception from the cluster:\n"
)

// checkStandby returns a *standbyError if an unsuccessful response is a standby's refusal.
func checkStandby(success bool, message string) error {
	line, _, _ := strings.Cut(strings.TrimPrefix(message, exceptionPrefix), "\n")
	line = strings.TrimPrefix(line, "java.lang.Exception: ")
	if success || !strings.HasPrefix(line, standbyPrefix) {
		return nil
	}
	return &standbyError{line}
}

// unsentError is a failure before any part of the request was sent.
type unsentError struct{ error }

func (e *unsentError) Unwrap() error { return e.error }

var errConnClosed = errors.New("connection closed before the response")

func timeoutError(timeout time.Duration) error { return fmt.Errorf("no response within %v", timeout) }

// is reports whether err wraps an error of type E.
func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// isPermanent reports whether a request had no effect and would fail again.
func isPermanent(err error) bool {
	return is[*InvalidError](err) || is[*GatewayError](err) || is[*RefusedError](err) || errors.Is(err, ErrUnsupported)
}

// firstLine shortens a server's text for use in an error.
func firstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return fmt.Sprintf("%.200s", line)
}
