package chaos

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"raftmaster/cluster/client/submit"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// checkTimeout limits porcupine's search in one partition. An inconclusive search is a failure.
const checkTimeout = 2 * time.Minute

type period struct{ from, to time.Time }

type operationKind string

const (
	opSubmit operationKind = "submit"
	opKill   operationKind = "kill"
	opStatus operationKind = "status"
)

// operation is one request and its response.
type operation struct {
	period
	kind   operationKind
	client int
	driver string // "" for a submission that was not acknowledged
	job    job    // of a submission
	// ok means that a submission or kill was accepted, or that the driver of a status request was found.
	ok bool
	// unknown means that there was no response. The request may take effect at any later time, or never.
	unknown bool
	state   string // of a status request
}

func (op operation) String() string {
	result := strconv.FormatBool(op.ok)
	if op.unknown {
		result = "unknown"
	}
	return fmt.Sprintf("%s to %s client %d: %s %s: %s", op.from.Format(timeFormat), op.to.Format(timeFormat),
		op.client, op.kind, op.driver, strings.TrimSpace(result+" "+op.state+op.job.name))
}

// driverState is the sequential model of one driver. Workers change a driver's state without a client's request, so the
// model holds only the facts that responses have established.
type driverState struct {
	exists, unplaceable bool
	killed              bool   // a kill was accepted
	ended               bool   // the driver has reached a final state
	final               string // that state, once a response has shown it
}

// step returns whether the response of op is possible in state s, and the next state.
func (s driverState) step(op operation) (bool, driverState) {
	switch {
	case op.kind == opSubmit:
		return !s.exists, driverState{exists: true, unplaceable: op.job.unplaceable}
	case !s.exists:
		return !op.ok, s
	case op.kind == opStatus && !op.ok:
		return false, s
	case op.kind == opStatus:
		return s.observe(op.state)
	case s.ended:
		return !op.ok, s
	case !op.ok && !op.unknown: // the kill was refused, so the driver has ended by itself
		s.ended = true
		return !s.unplaceable, s
	}
	s.killed = true
	s.ended = s.unplaceable
	return true, s
}

func (s driverState) observe(state string) (bool, driverState) {
	switch {
	case s.unplaceable && s.killed:
		return state == submit.StateKilled, s
	case s.unplaceable:
		return state == submit.StateSubmitted, s
	case state == sparkmsg.DriverUnknown.String(): // a late report of the worker may still replace it
		s.ended = true
		return s.final == "", s
	case !(submit.Status{State: state}).Final():
		return !s.ended, s
	}
	s.ended = true
	if s.final == "" {
		s.final = state
	}
	return state == s.final && (s.killed || state != submit.StateKilled), s
}

var driverModel = porcupine.Model{
	Init: func() any { return driverState{} },
	Step: func(state, input, _ any) (bool, any) { return state.(driverState).step(input.(operation)) },
}

// counterModel orders the submissions of different drivers: each one gets a higher number than all before it.
var counterModel = porcupine.Model{
	Init: func() any { return -1 },
	Step: func(last, input, _ any) (bool, any) {
		id := input.(operation).driver
		number, err := strconv.Atoi(id[strings.LastIndexByte(id, '-')+1:])
		return err == nil && number > last.(int), number
	},
}

// checkLinearizable checks the operations on each driver, and the order of all acknowledged submissions.
func checkLinearizable(history []operation) error {
	byDriver := map[string][]operation{}
	var submissions []operation
	for _, op := range history {
		if op.driver != "" {
			byDriver[op.driver] = append(byDriver[op.driver], op)
		}
		if op.kind == opSubmit && op.ok {
			submissions = append(submissions, op)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byDriver)) {
		if err := checkPartition(driverModel, byDriver[id]); err != nil {
			return fmt.Errorf("operations on %s: %w", id, err)
		}
	}
	if err := checkPartition(counterModel, submissions); err != nil {
		return fmt.Errorf("driver numbers: %w", err)
	}
	return nil
}

// checkPartition checks operations that are ordered by their end. The error lists those around the first that cannot
// be linearized.
func checkPartition(model porcupine.Model, ops []operation) error {
	timed := make([]porcupine.Operation, len(ops))
	for i, op := range ops {
		origin := ops[0].from
		timed[i] = porcupine.Operation{Input: op, Call: int64(op.from.Sub(origin)), Return: int64(op.to.Sub(origin))}
		if op.unknown {
			timed[i].Return = math.MaxInt64
		}
	}
	switch porcupine.CheckOperationsTimeout(model, timed, checkTimeout) {
	case porcupine.Ok:
		return nil
	case porcupine.Unknown:
		return fmt.Errorf("the check of %d operations was inconclusive after %v", len(ops), checkTimeout)
	}
	_, info := porcupine.CheckOperationsVerbose(model, timed, checkTimeout)
	longest := 0
	for _, partial := range info.PartialLinearizations()[0] {
		longest = max(longest, len(partial))
	}
	lines := []string{"not linearizable:"}
	for _, op := range ops[max(longest-20, 0):min(longest+5, len(ops))] {
		lines = append(lines, op.String())
	}
	return errors.New(strings.Join(lines, "\n  "))
}

// checkFinalState compares the history with the leader's list of drivers after all clients have stopped. Every
// acknowledged submission must be listed once under its ID, and no rejected one may be listed.
func checkFinalState(history []operation, drivers []adminapi.Driver) error {
	ids := map[string][]string{}
	for _, d := range drivers {
		if d.Predecessor == "" {
			ids[d.MainClass] = append(ids[d.MainClass], d.ID)
		}
	}
	for _, op := range history {
		if op.kind != opSubmit {
			continue
		}
		listed := ids[op.job.name]
		lost := op.ok && !slices.Contains(listed, op.driver)
		refused := !op.ok && !op.unknown
		if len(listed) > 1 || lost || refused && len(listed) > 0 {
			return fmt.Errorf("%v, but the leader lists it as %v", op, listed)
		}
	}
	return nil
}

// checkStarts checks that no job was started twice, and that the given drivers were started if they have an exit
// status.
func checkStarts(starts map[string][]string, drivers []adminapi.Driver) error {
	for name, dirs := range starts {
		if len(dirs) > 1 {
			return fmt.Errorf("%s was started %d times, in %v", name, len(dirs), dirs)
		}
	}
	for _, d := range drivers {
		if (d.State == submit.StateFinished || d.State == submit.StateFailed) && len(starts[d.MainClass]) == 0 {
			return fmt.Errorf("%s (%s) is %s, but its start was not recorded", d.ID, d.MainClass, d.State)
		}
	}
	return nil
}

// longestPause returns the longest part of window in which none of the writes ended. They are ordered by their end.
func longestPause(writes []period, window period) time.Duration {
	longest, last := time.Duration(0), window.from
	for _, w := range writes {
		if w.to.After(last) && w.to.Before(window.to) {
			longest = max(longest, w.to.Sub(last))
			last = w.to
		}
	}
	return max(longest, window.to.Sub(last))
}
