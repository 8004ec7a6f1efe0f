package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkrpc"
)

// firewalled returns a registered worker whose probes have the given result.
func (w *world) firewalled(n int, result sparkrpc.ProbeResult) *fakeWorker {
	fw := w.worker(n)
	w.net.reach[fw.addr] = result
	fw.register()
	fw.latestState()
	return fw
}

func TestUndialableWorkerIsNamedUntilAProbeSucceeds(t *testing.T) {
	for _, result := range []sparkrpc.ProbeResult{sparkrpc.ProbeRefused, sparkrpc.ProbeUnreachable} {
		t.Run(result.String(), func(t *testing.T) {
			w := newWorld(t)
			fw := w.firewalled(1, result)
			w.joined(2)
			require.Empty(t, w.core.Status().UndialableWorkers, "after one failure")
			w.advance(12 * time.Second)
			require.Equal(t, map[string]bool{fw.id: true}, w.core.Status().UndialableWorkers)
			assert.Empty(t, w.core.Status().WorkerNotes, "reasons to get no work")

			w.net.reach[fw.addr] = sparkrpc.ProbeTrue
			w.advance(6 * time.Second)
			assert.Empty(t, w.core.Status().UndialableWorkers, "with the port open")
			probes := w.net.probed[fw.addr]
			w.advance(10 * time.Second)
			assert.Equal(t, probes, w.net.probed[fw.addr], "probes")
		})
	}
}

func TestNewLeaderNamesUndialableWorker(t *testing.T) {
	w := newWorld(t)
	fw := w.firewalled(1, sparkrpc.ProbeUnreachable)
	w.failover()
	fw.online()
	w.net.reach[fw.addr] = sparkrpc.ProbeUnreachable
	fw.schedulerState()
	w.advance(6 * time.Second)
	assert.Equal(t, map[string]bool{fw.id: true}, w.core.Status().UndialableWorkers)
}

func TestWorkerThatExitsAtOnceIsNotCalledUndialable(t *testing.T) {
	w := newWorld(t)
	fw := w.firewalled(1, sparkrpc.ProbeRefused)
	fw.close()
	w.advance(12 * time.Second)
	assert.Empty(t, w.core.Status().UndialableWorkers)
}

func TestManyUndialableWorkersAreProbedInTurn(t *testing.T) {
	const workers = 50
	w := newWorld(t)
	for n := range workers {
		w.firewalled(n+1, sparkrpc.ProbeUnreachable)
	}
	w.advance(6 * time.Second)
	assert.Less(t, len(w.core.Status().UndialableWorkers), workers, "after one round")
	w.advance(6 * time.Second)
	assert.Len(t, w.core.Status().UndialableWorkers, workers, "after two rounds")
}
