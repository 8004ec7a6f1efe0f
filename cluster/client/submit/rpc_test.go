package submit

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

// startMaster starts a scripted master that decodes only the given wire versions, or all if none is given.
func startMaster(t *testing.T, versions ...sparkmsg.WireVersion) *fakemaster.Master {
	t.Helper()
	m := fakemaster.Start(t, fakemaster.Config{})
	fakemaster.On(m, func(r *fakemaster.Request, _ sparkmsg.Message) {
		if len(versions) > 0 && !slices.ContainsFunc(versions, r.WireVersions.Has) {
			r.Reply(nil, errors.New("java.io.InvalidClassException: local class incompatible"))
			return
		}
		m.Default(r)
	})
	return m
}

func submissions(m *fakemaster.Master) []*sparkmsg.RequestSubmitDriver {
	return fakemaster.Received[*sparkmsg.RequestSubmitDriver](m)
}

func newRPC(t *testing.T, cfg Config) Client {
	t.Helper()
	c, err := NewRPC(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Only the leader gets the submission, whatever else is in the list (B-134).
func TestRPCFindsLeader(t *testing.T) {
	t.Parallel()
	lead, follower, dead := startMaster(t), startMaster(t), deadAddress(t)
	follower.Standby.Store(true)
	fakemaster.On(lead, func(r *fakemaster.Request, m *sparkmsg.RequestDriverStatus) {
		if m.DriverID != fakemaster.DriverID {
			lead.Default(r)
			return
		}
		r.Reply(&sparkmsg.DriverStatusResponse{
			Found: true, State: new(sparkmsg.DriverRunning), WorkerID: new("w"), WorkerHostPort: new("h:1"),
		}, nil)
	})
	for i, list := range [][]string{{lead.Addr.String(), follower.Addr.String(), dead},
		{dead, follower.Addr.String(), lead.Addr.String()}} {
		c := newRPC(t, Config{Masters: list, SparkVersion: "4.3.0"})
		s, err := c.Submit(t.Context(), plainJob)
		if err != nil || s.ID != "driver-1" || s.Master != lead.Addr.String() {
			t.Fatalf("submit: %+v, %v", s, err)
		}
		if len(submissions(lead)) != i+1 || len(submissions(follower)) != 0 {
			t.Errorf("%d and %d submissions", len(submissions(lead)), len(submissions(follower)))
		}
		st, err := c.Status(t.Context(), "driver-1")
		if want := (Status{
			ID: "driver-1", Found: true, State: "RUNNING", WorkerID: "w", WorkerAddress: "h:1",
			Master: lead.Addr.String(),
		}); err != nil || st != want {
			t.Errorf("status: %+v, %v", st, err)
		}
		if st, err = c.Status(t.Context(), "driver-2"); err != nil || st.Found {
			t.Errorf("status of an unknown driver: %+v, %v", st, err)
		}
		if k, err := c.Kill(t.Context(), "driver-2"); err != nil || k.Accepted {
			t.Errorf("kill of an unknown driver: %+v, %v", k, err)
		}
		if k, err := c.KillAll(t.Context()); err != nil || !k.Accepted {
			t.Errorf("kill all: %+v, %v", k, err)
		}
	}
	if got := submissions(lead)[1].DriverDescription.Command.JavaOpts; !strings.Contains(strings.Join(got, " "),
		"-Dspark.master=spark://"+dead+",") {
		t.Errorf("spark.master is not the whole list: %v", got)
	}
}

// raftmaster treats submissions from one address as repetitions.
func TestRPCSubmissionsUseSeparateAddresses(t *testing.T) {
	t.Parallel()
	m, senders := startMaster(t), map[frame.Address]bool{}
	fakemaster.On(m, func(r *fakemaster.Request, _ *sparkmsg.RequestSubmitDriver) {
		senders[*r.Sender] = true
		m.Default(r)
	})
	c := newRPC(t, Config{Masters: []string{m.Addr.String()}, SparkVersion: "4.3.0"})
	for range 3 {
		if _, err := c.Submit(t.Context(), plainJob); err != nil {
			t.Fatal(err)
		}
	}
	m.Do(func() {
		if len(senders) != 3 {
			t.Errorf("three submissions came from %v", senders)
		}
	})
}

func TestRPCReportsOtherSecuritySettingsAtOnce(t *testing.T) {
	t.Parallel()
	m := fakemaster.Start(t, fakemaster.Config{Auth: sparkauth.Config{Secret: "secret", Engine: true}})
	for auth, want := range map[sparkauth.Config]error{
		{}:                              sparkauth.ErrSecretRequired,
		{Secret: "wrong", Engine: true}: sparkauth.ErrWrongSecret,
		{Secret: "secret", Engine: true, EngineVersion: 2}: sparkauth.ErrCipherMismatch,
	} {
		c := newRPC(t, Config{
			Masters: []string{deadAddress(t), m.Addr.String()}, SparkVersion: "4.3.0", Auth: auth,
			LeaderTimeout: time.Hour,
		})
		if _, err := c.Submit(t.Context(), plainJob); !errors.Is(err, want) || !is[*GatewayError](err) {
			t.Errorf("%v: %v, want %v", auth, err, want)
		}
	}
}

// A submission whose response is lost is never repeated.
func TestRPCUnknownOutcome(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*fakemaster.Request){
		"closed": func(r *fakemaster.Request) { r.Conn.Close("test") },
		"late":   func(*fakemaster.Request) {},
		"failed": func(r *fakemaster.Request) { r.Reply(nil, errors.New("lost leadership")) },
		"wrong":  func(r *fakemaster.Request) { r.Reply(&sparkmsg.Boolean{}, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startMaster(t)
			fakemaster.On(m, func(r *fakemaster.Request, _ *sparkmsg.RequestSubmitDriver) { lose(r) })
			c := newRPC(t, Config{
				Masters: []string{m.Addr.String(), deadAddress(t)}, SparkVersion: "3.5.9", AskTimeout: 2 * time.Second,
			})
			_, err := c.Submit(t.Context(), plainJob)
			var unknown *UnknownError
			if !errors.As(err, &unknown) || len(submissions(m)) != 1 {
				t.Errorf("%d submissions, %v", len(submissions(m)), err)
			}
		})
	}
}

// Leadership moves between the leader search and the submission.
func TestRPCFollowsLeadershipChange(t *testing.T) {
	t.Parallel()
	a, b := startMaster(t), startMaster(t)
	b.Standby.Store(true)
	fakemaster.On(a, func(r *fakemaster.Request, _ *sparkmsg.RequestSubmitDriver) {
		a.Standby.Store(true)
		b.Standby.Store(false)
		r.Reply(&sparkmsg.SubmitDriverResponse{Message: "Current state is not alive: STANDBY. Can only accept " +
			"driver submissions in ALIVE state."}, nil)
	})
	c := newRPC(t, Config{Masters: []string{a.Addr.String(), b.Addr.String()}, SparkVersion: "4.0.1"})
	s, err := c.Submit(t.Context(), plainJob)
	if err != nil || s.Master != b.Addr.String() || len(submissions(a)) != 1 || len(submissions(b)) != 1 {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestRPCWithOtherRelease(t *testing.T) {
	t.Parallel()
	m := startMaster(t, sparkmsg.WireA, sparkmsg.WireB)
	c := newRPC(t, Config{Masters: []string{m.Addr.String()}, SparkVersion: "4.3.0"})
	_, err := c.Submit(t.Context(), plainJob)
	var wrong *GatewayError
	if !errors.As(err, &wrong) || !strings.Contains(err.Error(), "another Spark release") {
		t.Errorf("got %v", err)
	}
	if _, err := newRPC(t, Config{Masters: []string{m.Addr.String()},
		SparkVersion: "3.5.9"}).KillAll(t.Context()); !errors.Is(err, ErrUnsupported) {
		t.Errorf("kill all with Spark 3: %v", err)
	}
	var invalid *InvalidError
	for _, v := range []string{"", "2.4.0", "latest"} {
		if _, err := NewRPC(Config{Masters: []string{"h:1"}, SparkVersion: v}); !errors.As(err, &invalid) {
			t.Errorf("release %q: %v", v, err)
		}
	}
}

func TestRPCWrongPort(t *testing.T) {
	t.Parallel()
	web := serve(t, http.NotFoundHandler())
	c := newRPC(t, Config{Masters: []string{web}, SparkVersion: "4.3.0", LeaderTimeout: time.Second})
	_, err := c.Submit(t.Context(), plainJob)
	var wrong *GatewayError
	if !errors.As(err, &wrong) || !strings.Contains(err.Error(), "speaks HTTP") {
		t.Errorf("got %v", err)
	}
}

func TestRPCHugeJob(t *testing.T) {
	t.Parallel()
	m := startMaster(t)
	c := newRPC(t, Config{Masters: []string{m.Addr.String()}, SparkVersion: "4.3.0"})
	job := plainJob
	job.Args = []string{strings.Repeat("x", sparkmsg.MaxPayload)}
	var invalid *InvalidError
	if _, err := c.Submit(t.Context(), job); !errors.As(err, &invalid) || !strings.Contains(err.Error(), "shorten") {
		t.Errorf("got %v", err)
	}
	if len(submissions(m)) != 0 {
		t.Error("oversized job was sent")
	}
}

func TestFindRelease(t *testing.T) {
	t.Parallel()
	workers := func(body string) string {
		return "http://" + serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v1/workers" {
				http.NotFound(w, r)
				return
			}
			fmt.Fprint(w, body)
		}))
	}
	spark := "http://" + serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, `<span class="version me-3">3.5.9</span>`)
	}))
	all, three := startMaster(t), startMaster(t, sparkmsg.WireA, sparkmsg.WireB)
	other := startMaster(t, sparkmsg.WireF, sparkmsg.WireG) // Spark 3 for Scala 2.13
	four := startMaster(t, sparkmsg.WireC, sparkmsg.WireD, sparkmsg.WireE)
	one := `{"workers":[{"state":"ALIVE","spark_version":"4.3.0"},{"state":"DEAD","spark_version":"3.5.9"}]}`
	two := `{"workers":[{"state":"ALIVE","spark_version":"4.3.0"},{"state":"ALIVE","wire_version":"B"}]}`
	scala := `{"workers":[{"state":"ALIVE","spark_version":"","wire_version":"G","web_url":"` + spark + `"}]}`
	for name, c := range map[string]struct {
		s         Sources
		want, err string
	}{
		"workers":      {Sources{Web: []string{workers(one)}}, "4.3.0", ""},
		"two releases": {Sources{Web: []string{workers(two)}}, "", "3.5.0, 4.3.0"},
		"its Scala":    {Sources{Web: []string{workers(scala)}}, "3.5.9-scala2.13", ""},
		"no worker": {Sources{Web: []string{workers(`{"workers":[]}`)}, RPC: []string{four.Addr.String()}}, "",
			"no live worker"},
		"for 2.12":     {Sources{Web: []string{spark}, RPC: []string{three.Addr.String()}}, "3.5.9", ""},
		"for 2.13":     {Sources{Web: []string{spark}, RPC: []string{other.Addr.String()}}, "3.5.9-scala2.13", ""},
		"Spark's page": {Sources{Web: []string{"http://" + deadAddress(t), spark}}, "3.5.9", ""},
		"REST": {Sources{REST: []string{deadAddress(t), startREST(t, &fakeBackend{}, "spark://m:1")}}, "4.3.0",
			""},
		"RPC":        {Sources{RPC: []string{four.Addr.String()}}, "4.1.0", ""},
		"raftmaster": {Sources{RPC: []string{all.Addr.String()}}, "", "it names no web UI"},
		"dead":       {Sources{RPC: []string{deadAddress(t)}}, "", "cannot determine"},
	} {
		got, err := FindRelease(t.Context(), c.s)
		if got.Version != c.want || (err == nil) != (c.err == "") || err != nil &&
			!strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

// script is a Client that returns scripted statuses.
type script struct {
	Client
	steps []func() (Status, error)
}

func TestWait(t *testing.T) { synctest.Test(t, testWait) }

func testWait(t *testing.T) {
	at := func(id, state string) func() (Status, error) {
		return func() (Status, error) {
			s := Status{ID: id, Found: true, State: state}
			if state == StateRelaunching {
				s.Message = "Relaunched as driver-2."
			}
			return s, nil
		}
	}
	fails := func() (Status, error) { return Status{}, &NoLeaderError{} }
	missing := func() (Status, error) { return Status{ID: "driver-1"}, nil }
	for name, c := range map[string]struct {
		steps   []func() (Status, error)
		changes string
		last    string
		err     error
	}{
		"finishes": {[]func() (Status, error){at("driver-1", StateSubmitted), at("driver-1", StateSubmitted), fails,
			missing, at("driver-1", StateRunning), at("driver-1", StateFinished)}, "SUBMITTED RUNNING FINISHED",
			StateFinished, nil},
		"relaunched": {[]func() (Status, error){at("driver-1", StateRelaunching), at("driver-2", StateRunning),
			at("driver-2", StateKilled)}, "RELAUNCHING RUNNING KILLED", StateKilled, nil},
		"missing": {[]func() (Status, error){missing, missing, missing}, "", "", ErrNotFound},
	} {
		var changes []string
		w := &script{steps: c.steps}
		s, err := Wait(t.Context(), w, "driver-1",
			WaitOptions{Poll: time.Millisecond, NotFoundTimeout: 3 * time.Millisecond, OnChange: func(s Status) {
				changes = append(changes, s.State)
			}})
		if s.State != c.last || !errors.Is(err, c.err) || strings.Join(changes, " ") != c.changes {
			t.Errorf("%s: %+v, %v, %v", name, s, err, changes)
		}
	}
}

// If the status lacks the successor, Wait calls WaitOptions.Successor until it is known or the time is up.
func TestWaitFollowsRelaunchedDriver(t *testing.T) {
	t.Parallel()
	at := func(id, state string) func() (Status, error) {
		return func() (Status, error) { return Status{ID: id, Found: true, State: state}, nil }
	}
	steps := func() []func() (Status, error) {
		return []func() (Status, error){at("driver-1", StateRelaunching), at("driver-1", StateRelaunching),
			at("driver-1", StateRelaunching), at("driver-2", StateFinished)}
	}
	asked := 0
	s, err := Wait(t.Context(), &script{steps: steps()}, "driver-1",
		WaitOptions{Poll: time.Millisecond, NotFoundTimeout: time.Minute,
			Successor: func(_ context.Context, id string) (string, error) {
				switch asked++; asked {
				case 1:
					return "", errors.New("no leader")
				case 2:
					return "", nil
				}
				return map[string]string{"driver-1": "driver-2"}[id], nil
			}})
	if err != nil || s.ID != "driver-2" || s.State != StateFinished || asked != 3 {
		t.Errorf("%+v, %v after %d lookups", s, err, asked)
	}
	for name, c := range map[string]struct {
		next    string
		err     error
		missing time.Duration
		want    string
	}{
		"permanent":  {"", &NoSuccessorError{Text: "not raftmaster"}, time.Minute, "not raftmaster"},
		"no leader":  {"", errors.New("no response"), time.Millisecond, "no response"},
		"empty":      {"", nil, time.Millisecond, "no successor"},
		"itself":     {"driver-1", nil, time.Millisecond, "no successor"},
		"invalid ID": {"../driver", nil, time.Millisecond, "no successor"},
	} {
		s, err := Wait(t.Context(), &script{steps: steps()[:1]}, "driver-1",
			WaitOptions{Poll: time.Millisecond, NotFoundTimeout: c.missing,
				Successor: func(context.Context, string) (string, error) { return c.next, c.err }})
		var relaunched *RelaunchedError
		if !errors.As(err, &relaunched) || relaunched.ID != "driver-1" || !strings.Contains(err.Error(), c.want) ||
			s.State != StateRelaunching {
			t.Errorf("%s: %+v, %v", name, s, err)
		}
	}
	if s, err := Wait(t.Context(), &script{steps: steps()[:1]}, "driver-1", WaitOptions{}); err != nil ||
		s.State != StateRelaunching {
		t.Errorf("without Successor: %+v, %v", s, err)
	}
}

// The texts are those of transport/portmux.
func TestParseClusterPortHint(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]struct {
		web string
		is  bool
	}{
		"This is the cluster port of a Spark master (RPC); it does not serve HTTP.\n":         {"", true},
		"This is the cluster port of a Spark master (RPC); the web UI is at http://h:8080/\n": {"http://h:8080", true},
		"This is the cluster port of a Spark master (RPC); the web UI is at https://[::1]:8480, the REST " +
			"server is at x\n": {"https://[::1]:8480", true},
		"This is the cluster port of a Spark master (RPC); the web UI is at http://user:pw@h:1/\n": {"", true},
		"This is the cluster port of a Spark master (RPC); the web UI is at file:///etc/passwd\n":  {"", true},
		"<html>This is a page</html>": {"", false},
	} {
		if web, is := parseClusterPortHint([]byte(text)); web != want.web || is != want.is {
			t.Errorf("%q: %q, %v", text, web, is)
		}
	}
}

// Status returns the next step, and repeats the last one.
func (s *script) Status(context.Context, string) (Status, error) {
	step := s.steps[0]
	if len(s.steps) > 1 {
		s.steps = s.steps[1:]
	}
	return step()
}

// loop is a Client whose drivers are each other's successors.
type loop struct {
	Client
	asked int
	stop  func()
}

func (l *loop) Status(_ context.Context, id string) (Status, error) {
	next := "driver-1"
	if id == next {
		next = "driver-2"
	}
	if l.asked++; l.asked == 1000 {
		l.stop()
	}
	return Status{ID: id, Found: true, State: StateRelaunching, Message: "Relaunched as " + next + "."}, nil
}

func TestWaitDoesNotSpin(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	l := &loop{stop: cancel}
	if _, err := Wait(ctx, l, "driver-1", WaitOptions{Poll: time.Hour}); err == nil || l.asked > maxHops {
		t.Errorf("%v after %d requests", err, l.asked)
	}
}
