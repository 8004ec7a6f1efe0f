package leader

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// The leader asks the driver for its ID on the new connection.
func TestB102_SameDriverOnNewConnectionKeepsID(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	a.target(4)
	fw.runAll()
	id := a.id
	a.conn, a.queries = w.conn(a.addr), 0
	a.register()
	assert.Equal(t, 1, a.queries, "queries of the driver")
	assert.Equal(t, id, a.id, "the driver's ID has changed")
	a.wantState(fsm.AppRunning)
	require.Empty(t, fw.kills(), "kills")
}

// An application without dynamic allocation never sends its ID, so the receipt has to confirm it.
func TestB102_ReceiptConfirmsID(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	require.False(t, a.entry().Confirmed, "confirmed before the receipt")
	q := w.net.receiptFor(t, a.addr)
	q.receipt(true, nil)
	w.settle()
	assert.True(t, a.entry().Confirmed, "not confirmed after the receipt")
	newcomer := w.app(1)
	newcomer.register()
	assert.NotEqual(t, a.id, newcomer.id, "a new driver on the old port got the old id")
	a.wantState(fsm.AppFailed)
}

func TestB102_InvalidReceiptDoesNotConfirmID(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	q := w.net.receiptFor(t, a.addr)
	q.receipt(true, sparkrpc.ErrMoved)
	w.settle()
	assert.False(t, a.entry().Confirmed, "confirmed by a receipt from another connection")
}

func TestB102_DifferentDescriptionBeforeConfirmationIsNewDriver(t *testing.T) {
	w := newWorld(t)
	old := w.joinedApp(1)
	newcomer := w.app(1, func(d *sparkmsg.ApplicationDescription) { d.Name = "something else" })
	newcomer.register()
	require.NotEqual(t, old.id, newcomer.id, "both drivers have the same ID")
	old.wantState(fsm.AppFailed)
	assert.Equal(t, "something else", newcomer.entry().Name)
}

// Each registration attempt repeats the query until the driver responds.
func TestB102_UnansweredIDQueryIsRepeated(t *testing.T) {
	w := newWorld(t)
	old := w.joinedApp(1)
	old.target(1)
	newcomer := w.app(1)
	addr := newcomer.addr
	m := &sparkmsg.RegisterApplication{AppDescription: newcomer.desc,
		Driver: sparkmsg.EndpointRef{Name: "AppClient", Address: &addr}}
	for range 2 {
		w.core.OneWay(newcomer.conn, &addr, endpointMaster, wireE, m)
		w.settle()
	}
	require.Len(t, pushed[*sparkmsg.MasterChanged](newcomer.conn), 2, "requests")
	old.wantState(fsm.AppWaiting)
	newcomer.queries = 2
	newcomer.acknowledge()
	old.wantState(fsm.AppFailed)
	require.Len(t, newcomer.ids(), 2, "RegisteredApplication") // the old driver's and the new one's
}

// Another master may be the leader by now.
func TestS19_NoDirectResponseWithoutLease(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	a.target(1)
	fw := w.worker(1)
	*w.lease = false
	w.held = true
	newcomer := w.app(1)
	newcomer.register()                                                     // would be queried
	newcomer.send(&sparkmsg.MasterChangeAcknowledged{AppID: "app-unknown"}) // would be removed
	fw.heartbeat()                                                          // would get ReconnectWorker
	fw.schedulerState()
	m := fw.registration()
	m.Cores = -1
	fw.send(m) // would be rejected
	require.Empty(t, newcomer.conn.pushes, "pushes to the driver")
	require.Empty(t, fw.conn.pushes, "pushes to the worker")
	w.fail(errNotLeader)
}

// MasterChanged is repeated, so further acknowledgements arrive while the new driver's registration is being committed.
func TestRepeatedAcknowledgementDoesNotGiveNewDriverOldID(t *testing.T) {
	w := newWorld(t)
	old := w.joinedApp(1)
	w.failover()
	newcomer := w.app(1, maxCores(3))
	w.held = true
	newcomer.register()
	newcomer.send(&sparkmsg.MasterChangeAcknowledged{})
	w.held = false
	w.settle()
	ids := newcomer.ids()
	require.Len(t, ids, 1)
	assert.NotEqual(t, old.id, ids[0])
}
