package leader

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

func TestFailedDriverEndsWithItsCause(t *testing.T) {
	for name, c := range map[string]struct {
		then      func(*world, *fakeWorker)
		explained bool
	}{
		"logs are read": {func(w *world, _ *fakeWorker) { w.pages.held = false }, true},
		"worker hangs":  {func(w *world, _ *fakeWorker) { w.advance(causeTimeout) }, false},
		"worker is being removed": {func(w *world, fw *fakeWorker) {
			w.core.term.driverMonitor.endLookups(w.core.term.workers.sessions[fw.id])
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			id := w.submitted()
			w.pages.held = true
			w.pages.cause = "a.E: https://me:s3cret@h/"
			fw.driverExits(id, sparkmsg.DriverFailed)
			fw.driverExits(id, sparkmsg.DriverFailed)
			w.wantDriver(id, fsm.DriverStateRunning)
			c.then(w, fw)
			w.settle()
			d := w.wantDriver(id, fsm.DriverStateFailed)
			assert.Equal(t, c.explained, strings.HasPrefix(d.Exception, "a.E"),
				"whether %q names the cause", d.Exception)
			assert.NotContains(t, d.Exception, "s3cret")
		})
	}
}

func TestRestartsSurviveAFailover(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	id := w.submitted(supervised)
	w.pages.restarts = Restarts{Count: 5, Cause: "a.E", LogOffset: 700}
	w.advance(restartInterval)
	d := w.driver(id)
	assert.Equal(t, 5, d.Restarts)
	assert.Equal(t, "a.E", d.RestartCause)
	w.pages.restarts = Restarts{Count: 5, LogOffset: 900}
	w.advance(restartInterval)
	w.advance(restartInterval)
	assert.Equal(t, Restarts{Count: 5, LogOffset: 900}, w.pages.known)
	w.failover()
	assert.Equal(t, Restarts{Count: 5, LogOffset: 700}, w.pages.known, "where the new leader continues")
}

// deploy.Client fails if and only if the status has an exception. It asks after a submission and after a kill.
func TestSubmitterGetsAnExceptionUnlessItsDriverSucceeded(t *testing.T) {
	submitter := &sparkmsg.Address{Host: "10.0.0.9", Port: 1}
	other := &sparkmsg.Address{Host: "10.0.0.9", Port: 2}
	for name, c := range map[string]struct {
		kill                   bool
		state                  sparkmsg.DriverState
		submitterFails, others bool
	}{
		"finished":             {false, sparkmsg.DriverFinished, false, false},
		"failed":               {false, sparkmsg.DriverFailed, true, true},
		"error":                {false, sparkmsg.DriverError, true, true},
		"killed":               {true, sparkmsg.DriverKilled, true, false},
		"failed during a kill": {true, sparkmsg.DriverFailed, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			ask := func(from *sparkmsg.Address, msg sparkmsg.Message) (response sparkmsg.Message) {
				w.core.Ask(clientConn(), from, msg, func(m sparkmsg.Message, _ error) { response = m })
				w.settle()
				return response
			}
			submit := &sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)}
			id := *ask(submitter, submit).(*sparkmsg.SubmitDriverResponse).DriverID
			if c.kill {
				w.killDriver(id)
			}
			fw.driverExits(id, c.state)
			for from, want := range map[*sparkmsg.Address]bool{submitter: c.submitterFails, other: c.others} {
				s := ask(from, &sparkmsg.RequestDriverStatus{DriverID: id}).(*sparkmsg.DriverStatusResponse)
				assert.Equal(t, c.state, *s.State, "status for %s, with the exception %v", from, s.Exception)
				assert.Equal(t, want, s.Exception != nil, "status for %s, with the exception %v", from, s.Exception)
			}
		})
	}
}
