package master_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// submitter starts a submission client.
func (c *cluster) submitter(wire sparkmsg.WireVersion) *testpeer.SubmitClient {
	c.t.Helper()
	s, err := testpeer.NewSubmitClient(testpeer.SubmitConfig{Common: testpeer.Common{
		Host: harness.NewHost(c.t), Masters: c.Addresses(), WireVersion: wire,
	}})
	require.NoError(c.t, err)
	c.t.Cleanup(s.Close)
	return s
}

// submit submits a driver and fails the test unless it is accepted. It retries while there is no leader, which can
// happen at any time on a loaded machine; the leader recognizes a repeated submission.
func (c *cluster) submit(s *testpeer.SubmitClient, desc *sparkmsg.DriverDescription) string {
	c.t.Helper()
	var r *sparkmsg.SubmitDriverResponse
	eventually.NoError(c.t, "a response to the submission", func() (err error) {
		r, err = s.Submit(c.t.Context(), desc)
		return err
	})
	require.True(c.t, r.Success, "submission rejected: %+v", r)
	return *r.DriverID
}

// waitDriverState waits until the client sees the driver in the given state.
func (c *cluster) waitDriverState(
	s *testpeer.SubmitClient, id string, want sparkmsg.DriverState,
) *sparkmsg.DriverStatusResponse {
	c.t.Helper()
	var last *sparkmsg.DriverStatusResponse
	eventually.NoError(c.t, "driver "+id, func() error {
		st, err := s.Status(c.t.Context(), id)
		if err != nil {
			return err
		}
		if !st.Found || *st.State != want {
			return fmt.Errorf("status %+v, want %s", st, want)
		}
		last = st
		return nil
	})
	return last
}

// launchedDriver returns the LaunchDriver message that a worker received for id, or nil.
func launchedDriver(w *worker, id string) *sparkmsg.LaunchDriver {
	for _, e := range w.Log().All() {
		if m, ok := e.Msg.(*sparkmsg.LaunchDriver); ok && m.DriverID == id {
			return m
		}
	}
	return nil
}

// B-134 to B-141 over TCP, with clients and workers of Spark 3.5 and 4.3. S12: each driver's spark.master lists all
// masters.
func TestB134_S12_DriversOfBothReleases(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	for _, wire := range []sparkmsg.WireVersion{sparkmsg.WireB, sparkmsg.WireE} {
		w, s := c.readyWorker(wire, 4), c.submitter(wire)
		standby := c.standbys()[0].Address()
		id := c.submit(s, testpeer.DriverJob("com.example.Job", 1, 512, false, standby))
		st := c.waitDriverState(s, id, sparkmsg.DriverRunning)
		assert.Equal(t, w.ID(), *st.WorkerID, "wire version %s", wire)
		wait(t, w.Log(), "LaunchDriver")
		var names []string
		for _, a := range c.Addresses() {
			names = append(names, a.String())
		}
		opts := launchedDriver(w, id).DriverDesc.Command.JavaOpts
		assert.Equal(t, "-Dspark.master=spark://"+strings.Join(names, ","), opts[0], "wire version %s", wire)
		ends := c.submit(s, testpeer.DriverJob("com.example.Other", 1, 512, false, standby))
		eventually.True(t, "the driver to start", func() bool { return slices.Contains(w.Drivers(), ends) })
		w.EndDriver(ends, sparkmsg.DriverFailed)
		c.waitDriverState(s, ends, sparkmsg.DriverFailed)
		k, err := s.Kill(t.Context(), id)
		require.NoError(t, err, "wire version %s: kill", wire)
		assert.True(t, k.Success, "wire version %s: the kill was refused: %+v", wire, k)
		c.waitDriverState(s, id, sparkmsg.DriverKilled)
		k, err = s.Kill(t.Context(), id)
		require.NoError(t, err, "wire version %s: kill of a finished driver", wire)
		assert.False(t, k.Success, "wire version %s: a finished driver was killed: %+v", wire, k)
	}
}

// G-12, S17: queued drivers survive a failover in order, and each runs once.
func TestG12_S17_QueuedDriversSurviveTheLeader(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	s := c.submitter(sparkmsg.WireE)
	var ids []string
	for i := range 4 { // distinct classes: the same description from one client would count as a retry
		ids = append(ids,
			c.submit(s, testpeer.DriverJob(fmt.Sprintf("com.example.Job%d", i), 4, 512, false, c.Addresses()...)))
	}
	old := c.leader()
	old.Kill()
	w := c.readyWorker(sparkmsg.WireE, 4)
	for _, id := range ids {
		eventually.True(t, "the start of "+id, func() bool { return slices.Contains(w.Drivers(), id) })
		w.EndDriver(id, sparkmsg.DriverFinished)
		c.waitDriverState(s, id, sparkmsg.DriverFinished)
	}
	assert.Equal(t, len(ids), w.Log().Count("LaunchDriver"))
}

// S10, B-138: when its worker dies, a supervised driver is relaunched elsewhere under a new id and can be killed by the
// old one.
func TestS10_SupervisedDriverIsRelaunched(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	s := c.submitter(sparkmsg.WireE)
	one := c.readyWorker(sparkmsg.WireE, 4)
	id := c.submit(s, testpeer.DriverJob("com.example.Job", 1, 512, true, c.Addresses()...))
	eventually.True(t, "the driver to start", func() bool { return slices.Contains(one.Drivers(), id) })
	two := c.readyWorker(sparkmsg.WireE, 4)
	one.kill()
	eventually.True(t, "the relaunch", func() bool { return len(two.Drivers()) == 1 })
	next := two.Drivers()[0]
	k, err := s.Kill(t.Context(), id)
	require.NoError(t, err)
	assert.True(t, k.Success, "the kill by the old id was refused: %+v", k)
	c.waitDriverState(s, next, sparkmsg.DriverKilled)
	c.leader().Stop()
	c.waitDriverState(s, id, sparkmsg.DriverKilled)
}

// S19: the leader is repeatedly killed right after accepting a driver. Every accepted driver is launched exactly once,
// even if a leader dies between committing the launch and sending it.
func TestS19_AcceptedDriversSurviveLeaderKills(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3, shortFailover)
	workers := []*worker{c.readyWorker(sparkmsg.WireE, 64), c.readyWorker(sparkmsg.WireE, 64)}
	want := map[string]int{}
	for range 4 {
		s, l := c.submitter(sparkmsg.WireE), c.leader()
		id := c.submit(s, testpeer.DriverJob("com.example.Job", 1, 64, false, c.Addresses()...))
		want[id] = 1
		l.Kill()
		eventually.True(t, "the start of "+id, func() bool {
			return slices.ContainsFunc(workers, func(w *worker) bool { return slices.Contains(w.Drivers(), id) })
		})
		l.Start()
		c.settle()
	}
	launches := map[string]int{}
	for _, w := range workers {
		for _, e := range w.Log().All() {
			if m, ok := e.Msg.(*sparkmsg.LaunchDriver); ok {
				launches[m.DriverID]++
			}
		}
	}
	assert.Len(t, want, 4, "drivers")
	assert.Equal(t, want, launches, "launches by driver")
}

// S22, G-03: a driver that sent its only registration while there was no quorum is registered once that master leads.
func TestS22_G03_RegistrationDuringOutageIsKept(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3)
	heard := c.masters[0]
	c.masters[1].Kill()
	c.masters[2].Kill()
	a := c.app(sparkmsg.WireE, 0, func(cfg *testpeer.AppConfig) {
		cfg.Masters, cfg.RegisterEvery = []frame.Address{heard.Address()}, 2*eventually.Timeout
	})
	eventually.True(t, "the registration request", func() bool { return a.Log().Count(testpeer.DidRegister) == 1 })
	c.masters[1].Start()
	eventually.NoError(t, "the contacted master to lead", func() error {
		l := c.leader()
		if l == heard {
			return nil
		}
		if _, err := l.Server().Node().TransferLeadership(t.Context(), heard.Server().Node().NodeID()); err != nil {
			return err
		}
		return errors.New("leadership was only just transferred")
	})
	registered(t, a)
	assert.Equal(t, 1, a.Log().Count(testpeer.DidRegister))
	v := heard.Server().State()
	app, ok := v.Application(a.ID())
	require.True(t, ok, "the application is not in the state")
	assert.Equal(t, fsm.AppWaiting, app.State)
}
