package worker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
)

const testMasterTimeout = 40 * time.Second

// withSupervisedDriver returns a worker that runs a supervised and an unsupervised driver.
func withSupervisedDriver(t *testing.T, timeout time.Duration) (b *fixture, c *fakeConn, supervised *fakeProcess) {
	b, c = registered(t, func(cfg *CoreConfig) { cfg.DriverMasterTimeout = timeout })
	plain := b.launchDriver(c, "plain")
	t.Cleanup(func() {
		assert.Zero(t, plain.kills, "the unsupervised driver was stopped")
	})
	m := driverLaunch("driver-1")
	m.DriverDesc.Supervise = true
	b.OneWay(c, &masterA, m)
	return b, c, b.procs[1]
}

// answerStatusFor advances the clock by d and answers all status requests with response, unless that is nil.
func (b *fixture) answerStatusFor(d time.Duration, response *sparkmsg.DriverStatusResponse) {
	for range d / time.Second {
		b.advance(time.Second)
		for _, s := range take[*sparkmsg.RequestDriverStatus](b) {
			if response != nil {
				s.answer(response, nil)
			}
		}
	}
}

func statusOn(workerID string, state sparkmsg.DriverState) *sparkmsg.DriverStatusResponse {
	return &sparkmsg.DriverStatusResponse{Found: true, State: &state, WorkerID: &workerID}
}

func TestSupervisedDriverIsStoppedWithoutLeader(t *testing.T) {
	for name, c := range map[string]struct {
		closed   bool
		response *sparkmsg.DriverStatusResponse
	}{
		"closed connection": {closed: true},
		"silent partition":  {},
		"standby":           {response: &sparkmsg.DriverStatusResponse{}},
		"relaunched":        {response: statusOn("worker-1", sparkmsg.DriverRelaunching)},
		"on another worker": {response: statusOn("worker-2", sparkmsg.DriverRunning)},
	} {
		t.Run(name, func(t *testing.T) {
			b, conn, p := withSupervisedDriver(t, testMasterTimeout)
			b.answerStatusFor(3*testMasterTimeout, statusOn("worker-1", sparkmsg.DriverRunning))
			if c.closed {
				b.Closed(conn.id, false)
			}
			b.answerStatusFor(testMasterTimeout-time.Second, c.response)
			require.Zero(t, p.kills, "the driver was stopped before the timeout")
			b.answerStatusFor(time.Second, c.response)
			require.Equal(t, 1, p.kills, "kills after the timeout")

			// Exit status 0 after SIGTERM does not mean that the work is done. No later leader may miss the report.
			p.driverEnded(DriverEnd{State: sparkmsg.DriverFinished})
			for id := range uint64(2) {
				b.outbox = nil
				b.OneWay(&fakeConn{id: 2 + id, peer: masterB}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
				expect(t, "to the next leader", b.driverStates(), "driver-1 RELAUNCHING to b")
				b.receipts(nil)
				b.advance(time.Hour)
			}
		})
	}
}

// The master's timeout runs from the heartbeat before the request, however long the response takes.
func TestSlowStatusResponseCountsFromRequest(t *testing.T) {
	b, _, p := withSupervisedDriver(t, testMasterTimeout)
	interval := testMasterTimeout / statusRequestsPerTimeout
	b.advance(interval)
	request := take[*sparkmsg.RequestDriverStatus](b)[0]
	b.advance(testMasterTimeout / 2)
	request.answer(statusOn("worker-1", sparkmsg.DriverRunning), nil)
	b.advance(testMasterTimeout / 2)
	assert.Equal(t, 1, p.kills, "kills")
}

func TestSupervisedDriverOutlivesMastersByDefault(t *testing.T) {
	b, _, p := withSupervisedDriver(t, 0)
	b.advance(time.Hour)
	assert.Zero(t, p.kills, "kills")
	assert.Empty(t, take[*sparkmsg.RequestDriverStatus](b))
}

func TestPauseDuringTheCheckDoesNotDelayTheStop(t *testing.T) {
	b, _, supervised := withSupervisedDriver(t, testMasterTimeout)
	b.clock = b.clock.Add(testMasterTimeout / statusRequestsPerTimeout)
	readings := 0
	b.deps.Now = func() time.Time {
		now := b.clock
		readings++
		if readings == 2 { // The first is that of Tick.
			b.clock = b.clock.Add(testMasterTimeout)
		}
		return now
	}
	b.Tick()
	b.Tick()
	assert.Equal(t, 1, supervised.kills, "kills")
}
