package leader

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// world is a replicated state and the masters that lead it in turn, under a fake clock. Nothing runs by itself: settle
// applies commands and runs callbacks.
type world struct {
	t       *testing.T
	clock   *fakeClock
	machine *fsm.Machine
	index   uint64
	term    uint64

	core  *Core
	net   *fakeNet
	lease *bool

	standbys *fakeStandbys // none unless a test adds them

	queue        []fsm.Command // proposed and not committed yet
	held         bool          // settle commits nothing while set
	proposed     []fsm.Command // everything ever proposed
	encoded      bool          // commands are encoded and decoded before they are applied
	releases     *fakeReleases
	pages        fakePages
	log          *bytes.Buffer
	observer     *struct{ Observer } // a test may replace the inner one at any time
	heartbeating []*fakeWorker       // workers that heartbeat while the clock advances
	conns        uint64

	fastPathHits int // heartbeats that took the fast path
}

type fakeClock struct{ now time.Time }

func (c *fakeClock) Now() time.Time { return c.now }

// workerSilence is how long a worker may be silent under testConfig.
const workerSilence = 75 * time.Second

// testConfig returns Spark's defaults.
func testConfig() Config {
	return Config{
		NodeID: "m1", Self: sparkmsg.Address{Host: "master1", Port: 7077}, WebUIURL: "http://master1:8080",
		WorkerTimeout: 60 * time.Second, AppTimeout: 30 * time.Minute, DeadWorkerPersistence: 15,
		SpreadOutApps: true, Settings: fsm.DefaultSettings(), Location: time.UTC,
	}
}

// newWorld returns a world whose master leads an empty cluster.
func newWorld(t *testing.T, change ...func(*Config)) *world {
	t.Helper()
	w := newStandby(t, change...)
	w.elect()
	return w
}

// newStandby returns a world whose master is a standby.
func newStandby(t *testing.T, change ...func(*Config)) *world {
	t.Helper()
	w := &world{t: t, clock: &fakeClock{now: time.Date(2026, 3, 1, 12, 30, 45, 0, time.UTC)}, machine: fsm.NewMachine(),
		term: 1, releases: &fakeReleases{known: map[string]string{}}, log: &bytes.Buffer{}}
	cfg := testConfig()
	for _, c := range change {
		c(&cfg)
	}
	w.newCore(cfg)
	t.Cleanup(func() {
		assert.NoError(t, fsm.Check(w.machine.View()), "invariants")
		if t.Failed() {
			t.Logf("log of the masters:\n%s", w.log)
		}
	})
	return w
}

// newCore replaces the master under test. The previous one keeps its own network.
func (w *world) newCore(cfg Config) {
	lease := true
	w.lease = &lease
	w.net = newFakeNet(&lease)
	w.observer = &struct{ Observer }{nopObserver{}}
	w.standbys = &fakeStandbys{w: w}
	w.core = NewCore(cfg, Deps{Clock: w.clock, Proposer: w, Network: w.net, Releases: w.releases, View: w.machine.View,
		WorkerPages: &w.pages, Observer: w.observer, Standbys: w.standbys,
		Lease: func() bool {
			return lease
		}, Log: hclog.New(&hclog.LoggerOptions{Output: w.log, Level: hclog.Debug, DisableTime: true})})
}

func (w *world) elect() {
	w.core.Elected(w.term, Election{Reason: "test"})
	w.settle()
}

// failover deposes the leader and elects a new master that has had no contact with any peer. It returns the old leader
// and its network.
func (w *world) failover(change ...func(*Config)) (*Core, *fakeNet) {
	w.t.Helper()
	old, oldNet := w.core, w.net
	*w.lease = false
	w.queue = nil // Uncommitted commands are lost with their leader.
	old.Deposed(w.term)
	w.term++
	cfg := testConfig()
	cfg.NodeID = fmt.Sprintf("m%d", w.term)
	cfg.Self.Host, cfg.WebUIURL = fmt.Sprintf("master%d", w.term), fmt.Sprintf("http://master%d:8080", w.term)
	for _, c := range change {
		c(&cfg)
	}
	w.newCore(cfg)
	w.elect()
	return old, oldNet
}

// Propose implements Proposer.
func (w *world) Propose(cmd fsm.Command) {
	w.proposed = append(w.proposed, cmd)
	w.queue = append(w.queue, cmd)
}

// settle commits proposals and delivers scripted responses until none are left.
func (w *world) settle() {
	for range 1000 {
		w.core.plan()
		batch := w.queue
		if w.held {
			batch = nil
		} else {
			w.queue = nil
		}
		if len(batch) > 0 {
			w.applied(w.commit(batch...))
			continue
		}
		if !w.net.answerOne() && !w.releases.answerOne() && !w.pages.answerOne() {
			return
		}
	}
	w.t.Fatal("master does not become idle")
}

// applied reports committed commands to the Core, and runs the pass that they request as the next Tick would.
func (w *world) applied(batch []fsm.Applied) {
	w.core.Applied(batch)
	w.core.plan()
}

// commit applies commands to the state machine, as Raft would.
func (w *world) commit(cmds ...fsm.Command) []fsm.Applied {
	w.t.Helper()
	out := make([]fsm.Applied, 0, len(cmds))
	for _, cmd := range cmds {
		w.index++
		if w.encoded {
			entry, err := fsm.EncodeCommand(cmd)
			if err == nil {
				cmd, err = fsm.DecodeCommand(entry)
			}
			require.NoError(w.t, err)
		}
		out = append(out, fsm.Applied{
			Index: w.index, Term: w.term, Cmd: cmd, Result: w.machine.Apply(w.index, w.term, cmd),
		})
	}
	if err := fsm.Check(w.machine.View()); err != nil {
		w.t.Fatalf("invariants after %T: %v", cmds[len(cmds)-1], err)
	}
	return out
}

// operator commits a command that the Core did not propose.
func (w *world) operator(cmd fsm.Command) fsm.Result {
	w.t.Helper()
	out := w.commit(cmd)
	w.applied(out)
	w.settle()
	return out[0].Result
}

func (w *world) meta() fsm.Meta {
	return fsm.Meta{
		NowMillis: w.clock.now.UnixMilli(), Stamp: w.clock.now.Format("20060102150405"),
		RequestID: fmt.Sprintf("operator/%d", w.index),
	}
}

// fail makes all uncommitted proposals fail.
func (w *world) fail(err error) {
	batch := w.queue
	w.queue = nil
	for _, cmd := range batch {
		w.core.ProposeFailed(cmd, err)
	}
	w.settle()
}

// advance moves the clock forward, stopping at each of the master's deadlines.
func (w *world) advance(d time.Duration) {
	w.t.Helper()
	end := w.clock.now.Add(d)
	for {
		at, ok := w.core.NextDeadline()
		if !ok || at.After(end) {
			break
		}
		if at.After(w.clock.now) {
			w.clock.now = at
		}
		w.beat()
		w.core.Tick()
		w.settle()
	}
	w.clock.now = end
	w.beat()
	w.core.Tick()
	w.settle()
}

func (w *world) beat() {
	for _, fw := range w.heartbeating {
		if w.clock.now.Sub(fw.beatAt) >= 15*time.Second {
			fw.heartbeat()
		}
	}
}

func (w *world) view() stateView { return stateView{w.machine.View()} }

// committed returns all proposed commands of a type.
func committed[C fsm.Command](w *world) (out []C) {
	for _, cmd := range w.proposed {
		if c, ok := cmd.(C); ok {
			out = append(out, c)
		}
	}
	return out
}

// wantReasonCodes checks the codes of all proposed worker removals, followed by those of finished applications.
func wantReasonCodes(w *world, want ...fsm.ReasonCode) {
	w.t.Helper()
	var codes []fsm.ReasonCode
	for _, cmd := range committed[fsm.RemoveWorker](w) {
		codes = append(codes, cmd.Code)
	}
	for _, cmd := range committed[fsm.FinishApplication](w) {
		codes = append(codes, cmd.Code)
	}
	assert.Equal(w.t, want, codes, "reason codes")
}

// ask sends a request. The returned function yields the response, and fails the test unless there is exactly one.
func (w *world) ask(from *sparkmsg.Address, msg sparkmsg.Message) func() (sparkmsg.Message, error) {
	w.t.Helper()
	var answers []sparkmsg.Message
	var errs []error
	w.core.Ask(w.connFrom(from), from, msg, func(m sparkmsg.Message, err error) {
		answers, errs = append(answers, m), append(errs, err)
	})
	w.settle()
	return func() (sparkmsg.Message, error) {
		w.t.Helper()
		require.Len(w.t, answers, 1, "answers to %s", msg.MessageName())
		return answers[0], errs[0]
	}
}

// askBool sends a request whose response is a Boolean.
func (w *world) askBool(from *sparkmsg.Address, msg sparkmsg.Message) bool {
	w.t.Helper()
	answer, err := w.ask(from, msg)()
	require.NoError(w.t, err, "%s failed", msg.MessageName())
	yes, ok := answer.(*sparkmsg.Boolean)
	require.True(w.t, ok, "%s was answered with %T", msg.MessageName(), answer)
	return yes.Value
}

// outboxEntry is a message in a peer's outbox.
type outboxEntry struct {
	seq      uint64
	endpoint string
	version  sparkmsg.WireVersion
	msg      sparkmsg.Message
}

// pendingRequest is a request, probe or receipt that awaits its response.
type pendingRequest struct {
	to      sparkmsg.Address
	msg     sparkmsg.Message // nil for probes and receipts
	probe   func(sparkrpc.ProbeResult)
	receipt func(bool, error)
	answer  func(sparkmsg.Message, error)
}

// fakeNet is the master's network. Messages arrive at once while the lease is valid. Requests are answered as scripted
// for the address, and wait if nothing is scripted.
type fakeNet struct {
	lease   *bool
	seq     map[sparkmsg.Address]uint64
	outbox  map[sparkmsg.Address][]outboxEntry
	order   []sparkmsg.Message          // of all peers
	dropped int                         // messages dropped for lack of a lease
	gap     map[sparkmsg.Address]uint64 // the last of them for each peer
	drops   int                         // calls of DropOutboxes
	open    []pendingRequest
	// reach scripts the results of probes.
	reach map[sparkmsg.Address]sparkrpc.ProbeResult
	// receipts scripts whether receipts succeed.
	receipts map[sparkmsg.Address]bool
	// asks scripts the responses to requests.
	asks     map[sparkmsg.Address]func(sparkmsg.Message) (sparkmsg.Message, error)
	attached map[sparkmsg.Address]bool
	// conns holds the connection that is used while attached is true.
	conns     map[sparkmsg.Address]*fakeConn
	claimants map[sparkmsg.Address][]Conn
	probed    map[sparkmsg.Address]int
	asked     map[sparkmsg.Address]int
	// handshakes scripts the results of Handshaking.
	handshakes map[sparkmsg.Address]time.Duration
}

func newFakeNet(lease *bool) *fakeNet {
	return &fakeNet{lease: lease, seq: map[sparkmsg.Address]uint64{}, outbox: map[sparkmsg.Address][]outboxEntry{},
		gap: map[sparkmsg.Address]uint64{}, handshakes: map[sparkmsg.Address]time.Duration{},
		conns: map[sparkmsg.Address]*fakeConn{}, claimants: map[sparkmsg.Address][]Conn{},
		reach: map[sparkmsg.Address]sparkrpc.ProbeResult{}, receipts: map[sparkmsg.Address]bool{},
		asks:     map[sparkmsg.Address]func(sparkmsg.Message) (sparkmsg.Message, error){},
		attached: map[sparkmsg.Address]bool{}, probed: map[sparkmsg.Address]int{}, asked: map[sparkmsg.Address]int{}}
}

// Send implements Network.
func (n *fakeNet) Send(
	to sparkmsg.Address, endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message,
) uint64 {
	n.seq[to]++
	if !*n.lease {
		n.dropped++
		n.gap[to] = n.seq[to]
		return n.seq[to]
	}
	n.outbox[to] = append(n.outbox[to], outboxEntry{seq: n.seq[to], endpoint: endpoint, version: version, msg: msg})
	n.order = append(n.order, msg)
	return n.seq[to]
}

// Ask implements Network.
func (n *fakeNet) Ask(
	to sparkmsg.Address, _ string, _ sparkmsg.WireVersion, msg sparkmsg.Message, _ time.Duration,
	done func(sparkmsg.Message, error),
) {
	n.asked[to]++
	n.open = append(n.open, pendingRequest{to: to, msg: msg, answer: done})
}

// Receipt implements Network.
func (n *fakeNet) Receipt(
	to sparkmsg.Address, _ string, _ sparkmsg.WireVersion, _ time.Duration, done func(bool, error),
) {
	n.open = append(n.open, pendingRequest{to: to, receipt: done})
}

// Probe implements Network.
func (n *fakeNet) Probe(to sparkmsg.Address, _ string, _ time.Duration, done func(sparkrpc.ProbeResult)) {
	n.probed[to]++
	n.open = append(n.open, pendingRequest{to: to, probe: done})
}

// Connection implements Network.
func (n *fakeNet) Connection(addr sparkmsg.Address) Conn {
	if !n.attached[addr] {
		return nil
	}
	if n.conns[addr] == nil {
		n.conns[addr] = &fakeConn{net: n, peer: addr, dialed: true}
	}
	return n.conns[addr]
}

// Handshaking implements Network.
func (n *fakeNet) Handshaking(addr sparkmsg.Address) time.Duration { return n.handshakes[addr] }

// Claimants implements Network.
func (n *fakeNet) Claimants(addr sparkmsg.Address) []Conn { return n.claimants[addr] }

// DropOutboxes implements Network.
func (n *fakeNet) DropOutboxes() { n.drops++ }

// answerOne delivers the first scripted response, and reports whether there was one.
func (n *fakeNet) answerOne() bool {
	for i, q := range n.open {
		var run func()
		switch {
		case q.probe != nil:
			if r, ok := n.reach[q.to]; ok {
				run = func() { q.probe(r) }
			}
		case q.receipt != nil:
			if given, ok := n.receipts[q.to]; ok && given {
				run = func() { q.receipt(true, nil) }
			} else if ok {
				run = func() { q.receipt(false, errors.New("no receipt")) }
			}
		default:
			if answer := n.asks[q.to]; answer != nil {
				run = func() { q.answer(answer(q.msg)) }
			}
		}
		if run != nil {
			n.open = slices.Delete(n.open, i, i+1)
			run()
			return true
		}
	}
	return false
}

// got returns the messages of a type in a peer's outbox.
func got[M sparkmsg.Message](n *fakeNet, to sparkmsg.Address) (out []M) {
	for _, s := range n.outbox[to] {
		if m, ok := s.msg.(M); ok {
			out = append(out, m)
		}
	}
	return out
}

// fakeConn is a connection with a peer.
type fakeConn struct {
	unattached, dialed, closed bool
	host                       string // the source, if it is not the peer's host

	id       uint64
	net      *fakeNet
	peer     sparkmsg.Address
	first    uint64
	trusted  bool
	versions sparkmsg.WireVersionSet
	pushes   []sparkmsg.Message
	// answer responds to requests on this connection. If it is nil, they are collected in open.
	answer func(sparkmsg.Message) (sparkmsg.Message, error)
	open   []func(sparkmsg.Message, error)
	take   func(time.Time) bool // the fast path for the last heartbeat
}

// OnRepeat implements repeater.
func (c *fakeConn) OnRepeat(_ sparkmsg.Message, take func(time.Time) bool) { c.take = take }

// conn returns a connection that is attached to peer, as after a dial.
func (w *world) conn(peer sparkmsg.Address) *fakeConn {
	w.conns++
	w.net.conns[peer] = &fakeConn{id: w.conns, net: w.net, peer: peer, first: w.net.seq[peer] + 1, dialed: true}
	return w.net.conns[peer]
}

// connFrom returns a connection that is attached to from, which may be nil.
func (w *world) connFrom(from *sparkmsg.Address) *fakeConn {
	if from == nil {
		return clientConn()
	}
	return &fakeConn{net: w.net, peer: *from}
}

// clientConn returns the connection of a client that has not registered.
func clientConn() *fakeConn { return &fakeConn{unattached: true, host: "client"} }

// claimant returns a connection from the peer's host that only names the peer.
func (w *world) claimant(peer sparkmsg.Address) *fakeConn {
	w.conns++
	c := &fakeConn{id: w.conns, net: w.net, peer: peer, first: w.net.seq[peer] + 1, unattached: true}
	w.net.claimants[peer] = append(w.net.claimants[peer], c)
	return c
}

// PeerAddress implements Conn.
func (c *fakeConn) PeerAddress() (sparkmsg.Address, bool) { return c.peer, !c.unattached }

// Attach implements Conn.
func (c *fakeConn) Attach(addr sparkmsg.Address) {
	if !c.unattached {
		return
	}
	if old := c.net.conns[addr]; old != nil {
		old.unattached = true
	}
	c.peer, c.unattached, c.net.conns[addr], c.net.attached[addr] = addr, false, c, true
}

// Release implements Conn.
func (c *fakeConn) Release() { c.unattached, c.net.attached[c.peer] = true, false }

// Dialed implements Conn.
func (c *fakeConn) Dialed() bool { return c.dialed }

// IsClosed implements Conn.
func (c *fakeConn) IsClosed() bool { return c.closed }

// RemoteAddr implements Conn.
func (c *fakeConn) RemoteAddr() string { return fmt.Sprintf("%s:%d", c.RemoteHost(), 50000+c.id) }

// ID implements Conn.
func (c *fakeConn) ID() uint64 { return c.id }

// RemoteHost implements Conn.
func (c *fakeConn) RemoteHost() string { return cmp.Or(c.host, c.peer.Host) }

// WireVersions implements Conn.
func (c *fakeConn) WireVersions() sparkmsg.WireVersionSet { return c.versions }

// SetTrusted implements Conn.
func (c *fakeConn) SetTrusted() { c.trusted = true }

// Outbox implements Conn.
func (c *fakeConn) Outbox() (first, last uint64) {
	return max(c.first, c.net.gap[c.peer]+1), c.net.seq[c.peer] + 1
}

// Push implements Conn.
func (c *fakeConn) Push(_ string, _ sparkmsg.WireVersion, msg sparkmsg.Message) {
	c.pushes = append(c.pushes, msg)
}

// Ask implements Conn.
func (c *fakeConn) Ask(
	_ string, _ sparkmsg.WireVersion, msg sparkmsg.Message, _ time.Duration, done func(sparkmsg.Message, error),
) {
	if c.answer != nil {
		done(c.answer(msg))
		return
	}
	c.open = append(c.open, done)
}

func pushed[M sparkmsg.Message](c *fakeConn) (out []M) {
	for _, p := range c.pushes {
		if m, ok := p.(M); ok {
			out = append(out, m)
		}
	}
	return out
}

// fakeReleases serves the releases in known; other pages cannot be read. While held is set, responses are delayed.
type fakeReleases struct {
	known map[string]string
	held  bool
	open  []func()
	asked []string
}

// Worker implements Releases.
func (r *fakeReleases) Worker(ui WebUI, done func(string)) {
	url := ui.URL
	r.asked = append(r.asked, url)
	r.open = append(r.open, func() { done(r.known[url]) })
}

// Application implements Releases.
func (r *fakeReleases) Application(ui WebUI, done func(string, bool)) {
	r.Worker(ui, func(release string) {
		_, readable := r.known[ui.URL]
		done(release, readable)
	})
}

func (r *fakeReleases) answerOne() bool {
	if r.held || len(r.open) == 0 {
		return false
	}
	next := r.open[0]
	r.open = r.open[1:]
	next()
	return true
}

// asReceived returns a message as its recipient decodes it.
func asReceived[M sparkmsg.Message](t *testing.T, msg M, version sparkmsg.WireVersion) M {
	t.Helper()
	stream, err := sparkmsg.Encode(msg, version)
	require.NoError(t, err)
	decoded, err := sparkmsg.Decode(stream)
	require.NoError(t, err)
	return decoded.Msg.(M)
}
