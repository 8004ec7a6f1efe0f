package admin

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

func TestWorkerFaultIsShownUntilItIsRepaired(t *testing.T) {
	const reason = "No space left on device"
	s := newScene(t)
	s.worker("w", 1, 4096)
	app := s.app(1, 1024)
	s.n.apply(t, fsm.ExecutorChanged{Meta: s.meta(), AppID: app, WorkerID: "w", State: fsm.ExecutorFailed,
		Message: new(reason), WorkerFault: true})
	note := func() string {
		w, _ := s.n.View().Worker("w")
		return s.b.workerInfo(w, &leader.Status{}).Note
	}

	assert.Equal(t, "cannot start processes: "+reason, note(), "note")
	s.expect(app, adminapi.LimitWorkerFault, "", "1 unable to start processes", "raftctl workers")
	s.expectAttention(adminapi.Problem{Kind: adminapi.ProblemFaultyWorkers, Count: 1, ID: "w", Reason: reason})
	outage := s.b.Brief().WorkerOutage
	require.NotNil(t, outage)
	assert.Zero(t, outage.Usable)

	s.worker("w", 1, 4096)
	s.expectAttention()
	assert.Empty(t, note(), "after the repair")
}

func TestUndialableWorkerNeedsAttentionButIsUsable(t *testing.T) {
	s := newScene(t)
	s.worker("w", 1, 4096)
	local := leader.Status{UndialableWorkers: map[string]bool{"w": true}}
	s.b = newBackend(s.n, local)

	w, _ := s.n.View().Worker("w")
	note := s.b.workerInfo(w, &local).Note
	assert.Contains(t, note, "cannot connect to w:9")
	assert.Contains(t, note, "a failover can lose")
	assert.Contains(t, note, "open that port")
	s.expectAttention(adminapi.Problem{Kind: adminapi.ProblemUndialableWorkers, Count: 1, ID: "w", Reason: note})
	assert.Nil(t, s.b.Brief().WorkerOutage)
	assert.Empty(t, s.b.Brief().Alarms)
}

func TestDriverOnItsLastAttemptIsSaidToWaitForAHealthyWorker(t *testing.T) {
	s := newScene(t)
	s.worker("healthy", 1, 4096)
	s.app(1, 1024, maxCores(1))
	id := driverOnLastAttempt(t, s)
	s.pass(2 * time.Minute)
	s.schedule()
	s.expect(id, adminapi.LimitCores, adminapi.AttentionWaiting,
		"1 unable to start processes", "9 times", "waits for a healthy")
}

func TestDriverIsNotSaidToWaitForAHealthyWorkerIfNoneFits(t *testing.T) {
	s := newScene(t)
	s.worker("too small", 1, 512)
	id := driverOnLastAttempt(t, s)
	s.pass(5 * time.Second) // the driver's delay is over, but not the worker's
	got := s.b.Explain()[id].WhyWaiting
	assert.Contains(t, got, "1 unable to start processes")
	assert.NotContains(t, got, "healthy")
}

// driverOnLastAttempt adds a faulty worker, and returns the ID of a driver that it has just failed for the ninth time.
func driverOnLastAttempt(t *testing.T, s *scene) string {
	t.Helper()
	s.worker("faulty", 1, 4096)
	id := s.driver(1, 1024)
	for range 9 {
		s.pass(2 * time.Minute) // the worker is on trial again
		s.schedule()
		d, _ := s.n.View().CurrentDriver(id)
		s.n.apply(t, fsm.DriverChanged{Meta: s.meta(), DriverID: d.ID, WorkerID: "faulty",
			State: fsm.DriverStateRelaunching, WorkerFault: true, Exception: "No space left on device"})
	}
	d, _ := s.n.View().CurrentDriver(id)
	return d.ID
}

func TestAlarmForDeviceThatTwoWorkersOffer(t *testing.T) {
	s := newScene(t)
	register := func(id, host string, port int, resource string, addresses ...string) {
		s.n.apply(t, fsm.RegisterWorker{Meta: s.meta(), ID: id, Host: host, Port: port,
			Address: fsm.Address{Host: host, Port: port}, Cores: 1,
			Resources: []fsm.Resource{{Name: resource, Addresses: addresses}}})
	}
	alarms := func() []adminapi.Alarm {
		s.b.inspect(hclog.NewNullLogger(), nil)
		return s.b.Brief().Alarms
	}
	register("a", "node1", 1, "gpu", "0", "1")
	register("other-devices", "node1", 2, "gpu", "2")
	register("other-resource", "node1", 3, "fpga", "0")
	register("other-host", "node2", 1, "gpu", "0", "1")
	require.Empty(t, alarms(), "alarms")

	register("b", "NODE1", 4, "gpu", "1", "3")
	got := alarms()
	require.Len(t, got, 1)
	assert.Equal(t, adminapi.AlarmDeviceOfferedTwice, got[0].Code)
	assert.True(t, got[0].Advisory(), "Advisory()")
	assert.Contains(t, got[0].Text, "workers a and b both offer gpu 1")

	s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: "a", Reason: "stopped"})
	assert.Empty(t, alarms(), "after one worker has stopped")
}
