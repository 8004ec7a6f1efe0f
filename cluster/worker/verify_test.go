package worker

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
	assert.Len(t, b.procs, 2)
	assert.Zero(t, executor.kills, "kills of the executor")
	assert.Zero(t, driver.kills, "kills of the driver")
	assert.False(t, b.decommissioned, "the worker is decommissioned")
	require.Zero(t, b.exits)
	assert.False(t, b.apps["app"].finished, "the application has finished")
	assert.Equal(t, masterA, b.master.addr)
	assert.True(t, b.master.connected(), "the worker has lost its master")
	assert.Empty(t, b.verifier.held)
	for _, s := range b.outbox {
		assert.Contains(t, b.cfg.Masters, s.to, s.msg.MessageName())
	}
	to, _ := b.challenges()
	assert.Len(t, to, 2*len(b.cfg.Masters))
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
	require.Len(t, take[*sparkmsg.WorkerSchedulerStateResponse](b), 1)
	require.Equal(t, masterB, next.peer)
	assert.True(t, b.apps["app"].finished, "ApplicationFinished was lost")
	b.OneWay(impostor, &masterB, launch("other", 0, masterB))
	b.OneWay(next, &masterB, launch("other", 1, masterB))
	require.Len(t, b.procs, 2)
	assert.Equal(t, "other/1", b.procs[1].name)
}

func TestMasterAddedLaterIsLearnedFromStandby(t *testing.T) {
	b, _ := registered(t, nil)
	added := sparkmsg.Address{Host: "[::1]", Port: 7077}
	b.OneWay(&fakeConn{id: 2, inbound: true}, &added, &sparkmsg.MasterChanged{Master: ref(added)})
	b.challenges()
	queries := take[*sparkmsg.RequestDriverStatus](b)
	queries[0].answer(nil, errors.New("unreachable"))
	queries[1].answer(memberList("b:7077,[::1]:7077"), nil)
	to, _ := b.challenges()
	assert.Equal(t, []sparkmsg.Address{added}, to, "masters challenged")
}

// A master copies the address from a registration, which another process may have sent.
func TestUnknownMasterAddressIsNeverDialed(t *testing.T) {
	b, c := registered(t, func(cfg *CoreConfig) { cfg.PreferConfiguredMaster = true })
	b.OneWay(c, &masterA, &sparkmsg.RegisteredWorker{
		Master: ref(masterA), MasterAddress: sparkmsg.Address{Host: "impostor", Port: 1}, Duplicate: true,
	})
	b.Closed(c.id, false)
	assert.Len(t, take[*sparkmsg.CheckExistence](b), len(b.cfg.Masters), "want only the configured masters")
}

// Masters before 0.5.0 send an IPv6 host without brackets, so a worker meets both forms during an upgrade or rollback.
func TestMasterIsFollowedInBothFormsOfItsHost(t *testing.T) {
	current := sparkmsg.Address{Host: "[fd00::1]", Port: 7077}
	old := sparkmsg.Address{Host: "fd00::1", Port: 7077}
	b := newFixture(t, func(cfg *CoreConfig) { cfg.Masters = []sparkmsg.Address{current} })
	for i, master := range []sparkmsg.Address{old, current, old} {
		b.advance(time.Second)
		b.outbox = nil
		conn := &fakeConn{id: uint64(i + 1), inbound: true}
		b.OneWay(conn, &master, &sparkmsg.MasterChanged{Master: ref(master)})
		to, response := b.challenges()
		require.Contains(t, to, current, "masters challenged")
		b.OneWay(conn, &master, response)
		b.OneWay(conn, &master, launch("app", int32(i), master))
		require.Len(t, b.procs, i+1, "executors under %s", master.Host)
		kill := &sparkmsg.KillExecutor{MasterURL: "spark://[fd00::1]:7077", AppID: "app", ExecID: int32(i)}
		b.OneWay(conn, &master, kill)
		assert.Equal(t, 1, b.procs[i].kills, "kills under %s", master.Host)
		b.Closed(conn.id, false)
	}
}
