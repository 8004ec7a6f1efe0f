package app

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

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
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.Close)
	return a
}

func startApp(t testing.TB, tune func(*Config), masters ...*fakeMaster) *App {
	t.Helper()
	a := newApp(t, tune, masters...)
	if err := a.Start(within(t)); err != nil {
		t.Fatal(err)
	}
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
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	if a.ID() != recordedApp || a.Err() != nil {
		t.Errorf("id %q, error %v", a.ID(), a.Err())
	}
	if m, up := a.Master(); m != leader.Addr.String() || !up {
		t.Errorf("master %s %v", m, up)
	}
	d := leader.seen("RegisterApplication")[0].(*sparkmsg.RegisterApplication).AppDescription
	if d.Name != "pi" || *d.MaxCores != 8 || *d.DefaultProfile.CoresPerExecutor() != 2 ||
		d.DefaultProfile.MemoryPerExecutorMB() != 700 {
		t.Errorf("description %+v", d)
	}
	driverURL := "spark://CoarseGrainedScheduler@" + a.self.String()
	if args := d.Command.Arguments; args[0] != "--driver-url" || args[1] != driverURL || len(args) != 14 {
		t.Errorf("arguments %q", args)
	}
	if opts := d.Command.JavaOpts; len(opts) != 4 || opts[1] != "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED" ||
		!strings.HasSuffix(opts[2], "EndpointVerificationAlgorithm=NONE") || opts[3] != "-Dx=y" {
		t.Errorf("java options %q", opts)
	}
	if err := a.Start(within(t)); err == nil {
		t.Error("started twice")
	}
}

func TestGivesUpAfterAllAttempts(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireE)
	m.Standby.Store(true)
	a := newApp(t, func(c *Config) { c.Timers.RegisterEvery, c.Timers.RegisterTries = 10*time.Millisecond, 4 }, m)
	err := a.Start(within(t))
	if !errors.Is(err, ErrNoMaster) || !errors.Is(err, ErrEnded) || !errors.Is(a.Err(), ErrNoMaster) {
		t.Fatal(err)
	}
	if n := len(m.seen("RegisterApplication")); n > 4 {
		t.Errorf("%d registrations", n)
	}
	if err := a.RequestExecutors(within(t), 1); !errors.Is(err, ErrNoMaster) {
		t.Error(err)
	}
	if err := a.Stop(within(t)); err != nil {
		t.Error(err)
	}
}

func TestRegistrationFailsWithWrongSecret(t *testing.T) {
	t.Parallel()
	m := fakemaster.Start(t, fakemaster.Config{Auth: sparkauth.Config{Secret: "secret"}})
	a := newApp(t, func(c *Config) { c.Auth.Secret = "wrong" }, &fakeMaster{m, sparkmsg.WireB})
	if err := a.Start(within(t)); !errors.Is(err, sparkauth.ErrWrongSecret) || errors.Is(err, ErrNoMaster) {
		t.Error(err)
	}
}

func TestRegistrationStopsWithContext(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	m.Standby.Store(true)
	a := newApp(t, nil, m)
	if err := a.KillExecutors(within(t), []int32{1}); !errors.Is(err, ErrNotRegistered) {
		t.Error(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := a.Start(ctx); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// A master may answer two registrations with two IDs (B-102). The first one is kept.
func TestDuplicateRegistrationIsWithdrawn(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, nil, m)
	id := a.ID()
	m.push(a, &sparkmsg.RegisteredApplication{AppID: "app-other", Master: m.Ref()})
	eventually.True(t, "the withdrawal", func() bool { return len(m.seen("UnregisterApplication")) == 1 })
	if u := m.seen("UnregisterApplication")[0].(*sparkmsg.UnregisterApplication); u.AppID != "app-other" {
		t.Errorf("unregistered %q", u.AppID)
	}
	m.push(a, &sparkmsg.RegisteredApplication{AppID: id, Master: m.Ref()})
	m.push(a, &sparkmsg.RegisteredApplication{Master: m.Ref()})
	m.push(a, &sparkmsg.RegisteredApplication{AppID: "no master"})
	m.push(a, &sparkmsg.ExecutorAdded{ID: 3})
	waitExecutors(t, a, func(l []Executor) bool { return len(l) == 1 })
	if a.ID() != id || len(m.seen("UnregisterApplication")) != 1 {
		t.Errorf("id %q", a.ID())
	}
}

func TestFollowsNewLeader(t *testing.T) {
	t.Parallel()
	m1, m2 := newMaster(t, sparkmsg.WireE), newMaster(t, sparkmsg.WireE)
	m2.Standby.Store(true)
	a := startApp(t, nil, m1, m2)
	m1.Stop()
	eventually.True(t, "the disconnect", func() bool { _, up := a.Master(); return !up })
	if a.Err() != nil {
		t.Error("a lost master ended the application")
	}
	m2.push(a, &sparkmsg.MasterChanged{Master: m2.Ref(), MasterWebUIURL: "http://m2"})
	eventually.True(t, "acknowledgement", func() bool { return len(m2.seen("MasterChangeAcknowledged")) == 1 })
	if ack := m2.seen("MasterChangeAcknowledged")[0].(*sparkmsg.MasterChangeAcknowledged); ack.AppID != a.ID() {
		t.Errorf("acknowledged %q", ack.AppID)
	}
	if m, up := a.Master(); m != m2.Addr.String() || !up {
		t.Errorf("master %s %v", m, up)
	}
	if err := a.RequestExecutors(within(t), 5); err != nil {
		t.Error(err)
	}
	r := m2.seen("RequestExecutors")[0].(*sparkmsg.RequestExecutors)
	if r.AppID != a.ID() || len(r.ResourceProfileToTotalExecs) != 1 || r.ResourceProfileToTotalExecs[0].Total != 5 {
		t.Errorf("%+v", r)
	}
	if err := a.KillExecutors(within(t), []int32{4, 1}); err != nil {
		t.Error(err)
	}
	if k := m2.seen("KillExecutors")[0].(*sparkmsg.KillExecutors); !slices.Equal(k.ExecutorIDs, []string{"4", "1"}) {
		t.Errorf("%+v", k)
	}
	if err := a.KillExecutors(within(t), nil); err != nil || len(m2.seen("KillExecutors")) != 1 {
		t.Errorf("nothing to kill: %v", err)
	}
	if err := a.RequestExecutors(within(t), -1); err == nil {
		t.Error("negative total was accepted")
	}
	m2.push(a, &sparkmsg.WorkerRemoved{ID: "w", Host: "h", Message: "lost"})
	m2.push(a, &sparkmsg.ApplicationRemoved{Message: "KILLED"})
	<-a.Done()
	if err := a.Err(); !errors.Is(err, ErrEnded) || !strings.HasSuffix(err.Error(), "KILLED") {
		t.Error(err)
	}
	if err := a.RequestExecutors(within(t), 0); !errors.Is(err, ErrEnded) {
		t.Error(err)
	}
	if err := a.Stop(within(t)); err != nil {
		t.Error(err)
	}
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
			if err := <-result; err != nil {
				t.Error(err)
			}
			if len(m2.seen("RequestExecutors")) != 1 {
				t.Error("new leader did not get the request")
			}
		})
	}
}

func TestRequestOutcomes(t *testing.T) {
	t.Parallel()
	m := newMaster(t, sparkmsg.WireB)
	a := startApp(t, nil, m)
	m.respond(&sparkmsg.Boolean{}, nil)
	if err := a.RequestExecutors(within(t), 1); !errors.Is(err, ErrRefused) {
		t.Error(err)
	}
	m.respond(&sparkmsg.MasterInStandby{}, nil)
	if err := a.RequestExecutors(within(t), 1); err == nil || errors.Is(err, ErrRefused) {
		t.Error(err)
	}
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
	err := a.RequestExecutors(ctx, 1)
	if remote := (*sparkrpc.RemoteError)(nil); !errors.Is(err, context.Canceled) || !errors.As(err, &remote) {
		t.Error(err)
	}
}

func TestIPv6DriverHasBrackets(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"fd00::5", "[fd00::5]"} {
		cfg := Config{Host: host}
		cfg.setDefaults()
		a := &App{cfg: cfg, self: frame.Address{Host: cfg.Host, Port: 1}}
		if got, want := a.description().Command.Arguments[1],
			"spark://CoarseGrainedScheduler@[fd00::5]:1"; got != want {
			t.Errorf("%s: driver URL = %s, want %s", host, got, want)
		}
		answer := a.executorConfig(0).(*sparkmsg.ForWireVersion).Message.(*sparkmsg.SparkAppConfig)
		if p := answer.SparkProperties[0]; p.Key != hostProperty || p.Value != "[fd00::5]" {
			t.Errorf("%s: property = %v", host, p)
		}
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
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if a.version != sparkmsg.WireD {
		t.Errorf("wire version %s", a.version)
	}
}
