package recovery

import (
	"strings"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/fsm"
)

// notStarted names the drivers that a restore or recovery takes out of the queue. The cluster's history is bounded, so
// this can be the only record of them.
type notStarted struct {
	// Drivers are in queue order.
	Drivers []waitingDriver `json:"not_started"`
	// InHistory counts those that the history keeps as UNKNOWN.
	InHistory int `json:"not_started_in_history"`
	// CompletedDropped counts the completed drivers that leave the history to make room.
	CompletedDropped int `json:"completed_drivers_dropped"`
}

type waitingDriver struct {
	// ID is empty if the submission is among the discarded entries, because only applying it assigns one.
	ID              string `json:"id"`
	Name            string `json:"name"`
	SubmittedMillis int64  `json:"submitted_millis"`
	InHistory       bool   `json:"in_history"`
}

// findNotStarted compares the states before and after a restore or recovery.
func findNotStarted(before, after fsm.View) notStarted {
	n := notStarted{Drivers: []waitingDriver{}}
	for d := range before.WaitingDrivers {
		now, kept := after.Driver(d.ID)
		if kept && !now.State.Finished() {
			continue
		}
		if kept {
			n.InHistory++
		}
		n.Drivers = append(n.Drivers, waitingDriver{d.ID, d.Name, d.SubmittedAtMillis, kept})
	}
	for d := range before.CompletedDrivers {
		if _, kept := after.Driver(d.ID); !kept {
			n.CompletedDropped++
		}
	}
	return n
}

func (n notStarted) ids() (ids []string) {
	for _, d := range n.Drivers {
		ids = append(ids, d.ID)
	}
	return ids
}

// list prints the drivers. It goes first in any output, so that a long list does not push the rest off the screen.
func (n notStarted) list(t *ctl.Table) {
	if len(n.Drivers) == 0 {
		return
	}
	t.Row("NOT STARTED", "SUBMITTED", "IN HISTORY", "NAME")
	for _, d := range n.Drivers {
		t.Row(d.ID, ctl.Time(d.SubmittedMillis), d.InHistory, d.Name)
	}
	t.Row()
}

func (n notStarted) countRow(t *ctl.Table) {
	if len(n.Drivers) > 0 {
		t.Field("Not started:", "%s; the history keeps %d of them as UNKNOWN, and drops %s",
			ctl.Count(len(n.Drivers), "waiting driver"), n.InHistory, ctl.Count(n.CompletedDropped, "completed driver"))
	}
}

// warn tells an operator who has redirected the result, or asked for JSON, that it holds the list.
func (n notStarted) warn(env *ctl.Env) {
	if len(n.Drivers) > 0 {
		env.Notef("WARNING: %s will not be started; keep the list in this output, and submit again those that have "+
			"not run", ctl.Count(len(n.Drivers), "waiting driver"))
	}
}

// noteAfterFailure prints the list to standard error after a change that may have taken effect although it failed. A
// second attempt would then be refused, or find no waiting driver.
func (n notStarted) noteAfterFailure(env *ctl.Env) {
	if len(n.Drivers) == 0 {
		return
	}
	text := ctl.Render(func(t *ctl.Table) {
		n.list(t)
		n.countRow(t)
	})
	for line := range strings.Lines(text) {
		env.Notef("%s", strings.TrimSuffix(line, "\n"))
	}
	env.Notef("WARNING: keep this list, because the change may have taken effect")
}
