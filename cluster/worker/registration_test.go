package worker

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/google/go-cmp/cmp"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// All masters are looked up at once, and those that respond receive RegisterWorker.
func TestRegistersAtAllMastersInParallel_B018(t *testing.T) {
	b := newFixture(t, nil)
	if asks := take[*sparkmsg.CheckExistence](b); len(asks) != 3 {
		t.Fatalf("%d masters looked up, want 3", len(asks))
	} else {
		for _, a := range asks[1:] { // the first never responds
			a.answer(&sparkmsg.Boolean{Value: true}, nil)
		}
	}
	msgs := take[*sparkmsg.RegisterWorker](b)
	if len(msgs) != 2 || msgs[0].to != masterB || msgs[1].to != masterC {
		t.Fatalf("registrations: %+v", msgs)
	}
	m := msgs[0].msg.(*sparkmsg.RegisterWorker)
	if m.MasterAddress != masterB || m.ID != "worker-1" || m.Host != "w" || m.Port != 4000 || m.Cores != 8 ||
		m.Memory != 4096 ||
		m.WorkerWebUIURL != "http://w:8081" || m.Worker.Name != "Worker" || *m.Worker.Address != selfAt {
		t.Errorf("registration %+v", m)
	}
}

// The log explains a wrong address, but suggests a wrong port only before the first registration.
func TestConnectFailureHints(t *testing.T) {
	for _, c := range []struct {
		err        error
		registered bool
		want, not  string
	}{
		{sparkrpc.ErrConnClosed, false, "7077 by default", "not a master"},
		{sparkrpc.ErrConnClosed, true, sparkrpc.ErrConnClosed.Error(), "7077 by default"},
		{errors.New("refused"), false, "refused", "7077 by default"},
		{nil, false, "not a master", "7077 by default"},
	} {
		var text strings.Builder
		b := newFixture(t, nil)
		b.log = logger{hclog.New(&hclog.LoggerOptions{Output: &text})}
		if c.registered {
			b.master.state = linkLost
		}
		for _, ask := range take[*sparkmsg.CheckExistence](b) {
			ask.answer(&sparkmsg.Boolean{}, c.err)
		}
		if msgs := text.String(); !strings.Contains(msgs, "Failed to connect to master a:7077") ||
			!strings.Contains(msgs, c.want) || strings.Contains(msgs, c.not) {
			t.Errorf("%+v: %s", c, msgs)
		}
	}
}

// There are six short and ten long delays, and the worker exits instead of making attempt 17.
func TestRetrySchedule_B023(t *testing.T) {
	b := newFixture(t, nil)
	b.answerExistence()
	var tries []time.Duration
	began := b.clock
	for b.exits == 0 && b.clock.Sub(began) < time.Hour {
		b.advance(time.Second)
		if n := len(take[*sparkmsg.RegisterWorker](b)); n > 0 && b.clock != began.Add(time.Second) {
			tries = append(tries, b.clock.Sub(began))
			if n != 3 {
				t.Errorf("attempt %d went to %d masters", len(tries), n)
			}
		}
	}
	if len(tries) != 16 || !errors.Is(b.exitErr, ErrRegistration) || b.exits != 1 {
		t.Fatalf("%d attempts, %d exits with %v: %v", len(tries), b.exits, b.exitErr, tries)
	}
	for i, at := range tries {
		want := time.Duration(i+1) * 10 * time.Second
		if i >= 6 {
			want = time.Minute + time.Duration(i-5)*time.Minute
		}
		if at != want {
			t.Errorf("attempt %d at %v, want %v", i+1, at, want)
		}
	}
	if total := b.clock.Sub(began); total != time.Minute+11*time.Minute {
		t.Errorf("gave up after %v", total)
	}
}

// There is only one retry loop, and one lookup per master at a time.
func TestNoSecondLoop_B022(t *testing.T) {
	b, c := registered(t, func(cfg *CoreConfig) { cfg.ReconnectDelay = 0 })
	b.Closed(c.id, false)
	for range 5 {
		b.OneWay(c, &masterA, &sparkmsg.ReconnectWorker{MasterURL: "spark://a:7077"})
		b.OneWay(&fakeConn{id: 9}, &masterB, &sparkmsg.MasterInStandby{})
		b.OneWay(c, &masterA, &sparkmsg.LaunchDriver{DriverID: "d"})
		b.Closed(c.id, false)
	}
	if n := len(take[*sparkmsg.CheckExistence](b)); n != 3 {
		t.Errorf("%d lookups, want one per master", n)
	}
	b.advance(10 * time.Second)
	if timers := b.timers.Len(); timers != 2 { // the heartbeat and the retry
		t.Errorf("%d timers run, want 2", timers)
	}
	if b.attempts != 1 {
		t.Errorf("%d attempts in one interval", b.attempts)
	}
}

// Repeated registrations share one heartbeat timer (G-39). The first heartbeat is immediate, and none is sent while
// disconnected.
func TestHeartbeat_B019(t *testing.T) {
	b := newFixture(t, func(cfg *CoreConfig) { cfg.ReconnectDelay = 0 })
	c := &fakeConn{id: 1, peer: masterA}
	for range 4 {
		b.accept(c, masterA)
		b.OneWay(c, &masterA, &sparkmsg.MasterChanged{Master: ref(masterA)})
	}
	b.advance(0)
	if n := len(take[*sparkmsg.Heartbeat](b)); n != 1 {
		t.Errorf("%d heartbeats at the start", n)
	}
	b.advance(time.Minute)
	if n := len(take[*sparkmsg.Heartbeat](b)); n != 4 {
		t.Errorf("%d heartbeats in a minute, want 4", n)
	}
	b.Closed(c.id, false)
	b.advance(time.Minute)
	if n := len(take[*sparkmsg.Heartbeat](b)); n != 0 {
		t.Errorf("%d heartbeats without a master", n)
	}
	if !c.trusted {
		t.Error("the master's connection is not trusted")
	}
}

// RegisterWorkerFailed makes the worker exit only if it is not registered.
func TestRegisterWorkerFailed_B020(t *testing.T) {
	b, c := registered(t, nil)
	b.OneWay(c, &masterB, &sparkmsg.RegisterWorkerFailed{Message: "no"})
	if b.exits != 0 {
		t.Fatal("a registered worker exited")
	}
	b = newFixture(t, nil)
	b.answerExistence()
	b.OneWay(c, &masterA, &sparkmsg.RegisterWorkerFailed{Message: "no"})
	if b.exits != 1 || !errors.Is(b.exitErr, ErrRegistration) {
		t.Fatalf("%d exits with %v", b.exits, b.exitErr)
	}
	b.OneWay(c, &masterA, &sparkmsg.RegisterWorkerFailed{Message: "no"})
	if b.exits != 1 {
		t.Error("exited twice")
	}
}

// An idle worker that loses its master immediately registers with all masters again.
func TestMasterLost_B041(t *testing.T) {
	b, c := registered(t, nil)
	b.Closed(77, false) // an unrelated connection
	if n := len(take[*sparkmsg.CheckExistence](b)); n != 0 {
		t.Fatal("registered again after an unrelated connection closed")
	}
	b.Closed(c.id, false)
	if n := len(take[*sparkmsg.CheckExistence](b)); n != 3 {
		t.Errorf("%d masters asked, want 3", n)
	}
	if s := b.View(); s.Connected || s.Registered || len(s.Problems) == 0 {
		t.Errorf("status %+v", s)
	}
}

// A worker with executors waits for MasterChanged before it registers again.
func TestWaitsForMasterChangedWithChildren(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launch(c, "app", 0)
	p.started(1)
	b.answerReports(nil)
	b.Closed(c.id, false)
	b.advance(19 * time.Second)
	if n := len(take[*sparkmsg.CheckExistence](b)); n != 0 {
		t.Fatalf("%d lookups before ReconnectDelay expired", n)
	}
	b.OneWay(&fakeConn{id: 2, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.advance(time.Hour)
	if n := len(take[*sparkmsg.CheckExistence](b)); n != 0 {
		t.Errorf("%d lookups after MasterChanged", n)
	}
	b.Closed(2, false)
	b.advance(21 * time.Second)
	if n := len(take[*sparkmsg.CheckExistence](b)); n != 3 {
		t.Errorf("%d lookups after ReconnectDelay, want 3", n)
	}
	b.OneWay(&fakeConn{id: 3, peer: masterA}, &masterA, &sparkmsg.MasterChanged{Master: ref(masterA)})
	b.advance(time.Minute)
	if n := len(take[*sparkmsg.RegisterWorker](b)); n != 0 {
		t.Errorf("%d registrations although the master sent MasterChanged", n)
	}
	b.Closed(3, false)
	b.advance(23 * time.Second)
	if n := len(take[*sparkmsg.RegisterWorker](b)); n != 3 {
		t.Errorf("%d registrations without MasterChanged, want 3", n)
	}
}

// The response to MasterChanged lists all processes and uses the connection that the message arrived on.
func TestMasterChanged_B168(t *testing.T) {
	b, c := registered(t, nil)
	b.launch(c, "app", 3).started(1)
	d := b.launchDriver(c, "driver-1")
	d.started(2)
	b.answerReports(nil)
	b.Closed(c.id, false)
	b.outbox = nil
	b.OneWay(&fakeConn{id: 2, peer: sparkmsg.Address{Host: "alias", Port: 1}}, &masterB,
		&sparkmsg.MasterChanged{Master: ref(masterB), MasterWebUIURL: "http://b"})
	lists := take[*sparkmsg.WorkerSchedulerStateResponse](b)
	if len(lists) != 1 || lists[0].to.Host != "alias" {
		t.Fatalf("lists: %+v", lists)
	}
	m := lists[0].msg.(*sparkmsg.WorkerSchedulerStateResponse)
	if len(m.ExecResponses) != 1 || m.ExecResponses[0].Desc.AppID != "app" ||
		m.ExecResponses[0].Desc.State != sparkmsg.ExecutorRunning ||
		m.ExecResponses[0].Desc.Cores != 2 || len(m.DriverResponses) != 1 ||
		m.DriverResponses[0].DriverID != "driver-1" {
		t.Errorf("list %+v", m)
	}
	if s := b.View(); !s.Connected || s.MasterURL != "spark://b:7077" || s.MasterWebURL != "http://b" {
		t.Errorf("status %+v", s)
	}
}

// After registering, the worker lists its processes. After a duplicate registration the list is delayed, so that a
// recovering master can send MasterChanged first.
func TestLatestState_B042(t *testing.T) {
	b, c := registered(t, nil)
	b.launch(c, "app", 0).started(1)
	b.answerReports(nil)
	b.OneWay(c, &masterA, &sparkmsg.RegisteredWorker{Master: ref(masterA), MasterAddress: masterA})
	list := take[*sparkmsg.WorkerLatestState](b)
	if len(list) != 1 || len(list[0].msg.(*sparkmsg.WorkerLatestState).Executors) != 1 {
		t.Fatalf("lists: %+v", list)
	}
	b.OneWay(c, &masterA, &sparkmsg.RegisteredWorker{Master: ref(masterA), MasterAddress: masterA, Duplicate: true})
	if n := len(take[*sparkmsg.WorkerLatestState](b)); n != 0 {
		t.Error("the list was not delayed after a duplicate registration")
	}
	b.advance(duplicateStateDelay)
	if n := len(take[*sparkmsg.WorkerLatestState](b)); n != 1 {
		t.Errorf("%d lists after the delay", n)
	}
}

// spark.worker.preferConfiguredMasterAddress decides which address the worker reconnects to.
func TestReconnectAddress_B044(t *testing.T) {
	for _, prefer := range []bool{false, true} {
		b := newFixture(t, func(cfg *CoreConfig) {
			cfg.PreferConfiguredMaster, cfg.Masters = prefer, []sparkmsg.Address{{Host: "alias", Port: 7077}}
		})
		b.answerExistence()
		c := &fakeConn{id: 1, peer: sparkmsg.Address{Host: "alias", Port: 7077}}
		b.OneWay(c, &masterA, &sparkmsg.RegisteredWorker{Master: ref(masterA),
			MasterAddress: sparkmsg.Address{Host: "alias", Port: 7077}})
		b.outbox = nil
		b.Closed(1, false)
		want := 2
		if prefer {
			want = 1
		}
		if n := len(take[*sparkmsg.CheckExistence](b)); n != want {
			t.Errorf("prefer %v: %d addresses tried, want %d", prefer, n, want)
		}
	}
}

// ReconnectWorker triggers a registration only if it comes from the active master.
func TestReconnectWorker_B046(t *testing.T) {
	b, c := registered(t, nil)
	b.OneWay(&fakeConn{id: 4}, &masterB, &sparkmsg.ReconnectWorker{MasterURL: "spark://b:7077"})
	if n := len(take[*sparkmsg.CheckExistence](b)); n != 0 {
		t.Error("obeyed ReconnectWorker from an inactive master")
	}
	b.OneWay(c, &masterA, &sparkmsg.ReconnectWorker{MasterURL: "spark://a:7077"})
	if n := len(take[*sparkmsg.CheckExistence](b)); n != 3 {
		t.Errorf("%d masters asked", n)
	}
}

// A master reference that differs from the sender, and a late RegisteredWorker, do not change the active master.
func TestMasterReferencesAreChecked(t *testing.T) {
	b, _ := registered(t, nil)
	evil := sparkmsg.Address{Host: "evil", Port: 1}
	b.OneWay(&fakeConn{id: 5}, &evil, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.OneWay(&fakeConn{id: 5}, nil, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.OneWay(&fakeConn{id: 5}, &masterB, &sparkmsg.MasterChanged{})
	b.OneWay(&fakeConn{id: 5}, &masterB, &sparkmsg.RegisteredWorker{Master: ref(masterB)})
	if s := b.View(); s.MasterURL != "spark://a:7077" {
		t.Errorf("its master is %s", s.MasterURL)
	}
}

// A decommissioned worker launches no executors and notifies every new master.
func TestDecommission_B066(t *testing.T) {
	b, c := registered(t, nil)
	b.OneWay(&fakeConn{id: 5}, &masterB, &sparkmsg.DecommissionWorker{})
	if b.View().Decommissioned {
		t.Fatal("decommissioned by an inactive master")
	}
	b.DecommissionSignal()
	b.DecommissionSignal()
	if n := len(take[*sparkmsg.WorkerDecommissioning](b)); n != 1 {
		t.Errorf("%d messages for two signals", n)
	}
	b.OneWay(c, &masterA, launch("app", 0, masterA))
	if len(b.procs) != 0 {
		t.Fatal("a decommissioned worker launched an executor")
	}
	expect(t, "report of the rejection", b.answerReports(nil), "app/0 FAILED to a")
	b.OneWay(&fakeConn{id: 6, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	if _, last := b.outbox[len(b.outbox)-1].msg.(*sparkmsg.WorkerDecommissioning); !last {
		t.Errorf("the last message to the new master is %T", b.outbox[len(b.outbox)-1].msg)
	}
	if msgs := take[*sparkmsg.WorkerDecommissioning](b); len(msgs) != 1 || msgs[0].to != masterB {
		t.Errorf("WorkerDecommissioning messages: %+v", msgs)
	}
	b, c = registered(t, func(cfg *CoreConfig) { cfg.DecommissionEnabled = false })
	b.OneWay(c, &masterA, &sparkmsg.DecommissionWorker{})
	if b.View().Decommissioned {
		t.Error("decommissioned although decommissioning is disabled")
	}
}

// The leader learns from the endpoint which request a list answers. Other messages suit a master of any release.
func TestListIsAddressedToEndpointInRequest(t *testing.T) {
	b, c := registered(t, nil)
	b.OneWay(c, &masterA, &sparkmsg.MasterChanged{Master: sparkmsg.EndpointRef{Name: "Master.2.7", Address: &masterA}})
	b.advance(b.cfg.Heartbeat)
	b.OneWay(c, &masterA, &sparkmsg.MasterChanged{Master: ref(masterA)})
	var got []string
	for _, s := range b.outbox {
		if s.answer == nil {
			got = append(got, s.msg.MessageName()+" to "+s.endpoint)
		}
	}
	want := []string{
		"WorkerSchedulerStateResponse to Master.2.7", "Heartbeat to Master", "WorkerSchedulerStateResponse to Master",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("messages (-want +got):\n%s", diff)
	}
}
