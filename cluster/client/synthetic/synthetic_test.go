package synthetic

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// The tests of package testpeer cover Process.

var (
	masterA = sparkmsg.Address{Host: "a", Port: 7077}
	masterB = sparkmsg.Address{Host: "b", Port: 7077}
	masters = []sparkmsg.Address{masterA, masterB}
)

// fakeEnv has a manual clock and records the model's output as lines of the form "10s a RegisterWorker".
type fakeEnv struct {
	t      *testing.T
	now    time.Duration
	timers map[time.Duration][]func()
	output []string
	last   sparkmsg.Message
	asks   []func(sparkmsg.Message, error)
}

func newEnv(t *testing.T) *fakeEnv { return &fakeEnv{t: t, timers: map[time.Duration][]func(){}} }

func (e *fakeEnv) After(d time.Duration, fn func()) {
	e.timers[e.now+d] = append(e.timers[e.now+d], fn)
}
func (e *fakeEnv) Exit(reason string)    { e.record("exit", reason) }
func (*fakeEnv) StartExecutor(*Executor) {}
func (*fakeEnv) KillExecutor(*Executor)  {}
func (*fakeEnv) StartDriver(*Driver)     {}
func (*fakeEnv) KillDriver(*Driver)      {}

func (e *fakeEnv) Lookup(addr sparkmsg.Address, done func(Conn, error)) { done(fakeConn{e, addr}, nil) }

func (e *fakeEnv) record(subject, text string) {
	e.output = append(e.output, fmt.Sprintf("%.0fs %s %s", e.now.Seconds(), subject, text))
}

func (e *fakeEnv) advance(d time.Duration) {
	for end := e.now + d; e.now < end; {
		e.now += time.Second
		for _, fn := range e.timers[e.now] {
			fn()
		}
	}
}

// respond completes the oldest pending ask.
func (e *fakeEnv) respond(response sparkmsg.Message, err error) {
	done := e.asks[0]
	e.asks = e.asks[1:]
	done(response, err)
}

// expect checks the output since the previous call.
func (e *fakeEnv) expect(want ...string) {
	e.t.Helper()
	assert.Equal(e.t, want, e.output)
	e.output = nil
}

// deliver passes a message from a master to a model, and checks the error.
func (e *fakeEnv) deliver(
	handle func(Conn, sparkmsg.Message) error, from sparkmsg.Address, msg sparkmsg.Message, want error,
) {
	e.t.Helper()
	assert.ErrorIs(e.t, handle(fakeConn{e, from}, msg), want, "Handle(%s)", msg.MessageName())
}

type fakeConn struct {
	env  *fakeEnv
	addr sparkmsg.Address
}

func (c fakeConn) To(string) Conn { return c }

func (c fakeConn) Send(msg sparkmsg.Message) {
	c.env.last = msg
	c.env.record(c.addr.Host, msg.MessageName())
}

func (c fakeConn) Ask(msg sparkmsg.Message, _ time.Duration, done func(sparkmsg.Message, error)) {
	c.Send(msg)
	c.env.asks = append(c.env.asks, done)
}

func ref(addr sparkmsg.Address) sparkmsg.EndpointRef {
	return sparkmsg.EndpointRef{Name: MasterEndpoint, Address: &addr}
}

func registeredWorker(t *testing.T, cfg WorkerConfig) (*fakeEnv, *Worker) {
	env := newEnv(t)
	cfg.Masters = masters
	w := NewWorker(env, cfg)
	w.Register()
	env.deliver(w.Handle, masterA, &sparkmsg.RegisteredWorker{Master: ref(masterA)}, nil)
	env.expect("0s a RegisterWorker", "0s b RegisterWorker", "0s a Heartbeat", "0s a WorkerLatestState")
	return env, w
}

func launch(master sparkmsg.Address, id int32) *sparkmsg.LaunchExecutor {
	return &sparkmsg.LaunchExecutor{MasterURL: "spark://" + master.String(), AppID: "app", ExecID: id}
}

func TestB023_B041_WorkerRetriesOnlyItsLastMaster(t *testing.T) {
	env, w := registeredWorker(t, WorkerConfig{MaxTries: 7})
	w.Disconnected(masterB)
	env.expect()
	w.Disconnected(masterA)
	w.Disconnected(masterA) // starts no second series of attempts
	env.advance(time.Hour)
	env.expect("0s a RegisterWorker", "0s b RegisterWorker",
		"10s a RegisterWorker", "20s a RegisterWorker", "30s a RegisterWorker", "40s a RegisterWorker",
		"50s a RegisterWorker", "60s a RegisterWorker", "120s a RegisterWorker", "180s exit "+unresponsive)
}

func TestWorkerFollowsMasterChanged(t *testing.T) {
	env, w := registeredWorker(t, WorkerConfig{})
	w.Disconnected(masterA)
	env.deliver(w.Handle, masterB, &sparkmsg.MasterChanged{Master: ref(masterB)}, nil)
	env.advance(30 * time.Second)
	env.deliver(w.Handle, masterB, &sparkmsg.ReconnectWorker{}, nil)
	env.expect("0s a RegisterWorker", "0s b RegisterWorker", "0s b WorkerSchedulerStateResponse",
		"15s b Heartbeat", "30s b Heartbeat", "30s a RegisterWorker", "30s b RegisterWorker")
}

func TestWorkerSendsNoHeartbeatsWithoutRegisteredWorker(t *testing.T) {
	env := newEnv(t)
	w := NewWorker(env, WorkerConfig{Masters: masters[:1]})
	w.Register()
	env.deliver(w.Handle, masterA, &sparkmsg.MasterChanged{Master: ref(masterA)}, nil)
	env.advance(time.Hour)
	env.expect("0s a RegisterWorker", "0s a WorkerSchedulerStateResponse")
}

func TestB047_B068_WorkerIgnoresInvalidLaunches(t *testing.T) {
	env, w := registeredWorker(t, WorkerConfig{})
	env.deliver(w.Handle, masterB, launch(masterB, 0), ErrWrongMaster)
	env.deliver(w.Handle, masterA, launch(masterA, 0), nil)
	env.deliver(w.Handle, masterA, launch(masterA, 0), ErrDuplicate)
	env.deliver(w.Handle, masterB, &sparkmsg.KillExecutor{MasterURL: "spark://b:7077", AppID: "app"}, ErrWrongMaster)
	env.deliver(w.Handle, masterA, &sparkmsg.DecommissionWorker{}, nil)
	env.deliver(w.Handle, masterA, launch(masterA, 1), ErrDecommissioned)
	env.deliver(w.Handle, masterB, &sparkmsg.LaunchDriver{DriverID: "driver"}, nil)
	env.deliver(w.Handle, masterA, &sparkmsg.RegisteredApplication{}, ErrUnexpected)
	env.expect()
	require.Len(t, w.Executors, 1)
	assert.True(t, w.Executors[0].Active(), "the executor is not active")
	assert.Len(t, w.Drivers, 1)
}

func TestB128_WorkerRetriesStateReports(t *testing.T) {
	env, w := registeredWorker(t, WorkerConfig{Heartbeat: -1, SyncTries: 3})
	env.deliver(w.Handle, masterA, launch(masterA, 0), nil)
	e := w.Executor("app", 0)
	w.EndExecutor(e, sparkmsg.ExecutorExited, 5)
	w.EndExecutor(e, sparkmsg.ExecutorKilled, KilledStatus) // ignored
	w.ExecutorRunning(e)                                    // ignored
	m := env.last.(*sparkmsg.ExecutorStateChanged)
	assert.EqualValues(t, 5, *m.ExitStatus)
	assert.Equal(t, "Command exited with code 5", *m.Message)
	env.respond(nil, sparkrpc.ErrTimeout)
	env.respond(nil, sparkrpc.ErrConnClosed)
	env.deliver(w.Handle, masterB, &sparkmsg.MasterChanged{Master: ref(masterB)}, nil)
	env.advance(AskTimeout)
	env.respond(nil, errors.New("rejected"))
	env.expect("0s a ExecutorStateChanged", "0s a ExecutorStateChanged", "0s b WorkerSchedulerStateResponse",
		"120s b ExecutorStateChanged", "120s exit report of executor state failed 3 times: rejected")
}

func TestB106_AppGivesUpAfterThreeAttempts(t *testing.T) {
	env := newEnv(t)
	a := NewApp(env, AppConfig{Masters: masters[:1]})
	a.Register()
	env.advance(time.Hour)
	env.expect("0s a RegisterApplication", "20s a RegisterApplication", "40s a RegisterApplication",
		"60s exit "+unresponsive)
	var got error
	a.RequestExecutors(nil, func(_ bool, err error) { got = err })
	assert.ErrorIs(t, got, ErrNotRegistered, "RequestExecutors")
}
