package leader

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// fakeStandbys are the other masters of a world. A probe of an address that a standby does not reach times out, unless
// the port is closed.
type fakeStandbys struct {
	w           *world
	reaches     map[string][]sparkmsg.Address // by standby
	closed      []sparkmsg.Address
	isolated    map[string]bool
	transferErr map[string]error

	probes    int
	transfers []string
}

func (s *fakeStandbys) List() []string { return slices.Sorted(maps.Keys(s.reaches)) }

func (s *fakeStandbys) Probe(standby string, addr sparkmsg.Address, timeout time.Duration, done func(StandbyResult)) {
	s.probes++
	reached := slices.Contains(s.reaches[standby], addr)
	if reached || slices.Contains(s.closed, addr) {
		timeout = time.Millisecond
	}
	s.w.core.term.clock.after(timeout, func() { done(StandbyResult{Reached: reached, Isolated: s.isolated[standby]}) })
}

func (s *fakeStandbys) Transfer(standby string, done func(error)) {
	s.transfers = append(s.transfers, standby)
	done(s.transferErr[standby])
}

func (s *fakeStandbys) wantTransfers(want ...string) {
	s.w.t.Helper()
	assert.Equal(s.w.t, want, s.transfers)
}

// joinedFleet registers n workers, and returns them and their addresses.
func (w *world) joinedFleet(n int) (workers []*fakeWorker, addrs []sparkmsg.Address) {
	for i := range n {
		workers = append(workers, w.joined(i))
		addrs = append(addrs, workers[i].addr)
	}
	w.advance(time.Second) // The leader dials each of them once.
	return workers, addrs
}

// dropTraffic ends the heartbeats of workers, and makes the leader's probes of them time out.
func (w *world) dropTraffic(workers ...*fakeWorker) {
	w.heartbeating = slices.DeleteFunc(w.heartbeating, func(fw *fakeWorker) bool {
		return slices.Contains(workers, fw)
	})
	for _, fw := range workers {
		w.net.reach[fw.addr] = sparkrpc.ProbeUnreachable
		delete(w.net.receipts, fw.addr)
	}
}

// rejectTraffic is like dropTraffic, but resets their connections and refuses the probes.
func (w *world) rejectTraffic(workers ...*fakeWorker) {
	w.dropTraffic(workers...)
	for _, fw := range workers {
		w.net.reach[fw.addr] = sparkrpc.ProbeRefused
		fw.close()
	}
}

func wantRemovals(w *world, want int) {
	w.t.Helper()
	assert.Equal(w.t, want, len(committed[fsm.RemoveWorker](w))+len(committed[fsm.FinishApplication](w)),
		"removed workers and applications")
}

func TestIsolatedLeaderMovesLeadership(t *testing.T) {
	for name, tc := range map[string]struct {
		workers int
		cut     func(*world, ...*fakeWorker)
	}{
		"dropped":              {3, (*world).dropTraffic},
		"rejected":             {3, (*world).rejectTraffic},
		"one worker, dropped":  {1, (*world).dropTraffic},
		"one worker, rejected": {1, (*world).rejectTraffic},
		"more than a sample":   {4 * sampleSize, (*world).rejectTraffic},
		"only inbound traffic": {3, func(w *world, _ ...*fakeWorker) { w.heartbeating = nil }},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			workers, addrs := w.joinedFleet(tc.workers)
			w.standbys.reaches = map[string][]sparkmsg.Address{"a": nil, "b": addrs}
			tc.cut(w, workers...)
			w.advance(workerSilence + time.Second)
			wantRemovals(w, 0)
			w.standbys.wantTransfers("b")
			events := committed[fsm.RecordEvent](w)
			require.Len(t, events, 1, "events")
			assert.Contains(t, events[0].Event.Reason, "workers are silent")
		})
	}
}

// The worker with the oldest heartbeat is about to time out when the others fall silent.
func TestIsolationIsNoticedWithinShortTimeouts(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, 4 * time.Second, 10 * time.Second} {
		w := newWorld(t, func(c *Config) { c.WorkerTimeout = timeout })
		workers := []*fakeWorker{w.joined(0), w.joined(1), w.joined(2)}
		addrs := []sparkmsg.Address{workers[0].addr, workers[1].addr, workers[2].addr}
		w.standbys.reaches = map[string][]sparkmsg.Address{"a": nil, "b": addrs}
		w.advance(timeout / 4)
		workers[1].heartbeat()
		workers[2].heartbeat()
		w.dropTraffic(workers...)
		w.advance(2 * timeout)
		wantRemovals(w, 0)
		w.standbys.wantTransfers("b")
	}
}

func TestNewLeaderThatReachesNoWorkerMovesLeadership(t *testing.T) {
	for _, result := range []sparkrpc.ProbeResult{sparkrpc.ProbeUnreachable, sparkrpc.ProbeRefused} {
		w := newWorld(t)
		workers, addrs := w.joinedFleet(3)
		w.dropTraffic(workers...)
		w.failover(func(c *Config) { c.RecoveryTimeout = 20 * time.Second })
		w.core.reach.anyReached = true
		w.standbys.reaches = map[string][]sparkmsg.Address{"a": addrs}
		w.standbys.isolated = map[string]bool{"a": true} // It has been repaired since.
		for _, addr := range addrs {
			w.net.reach[addr] = result
		}
		w.advance(21 * time.Second)
		wantRemovals(w, 0)
		w.standbys.wantTransfers("a")
	}
}

func TestLeaderThatLosesOnlyDriversMovesLeadership(t *testing.T) {
	for _, result := range []sparkrpc.ProbeResult{sparkrpc.ProbeUnreachable, sparkrpc.ProbeRefused} {
		w := newWorld(t)
		_, workers := w.joinedFleet(2)
		app := w.joinedApp(1, initialLimit(0))
		w.standbys.reaches = map[string][]sparkmsg.Address{
			"a": {app.addr}, // It would lose the workers.
			"b": append(workers, app.addr),
		}
		delete(w.net.asks, app.addr)
		w.net.reach[app.addr] = result
		app.close()
		w.advance(121 * time.Second)
		wantRemovals(w, 0)
		w.standbys.wantTransfers("b")
	}
}

func TestSilentWorkersAreRemovedOnTimeUnlessStandbyDoesBetter(t *testing.T) {
	for name, tc := range map[string]struct {
		silent  int // of five
		standby []int
	}{
		"all are gone":                   {5, nil},
		"most are gone":                  {3, []int{3, 4}},
		"a minority is cut off":          {2, []int{0, 1, 2, 3, 4}},
		"the standby reaches other ones": {3, []int{0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			workers, addrs := w.joinedFleet(5)
			w.standbys.reaches = map[string][]sparkmsg.Address{"a": nil}
			for _, i := range tc.standby {
				w.standbys.reaches["a"] = append(w.standbys.reaches["a"], addrs[i])
			}
			w.dropTraffic(workers[:tc.silent]...)
			w.advance(workerSilence + time.Second)
			wantRemovals(w, tc.silent)
			w.standbys.wantTransfers()
		})
	}
}

func TestExitedWorkersAreRemovedAfterFewProbes(t *testing.T) {
	w := newWorld(t)
	workers, addrs := w.joinedFleet(10 * sampleSize)
	w.standbys.reaches = map[string][]sparkmsg.Address{"a": nil}
	w.standbys.closed = addrs
	w.rejectTraffic(workers...)
	w.advance(10 * time.Millisecond)
	wantRemovals(w, len(workers))
	assert.LessOrEqual(t, w.standbys.probes, 2*sampleSize, "probes by the standby")
}

func TestRefusalCountsIfStandbyDoesNotRespond(t *testing.T) {
	w := newWorld(t)
	w.standbys.reaches = map[string][]sparkmsg.Address{"a": nil}
	w.rejectTraffic(w.joined(1))
	w.advance(standbyTimeout)
	wantRemovals(w, 1)
}

// Every master can probe the workers, but none hears from them.
func TestLeadershipDoesNotCirculate(t *testing.T) {
	w := newWorld(t)
	_, addrs := w.joinedFleet(3)
	w.heartbeating = nil
	w.failover()
	w.standbys.reaches = map[string][]sparkmsg.Address{"a": addrs, "b": addrs}
	w.standbys.isolated = map[string]bool{"a": true, "b": true}
	for _, addr := range addrs {
		w.net.reach[addr] = sparkrpc.ProbeTrue
	}
	w.advance(61 * time.Second)
	wantRemovals(w, 3)
	w.standbys.wantTransfers()
}

func TestFormerlyIsolatedStandbyIsTheLastChoice(t *testing.T) {
	w := newWorld(t)
	workers, addrs := w.joinedFleet(3)
	w.standbys.reaches = map[string][]sparkmsg.Address{"a": addrs, "b": addrs}
	w.standbys.isolated = map[string]bool{"a": true}
	w.standbys.transferErr = map[string]error{"b": errors.New("the target did not take over")}
	w.dropTraffic(workers...)
	w.advance(workerSilence + time.Second)
	wantRemovals(w, 0)
	w.standbys.wantTransfers("b", "a")
}

// Its heartbeats are too rare for the master's timeout, but it registers again whenever it is asked to.
func TestWorkerThatRespondsToReconnectIsNotSilent(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.WorkerTimeout = 20 * time.Second })
	fw := w.joined(1)
	w.standbys.reaches = map[string][]sparkmsg.Address{"a": {fw.addr}}
	for asked := 0; w.core.term.clock.sinceElection() < time.Minute; {
		w.advance(time.Second / 2)
		if n := len(got[*sparkmsg.ReconnectWorker](w.net, fw.addr)); n > asked {
			asked = n
			fw.register()
		}
	}
	w.standbys.wantTransfers()
}

func TestStandbyProbesOnlyAddressesOfTheState(t *testing.T) {
	w := newWorld(t)
	fw, app, stranger := w.joined(1), w.joinedApp(1), w.worker(2)
	w.standbys.reaches = map[string][]sparkmsg.Address{"a": {fw.addr}}
	w.dropTraffic(fw)
	w.advance(40 * time.Second)
	w.core.Deposed(w.term)
	fw.online()

	probe := func(addr sparkmsg.Address) (result StandbyResult) {
		w.core.ProbeForLeader(addr, func(r StandbyResult) { result = r })
		w.settle()
		return result
	}
	got := probe(fw.addr)
	assert.True(t, got.Reached, "the worker was not reached")
	assert.True(t, got.Isolated, "the result is not marked as isolated")
	w.advance(time.Hour)
	got = probe(app.addr)
	assert.True(t, got.Reached, "the driver was not reached")
	assert.False(t, got.Isolated, "the result is still marked as isolated an hour later")
	assert.False(t, probe(stranger.addr).Reached, "an address outside the state was probed")
	assert.Zero(t, w.net.probed[stranger.addr])

	delete(w.net.reach, fw.addr)
	clear(w.net.probed)
	for range 2 * maxStandbyProbes {
		probe(fw.addr)
	}
	assert.Equal(t, maxStandbyProbes, w.net.probed[fw.addr], "probes in flight")
}
