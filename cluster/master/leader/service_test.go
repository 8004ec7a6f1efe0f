package leader

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/internal/eventloop"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
	"raftmaster/transport/spark/javaser"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type realClock struct{}

// Now implements Clock.
func (realClock) Now() time.Time { return time.Now() }

// logProposer commits proposals on separate goroutines, unless it is held.
type logProposer struct {
	svc     *Service
	machine *fsm.Machine
	mu      sync.Mutex
	index   uint64
	held    bool
	wg      sync.WaitGroup
}

// Propose implements Proposer.
func (p *logProposer) Propose(cmd fsm.Command) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.held {
		return
	}
	p.wg.Go(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.index++
		p.svc.Applied([]fsm.Applied{{Index: p.index, Term: 1, Cmd: cmd, Result: p.machine.Apply(p.index, 1, cmd)}})
	})
}

func (p *logProposer) hold() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held = true
}

// nowhere is a network that delivers nothing.
type nowhere struct{ sent atomic.Int64 }

// Send implements Network.
func (n *nowhere) Send(sparkmsg.Address, string, sparkmsg.WireVersion, sparkmsg.Message) uint64 {
	return uint64(n.sent.Add(1))
}

// Ask implements Network.
func (*nowhere) Ask(
	sparkmsg.Address, string, sparkmsg.WireVersion, sparkmsg.Message, time.Duration, func(sparkmsg.Message, error),
) {
}

// Receipt implements Network.
func (*nowhere) Receipt(sparkmsg.Address, string, sparkmsg.WireVersion, time.Duration, func(bool, error)) {
}

// Probe implements Network.
func (*nowhere) Probe(sparkmsg.Address, string, time.Duration, func(sparkrpc.ProbeResult)) {}

// Attached implements Network.
func (*nowhere) Connection(sparkmsg.Address) Conn { return &fakeConn{dialed: true} }

func (*nowhere) Handshaking(sparkmsg.Address) time.Duration { return 0 }

func (*nowhere) Claimants(sparkmsg.Address) []Conn { return nil }

// DropOutboxes implements Network.
func (*nowhere) DropOutboxes() {}

// startService runs an elected Service with an in-memory log. stop waits until it has shut down.
func startService(t *testing.T) (svc *Service, p *logProposer, stop func()) {
	t.Helper()
	p = &logProposer{machine: fsm.NewMachine()}
	svc = NewService(nil, func(func(func())) *Core {
		return NewCore(testConfig(),
			Deps{Clock: realClock{}, Proposer: p, Network: &nowhere{}, Releases: &fakeReleases{},
				View: p.machine.View, Lease: func() bool { return true }, Log: hclog.NewNullLogger()})
	})
	p.svc = svc
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { svc.Run(ctx) })
	stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		p.wg.Wait()
	})
	t.Cleanup(stop)
	svc.Elected(1, Election{Reason: "test"})
	eventually.True(t, "the election", func() bool { return p.machine.View().Index() > 0 })
	return svc, p, stop
}

func TestServiceRegistersAndReports(t *testing.T) {
	svc, p, _ := startService(t)
	w := &world{clock: &fakeClock{now: time.Now()}, net: newFakeNet(new(true))}
	fw := w.worker(1)
	svc.OneWay(fw.conn, &fw.addr, endpointMaster, wireE, fw.registration(), 0)
	eventually.True(t, "the worker", func() bool { return p.machine.View().WorkerCounts().Alive == 1 })
	eventually.True(t, "its heartbeat in the status", func() bool {
		st, err := svc.Status(context.Background())
		return err == nil && st.Leading && len(st.LastHeartbeats) == 1
	})
	svc.ConnClosed(fw.addr, true, false)
	svc.Deposed(1)
	st, err := svc.Status(context.Background())
	require.NoError(t, err)
	assert.False(t, st.Leading, "still leading after the step-down")
	assert.Nil(t, st.LastHeartbeats)
}

// Requests that await a commit, are queued, or arrive after the shutdown are each answered exactly once.
func TestServiceShutdownFailsAllRequests(t *testing.T) {
	svc, p, stop := startService(t)
	p.hold()
	var answered, failed atomic.Int64
	reply := func(_ sparkmsg.Message, err error) {
		answered.Add(1)
		if err != nil {
			failed.Add(1)
		}
	}
	const before = 50
	for range before {
		svc.Ask(clientConn(), nil, &sparkmsg.RequestClearCompletedDriversAndApps{}, 0, reply)
	}
	eventually.True(t, "the asks in the core", func() bool {
		st, err := svc.Status(context.Background())
		return err == nil && st.Pending >= before
	})
	var late sync.WaitGroup
	var asked atomic.Int64
	for range 8 {
		late.Go(func() {
			for range 500 {
				asked.Add(1)
				svc.Ask(clientConn(), nil, &sparkmsg.RequestClearCompletedDriversAndApps{}, 0, reply)
				svc.OneWay(clientConn(), nil, endpointMaster, wireE, &sparkmsg.UnregisterApplication{AppID: "unknown"}, 0)
			}
		})
	}
	stop()
	late.Wait()
	want := before + asked.Load()
	assert.Equal(t, want, answered.Load())
	assert.Equal(t, want, failed.Load())
}

func TestServiceStatusAfterShutdown(t *testing.T) {
	svc, _, stop := startService(t)
	stop()
	_, err := svc.Status(context.Background())
	assert.ErrorIs(t, err, eventloop.ErrStopped)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err = svc.Status(ctx)
	assert.Error(t, err, "Status succeeded with a canceled context")
	// Late events from Raft must not block.
	svc.Elected(2, Election{Reason: "late"})
	svc.Deposed(2)
	svc.Applied(nil)
	svc.ProposeFailed(fsm.CheckDigest{}, errNotLeader)
}

func TestServiceProposeFailedFailsRequest(t *testing.T) {
	svc, p, _ := startService(t)
	p.hold()
	caught := make(chan error, 1)
	svc.Ask(clientConn(), nil, &sparkmsg.RequestClearCompletedDriversAndApps{}, 0, func(_ sparkmsg.Message, err error) {
		caught <- err
	})
	var id string
	eventually.True(t, "the proposal", func() bool {
		id, _ = eventloop.Call(t.Context(), svc.loop, func() string {
			return strings.Join(sortedKeys(svc.core.Load().term.raft.pending), ",")
		})
		return strings.HasSuffix(id, "/2") // The first proposal is LeaderElected.
	})
	errNoQuorum := errors.New("no quorum")
	svc.ProposeFailed(fsm.ClearCompleted{Meta: fsm.Meta{RequestID: id}}, errNoQuorum)
	assert.ErrorIs(t, <-caught, errNoQuorum)
}

// Encoding can be slow, so it happens before the message is queued for the Core.
func TestDescriptionsAreEncodedBeforeQueueing(t *testing.T) {
	svc, p, _ := startService(t)
	blocked, release := make(chan struct{}), make(chan struct{})
	svc.Post(func() { close(blocked); <-release })
	<-blocked
	w := &world{t: t, net: newFakeNet(new(true))}
	a, driver := w.app(1), bound(t, driverDesc(), sparkmsg.WireE)
	svc.OneWay(a.conn, &a.addr, endpointMaster, wireE,
		&sparkmsg.RegisterApplication{AppDescription: a.desc, Driver: sparkmsg.EndpointRef{Address: &a.addr}}, 0)
	svc.Ask(clientConn(), nil,
		&sparkmsg.RequestSubmitDriver{DriverDescription: driver}, 0, func(sparkmsg.Message, error) {})
	// From here on neither description can be encoded.
	a.desc.Graph, driver.Graph = nil, &javaser.Object{}
	close(release)
	eventually.True(t, "both commits", func() bool {
		totals := p.machine.View().Totals()
		return totals.AppsWaiting == 1 && totals.DriversWaiting == 1
	})
}
