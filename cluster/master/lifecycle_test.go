package master_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// waitRunning waits until an application has n executors, all RUNNING, and returns their sorted ids. It checks the
// leader and the workers, not the driver: updates that a dying leader fails to send are harmless, because Spark's
// drivers only log them (StandaloneAppClient) and hear from the executors directly.
func (c *cluster) waitRunning(a *testpeer.App, n int) []int32 {
	c.t.Helper()
	var ids []int32
	eventually.NoError(c.t, "executors of "+a.ID(), func() error {
		l := c.findLeader()
		if l == nil {
			return errors.New("no leader")
		}
		ids = ids[:0]
		var wrong error
		l.Server().State().ExecutorsOfApp(a.ID(), func(e *fsm.Executor) bool {
			ids = append(ids, int32(e.ID))
			if e.State != fsm.ExecutorRunning {
				wrong = fmt.Errorf("%s is %s", e.Key(), e.State)
			}
			return true
		})
		slices.Sort(ids)
		if wrong == nil && len(ids) != n {
			wrong = fmt.Errorf("executors %v, want %d", ids, n)
		}
		for _, id := range ids {
			if key := fmt.Sprintf("%s/%d", a.ID(), id); wrong == nil && !c.onWorker(key) {
				wrong = fmt.Errorf("%s is RUNNING in the state but on no worker", key)
			}
		}
		return wrong
	})
	return ids
}

// unregister finishes an application. A real driver sends the message once; this repeats it, because a loaded machine
// may change leaders at that moment.
func (c *cluster) unregister(a *testpeer.App) {
	c.t.Helper()
	eventually.NoError(c.t, a.ID()+" to finish", func() error {
		l := c.findLeader()
		if l == nil {
			return errors.New("no leader")
		}
		known, ok := l.Server().State().Application(a.ID())
		if !ok || known.State.Finished() {
			return nil
		}
		a.Unregister()
		time.Sleep(20 * time.Millisecond)
		return fmt.Errorf("state %s", known.State)
	})
}

// onWorker reports whether some worker runs the executor.
func (c *cluster) onWorker(key string) bool {
	return slices.ContainsFunc(c.workers, func(w *worker) bool {
		s, ok := w.Executors()[key]
		return ok && s == sparkmsg.ExecutorRunning
	})
}

// ended counts the executors whose exit was reported to an application. Each new leader repeats recent reports.
func ended(a *testpeer.App) int {
	ids := map[int32]bool{}
	for _, e := range a.Log().All() {
		if m, ok := e.Msg.(*sparkmsg.ExecutorUpdated); ok && m.State.Finished() {
			ids[m.ID] = true
		}
	}
	return len(ids)
}

// waitAttached waits until all workers and applications have switched to the leader l.
func (c *cluster) waitAttached(l *member) {
	c.t.Helper()
	c.waitAttachedTo(func() *member { return l })
}

// waitTakeover is waitAttached for whichever master leads. It tolerates further elections.
func (c *cluster) waitTakeover() {
	c.t.Helper()
	c.waitAttachedTo(c.leader)
}

func (c *cluster) waitAttachedTo(leader func() *member) {
	c.t.Helper()
	eventually.NoError(c.t, "all peers to attach to the leader", func() error {
		l := leader()
		for _, w := range c.workers {
			if m, ok := w.Master(); !w.gone && (!ok || m != l.Address()) {
				return fmt.Errorf("worker %s is at %s", w.ID(), m)
			}
		}
		st, err := l.Server().Service().Status(c.t.Context())
		if err != nil {
			return err
		}
		for _, a := range st.Awaited {
			if !a.Dead {
				return fmt.Errorf("%s %s is awaited", a.Kind, a.ID)
			}
		}
		return nil
	})
}

func TestEachApplicationRunsOnItsOwnRelease(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	wb, we := c.readyWorker(sparkmsg.WireB, 4), c.readyWorker(sparkmsg.WireE, 4)
	ab, ae := c.readyApp(sparkmsg.WireB, 0), c.readyApp(sparkmsg.WireE, 0)
	for _, p := range []struct {
		a *testpeer.App
		w *worker
	}{{ab, wb}, {ae, we}} {
		c.waitRunning(p.a, 4)
		eventually.True(t, "the driver to learn of its executors", func() bool { return len(p.a.Executors()) == 4 })
		for id, e := range p.a.Executors() {
			assert.Equal(t, p.w.ID(), e.WorkerID, "executor %d of %s is on a worker of another release", id, p.a.ID())
		}
	}
	// A worker that joins later is used at once, and only by applications of its release.
	late := c.readyWorker(sparkmsg.WireE, 2)
	c.waitRunning(ae, 6)
	assert.Len(t, late.Executors(), 2)
	assert.Len(t, ab.Executors(), 4)
	c.unregister(ab)
	eventually.True(t, "the finished application's cores to be freed", func() bool { return wb.CoresUsed() == 0 })
}

// When the leader of an idle cluster dies, all peers switch to the next one and nothing else changes.
func TestLeaderDiesInSteadyState(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	c.readyWorker(sparkmsg.WireB, 3)
	c.readyWorker(sparkmsg.WireE, 3)
	apps := []*testpeer.App{c.readyApp(sparkmsg.WireB, 3), c.readyApp(sparkmsg.WireE, 3)}
	want := [][]int32{c.waitRunning(apps[0], 3), c.waitRunning(apps[1], 3)}
	rounds := 4
	if testing.Short() {
		rounds = 1
	}
	for range rounds {
		old := c.leader()
		old.Kill()
		l := c.leader()
		require.NotEqual(t, old.String(), l.String(), "a dead master leads")
		c.waitAttached(l)
		old.Start()
		c.settle()
	}
	for i, a := range apps {
		assert.Equal(t, want[i], c.waitRunning(a, 3), "executors of %s", a.ID())
		assert.Zero(t, ended(a), "executor exits of %s", a.ID())
		assert.Len(t, slices.Compact(a.IDs()), 1, "IDs of one application")
		assert.Empty(t, a.Removed(), "%s was removed", a.ID())
	}
}

// A leader that is stopped transfers its leadership first, and no executor is lost.
func TestStopTransfersLeadership(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	w := c.readyWorker(sparkmsg.WireB, 2)
	a := c.readyApp(sparkmsg.WireB, 2)
	want := c.waitRunning(a, 2)
	c.settle()
	old := c.leader()
	old.Stop()
	l := c.leader()
	require.NotEqual(t, old.String(), l.String(), "a stopped master leads")
	c.waitAttached(l)
	assert.Equal(t, want, c.waitRunning(a, 2))
	assert.Zero(t, ended(a))
	assert.Len(t, w.Executors(), 2)
	// Stop all masters, leader first. The last one stops although it has no successor.
	old.Start()
	c.waitTakeover()
	for range c.masters {
		if l := c.findLeader(); l != nil {
			l.Stop()
		}
	}
	for _, m := range c.masters {
		m.Stop()
	}
	c.StartAll()
	c.waitTakeover()
	assert.Equal(t, want, c.waitRunning(a, 2), "after the stop of all")
	assert.Zero(t, ended(a))
}

// B-102, B-107, S18: whenever the leader dies during a registration, the driver gets one id and one application.
func TestLeaderDiesDuringRegistration(t *testing.T) {
	t.Parallel()
	c := start(t, 3, shortFailover)
	rounds := 8
	if testing.Short() {
		rounds = 2
	}
	rng := rand.New(rand.NewPCG(3, 9))
	for i := range rounds {
		wire := []sparkmsg.WireVersion{sparkmsg.WireB, sparkmsg.WireE}[i%2]
		old := c.leader()
		a := c.app(wire, 1, nil)
		c.worker(wire, 1, nil)
		// a different moment of the registration each time
		time.Sleep(time.Duration(rng.Int64N(15_000)) * time.Microsecond)
		old.Kill()
		registered(t, a)
		old.Start()
	}
	for _, a := range c.apps {
		c.waitRunning(a, 1)
	}
	c.settle()
	assert.Len(t, c.leader().queue(), rounds, "want one application per driver")
}

// When the leader dies between the launches of an application, it still gets all its executors, none of them twice.
func TestLeaderDiesDuringLaunch(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3, shortFailover)
	c.worker(sparkmsg.WireB, 16, func(w *testpeer.WorkerConfig) { w.StartTime = 50 * time.Millisecond })
	c.worker(sparkmsg.WireB, 16, func(w *testpeer.WorkerConfig) { w.StartTime = 50 * time.Millisecond })
	for _, w := range c.workers {
		wait(t, w.Log(), "RegisteredWorker")
	}
	rng := rand.New(rand.NewPCG(3, 10))
	for range 5 {
		old := c.leader()
		a := c.app(sparkmsg.WireB, 0, nil)
		registered(t, a)
		time.Sleep(time.Duration(rng.Int64N(20_000)) * time.Microsecond) // before, between and after the launches
		old.Kill()
		c.waitRunning(a, 32)
		require.NotEmpty(t, a.IDs(), "no id")
		old.Start()
		c.settle()
		c.unregister(a)
		eventually.True(t, "the cores to be freed", func() bool {
			return c.workers[0].CoresUsed()+c.workers[1].CoresUsed() == 0
		})
	}
}

// A cluster that is stopped or killed as a whole comes back with its applications, in any start order.
func TestAllMastersStoppedAndStarted(t *testing.T) {
	t.Parallel()
	c := start(t, 3, shortFailover)
	c.readyWorker(sparkmsg.WireB, 2)
	a := c.readyApp(sparkmsg.WireB, 2)
	want := c.waitRunning(a, 2)
	exits := ended(a) // an election can disturb the start
	orders := [][3]int{{0, 1, 2}, {2, 1, 0}, {1, 2, 0}, {2, 0, 1}, {1, 0, 2}, {0, 2, 1}}
	if testing.Short() {
		orders = orders[1:2]
	}
	for i, order := range orders {
		for _, m := range c.masters {
			if i%2 == 0 {
				m.Stop()
			} else {
				m.Kill()
			}
		}
		for _, k := range order {
			c.masters[k].Start()
		}
		c.waitTakeover()
		assert.Equal(t, want, c.waitRunning(a, 2), "order %v: executors", order)
	}
	assert.Equal(t, exits, ended(a), "executor exits in %v", a.Log().Kinds())
	assert.Len(t, slices.Compact(a.IDs()), 1, "IDs of one application")
}

// A master that wins and loses an election while its leader service is busy must not end up ALIVE.
func TestDeposedWhileServiceIsBusy(t *testing.T) {
	t.Parallel()
	s := start(t, 1).leader().Server()
	term, hooks, busy := s.Node().Status().Term, s.Hooks(), make(chan struct{})
	s.Service().Post(func() { <-busy })
	hooks.Deposed(term)
	hooks.Elected(term)
	hooks.Deposed(term)
	close(busy)
	require.NoError(t, s.CheckLoop(t.Context())) // runs after everything posted above
	assert.False(t, s.IsLeader(), "a deposed master reports itself as the leader")
	hooks.Elected(term)
}
