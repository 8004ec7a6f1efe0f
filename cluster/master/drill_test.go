package master_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master"
	"raftmaster/cluster/ops/drill"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// drillHTTP is raftctl's side of a drill.
type drillHTTP struct{ c *http.Client }

func newDrillHTTP(t testing.TB) drillHTTP {
	tr := &http.Transport{MaxIdleConnsPerHost: 8}
	t.Cleanup(tr.CloseIdleConnections)
	return drillHTTP{&http.Client{Transport: tr}}
}

func (d drillHTTP) Get(ctx context.Context, endpoint, path string, v any) error {
	return d.call(ctx, http.MethodGet, endpoint+path, nil, v)
}

func (d drillHTTP) Post(ctx context.Context, endpoint, path string, req, v any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	return d.call(ctx, http.MethodPost, endpoint+path, body, v)
}

func (d drillHTTP) call(ctx context.Context, method, url string, body []byte, v any) error {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := d.c.Do(req)
	if err != nil {
		return err
	}
	data, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		var e adminapi.Error
		if err := json.Unmarshal(data, &e); err != nil {
			return fmt.Errorf("%s: %s", resp.Status, data)
		}
		return &e
	}
	return json.Unmarshal(data, v)
}

func enableDrills(cfg *config.Config) { cfg.EnableDrills, cfg.DrillsInProcess = true, true }

// supervise restarts masters that a drill has stopped, until the test finishes.
func (c *cluster) supervise() {
	var wg sync.WaitGroup
	c.t.Cleanup(wg.Wait)
	for _, m := range c.masters {
		wg.Go(func() { m.supervise(c.t) })
	}
}

func (m *member) supervise(t testing.TB) {
	for {
		select {
		case <-t.Context().Done():
			return
		case err := <-m.Server().Fatal():
			switch {
			case errors.Is(err, master.ErrDrillExit):
				m.Kill()
			case errors.Is(err, master.ErrDrill):
				m.Stop()
			default:
				t.Errorf("%s failed: %v", m, err)
				return
			}
		}
		if err := m.TryStart(); err != nil {
			t.Errorf("restart %s: %v", m, err)
			return
		}
	}
}

// runDrill completes cfg and runs the drill as soon as its preflight passes.
func (c *cluster) runDrill(cfg drill.Config) (r *drill.Report) {
	cfg.Client, cfg.Endpoints, cfg.By, cfg.Limit = newDrillHTTP(c.t), c.WebURLs(), "test", eventually.Timeout
	cfg.TestApp = drill.SparkTestApp{Host: harness.NewHost(c.t)}
	eventually.NoError(c.t, "the preflight to pass", func() (err error) {
		if r, err = drill.Run(c.t.Context(), cfg); err == nil && len(r.Rounds) == 0 {
			err = fmt.Errorf("%q", r.Problems)
		}
		return err
	})
	return r
}

// populate creates everything that a drill compares: executors, running and waiting drivers, and a drained worker.
func (c *cluster) populate() {
	c.t.Helper()
	for range 3 {
		c.readyWorker(sparkmsg.WireE, 4)
	}
	a, b := c.readyApp(sparkmsg.WireE, 4), c.readyApp(sparkmsg.WireE, 3)
	c.waitRunning(a, 4)
	c.waitRunning(b, 3)
	s := c.submitter(sparkmsg.WireE)
	id := c.submit(s, testpeer.DriverJob("Main", 1, 512, true, c.Addresses()...))
	c.waitDriverState(s, id, sparkmsg.DriverRunning)
	c.submit(s, testpeer.DriverJob("Waits", 64, 512, false, c.Addresses()...))
	var done adminapi.WorkerChange
	c.leader().operate(c.t, "/v1/drain", adminapi.DrainRequest{Worker: c.workers[2].ID(), On: true}, &done)
}

// After each kind of fault on a busy cluster there is a leader again, nothing is lost, and every step was timed.
func TestEveryDrillPasses(t *testing.T) {
	capability.NeedTime(t)
	slow(t)
	t.Parallel()
	for _, kind := range drill.Kinds() {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			timeout, duration := longTimeout, 6*time.Second
			if kind == drill.Partition || kind == drill.PauseLeader || kind == drill.FullDisk {
				timeout, duration = 3*time.Second, 12*time.Second // the election must be over before the fault ends
			}
			c := start(t, 3, enableDrills, harness.WithFailoverTimeout(timeout))
			c.populate()
			c.supervise()
			checkReport(t, kind, c.runDrill(drill.Config{Kind: kind, Duration: duration}))
		})
	}
}

func checkReport(t *testing.T, kind string, r *drill.Report) {
	t.Helper()
	report, err := json.MarshalIndent(r, "", " ")
	require.NoError(t, err)
	require.Equal(t, drill.Passed, r.Outcome, "%s: %s", kind, report)
	require.Len(t, r.Rounds, 1, kind)
	x := &r.Rounds[0]
	assert.True(t, x.Compared, "%s: the states were not compared", kind)
	assert.Zero(t, x.Damages(), "%s: damage in %+v", kind, x.Differences)
	assert.Equal(t, new(true), x.ReplicasEqual, "%s: ReplicasEqual", kind)
	assert.Equal(t, 7, x.Before.Executors, kind)
	assert.Equal(t, 7, x.After.Executors, kind)
	assert.Equal(t, 2, x.Before.Drivers, kind)
	assert.Equal(t, 3, x.After.Workers, kind)
	wanted := []string{"first_registration", "total"}
	switch kind {
	case drill.Transfer, drill.KillLeader, drill.Partition, drill.FullDisk, drill.PauseLeader:
		wanted = append(wanted, "leader_gone", "leader_elected", "leader_alive", "workers_attached",
			"drivers_attached", "target_back")
		assert.NotEqual(t, x.Leader.NodeID, x.NewLeader.NodeID, "%s: the leader did not change", kind)
	case drill.RollingRestart:
		require.Len(t, x.Restarted, 3)
		for _, m := range x.Restarted {
			assert.NotNil(t, m.BackMillis, "the return was not measured: %+v", m)
		}
		assert.NotNil(t, x.Restarted[2].TransferMillis, "the transfer was not measured")
	}
	for _, name := range wanted {
		assert.NotNil(t, x.Steps.Get(name), "%s: the step %s was not measured", kind, name)
	}
}

// Changes that workers and applications make during a drill are not reported as damage.
func TestDrillExplainsConcurrentChanges(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3, enableDrills)
	c.populate()
	c.supervise()
	cfg := drill.Config{Kind: drill.SlowDisk, Duration: 6 * time.Second}
	var once sync.Once
	hasFault := func(m *member) bool { return m.Server().DrillStatus().Fault != nil }
	cfg.Progress = func(string) {
		if slices.ContainsFunc(c.masters, hasFault) {
			once.Do(func() {
				c.readyWorker(sparkmsg.WireE, 1)
				c.apps[1].Unregister()
			})
		}
	}
	r := c.runDrill(cfg)
	require.Equal(t, drill.Passed, r.Outcome, "%+v", r.Rounds)
	var kinds []string
	for _, d := range r.Rounds[0].Differences {
		assert.True(t, d.Explained, "not explained: %+v", d)
		if d.Change != "new" {
			assert.NotZero(t, d.Index, "log index of %+v", d)
		}
		kinds = append(kinds, d.Kind+" "+d.Change)
	}
	for _, want := range []string{"worker new", "application ended", "executor ended"} {
		assert.Contains(t, kinds, want)
	}
}

// Without --enable-drills there are no routes and no hooks.
func TestDrillsAreOffUnlessEnabled(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	m := c.masters[0]
	for _, path := range []string{"lock", "release", adminapi.DrillExit, adminapi.DrillRestart, adminapi.DrillPause,
		adminapi.DrillPartition, adminapi.DrillSlowDisk, adminapi.DrillFullDisk, adminapi.DrillEnd} {
		status, response, _ := m.post("/v1/drill/"+path, "application/json", "{}")
		assert.Equal(t, http.StatusNotFound, status, "%s: %s", path, response)
	}
	for _, path := range []string{"/v1/drill", "/v1/drill/state", "/v1/drill/log"} {
		status, response := m.get(path)
		assert.Equal(t, http.StatusNotFound, status, "%s: %s", path, response)
	}
	f := m.Server().NodeConfig().Faults
	assert.Nil(t, f.Partitioner, "hooks are set although drills are off")
	assert.Nil(t, f.WriteFault)
	assert.Nil(t, f.BeforeSync)
}

// lockAll waits until the masters are in contact, which a fault requires, and locks each for as long as possible.
func (c *cluster) lockAll(id string) {
	c.t.Helper()
	for _, m := range c.masters {
		eventually.True(c.t, "three masters in contact", func() bool {
			return m.Server().Brief().Quorum.Tolerance == 1
		})
		var st adminapi.DrillStatus
		m.operate(c.t, "/v1/drill/lock",
			adminapi.DrillLockRequest{Drill: id, By: "test", TTLMillis: adminapi.DrillMaxLockMillis}, &st)
	}
}

// inject begins a fault. It waits while the cluster, still recovering from an earlier one, could not tolerate it.
func (m *member) inject(t testing.TB, req adminapi.DrillFaultRequest) adminapi.DrillStatus {
	t.Helper()
	var st adminapi.DrillStatus
	eventually.NoError(t, "the "+req.Kind+" request to be accepted", func() error {
		return drillHTTP{web}.Post(t.Context(), m.WebURL(), "/v1/drill/"+req.Kind, req, &st)
	})
	return st
}

func (m *member) lastFault() string {
	st := m.Server().DrillStatus()
	if st.Fault != nil || st.Last == nil {
		return ""
	}
	return st.Last.Kind + " " + st.Last.Ended
}

// A fault ends when its lock is not renewed, as when raftctl is killed.
func TestFaultEndsWhenLockExpires(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3, enableDrills)
	for _, kind := range []string{adminapi.DrillPartition, adminapi.DrillSlowDisk, adminapi.DrillFullDisk,
		adminapi.DrillPause} {
		c.lockAll(kind)
		m := c.leader()
		st := m.inject(t, adminapi.DrillFaultRequest{Kind: kind, Drill: kind, DurationMillis: 60_000, DelayMillis: 10})
		require.NotNil(t, st.Fault, kind)
		require.Equal(t, kind, st.Fault.Kind)
		require.NotNil(t, st.Lock, kind)
		// Shorten the locks only now, so that they cannot expire first. A paused master does not serve HTTP.
		for _, m := range c.masters {
			req := adminapi.DrillLockRequest{Drill: kind, TTLMillis: 1000}
			_, err := m.Server().Drills().Lock(t.Context(), req)
			require.NoError(t, err)
		}
		eventually.True(t, "the "+kind+" fault to end", func() bool {
			return m.lastFault() == kind+" "+adminapi.DrillEndedAbandoned
		})
		c.leader()
		eventually.True(t, "all locks to expire", func() bool {
			for _, m := range c.masters {
				if m.Server().DrillStatus().Lock != nil {
					return false
				}
			}
			return true
		})
	}
	events := c.masters[0].Server().Events()
	assert.True(t, slices.ContainsFunc(events, func(e adminapi.Event) bool {
		return e.Kind == "drill" && strings.Contains(e.Message, "by test from local (127.")
	}), "no event names the drill's author: %+v", events)
}

func TestFaultEndsByDurationOrRequest(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3, enableDrills)
	m := c.standbys()[0]
	c.lockAll("x")
	m.inject(t, adminapi.DrillFaultRequest{
		Kind: adminapi.DrillSlowDisk, Drill: "x", DurationMillis: 300, DelayMillis: 1,
	})
	eventually.True(t, "slow-disk duration", func() bool { return m.lastFault() == "slow-disk duration" })
	m.inject(t, adminapi.DrillFaultRequest{Kind: adminapi.DrillFullDisk, Drill: "x", DurationMillis: 60_000})
	m.inject(t, adminapi.DrillFaultRequest{Kind: adminapi.DrillEnd, Drill: "x"})
	assert.Equal(t, "full-disk "+adminapi.DrillEndedRequested, m.lastFault(), "after an explicit end")
	m.inject(t, adminapi.DrillFaultRequest{Kind: adminapi.DrillPartition, Drill: "x", DurationMillis: 60_000})
	var st adminapi.DrillStatus
	m.operate(t, "/v1/drill/release", adminapi.DrillReleaseRequest{Drill: "x"}, &st)
	assert.Nil(t, st.Lock, "after the release")
	assert.Nil(t, st.Fault)
	assert.Equal(t, "partition "+adminapi.DrillEndedRequested, m.lastFault())
	// A renewal that arrives after the release is rejected.
	status, response, _ := m.post("/v1/drill/lock", "application/json", `{"drill":"x","by":"test","ttl_millis":1000}`)
	assert.Equal(t, http.StatusConflict, status, "a late renewal")
	assert.Contains(t, response, "already finished")
}

// Each safety check of the drill interface rejects its case.
func TestUnsafeDrillRequestsAreRejected(t *testing.T) {
	slow(t)
	t.Parallel()
	c := start(t, 3, enableDrills)
	m := c.standbys()[0]
	refused := func(why string, path string, req any, want string) {
		t.Helper()
		body, err := json.Marshal(req)
		require.NoError(t, err)
		status, response, _ := m.post("/v1/drill/"+path, "application/json", string(body))
		assert.NotEqual(t, http.StatusOK, status, why)
		assert.Contains(t, response, want, why)
	}
	fault := func(millis, delay int64, peers ...string) adminapi.DrillFaultRequest {
		return adminapi.DrillFaultRequest{Drill: "x", DurationMillis: millis, DelayMillis: delay, Peers: peers}
	}
	refused("no lock", adminapi.DrillPause, fault(10, 0), "lock every master")
	c.lockAll("x")
	refused("second lock", "lock", adminapi.DrillLockRequest{Drill: "y", By: "other", TTLMillis: 1000},
		"another drill is running: x by test")
	refused("release by another drill", "release", adminapi.DrillReleaseRequest{Drill: "y"}, "another drill")
	refused("lock too long", "lock", adminapi.DrillLockRequest{Drill: "x", TTLMillis: 1 << 40}, "ttl_millis")
	refused("no duration", adminapi.DrillPartition, fault(0, 0), "duration_millis")
	refused("duration too long", adminapi.DrillFullDisk, fault(86_400_000, 0), "duration_millis")
	refused("delay too long", adminapi.DrillSlowDisk, fault(1000, 1<<40), "delay_millis")
	refused("unknown peer", adminapi.DrillPartition, fault(1000, 0, "h:1"), "no other master")
	refused("unknown fault", "melt", fault(1000, 0), adminapi.CodeUnknownRoute)
	m.inject(t, adminapi.DrillFaultRequest{
		Kind: adminapi.DrillSlowDisk, Drill: "x", DurationMillis: 60_000, DelayMillis: 1,
	})
	refused("second fault", adminapi.DrillFullDisk, fault(1000, 0), "already active")
	m.inject(t, adminapi.DrillFaultRequest{Kind: adminapi.DrillEnd, Drill: "x"})
	for _, o := range c.masters {
		if o != m && o != c.leader() {
			o.Kill()
			break
		}
	}
	eventually.True(t, "two masters left", func() bool { return m.Server().Brief().Quorum.Tolerance == 0 })
	refused("no tolerance", adminapi.DrillExit, fault(0, 0), "would stop the cluster")
}
