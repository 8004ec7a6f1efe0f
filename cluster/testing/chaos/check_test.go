package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

func at(second int) time.Time { return time.Unix(int64(second), 0) }

func submitted(from, to int, driver string, unplaceable bool) operation {
	return operation{
		period: period{at(from), at(to)}, kind: opSubmit, driver: driver, ok: true,
		job: job{name: "Job", unplaceable: unplaceable},
	}
}

// read is a status request for d-1. An empty state means that the driver was not found.
func read(from, to int, state string) operation {
	return operation{period: period{at(from), at(to)}, kind: opStatus, driver: "d-1", ok: state != "", state: state}
}

// killed is a kill of d-1 whose result is "accepted", "refused" or "unknown".
func killed(from, to int, result string) operation {
	return operation{
		period: period{at(from), at(to)}, kind: opKill, driver: "d-1",
		ok: result == "accepted", unknown: result == "unknown",
	}
}

func TestLinearizabilityCheck(t *testing.T) {
	queued, placed := submitted(0, 1, "d-1", true), submitted(0, 1, "d-1", false)
	type history = []operation
	for name, h := range map[string]history{
		"read during the submission": {read(0, 1, ""), submitted(0, 2, "d-1", true)},
		"reads during a kill":        {queued, read(3, 4, "SUBMITTED"), read(5, 6, "KILLED"), killed(2, 9, "accepted")},
		"late effect of a lost kill": {queued, killed(2, 3, "unknown"), read(4, 5, "SUBMITTED"), read(6, 7, "KILLED")},
		"no effect of a lost kill":   {queued, killed(2, 3, "unknown"), killed(4, 5, "accepted")},
		"exit before the kill":       {placed, read(2, 3, "RUNNING"), killed(4, 5, "refused"), read(6, 7, "FINISHED")},
		"exit during the kill":       {placed, killed(2, 3, "accepted"), read(4, 5, "RUNNING"), read(6, 7, "FAILED")},
		"late outcome":               {placed, read(2, 3, "UNKNOWN"), read(4, 5, "FINISHED")},
		"concurrent submissions":     {submitted(0, 2, "d-2", true), submitted(1, 3, "d-1", true)},
	} {
		assert.NoError(t, checkLinearizable(h), name)
	}
	for name, h := range map[string]history{
		"acknowledged driver not found": {queued, read(2, 3, "")},
		"acknowledged kill not shown":   {queued, killed(2, 3, "accepted"), read(4, 5, "SUBMITTED")},
		"lost kill undone":              {queued, killed(2, 3, "unknown"), read(4, 5, "KILLED"), read(6, 7, "SUBMITTED")},
		"killed twice":                  {queued, killed(2, 3, "accepted"), killed(4, 5, "accepted")},
		"kill of a waiting one refused": {queued, killed(2, 3, "refused")},
		"killed without a request":      {placed, read(2, 3, "KILLED")},
		"running after its end":         {placed, read(2, 3, "FINISHED"), read(4, 5, "RUNNING")},
		"running after a refused kill":  {placed, killed(2, 3, "refused"), read(4, 5, "RUNNING")},
		"outcome changed":               {placed, read(2, 3, "FINISHED"), read(4, 5, "FAILED")},
		"outcome forgotten":             {placed, read(2, 3, "FINISHED"), read(4, 5, "UNKNOWN")},
		"ID assigned twice":             {queued, submitted(2, 3, "d-1", true)},
		"counter went back":             {submitted(0, 1, "d-2", true), submitted(2, 3, "d-1", true)},
	} {
		assert.ErrorContains(t, checkLinearizable(h), "not linearizable", name)
	}
}

func TestFinalStateCheck(t *testing.T) {
	acknowledged, rejected := submitted(0, 1, "d-1", true), operation{kind: opSubmit, job: job{name: "Job"}}
	unknown := rejected
	unknown.unknown = true
	drivers := []adminapi.Driver{{ID: "d-1", MainClass: "Job"}, {ID: "d-2", MainClass: "Job"}}
	for _, tt := range []struct {
		op     operation
		listed []adminapi.Driver
		valid  bool
	}{
		{acknowledged, drivers[:1], true}, {acknowledged, nil, false}, {acknowledged, drivers[1:], false},
		{rejected, nil, true}, {rejected, drivers[:1], false},
		{unknown, nil, true}, {unknown, drivers[:1], true}, {unknown, drivers, false},
	} {
		err := checkFinalState([]operation{tt.op}, tt.listed)
		assert.Equal(t, tt.valid, err == nil, "%v with %d drivers: got %v", tt.op, len(tt.listed), err)
	}
}

func TestStartsCheck(t *testing.T) {
	finished := []adminapi.Driver{{ID: "d-1", MainClass: "Job", State: "FINISHED"}}
	for starts, valid := range []bool{false, true, false} {
		err := checkStarts(map[string][]string{"Job": make([]string, starts)}, finished)
		assert.Equal(t, valid, err == nil, "%d starts: got %v", starts, err)
	}
}

func TestWritesAreJudgedByTheirStart(t *testing.T) {
	l := &Load{writes: []period{{at(0), at(1)}, {at(5), at(6)}, {at(2), at(8)}}}
	assert.True(t, l.wroteSince(at(4)), "wrote since 4")
	assert.False(t, l.wroteSince(at(7)), "wrote since 7")
	for window, want := range map[[2]int]time.Duration{{0, 9}: 5, {3, 9}: 3, {7, 20}: 12, {2, 4}: 2} {
		assert.Equal(t, want*time.Second, l.LongestPause(at(window[0]), at(window[1])), "longest pause in %v", window)
	}
}

func TestHasMajority(t *testing.T) {
	m := masters{new(realspark.Master), new(realspark.Master), new(realspark.Master), new(realspark.Master),
		new(realspark.Master)}
	down := func(list masters) *fault { return &fault{down: list} }
	split := func(a, b masters) *fault { return &fault{sides: [2]masters{a, b}} }
	for name, tt := range map[string]struct {
		active []*fault
		want   bool
	}{
		"no fault":                   {nil, true},
		"two down":                   {[]*fault{down(m[:2])}, true},
		"three down":                 {[]*fault{down(m[:2]), down(m[4:])}, false},
		"one down in the minority":   {[]*fault{split(m[:2], m[2:]), down(m[:1])}, true},
		"one down in the majority":   {[]*fault{split(m[:2], m[2:]), down(m[4:])}, false},
		"one master joins the sides": {[]*fault{split(m[:2], m[3:]), down(m[4:])}, true},
		"two partitions":             {[]*fault{split(m[:2], m[2:]), split(m[:3], m[3:])}, false},
	} {
		assert.Equal(t, tt.want, hasMajority(m, tt.active), name)
	}
}

func TestOverloadIsDiscounted(t *testing.T) {
	const step = 80 * time.Millisecond
	for runnable, want := range map[int]time.Duration{0: step, 2: step, 8: step / 4, 1000: step / maxSlowdown} {
		assert.Equal(t, want, discount(step, runnable, 2), "%d runnable threads", runnable)
	}
	assert.Equal(t, maxStep, discount(time.Minute, 1, 2))
}
