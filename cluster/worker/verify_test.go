package worker

import (
	"errors"
	"slices"
	"testing"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// challenges removes the challenges from the outbox, and returns their recipients and the response of a master.
func (b *fixture) challenges() (to []sparkmsg.Address, response *sparkmsg.KillDriver) {
	for _, s := range take[*sparkmsg.WorkerLatestState](b) {
		to, response = append(to, s.to), &sparkmsg.KillDriver{DriverID: s.msg.(*sparkmsg.WorkerLatestState).DriverIDs[0]}
	}
	return to, response
}

func TestUnverifiedConnectionAchievesNothing(t *testing.T) {
	b, c := registered(t, nil)
	executor, driver := b.launch(c, "app", 0), b.launchDriver(c, "driver-1")
	b.OneWay(c, &masterA, &sparkmsg.ReconnectWorker{}) // A registering worker exits on RegisterWorkerFailed.
	b.outbox = nil
	impostor, elsewhere := &fakeConn{id: 9, inbound: true}, sparkmsg.Address{Host: "impostor", Port: 1}
	for _, from := range []*sparkmsg.Address{nil, &masterA, &masterB, &elsewhere} {
		master := sparkmsg.EndpointRef{Name: "Master", Address: from}
		for _, msg := range []sparkmsg.Message{
			&sparkmsg.MasterChanged{Master: master}, &sparkmsg.RegisteredWorker{Master: master},
			&sparkmsg.KillDriver{DriverID: sparkmsg.ChallengePrefix}, &sparkmsg.RegisterWorkerFailed{},
			launch("app", 1, masterA), driverLaunch("driver-2"), &sparkmsg.KillDriver{DriverID: "driver-1"},
			&sparkmsg.KillExecutor{MasterURL: "spark://a:7077", AppID: "app"}, &sparkmsg.DecommissionWorker{},
			&sparkmsg.ApplicationFinished{ID: "app"},
		} {
			b.OneWay(impostor, from, msg)
		}
	}
	b.advance(time.Second)
	b.Closed(impostor.id, false)
	if len(b.procs) != 2 || executor.kills+driver.kills > 0 || b.decommissioned || b.exits > 0 ||
		b.apps["app"].finished || b.master.addr != masterA || !b.master.connected() || len(b.verifier.held) > 0 {
		t.Errorf("the worker has changed: %+v", b.Core)
	}
	for _, s := range b.outbox {
		if !slices.Contains(b.cfg.Masters, s.to) {
			t.Errorf("%s was sent to %s", s.msg.MessageName(), s.to)
		}
	}
	if to, _ := b.challenges(); len(to) != 2*len(b.cfg.Masters) {
		t.Errorf("challenges went to %v, want two rounds", to)
	}
}

func TestMasterIsAcceptedOnConnectionThatReturnsToken(t *testing.T) {
	b, c := registered(t, nil)
	b.launch(c, "app", 0)
	next, impostor := &fakeConn{id: 2, inbound: true}, &fakeConn{id: 3, inbound: true}
	b.OneWay(next, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.OneWay(next, &masterB, &sparkmsg.ApplicationFinished{ID: "app"})
	b.OneWay(impostor, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	_, response := b.challenges()
	b.OneWay(next, &masterB, response)
	if n := len(take[*sparkmsg.WorkerSchedulerStateResponse](b)); n != 1 || next.peer != masterB {
		t.Fatalf("%d reports, connection attached to %v", n, next.peer)
	}
	if !b.apps["app"].finished {
		t.Error("ApplicationFinished was lost")
	}
	b.OneWay(impostor, &masterB, launch("other", 0, masterB))
	b.OneWay(next, &masterB, launch("other", 1, masterB))
	if len(b.procs) != 2 || b.procs[1].name != "other/1" {
		t.Errorf("%d processes, want only the master's launch", len(b.procs))
	}
}

func TestMasterAddedLaterIsLearnedFromStandby(t *testing.T) {
	b, _ := registered(t, nil)
	added := sparkmsg.Address{Host: "::1", Port: 7077}
	b.OneWay(&fakeConn{id: 2, inbound: true}, &added, &sparkmsg.MasterChanged{Master: ref(added)})
	b.challenges()
	queries := take[*sparkmsg.RequestDriverStatus](b)
	queries[0].answer(nil, errors.New("unreachable"))
	queries[1].answer(memberList("b:7077,[::1]:7077"), nil)
	if to, _ := b.challenges(); !slices.Equal(to, []sparkmsg.Address{added}) {
		t.Errorf("challenges went to %v, want %v", to, added)
	}
}

// A master copies the address from a registration, which another process may have sent.
func TestUnknownMasterAddressIsNeverDialed(t *testing.T) {
	b, c := registered(t, func(cfg *CoreConfig) { cfg.PreferConfiguredMaster = true })
	b.OneWay(c, &masterA, &sparkmsg.RegisteredWorker{
		Master: ref(masterA), MasterAddress: sparkmsg.Address{Host: "impostor", Port: 1}, Duplicate: true,
	})
	b.Closed(c.id, false)
	if dials := take[*sparkmsg.CheckExistence](b); len(dials) != len(b.cfg.Masters) {
		t.Errorf("dialed %v, want only the configured masters", dials)
	}
}
