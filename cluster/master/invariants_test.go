package master_test

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// close checks the invariants and stops everything.
func (c *cluster) close() {
	c.t.Helper()
	if !c.t.Failed() && !c.skipChecks {
		c.checkInvariants()
	}
	var wg sync.WaitGroup
	for _, m := range c.masters {
		wg.Go(m.Kill)
	}
	for _, w := range c.workers {
		wg.Go(w.Close)
	}
	for _, a := range c.apps {
		wg.Go(a.Close)
	}
	wg.Wait()
	if c.t.Failed() {
		for _, w := range c.workers {
			c.t.Logf("worker %s saw %v", w.ID(), lastEvents(w.Log()))
		}
		for _, a := range c.apps[max(0, len(c.apps)-5):] {
			c.t.Logf("application %s %v saw %v", a.Address(), a.IDs(), lastEvents(a.Log()))
		}
	}
}

func lastEvents(l *testpeer.EventLog) []string {
	all := l.All()
	all = all[max(0, len(all)-40):]
	out := make([]string, len(all))
	for i, e := range all {
		out[i] = e.At.Format("05.000 ") + e.Kind + " " + e.Note
	}
	return out
}

// checkInvariants verifies what must hold at the end of every test: once all masters are up and idle, their states are
// identical and valid, and match what the workers really run.
func (c *cluster) checkInvariants() {
	c.t.Helper()
	c.StartAll()
	c.leader()
	c.settle()
	for _, m := range c.masters {
		assert.NoError(c.t, fsm.Check(m.Server().State()), "%s", m)
		select {
		case err := <-m.Server().Fatal():
			c.t.Errorf("%s reported a fatal error: %v", m, err)
		default:
		}
	}
	for _, w := range c.workers {
		if n := w.Log().Count(testpeer.DidExit); n != 0 && !w.gone {
			c.t.Errorf("worker %s exited", w.ID())
		}
		assert.Zero(c.t, w.Log().Count(testpeer.DidDuplicate), "duplicate launches on worker %s", w.ID())
	}
	c.checkIDs()
}

// settle waits until the masters and the workers agree.
func (c *cluster) settle() {
	c.t.Helper()
	eventually.NoError(c.t, "the masters and the workers to agree", func() error {
		if err := c.sameState(); err != nil {
			return err
		}
		return c.workersAgree(c.masters[0].Server().State())
	})
}

// sameState compares the masters' states. Different digests at the same index fail the test at once.
func (c *cluster) sameState() error {
	first := c.masters[0].Server().State()
	for _, m := range c.masters[1:] {
		v := m.Server().State()
		if v.Index() != first.Index() {
			return fmt.Errorf("applied index %d and %d", first.Index(), v.Index())
		}
		require.Equal(c.t, first.Digest(), v.Digest(), "digests at index %d", v.Index())
	}
	return nil
}

// workersAgree compares each worker's executors and drivers with the replicated state.
func (c *cluster) workersAgree(v fsm.View) error {
	for _, w := range c.workers {
		known, ok := v.Worker(w.ID())
		if w.gone {
			if ok && known.ExecutorCount > 0 {
				return fmt.Errorf("worker %s is gone but still has %d executors", w.ID(), known.ExecutorCount)
			}
			continue
		}
		if !ok || !known.Live() {
			return fmt.Errorf("worker %s is not live in the state", w.ID())
		}
		booked := map[string]sparkmsg.ExecutorState{}
		cores := 0
		parkedCores := 0
		v.ExecutorsOfWorker(w.ID(), func(e *fsm.Executor) bool {
			booked[e.Key().String()] = sparkmsg.ExecutorState(e.State)
			if e.State == fsm.ExecutorParked { // the worker is not told
				booked[e.Key().String()] = sparkmsg.ExecutorRunning
				parkedCores += e.Cores
			}
			cores += e.BookedCores()
			return true
		})
		if own := w.Executors(); !maps.Equal(own, booked) {
			return fmt.Errorf("worker %s runs %v, the state has %v", w.ID(), own, booked)
		}
		var drivers []string
		v.DriversOnWorker(w.ID(), func(d *fsm.Driver) bool {
			drivers = append(drivers, d.ID)
			cores += d.Cores
			return true
		})
		own := w.Drivers()
		slices.Sort(own)
		if slices.Sort(drivers); !slices.Equal(own, drivers) {
			return fmt.Errorf("worker %s runs the drivers %v, the state has %v", w.ID(), own, drivers)
		}
		if cores != known.CoresUsed || cores+parkedCores != int(w.CoresUsed()) {
			return fmt.Errorf("worker %s uses %d cores, the state has %d", w.ID(), w.CoresUsed(), known.CoresUsed)
		}
	}
	return nil
}

// checkIDs verifies that no application id or executor id was assigned twice.
func (c *cluster) checkIDs() {
	c.t.Helper()
	owner := map[string]*testpeer.App{}
	for _, a := range c.apps {
		for _, id := range a.IDs() {
			assert.Equal(c.t, a.IDs()[0], id, "driver %s got several ids", a.Address())
			if other := owner[id]; other != nil && other != a {
				c.t.Errorf("id %s went to two drivers, %s and %s", id, other.Address(), a.Address())
			}
			owner[id] = a
		}
	}
	ran := map[string]string{}
	for _, w := range c.workers {
		for _, e := range w.Log().All() {
			if e.Kind != testpeer.DidLaunch {
				continue
			}
			if other, ok := ran[e.Note]; ok {
				c.t.Errorf("executor %s was launched on %s and on %s", e.Note, other, w.ID())
			}
			ran[e.Note] = w.ID()
		}
	}
}
