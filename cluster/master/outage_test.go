package master_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/race"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// S37: executors exit while there is no leader. The workers drop those updates, and the next leader learns of them by
// reconciling.
func TestExecutorsExitWithoutLeader(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	w1, w2 := c.readyWorker(sparkmsg.WireB, 2), c.readyWorker(sparkmsg.WireB, 2)
	a := c.readyApp(sparkmsg.WireB, 4)
	c.waitRunning(a, 4)
	w1.Switches.NoReport.Store(true) // like a real worker without a master connection
	w2.Switches.NoReport.Store(true)
	c.settle()
	l, other := c.leader(), c.standbys()[0]
	other.Kill() // first, so that no successor can be elected
	l.Kill()
	var gone []string
	for _, w := range []*worker{w1, w2} {
		for key := range w.Executors() {
			id := int32(key[len(key)-1] - '0')
			w.EndExecutor(a.ID(), id, 137)
			gone = append(gone, key)
			break
		}
	}
	if l := c.findLeader(); l != nil {
		t.Fatalf("%s leads alone", l.Address())
	}
	w1.Switches.NoReport.Store(false)
	w2.Switches.NoReport.Store(false)
	c.StartAll()
	c.waitTakeover()
	ids := c.waitRunning(a, 4)
	assert.Equal(t, []int32{4, 5}, ids[2:4], "new executors after %v exited", gone)
	eventually.True(t, "the driver to learn of both exits", func() bool { return ended(a) == 2 })
	var s sparkState
	c.leader().getJSON(t, "/json/", &s)
	assert.Equal(t, 4, s.CoresUsed)
}

// S24, S43: a worker dies together with the leader. Its executor is replaced on the other worker, although the new
// leader never reaches the dead one.
func TestWorkerDiesWithItsLeader(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3, func(cfg *config.Config) {
		cfg.Deploy.WorkerTimeout, cfg.Deploy.RecoveryTimeout = 15*time.Second, 3*time.Second
	})
	w1 := c.readyWorker(sparkmsg.WireB, 1)
	a := c.readyApp(sparkmsg.WireB, 1)
	c.waitRunning(a, 1)
	w2 := c.readyWorker(sparkmsg.WireB, 1)
	l, other := c.leader(), c.standbys()[0]
	other.Kill() // so that no leader can react to the worker's exit until both are dead
	l.Kill()
	w1.kill()
	other.Start()
	eventually.True(t, "a replacement on the other worker", func() bool { return len(w2.Executors()) == 1 })
	assert.EqualValues(t, 1, c.waitRunning(a, 1)[0], "ID of the replacement")
	c.StartAll()
}

// S41: workers and applications that are started before any master register as soon as there is a quorum.
func TestWorkersStartFirst(t *testing.T) {
	slow(t)
	t.Parallel()
	c := prepare(t, 3)
	w := c.worker(sparkmsg.WireB, 1, nil)
	a := c.app(sparkmsg.WireB, 1, nil)
	c.StartAll()
	wait(t, w.Log(), "RegisteredWorker")
	registered(t, a)
	c.waitRunning(a, 1)
	c.settle()
	for _, m := range c.masters {
		m.Stop()
	}
	late := c.worker(sparkmsg.WireB, 1, nil)
	b := c.app(sparkmsg.WireB, 1, nil)
	c.masters[0].Start()
	wait(t, late.Log(), "MasterInStandby") // one master of three responds but cannot lead
	status, body := c.masters[0].get("/leader")
	assert.Equal(t, 503, status, "without a quorum: %s", body)
	assert.False(t, late.Registered(), "a worker registered without a quorum")
	assert.Empty(t, b.ID(), "an application registered without a quorum")
	c.masters[1].Start()
	wait(t, late.Log(), "RegisteredWorker")
	registered(t, b)
	c.waitRunning(b, 1)
	c.waitTakeover()
}

// S02: a worker that misses MasterChanged registers again by itself and gets work.
func TestWorkerReregistersWithoutMasterChanged(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3)
	w := c.readyWorker(sparkmsg.WireB, 1)
	w.Switches.NoList.Store(true) // ignore MasterChanged
	c.leader().Kill()
	c.leader()
	c.StartAll()
	a := c.readyApp(sparkmsg.WireB, 1)
	time.Sleep(50 * time.Millisecond)
	w.Switches.NoList.Store(false)
	c.waitRunning(a, 1)
}

// R23, B-211: a standby answers workers with MasterInStandby and ignores applications, wherever it is in the list.
func TestStandbysFirstInTheList(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	l := c.leader()
	standbys := c.standbys()
	isStandby := func(a frame.Address) bool { return a == standbys[0].Address() || a == standbys[1].Address() }
	for at := range 3 {
		var order []frame.Address
		for i, k := 0, 0; i < 3; i++ {
			if i == at {
				order = append(order, l.Address())
			} else {
				order = append(order, standbys[k].Address())
				k++
			}
		}
		w := c.worker(sparkmsg.WireB, 1, func(cfg *testpeer.WorkerConfig) { cfg.Masters = order })
		a := c.app(sparkmsg.WireB, 1, func(cfg *testpeer.AppConfig) { cfg.Masters = order })
		wait(t, w.Log(), "RegisteredWorker")
		registered(t, a)
		require.NoError(t, w.Log().WaitCount("MasterInStandby", 2, eventually.Timeout))
		c.waitRunning(a, 1)
		for _, e := range a.Log().All() {
			if e.Msg != nil && isStandby(e.From) {
				t.Errorf("standby %s sent %s to an application", e.From, e.Kind)
			}
		}
		for _, e := range w.Log().All() {
			if e.Msg != nil && isStandby(e.From) != (e.Kind == "MasterInStandby") {
				t.Errorf("%s sent %s to a worker", e.From, e.Kind)
			}
		}
		m, _ := w.Master()
		assert.Equal(t, l.Address(), m)
	}
}

// S40: a master restarts at an address that no worker or application has in its list. When it becomes the leader, it
// contacts them and they follow it.
func TestMovedMasterIsFollowed(t *testing.T) {
	race.SkipAddressChange(t)
	slow(t)
	t.Parallel()
	c := start(t, 3)
	w := c.readyWorker(sparkmsg.WireB, 2)
	a := c.readyApp(sparkmsg.WireB, 1)
	want := c.waitRunning(a, 1)
	c.settle()
	moved := c.standbys()[0]
	moved.Stop()
	host := harness.NewHost(t)
	list := slices.Clone(moved.Config.Cluster)
	for i := range list {
		if list[i].Host == moved.Config.Host {
			list[i].Host = host
		}
	}
	moved.Config.Host, moved.Config.AdvertiseHost = host, host
	moved.Config.PublicHost, moved.Config.WebUIHost = host, host
	moved.Config.Cluster = list
	moved.Start()
	eventually.NoError(t, "the moved master to lead", func() error {
		if moved.IsLeader() {
			return nil
		}
		l := c.findLeader()
		if l == nil {
			return errors.New("no leader")
		}
		_, err := l.Server().Node().TransferLeadership(t.Context(), moved.String())
		return err
	})
	c.waitAttached(moved)
	assert.Equal(t, want, c.waitRunning(a, 1))
	assert.Zero(t, ended(a))
	ok, err := a.RequestExecutors(1)
	require.NoError(t, err)
	require.True(t, ok, "the moved master refused the request")
	m, _ := w.Master()
	assert.Equal(t, host, m.Host)
}
