package fsm_test

import (
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

func TestStateNamesMatchSpark(t *testing.T) {
	var got []string
	for s := fsm.WorkerAlive; s <= fsm.WorkerDecommissioned; s++ {
		got = append(got, s.String())
	}
	for s := fsm.AppWaiting; s <= fsm.AppKilled; s++ {
		got = append(got, s.String())
	}
	for s := fsm.ExecutorLaunching; s.Valid(); s++ {
		got = append(got, s.String())
	}
	for s := fsm.DriverStateSubmitted; s.Valid(); s++ {
		got = append(got, s.String())
	}
	want := "ALIVE DEAD DECOMMISSIONED WAITING RUNNING FINISHED FAILED KILLED " +
		"LAUNCHING RUNNING KILLED FAILED LOST EXITED DECOMMISSIONED " +
		"SUBMITTED RUNNING FINISHED RELAUNCHING UNKNOWN KILLED FAILED ERROR"
	assert.Equal(t, want, strings.Join(got, " "))
	for _, unknown := range []string{fsm.WorkerState(77).String(), fsm.AppState(77).String(),
		fsm.ExecutorState(77).String(), fsm.DriverState(77).String(),
		fsm.CommandType(77).String(), fsm.SelectionPolicy(77).String(), fsm.DropReason(77).String(),
		fsm.WorkerOutcome(77).String(),
		fsm.AppOutcome(77).String()} {
		assert.Regexp(t, `\(77\)$`, unknown)
	}
}

func TestFinishedStatesB120(t *testing.T) {
	for s := fsm.ExecutorLaunching; s.Valid(); s++ {
		want := s == fsm.ExecutorKilled || s == fsm.ExecutorFailed || s == fsm.ExecutorLost || s == fsm.ExecutorExited
		assert.Equal(t, want, s.Finished(), "%s: finished", s)
	}
}

func TestFinishedDriverStatesB133(t *testing.T) {
	for s := fsm.DriverStateSubmitted; s.Valid(); s++ {
		want := s != fsm.DriverStateSubmitted && s != fsm.DriverStateRunning
		assert.Equal(t, want, s.Finished(), "%s: finished", s)
	}
}

func TestViewOfDrivers(t *testing.T) {
	v := machineOf(t, driverLife()).View()
	list := func(each func(func(*fsm.Driver) bool)) string {
		var out []string
		each(func(d *fsm.Driver) bool { out = append(out, d.ID[len(d.ID)-1:]+":"+d.State.String()); return true })
		return strings.Join(out, " ")
	}
	worker := benchWorker(1).ID
	for name, c := range map[string]struct{ got, want string }{
		"unfinished": {list(v.Drivers), "0:RUNNING 1:RUNNING 5:SUBMITTED 6:SUBMITTED"},
		"waiting":    {list(v.WaitingDrivers), "5:SUBMITTED 6:SUBMITTED"},
		"completed":  {list(v.CompletedDrivers), "2:FAILED 3:RELAUNCHING 4:KILLED"},
		"on worker":  {list(func(fn func(*fsm.Driver) bool) { v.DriversOnWorker(worker, fn) }), "0:RUNNING 1:RUNNING"},
		"on prefix":  {list(func(fn func(*fsm.Driver) bool) { v.DriversOnWorker(worker[:len(worker)-1], fn) }), ""},
	} {
		assert.Equal(t, c.want, c.got, name)
	}
	d, ok := v.Driver("driver-20260102030405-0002")
	require.True(t, ok, "the failed driver is missing")
	assert.Equal(t, "boom", d.Exception)
	assert.Equal(t, "10.0.0.1:7078", d.WorkerHostPort())
	assert.Nil(t, d.Payload)
	assert.Equal(t, "4.3.0", d.Release)
	waiting, _ := v.Driver("driver-20260102030405-0005")
	assert.Empty(t, waiting.WorkerHostPort())
	assert.Equal(t, "payload", string(waiting.Payload))
	w, _ := v.Worker(worker)
	assert.Equal(t, 2, w.DriverCount)
	assert.Equal(t, 2, w.CoresUsed)
}

func TestSelectionPolicyNames(t *testing.T) {
	for p := fsm.CoresFreeDesc; p <= fsm.WorkerID; p++ {
		got, ok := fsm.ParseSelectionPolicy(p.String())
		require.True(t, ok, "%s was rejected", p)
		assert.Equal(t, p, got)
	}
	_, ok := fsm.ParseSelectionPolicy("cores_free_desc")
	assert.False(t, ok, "a policy in lower case was accepted")
}

func TestMisusePanics(t *testing.T) {
	m := machineOf(t, []fsm.Command{benchWorker(1)})
	assert.Panics(t, func() { m.Apply(1, 1, benchWorker(2)) }, "an index was applied twice")
	assert.Panics(t, func() { m.Apply(2, 1, &fsm.CheckDigest{}) }, "a pointer to a command was accepted")
}

func TestCheckDigestReportsTheStateBeforeItself(t *testing.T) {
	m := machineOf(t, []fsm.Command{benchWorker(1)})
	before := m.View().Digest()
	got := m.Apply(9, 3, fsm.CheckDigest{}).Value
	assert.Equal(t, fsm.DigestReport{Index: 9, Digest: before}, got)
	assert.Equal(t, before, m.View().Digest(), "the command changed more than the position in the log")
	assert.EqualValues(t, 9, m.View().Index())
	assert.EqualValues(t, 3, m.View().Term())
}

func TestRejectedCommandOnlyAdvancesIndex(t *testing.T) {
	m := machineOf(t, []fsm.Command{benchWorker(1)})
	before := m.View()
	r := m.Apply(5, 2, fsm.RegisterWorker{ID: "w\x00"})
	assert.ErrorIs(t, r.Err, fsm.ErrInvalidCommand)
	assert.Nil(t, r.Value)
	assert.Nil(t, r.Effects)
	after := m.View()
	assert.Equal(t, before.Digest(), after.Digest(), "the state has changed")
	assert.Equal(t, before.Totals(), after.Totals())
	assert.EqualValues(t, 5, after.Index())
	assert.EqualValues(t, 2, after.Term())
}

func TestZeroViewIsEmpty(t *testing.T) {
	var v fsm.View
	assert.Equal(t, fsm.NewMachine().View().Digest(), v.Digest(), "it differs from a new machine's view")
	assert.Equal(t, fsm.DefaultSettings(), v.Settings())
	assert.NoError(t, fsm.Check(v))
	plan := fsm.Plan(v, fsm.PlanParams{})
	assert.Empty(t, plan.Placements)
}

func TestViewLookups(t *testing.T) {
	second := benchWorker(2)
	second.Host, second.Address.Host = "Node-A", "Node-A"
	third := benchWorker(3)
	third.Host, third.Address.Host = "node-a", "node-a"
	m := machineOf(t, []fsm.Command{benchWorker(1), second, third, benchApp(1, 1, nil), benchApp(2, 1, nil),
		benchApp(3, 1, nil),
		fsm.FinishApplication{AppID: "app-20260102030405-0002", State: fsm.AppFinished},
		fsm.FinishApplication{AppID: "app-20260102030405-0000", State: fsm.AppFinished},
		fsm.DecommissionWorkers{IDs: []string{third.ID}}})
	v := m.View()
	var hosts, apps []string
	v.WorkersByHost("NODE-a", func(w *fsm.Worker) bool { hosts = append(hosts, w.ID); return true }) // B-065
	assert.Equal(t, []string{second.ID, third.ID}, hosts)
	v.WorkersByHost("node", func(w *fsm.Worker) bool { t.Errorf("a prefix of a host found %s", w.ID); return true })
	v.ActiveApplications(func(a *fsm.Application) bool { apps = append(apps, a.ID); return true })
	v.CompletedApplications(func(a *fsm.Application) bool { apps = append(apps, a.ID); return true })
	want := []string{"app-20260102030405-0001", "app-20260102030405-0002", "app-20260102030405-0000"}
	assert.Equal(t, want, apps)
	w, ok := v.WorkerByAddress(benchWorker(1).Address)
	require.True(t, ok, "no worker was found by its address")
	assert.Equal(t, benchWorker(1).ID, w.ID)
	_, ok = v.WorkerByAddress(fsm.Address{Host: "Node-A", Port: 1})
	assert.False(t, ok, "found a worker at another port")
	a, ok := v.ApplicationByDriver(benchApp(2, 1, nil).Driver)
	require.True(t, ok, "no application was found by its driver")
	assert.Equal(t, "app-20260102030405-0001", a.ID)
	_, ok = v.ApplicationByDriver(benchApp(1, 1, nil).Driver)
	assert.False(t, ok, "a finished application was found by its driver")
	assert.Equal(t, fsm.Counts{Alive: 2, Decommissioned: 1}, v.Totals().Workers)
	got := v.Totals()
	assert.Equal(t, 32, got.Cores)
	assert.Equal(t, 1, got.AppsWaiting)
	assert.Equal(t, 2, got.AppsCompleted)
}

// This test is for the race detector: other goroutines read views and snapshots while commands are applied.
func TestConcurrentReaders(t *testing.T) {
	m := machineOf(t, []fsm.Command{benchApp(0, 100, nil)})
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				v := m.View()
				if !assert.Equal(t, v.Digest(), fsm.RecomputeDigest(v), "a view is torn") {
					return
				}
				fsm.Plan(v, fsm.PlanParams{})
				if !assert.NoError(t, m.Snapshot().Write(io.Discard)) {
					return
				}
			}
		})
	}
	for i := range 100 {
		index := uint64(2 + 2*i)
		m.Apply(index, 1, benchWorker(i))
		m.Apply(index+1, 1, fsm.PlaceExecutors{Placements: fsm.Plan(m.View(), fsm.PlanParams{}).Placements})
	}
	close(stop)
	readers.Wait()
}
