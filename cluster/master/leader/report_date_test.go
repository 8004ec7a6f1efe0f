package leader

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

func TestReportRequestedBeforeElectionIsDropped(t *testing.T) {
	for name, terms := range map[string]uint64{"leadership returns": 2, "same Raft term": 0} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.slowWorker()
			a := w.joinedApp(1, maxCores(1))
			id := w.submitted()
			w.term += terms
			w.elect()
			fw.schedulerState()
			w.advance(outcomeTimeout)
			w.wantDriver(id, fsm.DriverStateRunning)
			require.Empty(t, fw.kills(), "kills")

			fw.answers = ""
			fw.schedulerState()
			w.advance(outcomeTimeout)
			w.wantDriver(id, fsm.DriverStateUnknown)
			assert.Nil(t, w.view().Executor(fsm.ExecutorKey{AppID: a.id}),
				"executor after a current report that lacks it")
		})
	}
}

// The worker may have restarted or followed another master, so it is not excluded.
func TestLostLaunchIsReplacedAtNextReport(t *testing.T) {
	for name, report := range map[string]func(*fakeWorker){
		"registration":  func(fw *fakeWorker) { fw.register(); fw.latestState() },
		"MasterChanged": func(fw *fakeWorker) { fw.requestReport(); fw.schedulerState() },
	} {
		w := newWorld(t)
		fw := w.joined(1)
		a := w.joinedApp(1, maxCores(1))
		report(fw)
		if diff := cmp.Diff([]int{1}, a.executors()); diff != "" {
			t.Errorf("executors after %s (-want +got):\n%s", name, diff)
		}
	}
}

// The driver exits right after its launch, the update is lost with the connection, and then the worker dies.
func TestSupervisedDriverMissingFromReportIsNotRelaunched(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted(supervised)
	fw.online()
	fw.register()
	fw.latestDrivers()
	term := w.core.term
	term.workerMonitor.removeExited(term.workers.sessions[fw.id])
	w.settle()
	w.wantDriver(id, fsm.DriverStateUnknown)
}

// The launch may have arrived between the request and its expiry.
func TestReportRequestedBeforeExpiryKeepsDriver(t *testing.T) {
	w := newWorld(t)
	fw, id := w.driverInFlight()
	fw.requestReport()
	fw.answers = fw.masterEndpoint()
	w.advance(defaultMaxMessageDelay)
	fw.schedulerDrivers()
	w.advance(outcomeTimeout)
	w.wantDriver(id, fsm.DriverStateRunning)

	fw.answers = ""
	fw.schedulerDrivers()
	w.advance(outcomeTimeout)
	w.wantDriver(id, fsm.DriverStateUnknown)
}

// The launch is delayed on one connection, and a request on the next is answered before it arrives.
func TestReportRequestedBeforeReceiptKeepsExecutor(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	w.joinedApp(1, maxCores(1))
	fw.online()
	fw.requestReport()
	w.net.receiptFor(t, fw.addr).receipt(true, nil)
	w.settle()
	fw.schedulerState()
	require.Empty(t, fw.kills(), "kills")
}

// driverInFlight returns a driver that the previous leader sent without a receipt, and that the worker's first report
// to the present one lacks.
func (w *world) driverInFlight() (*fakeWorker, string) {
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	id := w.submitted()
	w.failover()
	fw.online()
	fw.schedulerDrivers()
	return fw, id
}
