package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// If the lease returns within the term, no election repairs the dropped messages, so the leader repeats the takeover.
func TestLeaseLapseResynchronizesPeers(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	w.advance(time.Minute)
	// An executor exits during the lapse, and the update to its driver is dropped.
	*w.lease = false
	w.core.Ask(fw.conn, &fw.addr, &sparkmsg.ExecutorStateChanged{
		AppID: a.id, ExecID: 0, State: sparkmsg.ExecutorExited, ExitStatus: new(int32(1)),
	},
		func(sparkmsg.Message, error) {})
	w.settle()
	require.NotZero(t, w.net.dropped, "nothing was dropped")
	updates := len(a.updates())
	*w.lease = true
	w.core.PushesDropped()
	w.advance(2 * time.Second)
	for _, peer := range []sparkmsg.Address{fw.addr, a.addr} {
		assert.NotEmpty(t, got[*sparkmsg.MasterChanged](w.net, peer), "%s was not sent MasterChanged", peer.String())
	}
	assert.Greater(t, len(a.updates()), updates, "the end of the executor was not repeated to the driver")
	fw.schedulerState(running(a.id, 1))
	a.acknowledge()
	ids := a.executors()
	require.Len(t, ids, 2)
	assert.Equal(t, 1, ids[0])
	fw.wantState(fsm.WorkerAlive)
	for _, aw := range w.core.Status().Awaited {
		t.Errorf("still awaited: %+v", aw)
	}
	launches := fw.launches()
	assert.GreaterOrEqual(t, launches[len(launches)-1].ExecID, int32(2), "the replacement was not launched")
}

func TestDroppedMessagesOnStandbyAreIgnored(t *testing.T) {
	w := newStandby(t)
	w.core.PushesDropped()
	w.elect()
	w.advance(3 * time.Second)
	require.Empty(t, w.net.order, "messages")
}

// The worker reports that follow a lapse end the placements committed during it, so those must not be launched.
func TestNoLaunchUntilResynchronization(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.held = true
	a := w.app(1, maxCores(1))
	a.register()
	var driver string
	w.core.Ask(clientConn(), nil,
		&sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)},
		func(m sparkmsg.Message, _ error) { driver = *m.(*sparkmsg.SubmitDriverResponse).DriverID })
	w.applied(w.commit(w.take()...)) // Commit both; the placements are now proposed.
	w.core.PushesDropped()
	w.held = false
	w.settle()
	require.Len(t, w.view().executorsOn(fw.id), 1, "executors allocated")
	w.wantDriver(driver, fsm.DriverStateRunning)
	require.Empty(t, fw.launches(), "executor launches")
	require.Empty(t, fw.driverLaunches(), "driver launches")
	w.advance(2 * time.Second)
	fw.schedulerState()
	w.advance(2 * time.Second)
	l := fw.launches()
	require.Len(t, l, 1)
	assert.EqualValues(t, 1, l[0].ExecID)
	require.Len(t, fw.driverLaunches(), 1)
	assert.Equal(t, driver, fw.driverLaunches()[0].DriverID)
}

func (s stateView) executorsOn(worker string) (keys []fsm.ExecutorKey) {
	s.ExecutorsOfWorker(worker, func(e *fsm.Executor) bool {
		keys = append(keys, e.Key())
		return true
	})
	return keys
}
