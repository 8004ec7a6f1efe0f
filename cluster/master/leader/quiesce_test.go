package leader

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// commitQueued commits the proposals that are held, but not those that follow from them.
func (w *world) commitQueued() {
	batch := w.queue
	w.queue = nil
	w.applied(w.commit(batch...))
	w.settle()
}

// placing returns a worker for which the placement of a job has been proposed. Commits and receipts are held.
func placing(t *testing.T, submit func(*world)) (*world, *fakeWorker) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	w.core.quiescing++
	submit(w)
	require.False(t, w.core.launching(), "while nothing may be placed")
	w.held = true
	w.core.quiescing--
	w.settle()
	return w, fw
}

func submitDriver(w *world) { w.submitted() }

func TestLaunchingLastsUntilTheReceiptIsCommitted(t *testing.T) {
	for name, submit := range map[string]func(*world){
		"driver":   submitDriver,
		"executor": func(w *world) { w.joinedApp(1) },
	} {
		t.Run(name, func(t *testing.T) {
			w, fw := placing(t, submit)
			require.True(t, w.core.launching(), "before the placement is committed")
			w.commitQueued()
			require.True(t, w.core.launching(), "before the receipt")
			w.net.receipts[fw.addr] = true
			w.settle()
			require.True(t, w.core.launching(), "before the receipt is committed")
			w.commitQueued()
			require.False(t, w.core.launching(), "in the end")
		})
	}
}

func TestLaunchingLastsUntilAnUnsentDriverIsQueuedAgain(t *testing.T) {
	w, fw := placing(t, submitDriver)
	w.net.attached[fw.addr] = false
	w.commitQueued()
	require.Len(t, committed[fsm.ReconcileWorker](w), 1)
	require.True(t, w.core.launching(), "before the commit")
	w.commitQueued()
	require.False(t, w.core.launching(), "after the commit")
}

func TestLaunchingEndsIfTheReceiptOrItsCommitFails(t *testing.T) {
	for _, received := range []bool{false, true} {
		w, fw := placing(t, submitDriver)
		w.net.receipts[fw.addr] = received
		w.commitQueued()
		w.fail(errors.New("disk full"))
		require.False(t, w.core.launching(), "received: %v", received)
	}
}

// The clock is synctest's, so a busy machine cannot make Quiesce time out.
func TestQuiescedServiceSchedulesNothingUntilItResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc, p, _ := startService(t)
		w := &world{clock: &fakeClock{now: time.Now()}, net: newFakeNet(new(true))}
		fw := w.worker(1)
		svc.OneWay(fw.conn, &fw.addr, endpointMaster, wireE, fw.registration(), 0)
		eventually.True(t, "the worker", func() bool { return p.machine.View().WorkerCounts().Alive == 1 })
		svc.OneWay(fw.conn, &fw.addr, endpointMaster, wireE, &sparkmsg.WorkerLatestState{ID: fw.id}, 0)

		resume, err := svc.Quiesce(t.Context())
		require.NoError(t, err)
		submission := &sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)}
		svc.Ask(clientConn(), nil, submission, 0, func(sparkmsg.Message, error) {})
		time.Sleep(5 * quiesceTimeout)
		require.Equal(t, 1, p.machine.View().Totals().DriversWaiting, "drivers that are accepted but not placed")

		resume()
		time.Sleep(quiesceTimeout)
		require.Equal(t, 1, p.machine.View().Totals().DriversRunning, "drivers that are placed")
	})
}
