package submit

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"raftmaster/transport/wait"
)

// WaitOptions configures Wait. All fields are optional.
type WaitOptions struct {
	// Poll is the interval between status requests. The default is 1 s.
	Poll time.Duration
	// OnChange is called with the first status and whenever the ID, state or worker changes.
	OnChange func(Status)
	// OnError is called when status requests start to fail.
	OnError func(error)
	// NotFoundTimeout is how long a driver or its successor may be unknown before Wait fails. A new leader of Spark
	// knows its drivers only after its recovery. The default is 10 s.
	NotFoundTimeout time.Duration
	// Successor returns the new ID of a relaunched driver whose status does not contain it; only raftmaster's admin
	// API includes it. An *NoSuccessorError ends the wait, and other errors are retried. If Successor is nil, Wait
	// returns the RELAUNCHING status.
	Successor func(ctx context.Context, id string) (string, error)
}

// maxHops is how many successors Wait follows without a pause, in case a master reports a cycle.
const maxHops = 16

// ErrNotFound is returned by Wait if the leader does not know the driver.
var ErrNotFound = errors.New("driver not found")

// NoSuccessorError reports that the successor of a relaunched driver cannot be determined.
type NoSuccessorError struct{ Text string }

func (e *NoSuccessorError) Error() string { return e.Text }

// RelaunchedError is returned by Wait if a driver was relaunched under an ID that could not be determined.
type RelaunchedError struct {
	ID    string
	Cause error
}

func (e *RelaunchedError) Error() string {
	return fmt.Sprintf("driver %s was relaunched, but its new ID is unknown: %v", e.ID, e.Cause)
}

func (e *RelaunchedError) Unwrap() error { return e.Cause }

// relaunchedAs matches the successor in a status from raftmaster. Spark's protocol has no field for it.
var relaunchedAs = regexp.MustCompile(`Relaunched as (driver-[0-9A-Za-z-]+)\.`)

// SuccessorOf returns the new ID of a relaunched driver, or "" if the status does not contain it.
func SuccessorOf(s Status) string {
	if m := relaunchedAs.FindStringSubmatch(s.Message); m != nil && s.State == StateRelaunching {
		return m[1]
	}
	return ""
}

// Wait polls a driver until its state is final, through failovers and relaunches. It returns the last status that it
// has seen, also with an error.
func Wait(ctx context.Context, c Client, id string, opts WaitOptions) (Status, error) {
	if opts.NotFoundTimeout == 0 {
		opts.NotFoundTimeout = 10 * time.Second
	}
	if opts.Poll == 0 {
		opts.Poll = time.Second
	}
	w := waiter{WaitOptions: opts, id: id}
	hops := 0
	for {
		polled := w.id
		s, err := c.Status(ctx, polled)
		if ctx.Err() != nil {
			return w.last, ctx.Err()
		}
		if done, err := w.observe(ctx, s, err); done {
			if ctx.Err() != nil {
				return w.last, ctx.Err()
			}
			return w.last, err
		}
		if w.id != polled {
			hops++
			if hops%maxHops != 0 {
				continue
			}
		}
		if !wait.Sleep(ctx, opts.Poll) {
			return w.last, ctx.Err()
		}
	}
}

// waiter is the state of Wait.
type waiter struct {
	WaitOptions
	id           string // of the driver to poll
	last         Status
	failing      bool
	missingSince time.Time // of the driver or its successor
}

// observe handles the result of a status request, and reports whether the wait is over.
func (w *waiter) observe(ctx context.Context, s Status, err error) (bool, error) {
	if isPermanent(err) {
		return true, err
	}
	if err != nil && !w.failing && w.OnError != nil {
		w.OnError(err)
	}
	w.failing = err != nil
	if w.failing {
		return false, nil
	}
	if !s.Found {
		if !w.missingTooLong() {
			return false, nil
		}
		w.last = s
		return true, ErrNotFound
	}
	if s.ID != w.last.ID || s.State != w.last.State || s.WorkerID != w.last.WorkerID {
		w.missingSince = time.Time{}
		if w.OnChange != nil {
			w.OnChange(s)
		}
	}
	w.last = s
	if s.State == StateRelaunching {
		return w.followSuccessor(ctx, s)
	}
	w.missingSince = time.Time{}
	return s.Final(), nil
}

// followSuccessor switches to the new ID of a relaunched driver, and reports whether the wait is over.
func (w *waiter) followSuccessor(ctx context.Context, s Status) (done bool, err error) {
	next := SuccessorOf(s)
	if next == "" {
		if w.Successor == nil {
			return true, nil
		}
		next, err = w.Successor(ctx, s.ID)
		if err == nil && (next == s.ID || checkID(next) != nil) {
			err = errors.New("no successor reported")
		}
	}
	if err == nil {
		w.id = next
		w.missingSince = time.Time{}
		return false, nil
	}
	return is[*NoSuccessorError](err) || w.missingTooLong(), &RelaunchedError{s.ID, err}
}

func (w *waiter) missingTooLong() bool {
	if w.missingSince.IsZero() {
		w.missingSince = time.Now()
	}
	return time.Since(w.missingSince) >= w.NotFoundTimeout
}
