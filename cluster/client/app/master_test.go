package app

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

const timeout = eventually.Timeout

// recordedApp is the application ID in the recordings of 3.5.9 executors.
const recordedApp = "app-20261130125750-0000"

// releases has one Spark release for each wire version.
var releases = map[sparkmsg.WireVersion]string{
	sparkmsg.WireA: "3.3.0", sparkmsg.WireB: "3.5.9", sparkmsg.WireC: "4.0.0", sparkmsg.WireD: "4.1.0",
	sparkmsg.WireE: "4.3.0", sparkmsg.WireF: "3.3.0-scala2.13", sparkmsg.WireG: "3.5.9-scala2.13",
}

// fakeMaster adds shortcuts for applications to the scripted master.
type fakeMaster struct {
	*fakemaster.Master
	version sparkmsg.WireVersion
}

func newMaster(t testing.TB, version sparkmsg.WireVersion) *fakeMaster {
	t.Helper()
	return &fakeMaster{fakemaster.Start(t, fakemaster.Config{Version: version}), version}
}

func (m *fakeMaster) push(to *App, msg sparkmsg.Message) { m.SendApp(to.self, msg) }

// respond sets the response to RequestExecutors.
func (m *fakeMaster) respond(resp sparkmsg.Message, err error) {
	fakemaster.On(m.Master, func(r *fakemaster.Request, _ *sparkmsg.RequestExecutors) { r.Reply(resp, err) })
}

// seen returns the received messages with the given name.
func (m *fakeMaster) seen(name string) []sparkmsg.Message {
	return slices.DeleteFunc(fakemaster.Received[sparkmsg.Message](m.Master), func(msg sparkmsg.Message) bool {
		return msg.MessageName() != name
	})
}

// newApp returns an unregistered application for the masters. tune may be nil.
func newApp(t testing.TB, tune func(*Config), masters ...*fakeMaster) *App {
	t.Helper()
	cfg := Config{Host: "127.0.0.1", Timers: Timers{RegisterEvery: timeout,
		AskRetry: 5 * time.Millisecond, ExitWait: timeout, Stop: timeout}}
	for _, m := range masters {
		cfg.Masters = append(cfg.Masters, m.Addr.String())
		cfg.Release = releases[m.version]
	}
	if tune != nil {
		tune(&cfg)
	}
	a, err := New(cfg)
	require.NoError(t, err)
	t.Cleanup(a.Close)
	return a
}

func startApp(t testing.TB, tune func(*Config), masters ...*fakeMaster) *App {
	t.Helper()
	a := newApp(t, tune, masters...)
	require.NoError(t, a.Start(within(t)))
	return a
}

// within returns a context with the test timeout.
func within(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// The driver registers with every master and follows the one that responds (B-106).
func TestRegistersWithAllMasters(t *testing.T) {
	t.Parallel()
	standby, leader := newMaster(t, sparkmsg.WireB), newMaster(t, sparkmsg.WireB)
	standby.Standby.Store(true)
	leader.Standby.Store(true) // The test responds once both have the registration.
	a := newApp(t, func(c *Config) {
		c.Name, c.MaxCores, c.CoresPerExecutor, c.MemoryMB, c.JavaOpts = "pi", 8, 2, 700, []string{"-Dx=y"}
		c.Masters = []string{standby.URL() + "," + leader.Addr.String()}
	}, standby, leader)
	started := make(chan error, 1)
	ctx := within(t)
	go func() { started <- a.Start(ctx) }()
	for _, m := range []*fakeMaster{standby, leader} {
		eventually.True(t, "registration", func() bool { return len(m.seen("RegisterApplication")) == 1 })
	}
	leader.push(a, &sparkmsg.RegisteredApplication{AppID: recordedApp, Master: leader.Ref()})
	require.NoError(t, <-started)
	assert.Equal(t, recordedApp, a.ID())
	assert.NoError(t, a.Err())
	m, up := a.Master()
	assert.Equal(t, leader.Addr.String(), m)
	assert.True(t, up, "the master is not connected")
	d := leader.seen("RegisterApplication")[0].(*sparkmsg.RegisterApplication).AppDescription
	assert.Equal(t, "pi", d.Name)
	assert.EqualValues(t, 8, *d.MaxCores)
	assert.EqualValues(t, 2, *d.DefaultProfile.CoresPerExecutor())
	assert.EqualValues(t, 700, d.DefaultProfile.MemoryPerExecutorMB())
	driverURL := "spark://CoarseGrainedScheduler@" + a.self.String()
	args := d.Command.Arguments
	require.Len(t, args, 14)
	assert.Equal(t, []string{"--driver-url", driverURL}, args[:2])
	opts := d.Command.JavaOpts
	require.Len(t, opts, 4)
	assert.Equal(t, "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED", opts[1])
	assert.Regexp(t, `EndpointVerificationAlgorithm=NONE$`, opts[2])
	assert.Equal(t, "-Dx=y", opts[3])
	assert.Error(t, a.Start(within(t)), "started twice")
}

func TestGivesUpAfterAllAttempts(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireE)
	m.Standby.Store(true)
	a := newApp(t, func(c *Config) { c.Timers.RegisterEvery, c.Timers.RegisterTries = 10*time.Millisecond, 4 }, m)
	err := a.Start(within(t))
	require.ErrorIs(t, err, ErrNoMaster)
	require.ErrorIs(t, err, ErrEnded)
	require.ErrorIs(t, a.Err(), ErrNoMaster)
	assert.LessOrEqual(t, len(m.seen("RegisterApplication")), 4, "registrations")
	assert.ErrorIs(t, a.RequestExecutors(within(t), 1), ErrNoMaster)
	assert.NoError(t, a.Stop(within(t)))
}

func TestRegistrationFailsWithWrongSecret(t *testing.T) {
	t.Parallel()
	m := fakemaster.Start(t, fakemaster.Config{Auth: sparkauth.Config{Secret: "secret"}})
	a := newApp(t, func(c *Config) { c.Auth.Secret = "wrong" }, &fakeMaster{m, sparkmsg.WireB})
	err := a.Start(within(t))
	assert.ErrorIs(t, err, sparkauth.ErrWrongSecret)
	assert.NotErrorIs(t, err, ErrNoMaster)
}

func TestRegistrationStopsWithContext(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	m.Standby.Store(true)
	a := newApp(t, nil, m)
	assert.ErrorIs(t, a.KillExecutors(within(t), []int32{1}), ErrNotRegistered)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	assert.ErrorIs(t, a.Start(ctx), context.Canceled)
}

// A master may answer two registrations with two IDs (B-102). The first one is kept.
func TestDuplicateRegistrationIsWithdrawn(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, nil, m)
	id := a.ID()
	m.push(a, &sparkmsg.RegisteredApplication{AppID: "app-other", Master: m.Ref()})
	eventually.True(t, "the withdrawal", func() bool { return len(m.seen("UnregisterApplication")) == 1 })
	assert.Equal(t, "app-other", m.seen("UnregisterApplication")[0].(*sparkmsg.UnregisterApplication).AppID)
	m.push(a, &sparkmsg.RegisteredApplication{AppID: id, Master: m.Ref()})
	m.push(a, &sparkmsg.RegisteredApplication{Master: m.Ref()})
	m.push(a, &sparkmsg.RegisteredApplication{AppID: "no master"})
	m.push(a, &sparkmsg.ExecutorAdded{ID: 3})
	waitExecutors(t, a, func(l []Executor) bool { return len(l) == 1 })
	assert.Equal(t, id, a.ID())
	assert.Len(t, m.seen("UnregisterApplication"), 1)
}

func TestFollowsNewLeader(t *testing.T) {
	t.Parallel()
	m1, m2 := newMaster(t, sparkmsg.WireE), newMaster(t, sparkmsg.WireE)
	m2.Standby.Store(true)
	a := startApp(t, nil, m1, m2)
	m1.Stop()
	eventually.True(t, "the disconnect", func() bool { _, up := a.Master(); return !up })
	assert.NoError(t, a.Err(), "a lost master ended the application")
	m2.push(a, &sparkmsg.MasterChanged{Master: m2.Ref(), MasterWebUIURL: "http://m2"})
	eventually.True(t, "acknowledgement", func() bool { return len(m2.seen("MasterChangeAcknowledged")) == 1 })
	ack := m2.seen("MasterChangeAcknowledged")[0].(*sparkmsg.MasterChangeAcknowledged)
	assert.Equal(t, a.ID(), ack.AppID)
	m, up := a.Master()
	assert.Equal(t, m2.Addr.String(), m)
	assert.True(t, up, "the master is not connected")
	require.NoError(t, a.RequestExecutors(within(t), 5))
	r := m2.seen("RequestExecutors")[0].(*sparkmsg.RequestExecutors)
	assert.Equal(t, a.ID(), r.AppID)
	require.Len(t, r.ResourceProfileToTotalExecs, 1)
	assert.EqualValues(t, 5, r.ResourceProfileToTotalExecs[0].Total)
	require.NoError(t, a.KillExecutors(within(t), []int32{4, 1}))
	assert.Equal(t, []string{"4", "1"}, m2.seen("KillExecutors")[0].(*sparkmsg.KillExecutors).ExecutorIDs)
	require.NoError(t, a.KillExecutors(within(t), nil))
	assert.Len(t, m2.seen("KillExecutors"), 1, "nothing to kill")
	assert.Error(t, a.RequestExecutors(within(t), -1), "negative total was accepted")
	m2.push(a, &sparkmsg.WorkerRemoved{ID: "w", Host: "h", Message: "lost"})
	m2.push(a, &sparkmsg.ApplicationRemoved{Message: "KILLED"})
	<-a.Done()
	err := a.Err()
	require.ErrorIs(t, err, ErrEnded)
	assert.Regexp(t, `KILLED$`, err.Error())
	assert.ErrorIs(t, a.RequestExecutors(within(t), 0), ErrEnded)
	assert.NoError(t, a.Stop(within(t)))
}

func TestRequestMovesToNextLeader(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"leader dies", "leader hangs", "leader fails"} {
		t.Run(how, func(t *testing.T) {
			m1, m2 := newMaster(t, sparkmsg.WireB), newMaster(t, sparkmsg.WireB)
			m2.Standby.Store(true)
			a := startApp(t, nil, m1, m2)
			if how == "leader fails" {
				m1.respond(nil, errors.New("not the leader"))
			} else {
				fakemaster.On(m1.Master, func(*fakemaster.Request, *sparkmsg.RequestExecutors) {})
			}
			result := make(chan error, 1)
			ctx := within(t)
			go func() { result <- a.RequestExecutors(ctx, 3) }()
			eventually.True(t, "the first request", func() bool { return len(m1.seen("RequestExecutors")) > 0 })
			if how == "leader dies" {
				m1.Stop()
			}
			m2.push(a, &sparkmsg.MasterChanged{Master: m2.Ref()})
			assert.NoError(t, <-result)
			assert.Len(t, m2.seen("RequestExecutors"), 1, "new leader did not get the request")
		})
	}
}

func TestRequestOutcomes(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, nil, m)
	m.respond(&sparkmsg.Boolean{}, nil)
	assert.ErrorIs(t, a.RequestExecutors(within(t), 1), ErrRefused)
	m.respond(&sparkmsg.MasterInStandby{}, nil)
	err := a.RequestExecutors(within(t), 1)
	require.Error(t, err)
	assert.NotErrorIs(t, err, ErrRefused)
	// RpcFailure is an error, so the request is retried until the context ends.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	attempts := 0
	fakemaster.On(m.Master, func(r *fakemaster.Request, _ *sparkmsg.RequestExecutors) {
		if attempts++; attempts == 2 {
			cancel()
		}
		r.Reply(&sparkmsg.RpcFailure{Message: "thrown"}, nil)
	})
	err = a.RequestExecutors(ctx, 1)
	assert.ErrorIs(t, err, context.Canceled)
	assert.ErrorAs(t, err, new(*sparkrpc.RemoteError))
}

func TestIPv6DriverHasBrackets(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"fd00::5", "[fd00::5]"} {
		cfg := Config{Host: host}
		cfg.setDefaults()
		a := &App{cfg: cfg, self: frame.Address{Host: cfg.Host, Port: 1}}
		assert.Equal(t, "spark://CoarseGrainedScheduler@[fd00::5]:1", a.description().Command.Arguments[1], host)
		answer := a.executorConfig(0).(*sparkmsg.ForWireVersion).Message.(*sparkmsg.SparkAppConfig)
		assert.Equal(t, sparkmsg.Property{Key: hostProperty, Value: "[fd00::5]"}, answer.SparkProperties[0], host)
	}
}

func TestInvalidConfigIsRejected(t *testing.T) {
	t.Parallel()
	good := Config{Masters: []string{"m:7077"}, Host: "127.0.0.1", Release: "3.5.9"}
	for name, corrupt := range map[string]func(*Config){
		"no master":           func(c *Config) { c.Masters = nil },
		"bad master":          func(c *Config) { c.Masters = []string{"m"} },
		"no release":          func(c *Config) { c.Release = "" },
		"unsupported release": func(c *Config) { c.Release = "2.4.8" },
		"no host":             func(c *Config) { c.Host = "" },
		"bad host":            func(c *Config) { c.Host = "a b" },
		"negative cores":      func(c *Config) { c.MaxCores = -1 },
		"own property": func(c *Config) {
			c.Properties = []sparkmsg.Property{{Key: "spark.driver.port", Value: "1"}}
		},
	} {
		c := good
		corrupt(&c)
		if a, err := New(c); err == nil {
			a.Close()
			t.Errorf("%s was accepted", name)
		}
	}
	good.Release = "4.1.0"
	a, err := New(good)
	require.NoError(t, err)
	defer a.Close()
	assert.Equal(t, sparkmsg.WireD, a.version, "wire version")
}
