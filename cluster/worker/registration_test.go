package worker

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// All masters are looked up at once, and those that respond receive RegisterWorker.
func TestRegistersAtAllMastersInParallel_B018(t *testing.T) {
	b := newFixture(t, nil)
	asks := take[*sparkmsg.CheckExistence](b)
	require.Len(t, asks, 3, "masters looked up")
	for _, a := range asks[1:] { // the first never responds
		a.answer(&sparkmsg.Boolean{Value: true}, nil)
	}
	msgs := take[*sparkmsg.RegisterWorker](b)
	require.Len(t, msgs, 2, "registrations")
	require.Equal(t, masterB, msgs[0].to)
	require.Equal(t, masterC, msgs[1].to)
	m := msgs[0].msg.(*sparkmsg.RegisterWorker)
	assert.Equal(t, masterB, m.MasterAddress)
	assert.Equal(t, "worker-1", m.ID)
	assert.Equal(t, "w", m.Host)
	assert.EqualValues(t, 4000, m.Port)
	assert.EqualValues(t, 8, m.Cores)
	assert.EqualValues(t, 4096, m.Memory)
	assert.Equal(t, "http://w:8081", m.WorkerWebUIURL)
	assert.Equal(t, "Worker", m.Worker.Name)
	assert.Equal(t, selfAt, *m.Worker.Address)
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
		msgs := text.String()
		assert.Contains(t, msgs, "Failed to connect to master a:7077", "%+v", c)
		assert.Contains(t, msgs, c.want, "%+v", c)
		assert.NotContains(t, msgs, c.not, "%+v", c)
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
			assert.Equal(t, 3, n, "attempt %d went to %d masters", len(tries), n)
		}
	}
	require.Len(t, tries, 16)
	require.ErrorIs(t, b.exitErr, ErrRegistration)
	require.Equal(t, 1, b.exits)
	for i, at := range tries {
		want := time.Duration(i+1) * 10 * time.Second
		if i >= 6 {
			want = time.Minute + time.Duration(i-5)*time.Minute
		}
		assert.Equal(t, want, at, "time of attempt %d", i+1)
	}
	assert.Equal(t, time.Minute+11*time.Minute, b.clock.Sub(began))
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
	assert.Len(t, take[*sparkmsg.CheckExistence](b), 3, "lookups")
	b.advance(10 * time.Second)
	assert.Equal(t, 2, b.timers.Len(), "running timers") // the heartbeat and the retry
	assert.Equal(t, 1, b.attempts, "attempts in one interval")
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
	assert.Len(t, take[*sparkmsg.Heartbeat](b), 1, "heartbeats at the start")
	b.advance(time.Minute)
	assert.Len(t, take[*sparkmsg.Heartbeat](b), 4, "heartbeats in a minute")
	b.Closed(c.id, false)
	b.advance(time.Minute)
	assert.Empty(t, take[*sparkmsg.Heartbeat](b), "heartbeats without a master")
	assert.True(t, c.trusted, "the master's connection is not trusted")
}

// RegisterWorkerFailed makes the worker exit only if it is not registered.
func TestRegisterWorkerFailed_B020(t *testing.T) {
	b, c := registered(t, nil)
	b.OneWay(c, &masterB, &sparkmsg.RegisterWorkerFailed{Message: "no"})
	require.Zero(t, b.exits, "a registered worker exited")
	b = newFixture(t, nil)
	b.answerExistence()
	b.OneWay(c, &masterA, &sparkmsg.RegisterWorkerFailed{Message: "no"})
	require.Equal(t, 1, b.exits)
	require.ErrorIs(t, b.exitErr, ErrRegistration)
	b.OneWay(c, &masterA, &sparkmsg.RegisterWorkerFailed{Message: "no"})
	assert.Equal(t, 1, b.exits, "exited twice")
}

// An idle worker that loses its master immediately registers with all masters again.
func TestMasterLost_B041(t *testing.T) {
	b, c := registered(t, nil)
	b.Closed(77, false) // an unrelated connection
	require.Empty(t, take[*sparkmsg.CheckExistence](b), "registered again after an unrelated connection closed")
	b.Closed(c.id, false)
	assert.Len(t, take[*sparkmsg.CheckExistence](b), 3, "masters asked")
	s := b.View()
	assert.False(t, s.Connected, "s.Connected")
	assert.False(t, s.Registered, "s.Registered")
	assert.NotEmpty(t, s.Problems)
}

// A worker with executors waits for MasterChanged before it registers again.
func TestWaitsForMasterChangedWithChildren(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launch(c, "app", 0)
	p.started(1)
	b.answerReports(nil)
	b.Closed(c.id, false)
	b.advance(19 * time.Second)
	require.Empty(t, take[*sparkmsg.CheckExistence](b), "lookups before ReconnectDelay expired")
	b.OneWay(&fakeConn{id: 2, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.advance(time.Hour)
	assert.Empty(t, take[*sparkmsg.CheckExistence](b), "lookups after MasterChanged")
	b.Closed(2, false)
	b.advance(21 * time.Second)
	assert.Len(t, take[*sparkmsg.CheckExistence](b), 3, "lookups after ReconnectDelay")
	b.OneWay(&fakeConn{id: 3, peer: masterA}, &masterA, &sparkmsg.MasterChanged{Master: ref(masterA)})
	b.advance(time.Minute)
	assert.Empty(t, take[*sparkmsg.RegisterWorker](b), "registrations although the master sent MasterChanged")
	b.Closed(3, false)
	b.advance(23 * time.Second)
	assert.Len(t, take[*sparkmsg.RegisterWorker](b), 3, "registrations without MasterChanged")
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
	require.Len(t, lists, 1, "lists")
	require.Equal(t, "alias", lists[0].to.Host)
	m := lists[0].msg.(*sparkmsg.WorkerSchedulerStateResponse)
	require.Len(t, m.ExecResponses, 1)
	assert.Equal(t, "app", m.ExecResponses[0].Desc.AppID)
	assert.Equal(t, sparkmsg.ExecutorRunning, m.ExecResponses[0].Desc.State)
	assert.EqualValues(t, 2, m.ExecResponses[0].Desc.Cores)
	require.Len(t, m.DriverResponses, 1)
	assert.Equal(t, "driver-1", m.DriverResponses[0].DriverID)
	s := b.View()
	assert.True(t, s.Connected, "s.Connected")
	assert.Equal(t, "spark://b:7077", s.MasterURL)
	assert.Equal(t, "http://b", s.MasterWebURL)
}

// After registering, the worker lists its processes. After a duplicate registration the list is delayed, so that a
// recovering master can send MasterChanged first.
func TestLatestState_B042(t *testing.T) {
	b, c := registered(t, nil)
	b.launch(c, "app", 0).started(1)
	b.answerReports(nil)
	b.OneWay(c, &masterA, &sparkmsg.RegisteredWorker{Master: ref(masterA), MasterAddress: masterA})
	list := take[*sparkmsg.WorkerLatestState](b)
	require.Len(t, list, 1, "lists")
	require.Len(t, list[0].msg.(*sparkmsg.WorkerLatestState).Executors, 1)
	b.OneWay(c, &masterA, &sparkmsg.RegisteredWorker{Master: ref(masterA), MasterAddress: masterA, Duplicate: true})
	assert.Empty(t, take[*sparkmsg.WorkerLatestState](b), "the list was not delayed after a duplicate registration")
	b.advance(duplicateStateDelay)
	assert.Len(t, take[*sparkmsg.WorkerLatestState](b), 1, "lists after the delay")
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
		assert.Len(t, take[*sparkmsg.CheckExistence](b), want, "prefer %v: addresses tried", prefer)
	}
}

// ReconnectWorker triggers a registration only if it comes from the active master.
func TestReconnectWorker_B046(t *testing.T) {
	b, c := registered(t, nil)
	b.OneWay(&fakeConn{id: 4}, &masterB, &sparkmsg.ReconnectWorker{MasterURL: "spark://b:7077"})
	assert.Empty(t, take[*sparkmsg.CheckExistence](b), "obeyed ReconnectWorker from an inactive master")
	b.OneWay(c, &masterA, &sparkmsg.ReconnectWorker{MasterURL: "spark://a:7077"})
	assert.Len(t, take[*sparkmsg.CheckExistence](b), 3, "masters asked")
}

// A master reference that differs from the sender, and a late RegisteredWorker, do not change the active master.
func TestMasterReferencesAreChecked(t *testing.T) {
	b, _ := registered(t, nil)
	evil := sparkmsg.Address{Host: "evil", Port: 1}
	b.OneWay(&fakeConn{id: 5}, &evil, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.OneWay(&fakeConn{id: 5}, nil, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.OneWay(&fakeConn{id: 5}, &masterB, &sparkmsg.MasterChanged{})
	b.OneWay(&fakeConn{id: 5}, &masterB, &sparkmsg.RegisteredWorker{Master: ref(masterB)})
	assert.Equal(t, "spark://a:7077", b.View().MasterURL, "its master")
}

// A decommissioned worker launches no executors and notifies every new master.
func TestDecommission_B066(t *testing.T) {
	b, c := registered(t, nil)
	b.OneWay(&fakeConn{id: 5}, &masterB, &sparkmsg.DecommissionWorker{})
	require.False(t, b.View().Decommissioned, "decommissioned by an inactive master")
	b.DecommissionSignal()
	b.DecommissionSignal()
	assert.Len(t, take[*sparkmsg.WorkerDecommissioning](b), 1, "messages for two signals")
	b.OneWay(c, &masterA, launch("app", 0, masterA))
	require.Empty(t, b.procs, "a decommissioned worker launched an executor")
	expect(t, "report of the rejection", b.answerReports(nil), "app/0 FAILED to a")
	b.OneWay(&fakeConn{id: 6, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	assert.IsType(t, &sparkmsg.WorkerDecommissioning{}, b.outbox[len(b.outbox)-1].msg, "the last message")
	msgs := take[*sparkmsg.WorkerDecommissioning](b)
	require.Len(t, msgs, 1, "WorkerDecommissioning messages")
	assert.Equal(t, masterB, msgs[0].to)
	b, c = registered(t, func(cfg *CoreConfig) { cfg.DecommissionEnabled = false })
	b.OneWay(c, &masterA, &sparkmsg.DecommissionWorker{})
	assert.False(t, b.View().Decommissioned, "decommissioned although decommissioning is disabled")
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
