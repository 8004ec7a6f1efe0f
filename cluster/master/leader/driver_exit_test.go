package leader

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// fakePages serves page for every worker; nil means that it cannot be read. While held is set, responses are delayed.
type fakePages struct {
	page  *WorkerPage
	held  bool
	open  []func(*WorkerPage)
	asked int

	// cause and restarts are what the logs of every driver show.
	cause    string
	restarts Restarts
	known    Restarts // of the last request
	openLogs []func()
}

// DriverFailure implements WorkerPageFetcher.
func (p *fakePages) DriverFailure(_ WebUI, _ string, done func(string)) {
	p.openLogs = append(p.openLogs, func() { done(p.cause) })
}

// DriverRestarts implements WorkerPageFetcher.
func (p *fakePages) DriverRestarts(_ WebUI, _ string, known Restarts, done func(Restarts)) {
	p.known = known
	p.openLogs = append(p.openLogs, func() { done(p.restarts) })
}

// WorkerPage implements WorkerPageFetcher.
func (p *fakePages) WorkerPage(_ WebUI, done func(*WorkerPage)) {
	p.asked++
	p.open = append(p.open, done)
}

func (p *fakePages) answerOne() bool {
	if !p.held && len(p.openLogs) > 0 {
		answer := p.openLogs[0]
		p.openLogs = p.openLogs[1:]
		answer()
		return true
	}
	if p.held || len(p.open) == 0 {
		return false
	}
	done := p.open[0]
	p.open = p.open[1:]
	done(p.page)
	return true
}

// pageOf returns the page of a worker that lists the given drivers as FINISHED.
func pageOf(workerID string, finished ...string) *WorkerPage {
	page := &WorkerPage{Text: workerID + " " + strings.Join(finished, " "), Finished: map[string]DriverOutcome{}}
	for _, id := range finished {
		page.Finished[id] = DriverOutcome{State: fsm.DriverStateFinished}
	}
	return page
}

// Spark's worker reports an exit once. If no master led at that time, a FINISHED driver must neither be shown as ERROR
// nor run again.
func TestS37_B215_LostDriverOutcomeIsReadFromWorkerUI(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	ok, again, failed, lost := w.submitted(), w.submitted(supervised), w.submitted(), w.submitted()
	w.failover()
	w.pages.page = pageOf(fw.id, ok, again)
	w.pages.page.Finished[failed] = DriverOutcome{fsm.DriverStateError, "java.io.FileNotFoundException: job.jar"}
	fw.online()
	fw.schedulerDrivers()
	w.wantDriver(ok, fsm.DriverStateFinished)
	w.wantDriver(again, fsm.DriverStateFinished)
	assert.Equal(t, "java.io.FileNotFoundException: job.jar", w.wantDriver(failed, fsm.DriverStateError).Exception)
	w.wantDriver(lost, fsm.DriverStateUnknown)
	require.Empty(t, fw.driverLaunches(), "launches")
	assert.Zero(t, fw.entry().CoresUsed, "cores allocated")
}

func TestS37_OutcomeLookupTimesOut(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted(supervised)
	w.failover()
	w.pages.held = true
	fw.online()
	fw.schedulerDrivers()
	fw.schedulerDrivers() // A second report starts no new lookup.
	require.Len(t, w.pages.open, 1, "requests")
	w.advance(outcomeTimeout - 1)
	w.wantDriver(id, fsm.DriverStateRunning)
	w.advance(1)
	w.wantDriver(id, fsm.DriverStateUnknown)
	require.Empty(t, sortedKeys(w.core.term.driverMonitor.resolving), "lookups in progress")
}

func TestEndedDriverIsNotRelaunchedWhenItsWorkerIsReplaced(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted(supervised)
	w.failover()
	w.pages.held = true
	fw.online()
	fw.schedulerDrivers()
	successor := w.worker(1)
	successor.id, successor.conn = fw.id+"-restarted", fw.conn
	successor.register()
	successor.schedulerDrivers()
	successor.register() // on ReconnectWorker
	successor.wantState(fsm.WorkerAlive)
	w.wantDriver(id, fsm.DriverStateUnknown)
}

// Pollers would take UNKNOWN for the final state.
func TestOneFailedPageRequestDoesNotMakeOutcomeUnknown(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	w.failover()
	fw.online()
	fw.schedulerDrivers()
	w.wantDriver(id, fsm.DriverStateRunning)
	w.pages.page = pageOf(fw.id, id)
	w.advance(outcomeRetryDelay)
	w.wantDriver(id, fsm.DriverStateFinished)
}

func TestLaterLeadersKeepAskingForUnknownOutcome(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted(supervised)
	for range 3 {
		w.rejoin(fw)
		w.wantDriver(id, fsm.DriverStateUnknown)
	}
	w.pages.page = pageOf(fw.id, id)
	w.advance(reviewInterval)
	assert.Empty(t, w.wantDriver(id, fsm.DriverStateFinished).EndReason, "end reason of the corrected driver")
	asked := w.pages.asked
	w.advance(3 * reviewInterval)
	assert.Equal(t, asked, w.pages.asked, "the leader keeps asking after the outcome is known")
	assert.False(t, w.core.term.driverMonitor.reviewing, "the leader keeps asking after the outcome is known")
}

// Behind a firewall every request waits for its timeout, and a backlog would delay all other page reads.
func TestReviewOfUnknownOutcomesReadsOnePageAtATime(t *testing.T) {
	w := newWorld(t)
	workers := []*fakeWorker{w.joined(1), w.joined(2)}
	ids := []string{w.submitted(driverSize(3, 512)), w.submitted(driverSize(3, 512))} // one for each worker
	w.failover()
	for _, fw := range workers {
		fw.online()
		fw.schedulerDrivers()
	}
	w.advance(outcomeTimeout)
	w.wantDriver(ids[0], fsm.DriverStateUnknown)
	w.wantDriver(ids[1], fsm.DriverStateUnknown)
	w.pages.held = true
	w.advance(3 * reviewInterval)
	require.Len(t, w.pages.open, 1, "requests")
	w.pages.held, w.pages.page = false, pageOf("", ids...)
	w.settle()
	w.wantDriver(ids[0], fsm.DriverStateFinished)
	w.wantDriver(ids[1], fsm.DriverStateFinished)
}

func TestS37_WorkerUpdateDuringOutcomeLookupWins(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	w.failover()
	fw.online()
	fw.schedulerDrivers()
	fw.driverExits(id, sparkmsg.DriverFailed)
	w.advance(outcomeTimeout)
	w.wantDriver(id, fsm.DriverStateFailed)
}

func TestWorkerLostDuringOutcomeLookupRelaunchesNothing(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted(supervised)
	w.failover()
	fw.online()
	fw.schedulerDrivers()
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.close()
	fw.wantState(fsm.WorkerDead)
	w.wantDriver(id, fsm.DriverStateUnknown)
}

// The leader died before it committed a receipt. The launch is repeated only if the worker's page rules out a start.
func TestS37_FinishedDriverWithoutReceiptIsNotRerun(t *testing.T) {
	const requeued, unknown = fsm.DriverStateRunning, fsm.DriverStateUnknown
	for name, c := range map[string]struct {
		history bool // an older driver has finished on the worker
		page    func(worker, older, id string) *WorkerPage
		want    fsm.DriverState
	}{
		"finished":     {false, func(w, _, id string) *WorkerPage { return pageOf(w, id) }, fsm.DriverStateFinished},
		"first driver": {false, func(w, _, _ string) *WorkerPage { return pageOf(w) }, requeued},
		"older listed": {true, func(w, older, _ string) *WorkerPage { return pageOf(w, older, "newer") }, requeued},
		"older gone":   {true, func(w, _, _ string) *WorkerPage { return pageOf(w) }, unknown},
		"only newer":   {false, func(w, _, _ string) *WorkerPage { return pageOf(w, "newer") }, unknown},
		"other worker": {false, func(_, _, _ string) *WorkerPage { return pageOf("other") }, unknown},
		"mentioned":    {false, func(w, _, id string) *WorkerPage { return pageOf(w + " " + id) }, unknown},
		"unreadable":   {false, func(_, _, _ string) *WorkerPage { return nil }, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			older := ""
			if c.history {
				older = w.submitted()
				fw.driverExits(older, sparkmsg.DriverFinished)
			}
			delete(w.net.receipts, fw.addr)
			id := w.submitted()
			w.pages.page = c.page(fw.id, older, id)
			w.rejoin(fw)
			w.advance(10 * time.Second)
			w.wantDriver(id, c.want)
			assert.Equal(t, c.want == requeued, len(fw.driverLaunches()) > 0, "launched again")
		})
	}
}

// A restarted raftmaster worker knows exits of the previous one, and sends them before its report. The leader cannot
// dial this one, so its registration may be the first contact.
func TestWorkerWithDriversIsReplacedOnlyAfterAReport(t *testing.T) {
	w := newWorld(t)
	old := w.joined(1)
	finished, interrupted := w.submitted(supervised), w.submitted(supervised)
	w.failover()
	w.heartbeating = nil
	restarted := w.worker(1)
	restarted.id = "worker-20260301130000-host1-7001"
	w.net.reach[old.addr] = sparkrpc.ProbeUnreachable
	restarted.conn = w.claimant(old.addr)
	restarted.register()
	w.wantDriver(finished, fsm.DriverStateRunning)

	stranger := w.joined(2)
	stranger.driverExits(interrupted, sparkmsg.DriverFinished)
	restarted.driverExits(finished, sparkmsg.DriverFinished)
	restarted.schedulerDrivers()
	restarted.register() // on ReconnectWorker
	restarted.wantState(fsm.WorkerAlive)
	w.wantDriver(finished, fsm.DriverStateFinished)
	w.wantDriver(interrupted, fsm.DriverStateRelaunching)
}
