package leader

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

type recordingObserver struct{ text strings.Builder }

// Committed implements Observer.
func (o *recordingObserver) Committed(command string, _ time.Duration) {
	o.text.WriteString("committed " + command + "\n")
}

// Planned implements Observer.
func (o *recordingObserver) Planned(time.Duration) {}

// Event implements Observer.
func (o *recordingObserver) Event(e fsm.Event) {
	o.text.WriteString("event " + e.Kind + " " + e.Subject + " " + e.Message + " " + e.Reason + "\n")
}

func TestB160_NoPlanWithoutLease(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	fw.register()
	*w.lease = false
	commands := len(w.proposed)
	w.core.term.planner.request()
	w.core.plan()
	assert.Empty(t, w.proposed[commands:], "further commands")
}

func TestB160_EventsAreCoalescedIntoOnePlan(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	a, b := w.joinedApp(1, initialLimit(0)), w.joinedApp(2, initialLimit(0))
	before := len(committed[fsm.PlaceExecutors](w))
	w.held = true
	for _, x := range []*fakeApp{a, b} {
		w.core.Ask(x.conn, &x.addr,
			&sparkmsg.RequestExecutors{AppID: x.id,
				ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{{Profile: x.desc.DefaultProfile, Total: 1}}},
			func(sparkmsg.Message, error) {})
	}
	w.applied(w.commit(w.take()...)) // both targets
	plans := committed[fsm.PlaceExecutors](w)[before:]
	require.Len(t, plans, 1, "plans after two events")
	require.Len(t, plans[0].Placements, 2, "placements")
	for range 5 { // more events while the plan is in flight
		w.core.term.planner.request()
		w.core.plan()
	}
	require.Len(t, committed[fsm.PlaceExecutors](w)[before:], 1, "plans in flight")
	w.held = false
	w.settle()
	require.Len(t, append(a.executors(), b.executors()...), 2, "executors")
}

// passCounter counts the passes of the planner.
type passCounter struct {
	nopObserver
	passes int
}

// Planned implements Observer.
func (c *passCounter) Planned(time.Duration) { c.passes++ }

// A pass reads the whole queue, so one for each event or message would leave no time for anything else.
func TestOnlyTickPlans(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	counter := new(passCounter)
	w.observer.Observer = counter
	w.core.term.planner.request()

	w.core.Applied(w.commit(fsm.RecordEvent{Meta: w.meta(), Event: fsm.Event{Kind: fsm.EventOperator, Message: "x"}}))
	w.core.ProposeFailed(fsm.RecordEvent{Meta: w.meta()}, ErrUnknownOutcome)
	w.core.OneWay(fw.conn, &fw.addr, "Master", sparkmsg.AllWireVersions, &sparkmsg.Heartbeat{WorkerID: fw.id})
	w.core.Ask(fw.conn, &fw.addr, &sparkmsg.RequestReadyz{}, func(sparkmsg.Message, error) {})
	require.Zero(t, counter.passes, "passes before Tick")
	w.core.Tick()
	assert.Equal(t, 1, counter.passes, "passes")
}

func TestB160_DroppedPlacementIsPlannedAgain(t *testing.T) {
	w := newWorld(t)
	one, two := w.joined(1), w.joined(2)
	w.held = true
	a := w.app(1, maxCores(4))
	a.register()
	w.applied(w.commit(w.take()...))
	plan := w.take()
	require.Len(t, plan[0].(fsm.PlaceExecutors).Placements, 4, "placements")
	w.commit(fsm.DecommissionWorkers{Meta: w.meta(), IDs: []string{one.id}}) // The Core does not see this command.
	w.held = false
	w.applied(w.commit(plan...))
	w.settle()
	require.Empty(t, one.launches(), "launches on the decommissioned worker")
	require.Len(t, two.launches(), 4, "launches on the other one")
}

// The application finishes in the same batch as its plan.
func TestPlanOfFinishedApplicationLaunchesNothing(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.held = true
	a := w.app(1)
	a.register()
	w.applied(w.commit(w.take()...))
	plan := w.take()
	id, _ := w.machine.View().ApplicationByDriver(toFSMAddress(a.addr))
	w.held = false
	w.applied(w.commit(append(plan, fsm.FinishApplication{Meta: w.meta(), AppID: id.ID, State: fsm.AppKilled})...))
	w.settle()
	require.Empty(t, fw.launches(), "launches")
	require.Len(t, got[*sparkmsg.ApplicationRemoved](w.net, a.addr), 1, "ApplicationRemoved")
}

func TestB178_UnschedulableApplicationIsLoggedOnce(t *testing.T) {
	w := newWorld(t)
	events := w.recordEvents()
	w.joined(1)
	a := w.joinedApp(1, func(d *sparkmsg.ApplicationDescription) { d.DefaultProfile.ExecutorResources[0].Amount = 64 })
	a.target(1)
	a.target(2)
	n := strings.Count(w.log.String(),
		"App "+a.id+" requires more resource than any of Workers could have.")
	assert.Equal(t, 1, n, "warnings in the log")
	// The planner does not know the cause, so the event must not name one.
	require.Len(t, events.events, 1)
	assert.Equal(t, "found no usable worker", events.events[0].Message)
}

func TestWireVersionsOfApplicationAndWorkerMustOverlap(t *testing.T) {
	w := newWorld(t)
	old := w.worker(1)
	old.versions = wireB
	old.register()
	a := w.joinedApp(1)
	require.Empty(t, a.executors(), "executors of a 4.3 application on a 3.5 worker")
	newcomer := w.worker(2)
	newcomer.versions = wireDE
	newcomer.register()
	require.Len(t, newcomer.launches(), 4, "launches on a worker of 4.1 to 4.3")
	require.Empty(t, old.launches(), "launches on the 3.5 worker")
	for _, m := range w.net.outbox[old.addr] {
		assert.Equal(t, sparkmsg.WireB, m.version, "wire version of %s", m.msg.MessageName())
	}
}

// If both are known, the major and minor numbers must be equal.
func TestReleasesOfApplicationAndWorkerMustMatch(t *testing.T) {
	w := newWorld(t)
	ui := func(d *sparkmsg.ApplicationDescription) { d.AppUIURL = "http://driver1:4040" }
	w.releases.known = map[string]string{
		"http://host1:8081": "4.1.2", "http://host2:8081": "4.2.0", "http://driver1:4040": "4.2.1",
	}
	one, two := w.worker(1), w.worker(2)
	for _, x := range []*fakeWorker{one, two} {
		x.versions = wireDE
		x.register()
	}
	assert.Equal(t, "4.1.2", one.entry().Release)
	assert.Equal(t, sparkmsg.SetOf(sparkmsg.WireD), sparkmsg.WireVersionSet(one.entry().WireVersions))
	a := w.app(1, ui)
	a.versions = wireDE
	w.releases.held = true
	a.register()
	launched := len(one.launches()) + len(two.launches())
	require.Len(t, a.executors(), launched, "executors before its release is known")
	a.target(0)
	w.releases.held = false
	w.settle()
	require.Equal(t, "4.2.1", a.entry().Release, "the application's release")
	b := w.app(2, func(d *sparkmsg.ApplicationDescription) { d.AppUIURL = "http://driver1:4040" }, initialLimit(0))
	b.versions = wireDE
	b.register()
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	before := len(one.launches())
	b.target(8)
	assert.Zero(t, len(one.launches())-before, "executors of 4.2 were launched on a worker of 4.1")
	require.Len(t, b.executors(), 4, "executors on the worker of 4.2")
}

func TestContradictoryReleaseKeepsWireVersions(t *testing.T) {
	w := newWorld(t)
	w.releases.known = map[string]string{"http://host1:8081": "3.5.9"}
	fw := w.worker(1)
	fw.register()
	assert.Equal(t, wireE, sparkmsg.WireVersionSet(fw.entry().WireVersions), "wire versions")
}

func TestWorkerWaitsTwoSecondsForRelease(t *testing.T) {
	w := newWorld(t)
	w.releases.held = true
	fw := w.worker(1)
	fw.register()
	a := w.joinedApp(1)
	require.Empty(t, a.executors(), "executors at once")
	w.advance(2 * time.Second)
	require.Len(t, a.executors(), 4, "executors after two seconds")
	require.Len(t, w.releases.asked, 1, "lookups")
	fw.register()
	require.Len(t, w.releases.asked, 1, "lookups after a repeated registration")
}

// A worker without a web UI is not looked up, and a new leader does not repeat a successful lookup.
func TestReleaseIsFetchedOnlyIfUnknown(t *testing.T) {
	w := newWorld(t)
	w.releases.known["http://host1:8081"] = "4.3.0"
	unresponsive := w.worker(2)
	unresponsive.url = ""
	unresponsive.register()
	fw := w.joined(1)
	require.Len(t, w.releases.asked, 1, "lookups")
	w.failover()
	require.Len(t, w.releases.asked, 1, "lookups after the takeover")
	fw.online()
	fw.schedulerState()
	assert.Equal(t, "4.3.0", fw.entry().Release)
}

func TestMajorMinor(t *testing.T) {
	for in, want := range map[string]string{
		"4.3.0": "4.3", "4.3.1-SNAPSHOT": "4.3", "4.3": "4.3", "4": "4", "": "", "3.5.9": "3.5",
	} {
		assert.Equal(t, want, majorMinor(in), "majorMinor(%q)", in)
	}
}
