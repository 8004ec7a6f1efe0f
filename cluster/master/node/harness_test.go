package node

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/race"
	"raftmaster/cluster/testing/raftleak"
	"raftmaster/fsm"
	"raftmaster/transport/portmux"
)

func TestMain(m *testing.M) {
	// These tests mostly wait for timeouts, so run more of them at once than there are cores. A flag overrides this.
	parallel := "32"
	if race.Enabled {
		// The detector makes even an idle cluster costly. If the tests fill two cores, any other process delays their
		// goroutines beyond the timeouts of leases and handshakes.
		parallel = "4"
	}
	if err := flag.Set("test.parallel", parallel); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m, raftleak.Ignore()...)
}

// testPort is above the ports on which the tests of cmd/raftmaster listen on all addresses.
const testPort = "27177"

var nextHost atomic.Uint32

// newHosts returns unused loopback addresses. The process ID keeps concurrent test runs apart.
func newHosts(count int) []string {
	pid := os.Getpid()
	out := make([]string, count)
	for i := range out {
		k := nextHost.Add(1)
		out[i] = net.JoinHostPort(fmt.Sprintf("127.%d.%d.%d", 10+pid%240, (pid/240*4+int(k)/250)%250, 1+k%250),
			testPort)
	}
	return out
}

// logSink collects log lines until the test ends.
type logSink struct {
	mu   sync.Mutex
	b    bytes.Buffer
	done bool
}

func (s *logSink) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done {
		return len(p), nil
	}
	return s.b.Write(p)
}

func (s *logSink) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// member is one master of a test cluster. It can be stopped and started again.
type member struct {
	t    testing.TB
	c    *cluster
	addr string
	dir  string
	edit func(*Config)
	link func(net.Conn) net.Conn // if set, wraps incoming connections
	// onBatch, if set, is called after the state machine has applied a batch.
	onBatch func()

	mux  *portmux.Mux
	node *Node
	logs *logSink

	mu       sync.Mutex
	applied  []fsm.Applied
	seen     map[string]bool // request IDs of the applied commands
	failed   map[string]error
	elected  []uint64
	deposed  []uint64
	restored int
	fatal    error
	events   []Event
}

type cluster struct {
	t       testing.TB
	net     *network
	members []*member
	list    []string
}

const (
	// testTimeout is the failover timeout. On a loaded machine a write or a goroutine can be delayed by several hundred
	// milliseconds, and an election takes six writes. With a shorter timeout, leaders change in the middle of a test.
	testTimeout = 3 * time.Second
	// testStall is the stall timeout, which would otherwise be six failover timeouts.
	testStall = 2 * testTimeout
)

// newCluster prepares masters without starting them.
func newCluster(t testing.TB, count int) *cluster {
	t.Helper()
	c := &cluster{t: t, list: newHosts(count), net: newNetwork()}
	slices.Sort(c.list)
	for _, addr := range c.list {
		c.members = append(c.members, &member{t: t, c: c, addr: addr, dir: t.TempDir(), failed: make(map[string]error)})
	}
	t.Cleanup(func() {
		for _, m := range c.members {
			m.kill()
		}
	})
	return c
}

// startAll starts every master and waits until they have formed a cluster.
func startAll(t testing.TB, count int, edit func(*Config)) *cluster {
	t.Helper()
	c := newCluster(t, count)
	for _, m := range c.members {
		m.edit = edit
		m.start()
	}
	c.awaitFormed()
	return c
}

// awaitFormed waits until every running master has the leader's log and reaches the others. A leader alone does not
// imply that, and a master that has not stored the configuration yet can neither campaign nor be recovered.
func (c *cluster) awaitFormed() {
	c.t.Helper()
	eventually.True(c.t, "the cluster to form", func() bool {
		leader := c.leader().node
		if !c.connected() {
			return false
		}
		last := leader.raft().LastIndex()
		return !slices.ContainsFunc(c.running(), func(m *member) bool { return m.node.raft().LastIndex() < last })
	})
}

func (m *member) config() Config {
	if m.logs == nil {
		m.logs = &logSink{}
		m.t.Cleanup(func() {
			m.logs.mu.Lock()
			defer m.logs.mu.Unlock()
			m.logs.done = true
			if m.t.Failed() {
				os.Stderr.WriteString("---- log of " + m.addr + " in " + m.t.Name() + "\n" + m.logs.b.String())
			}
		})
	}
	cfg := Config{
		Cluster: m.c.list, Self: m.addr, DataDir: m.dir, FailoverTimeout: testTimeout,
		WebURL: "http://" + m.addr + "/web", RESTURL: "http://" + m.addr + "/rest", Version: "test",
		Logger: hclog.New(&hclog.LoggerOptions{
			Name: m.addr, Output: m.logs, Level: hclog.Debug, TimeFormat: "05.000000",
		}),
		Faults: Faults{network: m.c.net.hook(m.addr), stallTimeout: testStall},
		OnEvent: func(e Event) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.events = append(m.events, e)
		},
		Fatal: func(err error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.fatal = err
		},
	}
	if m.edit != nil {
		m.edit(&cfg)
	}
	return cfg
}

func (m *member) hooks() Hooks {
	return Hooks{
		Applied: func(batch []fsm.Applied) {
			if m.onBatch != nil {
				m.onBatch()
			}
			m.mu.Lock()
			defer m.mu.Unlock()
			m.applied = append(m.applied, batch...)
			for _, a := range batch {
				if _, ok := a.Cmd.(fsm.RegisterWorker); ok && a.Result.Err != nil {
					m.t.Errorf("the state machine rejected a test command: %v", a.Result.Err)
				}
				m.seen[a.Cmd.Header().RequestID] = true
			}
		},
		ProposeFailed: func(cmd fsm.Command, err error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.failed[cmd.Header().RequestID] = err
		},
		Restored: func(fsm.View) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.restored++
		},
		Elected: func(term uint64) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.elected = append(m.elected, term)
		},
		Deposed: func(term uint64) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.deposed = append(m.deposed, term)
		},
	}
}

func (m *member) tryStart() error {
	m.t.Helper()
	var ln net.Listener
	eventually.NoError(m.t, "a free port", func() (err error) {
		ln, err = net.Listen("tcp", m.addr)
		return err
	})
	cfg := m.config()
	m.mu.Lock()
	m.applied, m.elected, m.deposed, m.fatal, m.restored = nil, nil, nil, nil, 0
	m.seen = make(map[string]bool)
	m.mu.Unlock()
	n, err := Start(cfg, m.hooks())
	if err != nil {
		return errors.Join(err, ln.Close())
	}
	serve := n.ServeConn
	if link := m.link; link != nil {
		serve = func(c net.Conn) { n.ServeConn(link(c)) }
	}
	m.mux = portmux.Serve(ln, portmux.Handlers{Internal: serve, Spark: func(c net.Conn) {
		c.Close()
	}}, cfg.Logger)
	m.node = n
	m.c.net.mu.Lock()
	m.c.net.ids[n.NodeID()] = m.addr
	m.c.net.mu.Unlock()
	return nil
}

func (m *member) start() {
	m.t.Helper()
	require.NoError(m.t, m.tryStart(), "start %s", m.addr)
}

// kill simulates a crash: the port closes, and then all connections.
func (m *member) kill() { <-m.killAsync() }

// killAsync is like kill, but returns a channel that is closed when the node has stopped.
func (m *member) killAsync() <-chan struct{} {
	gone := make(chan struct{})
	n, mux := m.node, m.mux
	if n == nil {
		close(gone)
		return gone
	}
	m.node = nil
	assert.NoError(m.t, mux.CloseListener())
	go func() {
		defer close(gone)
		n.Kill()
		assert.NoError(m.t, mux.Close())
	}()
	return gone
}

// stop shuts the master down in order.
func (m *member) stop() {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), eventually.Timeout)
	defer cancel()
	assert.NoError(m.t, m.node.Leave(ctx), "leave %s", m.addr)
	assert.NoError(m.t, m.mux.CloseListener())
	assert.NoError(m.t, m.node.Shutdown(ctx), "shut down %s", m.addr)
	assert.NoError(m.t, m.mux.Close())
	m.node = nil
}

func (m *member) fatalError() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.fatal
}

// alarmed reports whether the master raises an alarm with this code whose text contains all the fragments.
func (m *member) alarmed(code AlarmCode, fragments ...string) bool {
	return slices.ContainsFunc(m.node.Status().Alarms, func(a Alarm) bool {
		return a.Code == code && containsAll(a.Text, fragments...)
	})
}

// emitted reports whether the master has emitted an event of this kind whose detail contains all the fragments.
func (m *member) emitted(kind string, fragments ...string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.events, func(e Event) bool {
		return e.Kind == kind && containsAll(e.Address+" "+e.Detail, fragments...)
	})
}

// logged reports whether one line of the master's log contains all the fragments.
func (m *member) logged(fragments ...string) bool {
	for line := range strings.Lines(m.logs.String()) {
		if containsAll(line, fragments...) {
			return true
		}
	}
	return false
}

func containsAll(text string, fragments ...string) bool {
	return !slices.ContainsFunc(fragments, func(f string) bool { return !strings.Contains(text, f) })
}

// peer returns the master's view of the master at addr.
func (m *member) peer(addr string) Peer {
	peers := m.node.Status().Peers
	return peers[slices.IndexFunc(peers, func(p Peer) bool { return p.Address == addr })]
}

// connected reports whether every running master has a watch connection to every other master.
func (c *cluster) connected() bool {
	for _, m := range c.running() {
		if slices.ContainsFunc(m.node.peers.list(), func(p peer) bool { return p.conn == nil }) {
			return false
		}
	}
	return true
}

// asLeader calls change on the leader until it succeeds. A loaded machine can cause an election at any time.
func (c *cluster) asLeader(label string, change func(*Node) error) {
	c.t.Helper()
	eventually.NoError(c.t, label, func() error { return change(c.leader().node) })
}

// transferTo makes a master the leader.
func (c *cluster) transferTo(m *member) {
	c.t.Helper()
	c.asLeader("a leadership transfer to "+m.addr, func(n *Node) error {
		if n == m.node {
			return nil
		}
		if _, err := n.TransferLeadership(c.t.Context(), m.addr); err != nil {
			return err
		}
		return errors.New("not leading yet")
	})
}

// shortFailover is only for tests that hold whenever and however often the leader changes.
func shortFailover(cfg *Config) { cfg.FailoverTimeout = time.Second }

// shortStall is for tests that wait for several stall timeouts.
func shortStall(cfg *Config) { cfg.Faults.stallTimeout = minStall }

// withList returns a config edit that replaces the cluster list.
func withList(list ...string) func(*Config) {
	return func(cfg *Config) { cfg.Cluster = list }
}

func (c *cluster) running() []*member {
	var out []*member
	for _, m := range c.members {
		if m.node != nil {
			out = append(out, m)
		}
	}
	return out
}

// leader waits until exactly one running master has a valid lease, and returns it.
func (c *cluster) leader() *member {
	c.t.Helper()
	var found *member
	eventually.True(c.t, "one leader", func() bool {
		found = nil
		for _, m := range c.running() {
			if m.node.LeaseValid() {
				if found != nil {
					return false
				}
				found = m
			}
		}
		return found != nil
	})
	return found
}

func (c *cluster) followers() []*member {
	c.t.Helper()
	l := c.leader()
	var out []*member
	for _, m := range c.running() {
		if m != l {
			out = append(out, m)
		}
	}
	return out
}

var nextRequest atomic.Uint64

// command returns a new command that changes the state.
func command() fsm.Command {
	k := nextRequest.Add(1)
	return fsm.RegisterWorker{
		Meta: fsm.Meta{
			NowMillis: int64(1_700_000_000_000 + k), Stamp: "20260101000000", RequestID: fmt.Sprintf("r%d", k),
		},
		ID: fmt.Sprintf("worker-%d", k), Host: "h", Port: int(1000 + k%60000),
		Address: fsm.Address{Host: "h", Port: int(1000 + k%60000)},
		Cores:   4, MemoryMB: 1024,
	}
}

func (m *member) has(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.seen[id]
}

func (m *member) failure(id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.failed[id]
}

// propose commits a command, retrying across elections, and returns its request ID.
func (c *cluster) propose() string {
	c.t.Helper()
	for end := time.Now().Add(eventually.Timeout); time.Now().Before(end); {
		l := c.leader()
		cmd := command()
		id := cmd.Header().RequestID
		l.node.Propose(cmd)
		for l.failure(id) == nil && time.Now().Before(end) {
			if l.has(id) {
				return id
			}
			time.Sleep(time.Millisecond)
		}
	}
	c.t.Fatal("timed out committing a command")
	return ""
}

// proposeMany commits count commands.
func (c *cluster) proposeMany(count int) {
	c.t.Helper()
	for done := 0; done < count; {
		l := c.leader()
		ids := make([]string, 0, count-done)
		for range count - done {
			cmd := command()
			ids = append(ids, cmd.Header().RequestID)
			l.node.Propose(cmd)
		}
		for _, id := range ids {
			eventually.True(c.t, "outcome of "+id, func() bool { return l.has(id) || l.failure(id) != nil })
			if l.has(id) {
				done++
			}
		}
	}
}

// converge waits until all running masters have the same state, and checks that they applied the same entries.
func (c *cluster) converge() {
	c.t.Helper()
	eventually.True(c.t, "equal digests", func() bool {
		var digest fsm.Digest
		var index uint64
		for i, m := range c.running() {
			v := m.node.View()
			if i == 0 {
				digest, index = v.Digest(), v.Index()
			}
			if v.Digest() != digest || v.Index() != index {
				return false
			}
		}
		return true
	})
	byIndex := make(map[uint64]string)
	for _, m := range c.running() {
		m.mu.Lock()
		last := uint64(0)
		for _, a := range m.applied {
			assert.Greater(c.t, a.Index, last, "%s applied entries out of order", m.addr)
			last = a.Index
			id := fmt.Sprintf("%d/%s", a.Term, a.Cmd.Header().RequestID)
			if other, ok := byIndex[a.Index]; ok && other != id {
				c.t.Errorf("entry %d is %s on %s and %s elsewhere", a.Index, id, m.addr, other)
			}
			byIndex[a.Index] = id
		}
		m.mu.Unlock()
	}
}
