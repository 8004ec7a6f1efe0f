package leader

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// rejoin fails over and lets the worker report that it runs no driver, as often as the new leader asks.
func (w *world) rejoin(fw *fakeWorker) {
	w.failover()
	fw.online()
	fw.schedulerDrivers()
	w.advance(defaultMaxMessageDelay)
	fw.schedulerDrivers()
	w.advance(outcomeTimeout)
}

func TestDriverThatLeftLiveWorkerIsUnknownAndNotStartedAgain(t *testing.T) {
	for name, receipt := range map[string]bool{"with a receipt": true, "without a receipt": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			if !receipt {
				delete(w.net.receipts, fw.addr)
			}
			ids := []string{w.submitted(), w.submitted(supervised)}
			for range 3 {
				w.rejoin(fw)
				require.Empty(t, fw.driverLaunches(), "launches")
				for _, id := range ids {
					w.wantDriver(id, fsm.DriverStateUnknown)
					// spark-submit polls forever unless the response has an exception.
					s := w.status(id, nil)
					assert.Equal(t, sparkmsg.DriverUnknown, *s.State)
					require.NotNil(t, s.Exception)
					assert.Contains(t, s.Exception.Message, fw.entry().WebUIURL)
				}
			}
			assert.Zero(t, fw.entry().CoresUsed, "cores allocated")
			fw.driverExits(ids[0], sparkmsg.DriverFinished)
			w.wantDriver(ids[0], fsm.DriverStateFinished)
			assert.Nil(t, w.status(ids[0], nil).Exception, "exception in the corrected status")
		})
	}
}

func TestFailedReceiptIsReplacedByReport(t *testing.T) {
	for _, err := range []error{sparkrpc.ErrMoved, sparkrpc.ErrConnClosed} {
		w := newWorld(t)
		fw := w.joined(1)
		delete(w.net.receipts, fw.addr)
		id := w.submitted()
		w.net.receiptFor(t, fw.addr).receipt(true, err)
		w.settle()
		require.Len(t, got[*sparkmsg.MasterChanged](w.net, fw.addr), 1, "requests for a report")
		fw.schedulerDrivers(id)
		assert.True(t, w.driver(id).Delivered, "after %v the launch is still unconfirmed", err)
	}
}

func TestApplicationIDIsSentAgainAfterMovedConnection(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	w.net.receiptFor(t, a.addr).receipt(true, sparkrpc.ErrMoved)
	require.Len(t, got[*sparkmsg.RegisteredApplication](w.net, a.addr), 2, "RegisteredApplication")
	w.net.receiptFor(t, a.addr).receipt(true, nil)
	w.settle()
	assert.True(t, a.entry().Confirmed, "the ID is not confirmed")
}

// The worker stopped the driver because it had lost all masters, and returns before it is declared dead. The report
// that follows the update must not overtake it, even if the update's first commit fails.
func TestSupervisedDriverStoppedByItsWorkerIsRelaunched(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted(supervised)
	w.failover()
	fw.online()
	w.held = true
	fw.driverExits(id, sparkmsg.DriverRelaunching)
	w.fail(errors.New("overloaded"))
	w.held = false
	fw.schedulerDrivers()
	w.advance(time.Second)
	w.wantDriver(w.wantDriver(id, fsm.DriverStateRelaunching).Successor, fsm.DriverStateRunning)
	require.Len(t, fw.driverLaunches(), 1, "launches")
}
