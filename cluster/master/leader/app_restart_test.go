package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// The masters that world.failover elects have had no contact with any peer, like restarted ones.

func TestRestartedLeaderEndsApplicationThatExitedDuringOutage(t *testing.T) {
	for failovers := 1; failovers <= 3; failovers++ {
		w := newWorld(t)
		fw := w.joined(1)
		a := w.joinedApp(1, maxCores(2))
		fw.runAll()
		for range failovers {
			w.failover()
			w.net.reach[a.addr] = sparkrpc.ProbeRefused
			fw.online()
			fw.schedulerState() // The executors have exited with their driver.
			w.advance(2 * time.Second)
			require.Empty(t, fw.launches(), "launches for the silent application")
			require.Zero(t, fw.entry().CoresUsed, "cores in use")
		}
		w.advance(4 * time.Second)
		a.wantState(fsm.AppUnknown)
		a.wantRemovalOnReturn("UNKNOWN") // in case the refusals came from a firewall
	}
}

func TestRejectingFirewallDoesNotEndLiveApplication(t *testing.T) {
	for name, executors := range map[string]int32{"busy": 1, "idle": 0} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.joined(1)
			a := w.joinedApp(1, initialLimit(2))
			fw.runAll()
			a.target(executors)
			w.askBool(&a.addr, &sparkmsg.KillExecutors{AppID: a.id, ExecutorIDs: []string{"1", "0"}[:2-executors]})
			w.failover()
			w.net.reach[a.addr] = sparkrpc.ProbeRefused
			fw.online()
			fw.schedulerState([]sparkmsg.ExecutorDescription{running(a.id, 0)}[:executors]...)
			w.advance(100 * time.Second)
			a.online()
			a.acknowledge()
			w.advance(time.Minute)
			a.wantState(fsm.AppRunning)
			require.Len(t, a.executors(), int(executors), "executors")
		})
	}
}

func TestApplicationThatNeverAnsweredThisLeaderHasUnknownOutcome(t *testing.T) {
	for name, end := range map[string]func(*world, *fakeApp){
		"timeout": func(w *world, _ *fakeApp) { w.advance(testConfig().AppTimeout + 2*time.Second) },
		"no endpoint": func(w *world, a *fakeApp) {
			w.net.reach[a.addr] = sparkrpc.ProbeFalse
			w.advance(6 * time.Second)
		},
		"port reused": func(w *world, _ *fakeApp) { w.joinedApp(1) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			a := w.joinedApp(1)
			a.acknowledge()
			w.failover()
			end(w, a)
			a.wantState(fsm.AppUnknown)
		})
	}
}

func TestDisconnectedApplicationGetsNoExecutorsUntilItReturns(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	a.partition()
	fw := w.joined(1)
	require.Empty(t, fw.launches(), "launches")
	a.online()
	a.acknowledge()
	require.Len(t, fw.launches(), 4, "launches")
}

func TestApplicationKeepsQueuePositionWhileTakeoverReachesIt(t *testing.T) {
	for _, answers := range []bool{true, false} {
		w := newWorld(t)
		first, second := w.joinedApp(1), w.joinedApp(2)
		w.failover()
		second.online()
		second.acknowledge()
		w.joined(1)
		served := second
		if answers {
			first.online()
			first.acknowledge()
			served = first
		}
		w.advance(time.Second)
		require.Len(t, served.executors(), 4, "executors of "+served.id)
	}
}

func TestRestartedLeaderRemovesRefusingWorkerOnlyWithEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		undialable, firewall, driver bool
		want                         fsm.WorkerState
	}{
		"exited":                    {want: fsm.WorkerDead},
		"never accepted a dial":     {undialable: true, want: fsm.WorkerAlive},
		"master behind a firewall":  {firewall: true, want: fsm.WorkerAlive},
		"may still run its drivers": {driver: true, want: fsm.WorkerAlive},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			fw := w.worker(1)
			if c.undialable {
				w.net.reach[fw.addr] = sparkrpc.ProbeRefused
			}
			fw.register()
			fw.latestState()
			if c.driver {
				w.submitted(supervised)
			}
			other := w.joined(2)
			w.failover()
			other.online()
			w.net.reach[fw.addr] = sparkrpc.ProbeRefused
			if c.firewall {
				w.net.reach[other.addr] = sparkrpc.ProbeRefused
			}
			other.schedulerState()
			w.advance(6 * time.Second)
			fw.wantState(c.want)
		})
	}
}
