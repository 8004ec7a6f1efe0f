package leader

import (
	"testing"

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
	if a.queries != 1 {
		t.Errorf("driver was queried %d times, want 1", a.queries)
	}
	if a.id != id {
		t.Errorf("the driver has ID %s, then %s", id, a.id)
	}
	a.wantState(fsm.AppRunning)
	wantLen(t, "kills", fw.kills(), 0)
}

// An application without dynamic allocation never sends its ID, so the receipt has to confirm it.
func TestB102_ReceiptConfirmsID(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	if a.entry().Confirmed {
		t.Fatal("confirmed before the receipt")
	}
	q := w.net.receiptFor(t, a.addr)
	q.receipt(true, nil)
	w.settle()
	if !a.entry().Confirmed {
		t.Error("not confirmed after the receipt")
	}
	newcomer := w.app(1)
	newcomer.register()
	if newcomer.id == a.id {
		t.Error("a new driver on the old port got the old id")
	}
	a.wantState(fsm.AppFailed)
}

func TestB102_InvalidReceiptDoesNotConfirmID(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	q := w.net.receiptFor(t, a.addr)
	q.receipt(true, sparkrpc.ErrMoved)
	w.settle()
	if a.entry().Confirmed {
		t.Error("confirmed by a receipt from another connection")
	}
}

func TestB102_DifferentDescriptionBeforeConfirmationIsNewDriver(t *testing.T) {
	w := newWorld(t)
	old := w.joinedApp(1)
	newcomer := w.app(1, func(d *sparkmsg.ApplicationDescription) { d.Name = "something else" })
	newcomer.register()
	if newcomer.id == old.id {
		t.Fatalf("both drivers have ID %s", old.id)
	}
	old.wantState(fsm.AppFailed)
	if newcomer.entry().Name != "something else" {
		t.Errorf("the new application is called %q", newcomer.entry().Name)
	}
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
	wantLen(t, "requests", pushed[*sparkmsg.MasterChanged](newcomer.conn), 2)
	old.wantState(fsm.AppWaiting)
	newcomer.queries = 2
	newcomer.acknowledge()
	old.wantState(fsm.AppFailed)
	wantLen(t, "RegisteredApplication", newcomer.ids(), 2) // the old driver's and the new one's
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
	wantLen(t, "pushes to the driver", newcomer.conn.pushes, 0)
	wantLen(t, "pushes to the worker", fw.conn.pushes, 0)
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
	if ids := newcomer.ids(); len(ids) != 1 || ids[0] == old.id {
		t.Errorf("the new driver got the IDs %v, want one other than %s", ids, old.id)
	}
}
