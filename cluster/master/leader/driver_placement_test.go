package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

func TestB171_DriversBeforeExecutors(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1, maxCores(4))
	id := w.submitted(driverSize(3, 1024))
	fw := w.joined(1)
	w.wantDriver(id, fsm.DriverStateRunning)
	require.Len(t, a.executors(), 1, "executors")
	for _, m := range w.net.outbox[fw.addr] {
		_, ok := m.msg.(*sparkmsg.LaunchExecutor)
		require.False(t, ok, "an executor was launched before the driver")
		if _, ok := m.msg.(*sparkmsg.LaunchDriver); ok {
			break
		}
	}
}

func TestB173_G56_MaxDriversIsEnforcedAndLoggedOnce(t *testing.T) {
	events := &recordingObserver{}
	w := newStandby(t, func(c *Config) { c.MaxDrivers = 1 })
	w.observer.Observer = events
	w.elect()
	w.joined(1)
	first, second := w.submitted(), w.submitted()
	w.submitted()
	w.wantDriver(first, fsm.DriverStateRunning)
	w.wantDriver(second, fsm.DriverStateSubmitted)
	n := strings.Count(events.text.String(), "maxDrivers")
	assert.Equal(t, 1, n, "mentions of the limit in:\n%s", events.text.String())
}

func TestG54_UnschedulableDriverIsLoggedOnce(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	id := w.submitted(driverSize(64, 1024))
	w.joined(2)
	w.submitted()
	w.wantDriver(id, fsm.DriverStateSubmitted)
	text := "Driver " + id + " requires more resource than any of Workers could have."
	assert.Equal(t, 1, strings.Count(w.log.String(), text), "log lines with %q", text)
	big := w.worker(3)
	big.cores = 64
	big.register()
	w.wantDriver(id, fsm.DriverStateRunning)
}

// A driver runs on its worker's Spark installation, so wire versions and releases must match.
func TestDriversGoToWorkersOfTheirRelease(t *testing.T) {
	w := newWorld(t)
	old := w.worker(1)
	old.versions = wireB
	old.register()
	id := w.submitted() // by a 4.x client
	w.wantDriver(id, fsm.DriverStateSubmitted)
	three := w.submitDesc(bound(t, driverDesc(), sparkmsg.WireB))
	w.wantDriver(three, fsm.DriverStateRunning)
	l := old.driverLaunches()
	require.Len(t, l, 1)
	assert.Equal(t, three, l[0].DriverID)
	w.releases.known["http://host2:8081"] = "4.3.0"
	w.joined(2)
	w.wantDriver(id, fsm.DriverStateRunning)
	var rest DriverSubmission
	w.core.SubmitDriver(DriverRequest{
		Desc: driverDesc(), WireVersions: sparkmsg.SetOf(sparkmsg.WireD), Release: "4.2.0",
	},
		func(s DriverSubmission, _ error) { rest = s })
	w.settle()
	w.wantDriver(rest.ID, fsm.DriverStateSubmitted)
}

// An RPC submission reveals only its Scala version, which all of Spark 4 and Spark 3 for Scala 2.13 share. A driver
// that names its release waits for a matching worker.
func TestRPCSubmissionCanNameRelease(t *testing.T) {
	w := newWorld(t)
	named := func(release string) *sparkmsg.DriverDescription {
		return bound(t, driverDesc(func(d *sparkmsg.DriverDescription) {
			d.Command.JavaOpts = append(d.Command.JavaOpts, "-Dspark.raftmaster.driver.release="+release)
		}), sparkmsg.WireE)
	}
	old := w.worker(1)
	old.versions = sparkmsg.SetOf(sparkmsg.WireG)
	w.releases.known["http://host1:8081"] = "3.5.9"
	old.register()
	four, three := w.submitDesc(named("4.3.0")), w.submitDesc(named("3.5.9"))
	w.wantDriver(four, fsm.DriverStateSubmitted)
	w.wantDriver(three, fsm.DriverStateRunning)
	w.releases.known["http://host2:8081"] = "4.2.0"
	second := w.worker(2)
	second.versions = sparkmsg.SetOf(sparkmsg.WireD, sparkmsg.WireE)
	second.register()
	w.wantDriver(four, fsm.DriverStateSubmitted)
	w.releases.known["http://host3:8081"] = "4.3.0"
	w.joined(3)
	assert.Equal(t, "4.3.0", w.wantDriver(four, fsm.DriverStateRunning).Release)
	for _, release := range []string{"", "newest", "2.4.8"} {
		answer, err := w.ask(nil, &sparkmsg.RequestSubmitDriver{DriverDescription: named(release)})()
		require.NoError(t, err, "release %q", release)
		require.IsType(t, &sparkmsg.SubmitDriverResponse{}, answer)
		r := answer.(*sparkmsg.SubmitDriverResponse)
		assert.False(t, r.Success, "release %q", release)
		assert.Contains(t, r.Message, "such as 4.3.0", "release %q", release)
	}
}

func TestRESTSubmissionIsEncodedForItsWorker(t *testing.T) {
	w := newWorld(t)
	old := w.worker(1)
	old.versions = wireB
	old.register()
	var s DriverSubmission
	w.core.SubmitDriver(DriverRequest{Desc: driverDesc(), WireVersions: sparkmsg.AllWireVersions},
		func(got DriverSubmission, _ error) {
			s = got
		})
	w.settle()
	w.wantDriver(s.ID, fsm.DriverStateRunning)
	l := old.driverLaunches()
	require.Len(t, l, 1, "launches")
	raw, err := l[0].DriverDesc.MarshalPayload()
	require.NoError(t, err)
	versions, err := sparkmsg.PayloadWireVersions(raw)
	require.NoError(t, err)
	assert.True(t, versions.Has(sparkmsg.WireB), "the description is for the wire versions %s, want B", versions)
}

// Addresses are assigned in text order and released when the driver exits.
func TestB062_DriverGetsResourceAddresses(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	reg := fw.registration()
	reg.Resources = []sparkmsg.ResourceInformation{{Name: "gpu", Addresses: []string{"2", "10", "1"}}}
	fw.send(reg)
	gpus := func(n int32) func(*sparkmsg.DriverDescription) {
		return func(d *sparkmsg.DriverDescription) {
			d.ResourceReqs = []sparkmsg.ResourceRequirement{{ResourceName: "gpu", Amount: n, NumParts: 1}}
		}
	}
	two, one, waits := w.submitted(gpus(2)), w.submitted(gpus(1)), w.submitted(gpus(1))
	for i, want := range []string{"[{gpu [1 10]}]", "[{gpu [2]}]"} {
		assert.Equal(t, want, fmt.Sprint(fw.driverLaunches()[i].Resources), "launch %d", i)
	}
	w.wantDriver(waits, fsm.DriverStateSubmitted)
	fw.driverExits(two, sparkmsg.DriverFinished)
	w.wantDriver(waits, fsm.DriverStateRunning)
	w.wantDriver(one, fsm.DriverStateRunning)
	assert.Equal(t, "[{gpu [1]}]", fmt.Sprint(fw.driverLaunches()[2].Resources))
}

// The state machine runs ahead of the Core, and a report in that gap cannot list the driver yet. Treating it as missing
// would cause a kill and a second launch under the same ID.
func TestReportBetweenPlacementAndLaunchKeepsDriver(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.held = true
	w.core.Ask(clientConn(), nil,
		&sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)},
		func(sparkmsg.Message, error) {})
	for len(w.queue) > 0 {
		batch := w.queue
		w.queue = nil
		applied := w.commit(batch...)
		if _, placed := batch[0].(fsm.PlaceDrivers); placed {
			fw.latestDrivers()
		}
		w.applied(applied)
	}
	w.held = false
	w.settle()
	require.Len(t, fw.driverLaunches(), 1, "launches")
	require.Empty(t, fw.driverKills(), "kills")
	w.advance(5 * time.Second)
	require.Len(t, fw.driverLaunches(), 1, "launches")
}

// They must not flood the log and the event history.
func TestManyUnschedulableDriversAreSummarized(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	var ids []string
	for n := range 3 * maxUnschedulableLogged {
		ids = append(ids, fmt.Sprintf("driver-%04d", n))
	}
	w.log.Reset()
	var logged map[string]bool
	for range 2 {
		logged = w.core.term.planner.logUnschedulable(fsm.EventDriver, "Driver", ids, logged)
	}
	const text = "require more resource than any of Workers could have."
	assert.Equal(t, maxUnschedulableLogged, strings.Count(w.log.String(), "requires more resource"),
		"drivers logged by ID")
	n := strings.Count(w.log.String(), fmt.Sprintf("%d more drivers %s", 2*maxUnschedulableLogged, text))
	assert.Equal(t, 1, n, "summaries in:\n%s", w.log)
	w.core.term.planner.logUnschedulable(fsm.EventDriver, "Driver", append(ids, "driver-new"), logged)
	assert.Contains(t, w.log.String(), "Driver driver-new requires", "a newly unschedulable driver is not logged")
}
