package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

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
		if !a.target(2) {
			t.Fatal("response is false")
		}
	}
	wantLen(t, "SetTargets", committed[fsm.SetTargets](w), 1)
	w.held = true
	for _, n := range []int32{3, 2} { // The second equals the state while the first is in flight.
		w.core.Ask(a.conn, &a.addr, &sparkmsg.RequestExecutors{AppID: a.id,
			ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{{Profile: a.desc.DefaultProfile, Total: n}}},
			func(sparkmsg.Message, error) {})
	}
	w.held = false
	w.settle()
	if p, _ := a.entry().Profile(0); p.Target != 2 {
		t.Errorf("the target is %d, want the last one, 2", p.Target)
	}
	*w.lease = false
	if _, err := w.ask(&a.addr, &sparkmsg.RequestExecutors{AppID: a.id})(); err == nil {
		t.Error("it was answered from the state without a lease")
	}
}

func TestExecutorUpdateFromNonWorkerIsIgnored(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	fw.runAll()
	commands := len(w.proposed)
	exited := &sparkmsg.ExecutorStateChanged{AppID: a.id, ExecID: 0, State: sparkmsg.ExecutorExited}
	for _, from := range []*sparkmsg.Address{nil, {Host: "nowhere", Port: 9}, &a.addr} {
		if !w.askBool(from, exited) {
			t.Errorf("a report from %v was answered with false", from)
		}
	}
	if len(a.executors()) != 1 || len(w.proposed) != commands {
		t.Error("update from a non-worker was accepted")
	}
	fw.report(a.id, 0, sparkmsg.ExecutorExited, nil)
	if ids := a.executors(); len(ids) != 1 || ids[0] != 1 {
		t.Errorf("executors are %v, want the replacement 1", ids)
	}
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
	if n := lines(); n != 2 {
		t.Fatalf("%d lines, want 2", n)
	}
	w.advance(time.Minute)
	beat("one")
	if n := lines(); n != 3 || !strings.Contains(w.log.String(), "suppressed=99") {
		t.Errorf("%d lines, want 3 with a count of suppressed lines", n)
	}
	const flood = 5000
	for i := range flood {
		beat(fmt.Sprintf("worker-%d", i))
	}
	if n := lines(); n > flood/4 {
		t.Errorf("%d lines for %d unknown workers", n, flood)
	}
	wantLen(t, "ReconnectWorker", pushed[*sparkmsg.ReconnectWorker](conn), 201+flood)
}

func TestNamesCannotForgeLogLines(t *testing.T) {
	w := newWorld(t)
	w.joinedApp(1, func(d *sparkmsg.ApplicationDescription) {
		d.Name = "a\n[INFO] forged\x1b[2J" + strings.Repeat("x", 5000)
	})
	w.core.OneWay(w.conn(sparkmsg.Address{Host: "h", Port: 1}), nil, endpointMaster, wireE,
		&sparkmsg.Heartbeat{WorkerID: "w\n[INFO] forged"})
	for _, line := range strings.Split(w.log.String(), "\n") {
		if strings.HasPrefix(line, "[INFO] forged") || strings.Contains(line, "\x1b") || len(line) > 3000 {
			t.Errorf("a line is %q", line)
		}
	}
	if !strings.Contains(w.log.String(), `a\n[INFO] forged\x1b`) {
		t.Error("the name is not shown")
	}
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
		wantLen(t, "refusals of another "+name, pushed[*sparkmsg.RegisterWorkerFailed](impostor), refusals)
		wantLen(t, "RegisterWorker commands", committed[fsm.RegisterWorker](w), 1)
		// A new leader has no connection with the worker yet, so it probes the address.
		w.failover()
		fw.online()
		impostor = w.claimant(*m.Worker.Address)
		w.core.OneWay(impostor, m.Worker.Address, endpointMaster, wireE, m)
		w.settle()
		wantLen(t, "refusals of another "+name+" after a takeover", pushed[*sparkmsg.RegisterWorkerFailed](impostor),
			refusals)
		if e := fw.entry(); e.Address != toFSMAddress(fw.addr) || e.Host != fw.host {
			t.Errorf("the worker is at %+v now", e.Address)
		}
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
	wantLen(t, "refusals", pushed[*sparkmsg.RegisterWorkerFailed](fw.conn), 0)
	if e := fw.entry(); e.Address != toFSMAddress(fw.addr) {
		t.Errorf("the worker is at %+v", e.Address)
	}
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
	wantLen(t, "probes in flight", w.net.open, maxStandbyProbes)
	if n := len(w.core.reach.reached); n > maxStandbyProbes {
		t.Errorf("%d addresses are remembered", n)
	}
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
	if !w.core.reach.reached[late.addr] || !w.core.reach.reached[here.addr] || len(w.core.reach.reached) > 2 {
		t.Errorf("%d addresses are kept; new peer: %t, registered peer: %t",
			len(w.core.reach.reached), w.core.reach.reached[late.addr], w.core.reach.reached[here.addr])
	}
}
