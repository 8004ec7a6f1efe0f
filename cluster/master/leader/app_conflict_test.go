package leader

import (
	"strings"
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
	for range 2 {
		newcomer.registerOn(newcomer.conn)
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

// registerOn delivers a copy of the application's registration on conn, and acknowledges nothing.
func (a *fakeApp) registerOn(conn Conn) {
	a.w.core.OneWay(conn, &a.addr, endpointMaster, a.versions, &sparkmsg.RegisterApplication{
		AppDescription: a.desc, Driver: sparkmsg.EndpointRef{Name: endpointAppClient, Address: &a.addr},
	})
	a.w.settle()
}

// The verifier answers a receipt, which can thus overtake the acknowledgements that the driver's endpoint owes.
func TestB102_StaleAcknowledgementKeepsID(t *testing.T) {
	steps := map[string]func(*fakeApp){
		"stale":   func(a *fakeApp) { a.send(&sparkmsg.MasterChangeAcknowledged{}) },
		"copy":    func(a *fakeApp) { a.registerOn(a.w.claimant(a.addr)) },
		"relay":   func(a *fakeApp) { a.registerOn(relayConn{a.w.claimant(a.addr)}) },
		"redial":  (*fakeApp).online,
		"hold":    func(a *fakeApp) { a.w.held = true },
		"depose":  func(a *fakeApp) { a.w.core.Deposed(a.w.term) },
		"elect":   func(a *fakeApp) { a.w.elect() },
		"receipt": func(a *fakeApp) { a.w.net.receiptFor(a.w.t, a.addr).receipt(true, nil) },
		"confirm": func(a *fakeApp) { a.w.operator(fsm.ConfirmApplication{Meta: a.w.meta(), AppID: a.id}) },
	}
	for name, order := range map[string]string{
		"copy on another connection":   "stale receipt copy stale",
		"copy through a standby":       "stale receipt relay stale stale",
		"copy before the receipt":      "stale relay receipt stale",
		"confirmation not committed":   "stale hold receipt relay stale",
		"stale on another connection":  "stale redial relay receipt stale",
		"confirmed in an earlier term": "stale receipt depose elect depose elect relay stale",
		"confirmed by another leader":  "depose confirm elect relay stale",
		"confirmed before step-down":   "confirm depose elect relay stale",
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			a := w.joinedApp(1)
			w.failover()
			a.online()
			for step := range strings.FieldsSeq(order) {
				a.conn.answer = respondTrue
				steps[step](a)
				w.settle()
			}
			w.held = false
			w.settle()
			a.acknowledge()
			assert.Subset(t, []string{a.id}, a.ids(), "IDs")
			assert.Empty(t, pushed[*sparkmsg.ApplicationRemoved](a.conn), "removals")
			w.joined(1)
			a.wantState(fsm.AppRunning)

			successor := w.joinedApp(1)
			assert.NotEqual(t, a.id, successor.id, "ID of a new driver with the same port and description")
		})
	}
}

// A replacement takes two commands, and a change of leader can lose the second. The holder is then confirmed, although
// the connection that was asked for its ID leads to the new driver.
func TestB102_NewDriverGetsIDAfterInterruptedReplacement(t *testing.T) {
	for name, earlierTerms := range map[string]int{"asked in this term": 0, "asked in an earlier term too": 1} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			old := w.joinedApp(1)
			w.failover()
			newcomer := w.app(1, maxCores(3))
			for range earlierTerms {
				w.elect()
			}
			w.held = true
			newcomer.registerOn(newcomer.conn)
			w.fail(errNotLeader)
			w.core.Deposed(w.term)
			w.held = false
			w.operator(fsm.ConfirmApplication{Meta: w.meta(), AppID: old.id})
			w.elect()

			newcomer.register()
			require.Len(t, newcomer.ids(), 1, "IDs")
			assert.NotEqual(t, old.id, newcomer.id, "ID of the new driver")
			old.wantState(fsm.AppUnknown)
		})
	}
}

// A driver that is asked after the confirmation knows its ID, so an answer without one counts in later terms too.
func TestB102_NewDriverGetsIDFromReelectedLeader(t *testing.T) {
	w := newWorld(t)
	old := w.joinedApp(1)
	old.acknowledge()
	w.failover()
	newcomer := w.app(1)
	w.elect()

	newcomer.register()
	require.Len(t, newcomer.ids(), 1, "IDs")
	assert.NotEqual(t, old.id, newcomer.id, "ID of the new driver")
}
