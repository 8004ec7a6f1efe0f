package worker

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/worker/launcher"
	"raftmaster/cluster/worker/runner"
	"raftmaster/transport/spark/sparkmsg"
)

var (
	masterA = sparkmsg.Address{Host: "a", Port: 7077}
	masterB = sparkmsg.Address{Host: "b", Port: 7077}
	masterC = sparkmsg.Address{Host: "c", Port: 7077}
	selfAt  = sparkmsg.Address{Host: "w", Port: 4000}
)

// sent is a message that the Core has sent.
type sent struct {
	to       sparkmsg.Address
	endpoint string
	msg      sparkmsg.Message
	answer   func(sparkmsg.Message, error) // nil for a one-way message
}

// fixture is a Core whose clock, network and processes the test controls.
type fixture struct {
	*Core
	t       *testing.T
	clock   time.Time
	outbox  []sent
	procs   []*fakeProcess
	saved   []runner.DriverExit
	forgot  []string
	cleaned int
	exitErr error
	exits   int
}

// Now implements Clock.
func (b *fixture) Now() time.Time { return b.clock }

// Send implements Network.
func (b *fixture) Send(to sparkmsg.Address, endpoint string, msg sparkmsg.Message) {
	b.outbox = append(b.outbox, sent{to: to, endpoint: endpoint, msg: msg})
}

// Ask implements Network.
func (b *fixture) Ask(
	to sparkmsg.Address, endpoint string, msg sparkmsg.Message, _ time.Duration, done func(sparkmsg.Message, error),
) {
	b.outbox = append(b.outbox, sent{to, endpoint, msg, done})
}

// Receipt implements Network.
func (b *fixture) Receipt(to sparkmsg.Address, _ time.Duration, done func(bool)) {
	b.outbox = append(b.outbox,
		sent{to, endpointVerifier, &sparkmsg.CheckExistence{Name: "receipt"}, func(_ sparkmsg.Message, err error) {
			done(err == nil)
		}})
}

// fakeProcess is an executor or driver. The test calls its callbacks.
type fakeProcess struct {
	name        string
	exec        *launcher.ExecutorSpec
	driver      *sparkmsg.LaunchDriver
	started     func(int)
	ended       func(ExecutorEnd)
	driverEnded func(DriverEnd)
	kills       int
}

func (p *fakeProcess) Kill() { p.kills++ }

// StartExecutor implements Processes.
func (b *fixture) StartExecutor(l launcher.ExecutorSpec, started func(int), ended func(ExecutorEnd)) Process {
	p := &fakeProcess{name: fmt.Sprintf("%s/%d", l.AppID, l.ExecutorID), exec: &l, started: started, ended: ended}
	b.procs = append(b.procs, p)
	return p
}

// StartDriver implements Processes.
func (b *fixture) StartDriver(l *sparkmsg.LaunchDriver, started func(int), ended func(DriverEnd)) Process {
	p := &fakeProcess{name: l.DriverID, driver: l, started: started, driverEnded: ended}
	b.procs = append(b.procs, p)
	return p
}

// SaveExits implements Processes.
func (b *fixture) SaveExits(exits []runner.DriverExit) { b.saved = exits }

// ForgetApplication implements Processes.
func (b *fixture) ForgetApplication(id string) { b.forgot = append(b.forgot, id) }

// CleanWorkDir implements Processes.
func (b *fixture) CleanWorkDir() { b.cleaned++ }

// fakeConn implements Conn. Unless inbound is set, the worker has dialed it.
type fakeConn struct {
	id      uint64
	peer    sparkmsg.Address
	trusted bool
	inbound bool
	pushed  []sparkmsg.Message
}

func (c *fakeConn) ID() uint64                            { return c.id }
func (c *fakeConn) PeerAddress() (sparkmsg.Address, bool) { return c.peer, c.peer.Host != "" }
func (c *fakeConn) SetTrusted()                           { c.trusted = true }

func (c *fakeConn) Dialed() bool       { return !c.inbound }
func (c *fakeConn) RemoteHost() string { return "192.0.2.1" }
func (c *fakeConn) RemoteAddr() string { return fmt.Sprint("192.0.2.1:", c.id) }

func (c *fakeConn) Attach(addr sparkmsg.Address) { c.peer = cmp.Or(c.peer, addr) }

func (c *fakeConn) Push(_ string, _ sparkmsg.WireVersion, msg sparkmsg.Message) {
	c.pushed = append(c.pushed, msg)
}

func newFixture(t *testing.T, tune func(*CoreConfig)) *fixture {
	t.Helper()
	b := &fixture{t: t, clock: time.Unix(1_700_000_000, 0)}
	cfg := CoreConfig{
		ID: "worker-1", Self: selfAt, Cores: 8, MemoryMB: 4096, WebUIURL: "http://w:8081",
		Masters: []sparkmsg.Address{masterA, masterB, masterC}, Heartbeat: 15 * time.Second,
		RetryShort: 10 * time.Second, RetryLong: time.Minute, ShortTries: 6, MaxTries: 16,
		AskTimeout: 2 * time.Minute, ReportTries: 5, ReconnectDelay: 20 * time.Second,
		DecommissionEnabled: true, RetainedExecutors: 20, RetainedDrivers: 20,
	}
	if tune != nil {
		tune(&cfg)
	}
	b.saved = cfg.SavedExits
	b.Core = NewCore(cfg, Deps{Now: b.Now, Network: b, Processes: b, Log: hclog.NewNullLogger(),
		Exit: func(err error) { b.exitErr = err; b.exits++ }})
	b.Start()
	return b
}

// advance moves the clock forward, firing timers in order.
func (b *fixture) advance(d time.Duration) {
	end := b.clock.Add(d)
	for {
		at, ok := b.NextDeadline()
		if !ok || at.After(end) {
			break
		}
		if at.After(b.clock) {
			b.clock = at
		}
		b.Tick()
		b.answerExistence()
	}
	b.clock = end
	b.Tick()
}

// answerExistence responds with true to every pending CheckExistence.
func (b *fixture) answerExistence() {
	for i := range b.outbox {
		s := &b.outbox[i]
		m, ok := s.msg.(*sparkmsg.CheckExistence)
		if !ok || s.answer == nil || m.Name != endpointMaster {
			continue
		}
		answer := s.answer
		s.answer = nil
		answer(&sparkmsg.Boolean{Value: true}, nil)
	}
}

// take removes the messages of type M from the outbox and returns them.
func take[M sparkmsg.Message](b *fixture) (out []sent) {
	rest := b.outbox[:0:0]
	for _, s := range b.outbox {
		if _, ok := s.msg.(M); ok {
			out = append(out, s)
		} else {
			rest = append(rest, s)
		}
	}
	b.outbox = rest
	return out
}

func ref(a sparkmsg.Address) sparkmsg.EndpointRef {
	return sparkmsg.EndpointRef{Name: "Master", Address: &a}
}

// accept delivers RegisteredWorker from a master.
func (b *fixture) accept(c *fakeConn, master sparkmsg.Address) {
	b.answerExistence()
	b.OneWay(c, &master, &sparkmsg.RegisteredWorker{
		Master: ref(master), MasterWebUIURL: "http://" + master.Host, MasterAddress: master,
	})
}

// registered returns a worker that master A has accepted on connection 1, with an empty outbox.
func registered(t *testing.T, tune func(*CoreConfig)) (*fixture, *fakeConn) {
	b := newFixture(t, tune)
	c := &fakeConn{id: 1, peer: masterA}
	b.accept(c, masterA)
	b.advance(0)
	b.outbox = nil
	return b, c
}

func launch(app string, id int32, master sparkmsg.Address) *sparkmsg.LaunchExecutor {
	return &sparkmsg.LaunchExecutor{MasterURL: "spark://" + master.String(), AppID: app, ExecID: id,
		Cores: 2, Memory: 512,
		AppDesc: &sparkmsg.ApplicationDescription{Name: "test", User: "u",
			Command: sparkmsg.Command{MainClass: "x.Main",
				JavaOpts:    []string{"-Dmy.password=hush"},
				Environment: []sparkmsg.EnvVar{{Name: "TOKEN", Value: "hush"}}}}}
}

func (b *fixture) launch(c Conn, app string, id int32) *fakeProcess {
	b.t.Helper()
	n := len(b.procs)
	b.OneWay(c, &masterA, launch(app, id, masterA))
	require.Len(b.t, b.procs, n+1, "processes after the launch of %s/%d", app, id)
	return b.procs[n]
}

func driverLaunch(id string) *sparkmsg.LaunchDriver {
	return &sparkmsg.LaunchDriver{DriverID: id,
		DriverDesc: &sparkmsg.DriverDescription{JarURL: "file:/x.jar", Mem: 256, Cores: 1,
			Command: sparkmsg.Command{MainClass: "org.apache.spark.deploy.worker.DriverWrapper",
				Arguments: []string{"{{WORKER_URL}}", "{{USER_JAR}}", "my.Main"}}}}
}

func (b *fixture) launchDriver(c Conn, id string) *fakeProcess {
	b.t.Helper()
	n := len(b.procs)
	b.OneWay(c, &masterA, driverLaunch(id))
	require.Len(b.t, b.procs, n+1, "driver %s was not started", id)
	return b.procs[n]
}

// reported takes the executor reports from the outbox and formats them as "app/id STATE to master".
func (b *fixture) reported() string {
	var lines []string
	for _, s := range take[*sparkmsg.ExecutorStateChanged](b) {
		m := s.msg.(*sparkmsg.ExecutorStateChanged)
		lines = append(lines, fmt.Sprintf("%s/%d %s to %s", m.AppID, m.ExecID, m.State, s.to.Host))
	}
	return strings.Join(lines, "; ")
}

// answerReports is like reported, and also completes the requests with err.
func (b *fixture) answerReports(err error) string {
	var open []sent
	for _, s := range b.outbox {
		if _, ok := s.msg.(*sparkmsg.ExecutorStateChanged); ok {
			open = append(open, s)
		}
	}
	text := b.reported()
	for _, s := range open {
		if err != nil {
			s.answer(nil, err)
		} else {
			s.answer(&sparkmsg.Boolean{Value: true}, nil)
		}
	}
	return text
}

func exited(code int32) ExecutorEnd {
	return ExecutorEnd{
		State: sparkmsg.ExecutorExited, Message: fmt.Sprintf("Command exited with code %d", code), ExitStatus: &code,
	}
}

func expect(t *testing.T, what, got, want string) {
	t.Helper()
	assert.Equal(t, want, got, what)
}
