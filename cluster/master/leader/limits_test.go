package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// A repeated target costs no commit, unless an earlier request is about to change it.
func TestRepeatedTargetsAreNotProposed(t *testing.T) {
	w := newWorld(t)
	w.joined(1)
	a := w.joinedApp(1, initialLimit(0))
	for range 5 {
		require.True(t, a.target(2), "response is false")
	}
	require.Len(t, committed[fsm.SetTargets](w), 1, "SetTargets")
	w.held = true
	for _, n := range []int32{3, 2} { // The second equals the state while the first is in flight.
		w.core.Ask(a.conn, &a.addr, &sparkmsg.RequestExecutors{AppID: a.id,
			ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{{Profile: a.desc.DefaultProfile, Total: n}}},
			func(sparkmsg.Message, error) {})
	}
	w.held = false
	w.settle()
	p, _ := a.entry().Profile(0)
	assert.Equal(t, 2, p.Target)
	*w.lease = false
	_, err := w.ask(&a.addr, &sparkmsg.RequestExecutors{AppID: a.id})()
	assert.Error(t, err, "it was answered from the state without a lease")
}

func TestExecutorUpdateFromNonWorkerIsIgnored(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	commands := len(w.proposed)
	exited := &sparkmsg.ExecutorStateChanged{AppID: a.id, ExecID: 0, State: sparkmsg.ExecutorExited}
	for _, from := range []*sparkmsg.Address{nil, {Host: "nowhere", Port: 9}, &a.addr} {
		assert.True(t, w.askBool(from, exited), "a report from %v was answered with false", from)
	}
	assert.Len(t, a.executors(), 1, "update from a non-worker was accepted")
	assert.Len(t, w.proposed, commands)
	fw.report(a.id, 0, sparkmsg.ExecutorExited, nil)
	assert.Equal(t, []int{1}, a.executors())
}

// Each unknown worker causes one line per minute, and the total is bounded too.
func TestPeersCannotFloodLog(t *testing.T) {
	w := newWorld(t)
	lines := func() int { return strings.Count(w.log.String(), "Got heartbeat from unregistered worker") }
	conn := w.conn(sparkmsg.Address{Host: "h", Port: 1})
	beat := func(id string) { w.core.OneWay(conn, nil, endpointMaster, wireE, &sparkmsg.Heartbeat{WorkerID: id}) }
	for range 100 {
		beat("one")
		beat("two")
	}
	require.Equal(t, 2, lines(), "lines")
	w.advance(time.Minute)
	beat("one")
	assert.Equal(t, 3, lines())
	assert.Contains(t, w.log.String(), "suppressed=99")
	const flood = 5000
	for i := range flood {
		beat(fmt.Sprintf("worker-%d", i))
	}
	assert.LessOrEqual(t, lines(), flood/4, "lines for %d unknown workers", flood)
	require.Len(t, pushed[*sparkmsg.ReconnectWorker](conn), 201+flood, "ReconnectWorker")
}

func TestNamesCannotForgeLogLines(t *testing.T) {
	w := newWorld(t)
	w.joinedApp(1, func(d *sparkmsg.ApplicationDescription) {
		d.Name = "a\n[INFO] forged\x1b[2J" + strings.Repeat("x", 5000)
	})
	w.core.OneWay(w.conn(sparkmsg.Address{Host: "h", Port: 1}), nil, endpointMaster, wireE,
		&sparkmsg.Heartbeat{WorkerID: "w\n[INFO] forged"})
	for _, line := range strings.Split(w.log.String(), "\n") {
		assert.NotRegexp(t, `^\[INFO\] forged`, line)
		assert.NotContains(t, line, "\x1b")
		assert.LessOrEqual(t, len(line), 3000)
	}
	assert.Contains(t, w.log.String(), `a\n[INFO] forged\x1b`, "the name is not shown")
}

func TestIDOfLiveWorkerCannotBeTaken(t *testing.T) {
	for name, change := range map[string]func(*sparkmsg.RegisterWorker){
		"host":    func(m *sparkmsg.RegisterWorker) { m.Host = "impostor" },
		"port":    func(m *sparkmsg.RegisterWorker) { m.Port++ },
		"address": func(m *sparkmsg.RegisterWorker) { m.Worker.Address = &sparkmsg.Address{Host: "impostor", Port: 9} },
	} {
		w := newWorld(t)
		fw := w.joined(1)
		fw.conn.answer = respondTrue
		m := fw.registration()
		change(m)
		refusals := 0 // At the worker's own address the registration counts as a repetition.
		if name == "address" {
			refusals = 1
		}
		impostor := w.claimant(*m.Worker.Address)
		w.core.OneWay(impostor, m.Worker.Address, endpointMaster, wireE, m)
		w.settle()
		require.Len(t, pushed[*sparkmsg.RegisterWorkerFailed](impostor), refusals, "refusals of another "+name)
		require.Len(t, committed[fsm.RegisterWorker](w), 1, "RegisterWorker commands")
		// A new leader has no connection with the worker yet, so it probes the address.
		w.failover()
		fw.online()
		impostor = w.claimant(*m.Worker.Address)
		w.core.OneWay(impostor, m.Worker.Address, endpointMaster, wireE, m)
		w.settle()
		require.Len(t, pushed[*sparkmsg.RegisterWorkerFailed](impostor), refusals,
			"refusals of another "+name+" after a takeover")
		e := fw.entry()
		assert.Equal(t, toFSMAddress(fw.addr), e.Address)
		assert.Equal(t, fw.host, e.Host)
	}
}

func TestIDOfUnreachableWorkerCanMove(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	old := fw.addr
	w.failover()
	w.net.reach[old] = sparkrpc.ProbeRefused
	fw.addr = sparkmsg.Address{Host: "elsewhere", Port: 9}
	fw.online()
	fw.register()
	require.Empty(t, pushed[*sparkmsg.RegisterWorkerFailed](fw.conn), "refusals")
	e := fw.entry()
	assert.Equal(t, toFSMAddress(fw.addr), e.Address)
}

// This requires that the new leader has reached them before.
func TestPeersThatDiedWithLeaderAreRemovedQuickly(t *testing.T) {
	for _, reached := range []bool{true, false} {
		w := newWorld(t)
		fw, alive := w.joined(1), w.joined(2)
		a := w.joinedApp(1, maxCores(2))
		w.heartbeating = w.heartbeating[1:]
		// The peers register with the next leader while it is a standby.
		next := testConfig()
		next.NodeID = "m2"
		old, lease := w.core, w.lease
		w.newCore(next)
		if reached {
			fw.online()
			a.online()
			fw.register()
			a.send(&sparkmsg.RegisterApplication{AppDescription: a.desc,
				Driver: sparkmsg.EndpointRef{Name: "AppClient", Address: &a.addr}})
		}
		w.settle()
		*lease = false
		old.Deposed(w.term)
		w.term++
		w.net.reach[fw.addr], w.net.reach[a.addr] = sparkrpc.ProbeRefused, sparkrpc.ProbeRefused
		w.net.attached = map[sparkmsg.Address]bool{}
		w.elect()
		alive.online()
		alive.schedulerState()
		w.advance(responseTimeout - 1)
		fw.wantState(fsm.WorkerAlive)
		a.wantState(fsm.AppRunning)
		w.advance(2 * maxProbeDelay)
		fw.wantState(fsm.WorkerDead)
		if reached {
			a.wantState(fsm.AppUnknown)
		} else { // No executor has exited on a live worker, so nothing confirms the refusal.
			a.wantState(fsm.AppWaiting)
		}
		alive.wantState(fsm.WorkerAlive)
	}
}

// A peer that receives MasterChanged and dies before it responds counts as reached.
func TestConnectedPeerIsCheckedForReachability(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	w.heartbeating = nil
	w.failover()
	fw.online()
	a.online()
	w.net.attached[fw.addr] = true
	w.advance(2 * minAnnounceInterval)
	w.net.attached = map[sparkmsg.Address]bool{}
	w.net.reach[fw.addr], w.net.reach[a.addr] = sparkrpc.ProbeRefused, sparkrpc.ProbeRefused
	w.advance(responseTimeout)
	fw.wantState(fsm.WorkerDead)
	a.wantState(fsm.AppUnknown)
}

func TestStandbyProbesAreBounded(t *testing.T) {
	w := newStandby(t)
	for n := range 3 * maxStandbyProbes {
		fw := w.worker(n)
		delete(w.net.reach, fw.addr) // The probe stays in flight.
		fw.register()
	}
	require.Len(t, w.net.open, maxStandbyProbes, "probes in flight")
	assert.LessOrEqual(t, len(w.core.reach.reached), maxStandbyProbes, "addresses remembered")
}

func TestStandbyPrunesAddressesOfGonePeers(t *testing.T) {
	w := newWorld(t)
	here := w.joined(1)
	w.core.Deposed(w.term)
	for n := range maxReachEntries {
		w.core.reach.reached[sparkmsg.Address{Host: "gone", Port: int32(n)}] = true
	}
	late := w.worker(2)
	late.register()
	assert.True(t, w.core.reach.reached[late.addr], "the new peer was pruned")
	assert.True(t, w.core.reach.reached[here.addr], "the registered peer was pruned")
	assert.LessOrEqual(t, len(w.core.reach.reached), 2)
}
