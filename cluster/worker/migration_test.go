package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
)

var (
	commandAt    = sparkmsg.Address{Host: "raftctl", Port: 1}
	successor    = sparkmsg.Address{Host: "new", Port: 7077}
	announcement = &sparkmsg.KillDriver{DriverID: sparkmsg.MigrationPrefix + "new:7077"}
)

// callAsMigration sends the MasterChanged of raftctl migrate, and checks that the response lists the one executor.
func (b *fixture) callAsMigration() *fakeConn {
	b.t.Helper()
	conn := &fakeConn{id: 7, inbound: true}
	b.OneWay(conn, &commandAt,
		&sparkmsg.MasterChanged{Master: ref(commandAt), MasterWebUIURL: sparkmsg.MigrationWebURL})
	require.Len(b.t, conn.pushed, 1)
	require.Len(b.t, conn.pushed[0].(*sparkmsg.WorkerSchedulerStateResponse).ExecResponses, 1)
	return conn
}

func TestAnnouncedMigrationHoldsWorkerUntilSuccessorCalls(t *testing.T) {
	b, c := registered(t, nil)
	executor := b.launch(c, "app", 0)
	b.OneWay(c, &masterA, announcement)
	b.Closed(c.id, false)
	b.callAsMigration()
	executor.ended(exited(1))
	b.advance(time.Hour)
	require.Empty(t, take[*sparkmsg.RegisterWorker](b), "registrations while held")
	require.Zero(t, b.exits, "exits while held")

	next := &fakeConn{id: 2, inbound: true}
	b.OneWay(next, &successor, &sparkmsg.MasterChanged{Master: ref(successor)})
	to, response := b.challenges()
	expect(t, "challenges", fmt.Sprint(to), "[a:7077 b:7077 c:7077 new:7077]")
	b.OneWay(next, &successor, response)
	expect(t, "reports", b.reported(), "app/0 EXITED to new")

	b.Closed(next.id, false)
	b.answerExistence()
	assert.NotEmpty(t, take[*sparkmsg.RegisterWorker](b), "the hold has outlasted the migration")
}

func TestWorkerRegistersWithListedMastersWhenMigrationDies(t *testing.T) {
	b, c := registered(t, func(cfg *CoreConfig) { cfg.Masters = cfg.Masters[:1] })
	b.launch(c, "app", 0)
	b.OneWay(c, &masterA, announcement)
	b.Closed(c.id, false)
	b.Closed(b.callAsMigration().id, false)
	b.advance(time.Minute)
	registrations := take[*sparkmsg.RegisterWorker](b)
	assert.NotEmpty(t, registrations, "no registration")
	for _, s := range registrations {
		expect(t, "registration at", s.to.String(), "a:7077")
	}
}

func TestUnannouncedMigrationOnlyGetsTheList(t *testing.T) {
	b, c := registered(t, nil)
	executor := b.launch(c, "app", 0)
	conn := b.callAsMigration()
	for _, from := range []*sparkmsg.Address{&commandAt, &masterA} {
		b.OneWay(conn, from, announcement)
		b.OneWay(conn, from, launch("app", 1, *from))
		b.OneWay(conn, from, &sparkmsg.KillExecutor{MasterURL: "spark://" + from.String(), AppID: "app"})
	}
	assert.Len(t, b.procs, 1)
	require.Zero(t, executor.kills)
	assert.Equal(t, masterA, b.master.addr)
	assert.False(t, conn.trusted, "the connection is trusted")
	assert.Empty(t, conn.peer.Host)
	expect(t, "known masters", fmt.Sprint(b.knownMasters()), "[a:7077 b:7077 c:7077]")
	b.Closed(c.id, false)
	b.advance(time.Minute)
	assert.NotEmpty(t, take[*sparkmsg.RegisterWorker](b), "the worker is held")
}

func TestHoldSuspendsDriverMasterTimeout(t *testing.T) {
	b, c, driver := withSupervisedDriver(t, testMasterTimeout)
	b.launch(c, "app", 0)
	b.OneWay(c, &masterA, announcement)
	b.Closed(c.id, false)
	command := b.callAsMigration()
	b.advance(10 * testMasterTimeout)
	require.Zero(t, driver.kills, "the driver was stopped during the hold")
	b.Closed(command.id, false)
	b.advance(testMasterTimeout)
	assert.Equal(t, 1, driver.kills, "kills after the hold")
}
