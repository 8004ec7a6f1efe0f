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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
	require.NoError(t, err)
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
		require.NoError(t, err)
		require.Equal(t, "driver-1", s.ID, "submit")
		require.Equal(t, lead.Addr.String(), s.Master)
		assert.Len(t, submissions(lead), i+1)
		assert.Empty(t, submissions(follower))
		st, err := c.Status(t.Context(), "driver-1")
		want := Status{
			ID: "driver-1", Found: true, State: "RUNNING", WorkerID: "w", WorkerAddress: "h:1",
			Master: lead.Addr.String(),
		}
		require.NoError(t, err)
		assert.Equal(t, want, st)
		st, err = c.Status(t.Context(), "driver-2")
		require.NoError(t, err)
		assert.False(t, st.Found, "an unknown driver was found")
		k, err := c.Kill(t.Context(), "driver-2")
		require.NoError(t, err)
		assert.False(t, k.Accepted, "the kill of an unknown driver was accepted")
		k, err = c.KillAll(t.Context())
		require.NoError(t, err)
		assert.True(t, k.Accepted, "kill all was refused: %s", k.Message)
	}
	got := submissions(lead)[1].DriverDescription.Command.JavaOpts
	assert.Contains(t, strings.Join(got, " "), "-Dspark.master=spark://"+dead+",", "spark.master is not the whole list")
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
		_, err := c.Submit(t.Context(), plainJob)
		require.NoError(t, err)
	}
	m.Do(func() { assert.Len(t, senders, 3) })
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
		_, err := c.Submit(t.Context(), plainJob)
		assert.ErrorIs(t, err, want, "with %v", auth)
		assert.ErrorAs(t, err, new(*GatewayError), "with %v", auth)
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
			require.ErrorAs(t, err, &unknown)
			assert.Len(t, submissions(m), 1)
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
	require.NoError(t, err)
	assert.Equal(t, b.Addr.String(), s.Master)
	assert.Len(t, submissions(a), 1)
	assert.Len(t, submissions(b), 1)
}

func TestRPCWithOtherRelease(t *testing.T) {
	t.Parallel()
	m := startMaster(t, sparkmsg.WireA, sparkmsg.WireB)
	c := newRPC(t, Config{Masters: []string{m.Addr.String()}, SparkVersion: "4.3.0"})
	_, err := c.Submit(t.Context(), plainJob)
	var wrong *GatewayError
	require.ErrorAs(t, err, &wrong)
	assert.ErrorContains(t, err, "another Spark release")
	_, err = newRPC(t, Config{Masters: []string{m.Addr.String()},
		SparkVersion: "3.5.9"}).KillAll(t.Context())
	assert.ErrorIs(t, err, ErrUnsupported, "kill all with Spark 3")
	var invalid *InvalidError
	for _, v := range []string{"", "2.4.0", "latest"} {
		_, err := NewRPC(Config{Masters: []string{"h:1"}, SparkVersion: v})
		assert.ErrorAs(t, err, &invalid, "release %q", v)
	}
}

func TestRPCWrongPort(t *testing.T) {
	t.Parallel()
	web := serve(t, http.NotFoundHandler())
	c := newRPC(t, Config{Masters: []string{web}, SparkVersion: "4.3.0", LeaderTimeout: time.Second})
	_, err := c.Submit(t.Context(), plainJob)
	var wrong *GatewayError
	require.ErrorAs(t, err, &wrong)
	assert.ErrorContains(t, err, "speaks HTTP")
}

func TestRPCHugeJob(t *testing.T) {
	t.Parallel()
	m := startMaster(t)
	c := newRPC(t, Config{Masters: []string{m.Addr.String()}, SparkVersion: "4.3.0"})
	job := plainJob
	job.Args = []string{strings.Repeat("x", sparkmsg.MaxPayload)}
	var invalid *InvalidError
	_, err := c.Submit(t.Context(), job)
	require.ErrorAs(t, err, &invalid)
	assert.ErrorContains(t, err, "shorten")
	assert.Empty(t, submissions(m), "oversized job was sent")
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
		assert.Equal(t, c.want, got.Version, name)
		if c.err == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, c.err, name)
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
		assert.Equal(t, c.last, s.State, name)
		assert.ErrorIs(t, err, c.err, name)
		assert.Equal(t, c.changes, strings.Join(changes, " "), name)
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
	require.NoError(t, err)
	assert.Equal(t, "driver-2", s.ID)
	assert.Equal(t, StateFinished, s.State)
	assert.Equal(t, 3, asked)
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
		require.ErrorAs(t, err, &relaunched, name)
		assert.Equal(t, "driver-1", relaunched.ID, name)
		assert.ErrorContains(t, err, c.want, name)
		assert.Equal(t, StateRelaunching, s.State, name)
	}
	s, err = Wait(t.Context(), &script{steps: steps()[:1]}, "driver-1", WaitOptions{})
	require.NoError(t, err)
	assert.Equal(t, StateRelaunching, s.State, "without Successor")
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
		web, is := parseClusterPortHint([]byte(text))
		assert.Equal(t, want.web, web, "%q", text)
		assert.Equal(t, want.is, is, "%q", text)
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
	_, err := Wait(ctx, l, "driver-1", WaitOptions{Poll: time.Hour})
	require.Error(t, err)
	assert.LessOrEqual(t, l.asked, maxHops)
}
