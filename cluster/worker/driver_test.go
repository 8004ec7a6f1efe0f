package worker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/worker/runner"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// driverStates takes the driver reports from the outbox and formats them as "id STATE to master".
func (b *fixture) driverStates() string {
	var lines []string
	for _, s := range take[*sparkmsg.DriverStateChanged](b) {
		m := s.msg.(*sparkmsg.DriverStateChanged)
		lines = append(lines, fmt.Sprintf("%s %s to %s", m.DriverID, m.State, s.to.Host))
	}
	return strings.Join(lines, "; ")
}

// receipts completes the pending receipts with err and returns their number.
func (b *fixture) receipts(err error) (n int) {
	for _, s := range take[*sparkmsg.CheckExistence](b) {
		if s.msg.(*sparkmsg.CheckExistence).Name == "receipt" {
			n++
			s.answer(nil, err)
		}
	}
	return n
}

func TestDriverLifecycle_B140(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launchDriver(c, "driver-1")
	p.started(5)
	s := b.View()
	assert.Equal(t, 1, s.CoresUsed)
	assert.Equal(t, 256, s.MemoryUsedMB)
	require.Len(t, s.Drivers, 1)
	assert.Equal(t, 5, s.Drivers[0].PID)
	assert.Equal(t, "my.Main", s.Drivers[0].Name)
	assert.Equal(t, 1, s.Drivers[0].Attempts)
	b.OneWay(c, &masterA, driverLaunch("driver-1")) // a duplicate
	require.Len(t, b.procs, 1, "a driver runs twice")
	p.driverEnded(DriverEnd{State: sparkmsg.DriverFinished})
	expect(t, "end", b.driverStates(), "driver-1 FINISHED to a")
	assert.Equal(t, 1, b.receipts(nil), "no receipt was requested")
	s = b.View()
	assert.Zero(t, s.CoresUsed)
	assert.Len(t, s.FinishedDrivers, 1)
}

// The ERROR state includes its cause.
func TestDriverError_B144(t *testing.T) {
	b, c := registered(t, nil)
	b.launchDriver(c, "driver-1").driverEnded(DriverEnd{State: sparkmsg.DriverError, Error: "no such jar"})
	m := take[*sparkmsg.DriverStateChanged](b)[0].msg.(*sparkmsg.DriverStateChanged)
	assert.Equal(t, sparkmsg.DriverError, m.State)
	require.NotNil(t, m.Exception)
	assert.Equal(t, "no such jar", m.Exception.Message)
	b.OneWay(c, &masterA, driverLaunch("../x"))
	expect(t, "a driver whose id is a path", b.driverStates(), "../x ERROR to a")
}

// LaunchDriver and KillDriver from a deposed or unknown master are rejected, whatever address they claim.
func TestFencing_G23(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launchDriver(c, "driver-1")
	b.OneWay(&fakeConn{id: 2, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.outbox = nil
	b.OneWay(c, &masterA, driverLaunch("driver-2"))                                  // deposed
	b.OneWay(c, &masterA, &sparkmsg.KillDriver{DriverID: "driver-1"})                // deposed
	b.OneWay(c, &masterB, driverLaunch("driver-2"))                                  // the deposed master's connection
	b.OneWay(&fakeConn{id: 3}, nil, driverLaunch("driver-2"))                        // no sender
	b.OneWay(&fakeConn{id: 4}, &masterB, &sparkmsg.KillDriver{DriverID: "driver-1"}) // an unauthorized connection
	require.Len(t, b.procs, 1)
	require.Zero(t, p.kills)
	assert.Empty(t, b.driverStates(), "a rejected launch was reported")
	b.OneWay(&fakeConn{id: 2}, &masterB, &sparkmsg.KillDriver{DriverID: "driver-1"})
	assert.Equal(t, 1, p.kills, "the active master's kill was rejected")
}

// A driver's final state is sent to the next master before the list of processes, and to later masters until it
// is committed.
func TestDriverExitWithoutLeader(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launchDriver(c, "driver-1")
	b.Closed(c.id, false)
	p.driverEnded(DriverEnd{State: sparkmsg.DriverFinished})
	expect(t, "without a master", b.driverStates(), "")
	b.outbox = nil
	b.OneWay(&fakeConn{id: 2, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	assert.IsType(t, &sparkmsg.DriverStateChanged{}, b.outbox[0].msg, "the first message to the new master")
	expect(t, "to the new master", b.driverStates(), "driver-1 FINISHED to b")
	b.receipts(nil) // from a master that has lost its quorum
	b.advance(time.Hour)
	b.OneWay(&fakeConn{id: 3, peer: masterC}, &masterC, &sparkmsg.MasterChanged{Master: ref(masterC)})
	expect(t, "to the next master", b.driverStates(), "driver-1 FINISHED to c")
	b.answerNextStatus(statusOn("worker-1", sparkmsg.DriverFinished), nil)
	b.OneWay(&fakeConn{id: 4, peer: masterA}, &masterA, &sparkmsg.MasterChanged{Master: ref(masterA)})
	expect(t, "after the commit", b.driverStates(), "")
}

// answerNextStatus completes the requests for the status of driver-1 that accompany the next heartbeat.
func (b *fixture) answerNextStatus(response sparkmsg.Message, err error) {
	b.outbox = nil
	b.advance(b.cfg.Heartbeat)
	for _, s := range take[*sparkmsg.RequestDriverStatus](b) {
		if s.msg.(*sparkmsg.RequestDriverStatus).DriverID == "driver-1" {
			s.answer(response, err)
		}
	}
}

var savedExit = []runner.DriverExit{{DriverID: "driver-1", WorkerID: "worker-1", State: sparkmsg.DriverFinished}}

func TestExitIsSavedUntilItIsCommitted(t *testing.T) {
	for name, c := range map[string]struct {
		response sparkmsg.Message
		err      error
		want     []runner.DriverExit
	}{
		"no response":          {err: sparkrpc.ErrConnClosed, want: savedExit},
		"standby":              {&sparkmsg.DriverStatusResponse{Exception: &sparkmsg.Exception{}}, nil, savedExit},
		"not yet committed":    {response: statusOn("worker-1", sparkmsg.DriverRunning), want: savedExit},
		"committed":            {response: statusOn("worker-1", sparkmsg.DriverFinished)},
		"relaunched elsewhere": {response: statusOn("worker-2", sparkmsg.DriverRunning)},
		"forgotten":            {response: &sparkmsg.DriverStatusResponse{}},
	} {
		b, conn := registered(t, nil)
		b.launchDriver(conn, "driver-1").driverEnded(DriverEnd{State: sparkmsg.DriverFinished})
		b.receipts(nil)
		b.answerNextStatus(c.response, c.err)
		if diff := cmp.Diff(c.want, b.saved); diff != "" {
			t.Errorf("%s: saved exits (-want +got):\n%s", name, diff)
		}
	}
}

func TestRestartedWorkerReportsSavedExit(t *testing.T) {
	b := newFixture(t, func(cfg *CoreConfig) {
		cfg.ID = "worker-2"
		cfg.SavedExits = savedExit
	})
	b.outbox = nil
	c := &fakeConn{id: 1, peer: masterA}
	b.OneWay(c, &masterA, &sparkmsg.MasterChanged{Master: ref(masterA)})
	expect(t, "first message", b.outbox[0].msg.MessageName(), "DriverStateChanged")
	expect(t, "report", b.driverStates(), "driver-1 FINISHED to a")

	b.answerNextStatus(statusOn("worker-1", sparkmsg.DriverRunning), nil)
	if diff := cmp.Diff(savedExit, b.saved); diff != "" {
		t.Errorf("saved exits before the commit (-want +got):\n%s", diff)
	}
	b.answerNextStatus(&sparkmsg.DriverStatusResponse{}, nil)
	assert.Empty(t, b.saved, "saved exits")
	b.launchDriver(c, "driver-1") // from a master that has lost its state
}

// Killing a finished driver resends its final state.
func TestKillOfFinishedDriverResendsState_G36(t *testing.T) {
	b, c := registered(t, nil)
	p := b.launchDriver(c, "driver-1")
	b.OneWay(c, &masterA, &sparkmsg.KillDriver{DriverID: "driver-1"})
	b.OneWay(c, &masterA, &sparkmsg.KillDriver{DriverID: "driver-1"})
	assert.Equal(t, 2, p.kills, "kills")
	p.driverEnded(DriverEnd{State: sparkmsg.DriverKilled})
	expect(t, "end", b.driverStates(), "driver-1 KILLED to a")
	b.OneWay(c, &masterA, &sparkmsg.KillDriver{DriverID: "driver-1"})
	expect(t, "again", b.driverStates(), "driver-1 KILLED to a")
	b.OneWay(c, &masterA, &sparkmsg.KillDriver{DriverID: "driver-9"})
	expect(t, "an unknown one", b.driverStates(), "")
}

// A leader that missed a driver's exit gets the final state again instead of a second run.
func TestFinishedDriverIsNotRunAgain(t *testing.T) {
	b, c := registered(t, nil)
	b.launchDriver(c, "driver-1").driverEnded(DriverEnd{State: sparkmsg.DriverFinished})
	b.driverStates()
	next := &fakeConn{id: 2, peer: masterB}
	b.OneWay(next, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.driverStates()
	b.OneWay(next, &masterB, driverLaunch("driver-1"))
	require.Len(t, b.procs, 1, "the driver runs a second time")
	expect(t, "the answer", b.driverStates(), "driver-1 FINISHED to b")
}

// A master sends KillDriver to ask for an outcome that it has missed.
func TestKillResendsCommittedDriverState(t *testing.T) {
	b, c := registered(t, nil)
	b.launchDriver(c, "driver-1").driverEnded(DriverEnd{State: sparkmsg.DriverFinished})
	b.answerNextStatus(statusOn("worker-1", sparkmsg.DriverUnknown), nil)
	next := &fakeConn{id: 2, peer: masterB}
	b.OneWay(next, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	b.outbox = nil
	b.OneWay(next, &masterB, &sparkmsg.KillDriver{DriverID: "driver-1"})
	expect(t, "the answer", b.driverStates(), "driver-1 FINISHED to b")
}

func TestDriverStateIsResentAfterFailedReceipt(t *testing.T) {
	b, c := registered(t, nil)
	b.launchDriver(c, "driver-1").driverEnded(DriverEnd{State: sparkmsg.DriverFinished})
	b.driverStates()
	b.receipts(sparkrpc.ErrMoved)
	b.advance(minReportDelay)
	expect(t, "second attempt", b.driverStates(), "driver-1 FINISHED to a")
	b.receipts(nil)
	b.advance(time.Minute)
	expect(t, "after a receipt", b.driverStates(), "")
}
