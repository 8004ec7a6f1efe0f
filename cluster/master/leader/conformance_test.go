package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// This file covers the rows of docs/CONFORMANCE.md that fit no other test file.

// Unlike in Spark, a worker's allocations end with it. Totals count only ALIVE workers.
func TestB036_DeadWorkerHoldsNothingAndIsNotCounted(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.joinedApp(1, maxCores(3))
	fw.runAll()
	w.joined(2)
	n := w.machine.View().Totals()
	require.Equal(t, 8, n.Cores, "totals before")
	require.Equal(t, 3, n.CoresUsed)
	require.Equal(t, 2*8192, n.MemoryMB)
	require.Equal(t, 3*1024, n.MemoryUsedMB)
	w.net.reach[fw.addr] = sparkrpc.ProbeRefused
	fw.close()
	fw.wantState(fsm.WorkerDead)
	e := fw.entry()
	assert.Zero(t, e.CoresUsed)
	assert.Zero(t, e.MemoryUsedMB)
	assert.Equal(t, 4, e.Cores)
	n = w.machine.View().Totals()
	assert.Equal(t, 4, n.Cores)
	assert.Equal(t, 3, n.CoresUsed)
	assert.Equal(t, 8192, n.MemoryMB)
	assert.Equal(t, 3*1024, n.MemoryUsedMB)
}

// The worker sends a heartbeat every 15 s, whatever the master's spark.worker.timeout is.
func TestB037_OnlyMastersTimeoutApplies(t *testing.T) {
	for timeout, want := range map[time.Duration]fsm.WorkerState{10 * time.Second: fsm.WorkerDead,
		40 * time.Second: fsm.WorkerAlive} {
		w := newWorld(t, func(c *Config) { c.WorkerTimeout = timeout })
		fw := w.joined(1)
		w.advance(14 * time.Second)
		fw.wantState(want)
	}
}

// A worker compares the URL in launches and kills byte for byte with the address in RegisteredWorker or MasterChanged.
func TestB048_MasterURLIsIdenticalInAllMessages(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	w.failover()
	fw.online()
	a.online()
	fw.schedulerState(running(a.id, 0), running("app-unknown", 3))
	fw.register()
	b := w.joinedApp(2, maxCores(1))
	const want = "spark://master2:7077"
	url := func(name string, ref sparkmsg.EndpointRef) {
		t.Helper()
		assert.Equal(t, want, "spark://"+ref.Address.String(), name)
		assert.True(t, HasEndpoint(ref.Name), "%s names the unknown endpoint %s", name, ref.Name)
	}
	for _, m := range got[*sparkmsg.MasterChanged](w.net, fw.addr) {
		url("MasterChanged to the worker", m.Master)
	}
	for _, m := range got[*sparkmsg.RegisteredWorker](w.net, fw.addr) {
		url("RegisteredWorker", m.Master)
	}
	for _, m := range got[*sparkmsg.RegisteredApplication](w.net, b.addr) {
		url("RegisteredApplication", m.Master)
	}
	launches, kills := fw.launches(), fw.kills()
	require.Len(t, launches, 1, "launches")
	require.Len(t, kills, 1, "kills")
	assert.Equal(t, want, launches[0].MasterURL)
	assert.Equal(t, want, kills[0].MasterURL)
}

// Resource addresses are replicated. After a takeover none is assigned twice or lost, however often the worker reports.
func TestB063_ResourcesSurviveTakeover(t *testing.T) {
	w := newWorld(t)
	fw := w.worker(1)
	m := fw.registration()
	m.Resources = []sparkmsg.ResourceInformation{{Name: "gpu", Addresses: []string{"0", "1", "2"}}}
	fw.send(m)
	gpu := func(d *sparkmsg.ApplicationDescription) {
		d.DefaultProfile.ExecutorResources = append(d.DefaultProfile.ExecutorResources,
			sparkmsg.ExecutorResourceRequest{ResourceName: "gpu", Amount: 1})
	}
	a := w.joinedApp(1, maxCores(2), gpu)
	fw.runAll()
	w.failover()
	fw.online()
	a.online()
	a.acknowledge()
	for range 3 {
		fw.schedulerState(running(a.id, 0), running(a.id, 1))
	}
	w.joinedApp(2, gpu)
	launches := fw.launches()
	require.Len(t, launches, 1, "launches: one address is free")
	g := launches[0].Resources
	require.Len(t, g, 1)
	assert.Equal(t, []string{"2"}, g[0].Addresses)
	fw.report(a.id, 1, sparkmsg.ExecutorExited, new(int32(0)))
	launches = fw.launches()
	require.Len(t, launches, 2, "the address that was freed is not given again")
	assert.Equal(t, "1", launches[1].Resources[0].Addresses[0])
}

// The address in the endpoint reference counts, not the one that the connection comes from.
func TestB212_PeersAreReachedAtReferenceAddress(t *testing.T) {
	w := newWorld(t)
	fw, a := w.worker(1), w.app(1)
	proxy := sparkmsg.Address{Host: "proxy", Port: 50123}
	w.core.OneWay(fw.conn, &proxy, endpointMaster, fw.versions, fw.registration())
	driver := a.addr
	w.core.OneWay(a.conn, nil, endpointMaster, a.versions, &sparkmsg.RegisterApplication{AppDescription: a.desc,
		Driver: sparkmsg.EndpointRef{Name: "AppClient", Address: &driver}})
	w.settle()
	require.Empty(t, w.net.outbox[proxy], "messages to where the connection came from")
	require.Len(t, got[*sparkmsg.RegisteredWorker](w.net, fw.addr), 1, "RegisteredWorker")
	require.Len(t, a.ids(), 1, "RegisteredApplication")
	e := fw.entry()
	require.NotNil(t, e)
	assert.Equal(t, toFSMAddress(fw.addr), e.Address)
}

// Peers that have responded get work at once, and silent ones are removed by their own timeouts.
func TestG20_SilentPeersDoNotBlockTakeover(t *testing.T) {
	w := newWorld(t)
	fw, silent := w.joined(1), w.joined(2)
	a := w.joinedApp(1, maxCores(2))
	unresponsive := w.joinedApp(2, maxCores(2))
	fw.runAll()
	silent.runAll()
	w.heartbeating = nil
	w.failover()
	w.net.reach[silent.addr], w.net.reach[unresponsive.addr] = sparkrpc.ProbeUnreachable, sparkrpc.ProbeUnreachable
	fw.online()
	w.heartbeating = []*fakeWorker{fw}
	var list []sparkmsg.ExecutorDescription
	w.view().ExecutorsOfWorker(fw.id, func(e *fsm.Executor) bool {
		list = append(list, running(e.AppID, int32(e.ID)))
		return true
	})
	fw.schedulerState(list...)
	a.online()
	a.acknowledge()
	before := len(fw.launches())
	w.joinedApp(3, maxCores(1))
	require.Len(t, fw.launches(), before+1, "launches while others are awaited")
	require.Len(t, w.core.Status().Awaited, 2, "awaited")
	w.advance(62 * time.Second)
	silent.wantState(fsm.WorkerDead)
	unresponsive.wantState(fsm.AppRunning)
	w.advance(testConfig().AppTimeout)
	unresponsive.wantState(fsm.AppUnknown)
	a.wantState(fsm.AppRunning)
	fw.wantState(fsm.WorkerAlive)
}

// A new leader shows the same finished applications, failure counts, and DEAD and decommissioned workers.
func TestG28_HistorySurvivesTakeover(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a, done := w.joinedApp(1, maxCores(1)), w.joinedApp(3, maxCores(1))
	done.send(&sparkmsg.UnregisterApplication{AppID: done.id})
	fw.report(a.id, 0, sparkmsg.ExecutorFailed, new(int32(1)))
	leaving, dying := w.joined(2), w.worker(3)
	leaving.send(&sparkmsg.WorkerDecommissioning{ID: leaving.id, WorkerRef: leaving.ref()})
	dying.register()
	w.net.reach[dying.addr] = sparkrpc.ProbeRefused
	dying.close()
	failures := a.entry().RetryCount
	require.Equal(t, 1, failures, "failures counted before the takeover")
	w.failover()
	w.failover()
	done.wantState(fsm.AppFinished)
	e := done.entry()
	assert.NotZero(t, e.EndMillis)
	assert.Equal(t, "app 3", e.Name)
	assert.Equal(t, failures, a.entry().RetryCount, "failures counted")
	dying.wantState(fsm.WorkerDead)
	leaving.wantState(fsm.WorkerDecommissioned)
}

// This leader or the next repeats the kill when the worker still lists the executor.
func TestG36_LostExecutorKillIsRepeated(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	a.target(1)
	require.True(t, w.askBool(&a.addr, &sparkmsg.KillExecutors{AppID: a.id, ExecutorIDs: []string{"0"}}),
		"KillExecutors was answered with false")
	require.Len(t, fw.kills(), 1, "kills")
	fw.close() // before it has read the kill
	fw.online()
	fw.schedulerState(running(a.id, 0), running(a.id, 1))
	kills := fw.kills()
	require.Len(t, kills, 2, "kills after the connection was lost")
	assert.Zero(t, kills[1].ExecID)
	w.failover()
	fw.online()
	fw.schedulerState(running(a.id, 0), running(a.id, 1))
	require.Len(t, fw.kills(), 1, "kills of the next leader")
	assert.Equal(t, []int{1}, a.executors())
}

// A command is applied completely or not at all.
func TestG61_RejectedRequestChangesNothing(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(2))
	fw.runAll()
	a.target(2) // This confirms the application.
	digest := w.machine.View().Digest()
	sent := len(w.net.order)
	profile := a.desc.DefaultProfile
	_, err := w.ask(&a.addr,
		&sparkmsg.RequestExecutors{AppID: a.id, ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{
			{Profile: profile, Total: 9},
			{Profile: sparkmsg.ResourceProfile{ID: 7, ExecutorResources: profile.ExecutorResources}, Total: -1}}})()
	assert.Error(t, err, "a target of -1 was accepted")
	assert.Equal(t, digest, w.machine.View().Digest(), "the refused request changed the state")
	assert.Len(t, w.net.order, sent)
	assert.True(t, a.target(1), "the next request was answered with false")
}

// The driver is accepted at once and placed as soon as a worker is available.
func TestB170_SubmissionsAreServedDuringTakeover(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	w.failover()
	require.Len(t, w.core.Status().Awaited, 1, "awaited")
	id := w.submitted()
	w.wantDriver(id, fsm.DriverStateSubmitted) // The worker has not reported yet.
	r := w.status(id, nil)
	assert.True(t, r.Found, "the driver was not found")
	spare := w.joined(2)
	w.wantDriver(id, fsm.DriverStateRunning)
	require.Len(t, spare.driverLaunches(), 1, "launches")
	kill := w.killDriver(id)
	assert.True(t, kill.Success, "the kill was refused: %s", kill.Message)
	require.Len(t, w.core.Status().Awaited, 1, "awaited still")
}

// The next leader keeps repeating the kill, even if the one after the worker's report is lost too.
func TestG36_NextLeaderRepeatsKills(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	w.killDriver(id)
	w.failover()
	fw.online()
	fw.schedulerDrivers(id)
	before := len(fw.driverKills())
	require.NotZero(t, before, "no kill was sent for a listed driver with a pending kill")
	w.advance(3 * killInterval)
	assert.GreaterOrEqual(t, len(fw.driverKills())-before, 2, "more kills in 3 repetitions")
	fw.driverExits(id, sparkmsg.DriverKilled)
	w.wantDriver(id, fsm.DriverStateKilled)
}
