package master_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

var web = &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{Proxy: nil, DisableKeepAlives: true}}

// do sends a request. Status 0 means that there was no response; body is then the error.
func do(client *http.Client, req *http.Request) (status int, body string, header http.Header) {
	resp, err := client.Do(req)
	if err != nil {
		return 0, err.Error(), nil
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error(), nil
	}
	return resp.StatusCode, string(b), resp.Header
}

// get requests a path on the master's web port.
func (m *member) get(path string) (status int, body string) {
	req, err := http.NewRequest(http.MethodGet, m.WebURL()+path, nil)
	if err != nil {
		return 0, err.Error()
	}
	status, body, _ = do(web, req)
	return status, body
}

// getJSON decodes a successful JSON response into out.
func (m *member) getJSON(t testing.TB, path string, out any) {
	t.Helper()
	status, body := m.get(path)
	require.Equal(t, http.StatusOK, status, "GET %s%s: %s", m.WebURL(), path, body)
	require.NoError(t, json.Unmarshal([]byte(body), out), "GET %s%s: %s", m.WebURL(), path, body)
}

// sparkState is the part of /json/ that the tests use.
type sparkState struct {
	Status     string
	Workers    []struct{ ID, State string }
	CoresUsed  int
	ActiveApps []struct {
		ID, State string
		Cores     int
	}
}

func TestHTTPOfLeaderAndStandbys(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	c.readyWorker(sparkmsg.WireB, 2)
	a := c.readyApp(sparkmsg.WireB, 2)
	c.waitRunning(a, 2)
	c.settle()
	l := c.leader()
	for _, m := range c.masters {
		want, state := http.StatusServiceUnavailable, adminapi.StateStandby
		if m == l {
			want, state = http.StatusOK, adminapi.StateAlive
		}
		eventually.True(t, "/readyz of "+m.WebURL(), func() bool {
			status, _ := m.get("/readyz")
			return status == http.StatusOK
		})
		status, body := m.get("/healthz")
		assert.Equal(t, http.StatusOK, status, "/healthz of a %s: %s", state, body)
		status, body = m.get("/leader")
		assert.Equal(t, want, status, "/leader of a %s", state)
		assert.Contains(t, body, l.WebURL(), "/leader of a %s", state)
		var s sparkState
		m.getJSON(t, "/json/", &s)
		assert.Equal(t, state, s.Status)
		if m == l {
			assert.Len(t, s.Workers, 1)
			require.Len(t, s.ActiveApps, 1)
			assert.Equal(t, a.ID(), s.ActiveApps[0].ID)
			assert.Equal(t, 2, s.CoresUsed)
		} else {
			assert.Empty(t, s.Workers, "on a standby")
			assert.Empty(t, s.ActiveApps, "on a standby")
			assert.Zero(t, s.CoresUsed, "on a standby")
		}
		status, body = m.get("/metrics")
		assert.Equal(t, http.StatusOK, status, "/metrics of a %s", state)
		assert.Contains(t, body, "raftmaster_term ", "/metrics of a %s", state)
	}
	last := c.masters[2]
	for _, name := range []string{"raftmaster_apply_duration_seconds_count",
		`raftmaster_connections{kind="internal"}`,
		`raftmaster_executors{state="RUNNING"} 2`, `raftmaster_workers{state="ALIVE"} 1`,
		"raftmaster_decode_errors_total"} {
		_, body := last.get("/metrics")
		assert.Contains(t, body, name)
	}
}

// Raft's own metrics have one sink per process, which belongs to the master started last, so this test is not parallel.
func TestRaftMetricsAreServed(t *testing.T) {
	m := start(t, 1).leader()
	eventually.True(t, "Raft's metrics", func() bool {
		_, body := m.get("/metrics")
		return strings.Contains(body, "raftmaster_raft_")
	})
}

// A new leader's status lists the peers it is waiting for, until all are back.
func TestTakeoverStatus(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3)
	w := c.readyWorker(sparkmsg.WireE, 1)
	a := c.readyApp(sparkmsg.WireE, 1)
	c.waitRunning(a, 1)
	w.Switches.NoList.Store(true)
	w.Switches.NoHeartbeat.Store(true)
	old := c.leader()
	old.Kill()
	l := c.leader()
	eventually.NoError(t, "the silent worker to be listed", func() error {
		var st adminapi.Status
		l.getJSON(t, "/v1/status", &st)
		if st.Takeover == nil || len(st.Takeover.Awaited) != 1 || st.Takeover.Awaited[0].ID != w.ID() ||
			st.Takeover.Awaited[0].Kind != "worker" {
			return fmt.Errorf("takeover %+v", st.Takeover)
		}
		if to := st.Takeover; to.Term != st.Term || to.DeadlineMillis <= to.StartedMillis {
			return fmt.Errorf("takeover %+v in term %d", to, st.Term)
		}
		return nil
	})
	w.Switches.NoList.Store(false)
	w.Switches.NoHeartbeat.Store(false)
	eventually.True(t, "the takeover to finish", func() bool {
		var st adminapi.Status
		l.getJSON(t, "/v1/status", &st)
		return st.Takeover == nil
	})
	assert.Len(t, w.Executors(), 1)
}

// watcher polls /leader on all masters until it is stopped.
type watcher struct {
	stop chan struct{}
	wg   sync.WaitGroup

	mu      sync.Mutex
	newest  uint64            // the highest term in which a master has reported itself as the leader
	leaders map[uint64]string // by term
	wrong   []string
}

func watch(c *cluster) *watcher {
	w := &watcher{stop: make(chan struct{}), leaders: map[uint64]string{}}
	for _, m := range c.masters {
		w.wg.Go(func() {
			for {
				select {
				case <-w.stop:
					return
				case <-time.After(2 * time.Millisecond):
					w.sample(m)
				}
			}
		})
	}
	return w
}

// sample polls one master. It is an error if two masters lead in the same term, or if a master leads in an older term
// than one that had been seen before the request was sent.
func (w *watcher) sample(m *member) (leads bool) {
	w.mu.Lock()
	before := w.newest
	w.mu.Unlock()
	status, body := m.get("/leader")
	if status != http.StatusOK {
		return false
	}
	var a adminapi.LeaderResponse
	err := json.Unmarshal([]byte(body), &a)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch other, ok := w.leaders[a.Term]; {
	case err != nil || !a.IsLeader || a.State != adminapi.StateAlive:
		w.wrong = append(w.wrong, fmt.Sprintf("200 with %s (%v)", body, err))
	case ok && other != a.Node:
		w.wrong = append(w.wrong, fmt.Sprintf("%s and %s lead in term %d", other, a.Node, a.Term))
	case a.Term < before:
		w.wrong = append(w.wrong, fmt.Sprintf("%s leads in term %d although term %d has a leader",
			a.Node, a.Term, before))
	}
	w.leaders[a.Term], w.newest = a.Node, max(w.newest, a.Term)
	return true
}

// end stops the polling and returns the number of terms that had a leader.
func (w *watcher) end(t testing.TB) int {
	t.Helper()
	close(w.stop)
	w.wg.Wait()
	assert.Empty(t, w.wrong, "wrong responses to /leader")
	return len(w.leaders)
}

// R20: two masters never report themselves as the leader at once, whether the leader dies, stops or transfers
// leadership.
func TestOneLeaderAtAnyMoment(t *testing.T) {
	t.Parallel()
	c := start(t, 3, shortFailover)
	w := watch(c)
	seen := func() {
		t.Helper()
		eventually.True(t, "/leader to return 200 on the leader", func() bool {
			return w.sample(c.leader()) // the pollers alone may miss a short term
		})
	}
	rounds := 4
	if testing.Short() {
		rounds = 1
	}
	for range rounds {
		seen()
		old := c.leader()
		old.Kill()
		seen()
		old.Start()
		old = c.leader()
		eventually.NoError(t, "a leadership transfer", func() error {
			if c.leader() != old {
				return nil
			}
			_, err := old.Server().Node().TransferLeadership(t.Context(), "")
			return err
		})
		seen()
		old = c.leader()
		old.Stop()
		seen()
		old.Start()
	}
	assert.GreaterOrEqual(t, w.end(t), 2*rounds, "terms seen with a leader")
}
