package submit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/rest"
)

// fakeBackend implements rest.Backend. The zero value is a leader.
type fakeBackend struct {
	refusals  atomic.Int32
	mu        sync.Mutex
	standby   bool
	leader    string
	submitted []rest.Submission
	status    rest.DriverStatus
	err       error // returned by Submit after it has recorded the submission
}

func (b *fakeBackend) standbyError() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.standby {
		b.refusals.Add(1)
		return &rest.NotAliveError{State: "STANDBY", Leader: b.leader}
	}
	return nil
}

func (b *fakeBackend) Submit(_ context.Context, s rest.Submission) (rest.Submitted, error) {
	if err := b.standbyError(); err != nil {
		return rest.Submitted{}, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.submitted = append(b.submitted, s)
	return rest.Submitted{ID: "driver-1", Success: true, Message: "Driver successfully submitted as driver-1"}, b.err
}

func (b *fakeBackend) Kill(_ context.Context, id string) (rest.Killed, error) {
	return rest.Killed{Success: id == "driver-1", Message: "kill " + id}, b.standbyError()
}

func (b *fakeBackend) KillAll(context.Context) (rest.Killed, error) {
	return rest.Killed{Success: true, Message: "all"}, b.standbyError()
}

func (b *fakeBackend) Status(_ context.Context, id string) (rest.DriverStatus, error) {
	if err := b.standbyError(); err != nil || id != "driver-1" {
		return rest.DriverStatus{}, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.status, nil
}
func (b *fakeBackend) Clear(context.Context) error { return b.standbyError() }
func (b *fakeBackend) Ready(context.Context) error { return b.standbyError() }

func (b *fakeBackend) set(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// startREST serves a backend and returns its HOST:PORT.
func startREST(t *testing.T, b rest.Backend, clusterURL string) string {
	t.Helper()
	return serve(t, rest.NewHandler(rest.Options{
		Backend: b, Log: hclog.NewNullLogger(), SparkVersion: "4.3.0", ClusterURL: clusterURL,
	}))
}

func serve(t *testing.T, h http.Handler) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// deadAddress returns an address that refuses connections.
func deadAddress(t *testing.T) string {
	t.Helper()
	return harness.NewHost(t) + ":1" // a parallel test could take a port that was merely closed
}

func newREST(t *testing.T, cfg Config) Client {
	t.Helper()
	c, err := NewREST(cfg)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

var plainJob = Job{Resource: "http://h/j.jar", MainClass: "a.Main"}

// Dead masters and standbys are skipped, whatever their order.
func TestRESTFindsLeader(t *testing.T) {
	t.Parallel()
	lead, follower := &fakeBackend{}, &fakeBackend{standby: true, leader: "The leader is spark://b:7077."}
	lead.status = rest.DriverStatus{Found: true, State: "RUNNING", WorkerID: "w", WorkerHostPort: "h:1"}
	leader, standby, dead := startREST(t, lead, "spark://m:7077"), startREST(t, follower, "spark://m:7077"),
		deadAddress(t)
	for i, list := range [][]string{{leader, standby, dead}, {dead, standby, leader}, {standby, leader}} {
		c := newREST(t, Config{Masters: list})
		s, err := c.Submit(t.Context(), plainJob)
		require.NoError(t, err)
		require.Equal(t, "driver-1", s.ID, "submit")
		require.Equal(t, leader, s.Master)
		st, err := c.Status(t.Context(), "driver-1")
		want := Status{
			ID: "driver-1", Found: true, State: "RUNNING", WorkerID: "w", WorkerAddress: "h:1", Master: leader,
		}
		require.NoError(t, err)
		assert.Equal(t, want, st)
		st, err = c.Status(t.Context(), "driver-2")
		require.NoError(t, err)
		assert.False(t, st.Found, "an unknown driver was found")
		k, err := c.Kill(t.Context(), "driver-2")
		require.NoError(t, err)
		assert.False(t, k.Accepted, "the kill of an unknown driver was accepted")
		assert.Equal(t, "kill driver-2", k.Message)
		k, err = c.KillAll(t.Context())
		require.NoError(t, err)
		assert.True(t, k.Accepted, "kill all was refused: %s", k.Message)
		assert.Len(t, lead.submitted, i+1)
		assert.Empty(t, follower.submitted)
	}
	got := lead.submitted[0].ClientSparkVersion
	assert.Equal(t, "4.3.0", got, "clientSparkVersion is not the server's")
}

func TestRESTWithoutLeader(t *testing.T) {
	t.Parallel()
	follower := &fakeBackend{standby: true, leader: "The leader is spark://b:7077, its REST server is http://b:6066."}
	dead := deadAddress(t)
	c := newREST(t,
		Config{Masters: []string{dead, startREST(t, follower, "spark://m:7077")}, LeaderTimeout: time.Nanosecond})
	_, err := c.Submit(t.Context(), plainJob)
	var none *NoLeaderError
	require.ErrorAs(t, err, &none)
	assert.ErrorContains(t, err, "http://b:6066")
	assert.ErrorContains(t, err, dead)
}

func TestRESTWaitsForLeader(t *testing.T) {
	t.Parallel()
	b := &fakeBackend{standby: true}
	c := newREST(t, Config{Masters: []string{startREST(t, b, "spark://m:7077")}})
	done := make(chan error, 1)
	go func() {
		_, err := c.Submit(t.Context(), plainJob)
		done <- err
	}()
	eventually.True(t, "two refusals", func() bool { return b.refusals.Load() >= 2 })
	b.set(func() { b.standby = false })
	require.NoError(t, <-done)
	assert.Len(t, b.submitted, 1)
}

// A submission whose response is lost is never repeated.
func TestRESTUnknownOutcome(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]http.HandlerFunc{
		"dropped": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"late": func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // The server notices a closed connection only after the body.
			<-r.Context().Done()
		},
		"proxy": func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "bad gateway", http.StatusBadGateway) },
		"cut": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "500")
			fmt.Fprint(w, `{"action"`)
		},
		"html": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") },
	} {
		t.Run(name, func(t *testing.T) {
			var creates atomic.Int32
			m := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost {
					creates.Add(1)
					answer(w, r)
					return
				}
				fmt.Fprint(w, `{"action":"SubmissionStatusResponse","success":false,"serverSparkVersion":"3.5.9"}`)
			}))
			t.Parallel()
			c := newREST(t, Config{Masters: []string{m, m}, AskTimeout: 2 * time.Second})
			_, err := c.Submit(t.Context(), plainJob)
			var unknown *UnknownError
			require.ErrorAs(t, err, &unknown)
			assert.Equal(t, "a.Main", unknown.Name)
			assert.EqualValues(t, 1, creates.Load())
		})
	}
	b := &fakeBackend{err: errors.New("lost leadership")}
	c := newREST(t, Config{Masters: []string{startREST(t, b, "spark://m:7077")}, LeaderTimeout: time.Second})
	_, err := c.Submit(t.Context(), plainJob)
	var unknown *UnknownError
	require.ErrorAs(t, err, &unknown, "lost leadership")
	assert.Len(t, b.submitted, 1)
}

func TestRESTRefusals(t *testing.T) {
	t.Parallel()
	status := func(w http.ResponseWriter) {
		fmt.Fprint(w, `{"action":"SubmissionStatusResponse","success":false,"serverSparkVersion":"3.5.9"}`)
	}
	m := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet:
			status(w)
		case strings.HasSuffix(r.URL.Path, "/create"):
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w,
				`{"action":"ErrorResponse","message":"Malformed request: because","serverSparkVersion":"3.5.9"}`)
		default: // Spark 3.5.9 has no other routes.
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w,
				`{"action":"ErrorResponse","message":"Missing an action: please specify one of /create"}`)
		}
	}))
	c := newREST(t, Config{Masters: []string{m}})
	var refused *RefusedError
	_, err := c.Submit(t.Context(), plainJob)
	require.ErrorAs(t, err, &refused, "submit")
	assert.ErrorContains(t, err, "because")
	_, err = c.KillAll(t.Context())
	assert.ErrorIs(t, err, ErrUnsupported, "kill all")
}

func TestRESTWrongPort(t *testing.T) {
	t.Parallel()
	for name, h := range map[string]http.HandlerFunc{
		"page":      func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>Spark Master</html>") },
		"redirect":  func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/", http.StatusFound) },
		"not found": http.NotFound,
		"protocol": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(468)
			fmt.Fprint(w,
				`{"action":"ErrorResponse","message":"Unknown protocol version","highestProtocolVersion":"v9"}`)
		},
	} {
		c := newREST(t, Config{Masters: []string{serve(t, h)}})
		_, err := c.Submit(t.Context(), plainJob)
		var wrong *GatewayError
		assert.ErrorAs(t, err, &wrong, name)
	}
}

func TestRESTPlainHTTPOnHTTPSPort(t *testing.T) {
	t.Parallel()
	s := httptest.NewTLSServer(http.NotFoundHandler())
	defer s.Close()
	_, err := newREST(t, Config{Masters: []string{s.Listener.Addr().String()}}).Status(t.Context(), "driver-1")
	assert.ErrorIs(t, err, adminapi.ErrHTTPSRequired)
}

func TestBadIDs(t *testing.T) {
	t.Parallel()
	c := newREST(t, Config{Masters: []string{deadAddress(t)}})
	for _, id := range []string{"", "../x", "a b", strings.Repeat("x", 300)} {
		var invalid *InvalidError
		_, err := c.Status(t.Context(), id)
		assert.ErrorAs(t, err, &invalid, "%q", id)
		_, err = c.Kill(t.Context(), id)
		assert.ErrorAs(t, err, &invalid, "%q", id)
	}
}

func TestRESTPresentsJWS(t *testing.T) {
	gateway := serve(t, rest.NewHandler(rest.Options{
		Backend: &fakeBackend{}, Log: hclog.NewNullLogger(), ClusterURL: "spark://a:7077", SparkVersion: "4.3.0",
		Filter: func(_ http.ResponseWriter, r *http.Request) error {
			if r.Header.Get("Authorization") != "Bearer good" {
				return errors.New("JWT Validate Fail")
			}
			return nil
		},
	}))
	for token, want := range map[string]error{"good": nil, "bad": ErrJWSRequired, "": ErrJWSRequired} {
		_, err := newREST(t, Config{Masters: []string{gateway}, Token: token}).Status(t.Context(), "driver-1")
		assert.ErrorIs(t, err, want, "token %q", token)
	}
}
