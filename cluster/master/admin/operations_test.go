package admin

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// fakeLeader is a leader service that commits at once.
type fakeLeader struct {
	t     *testing.T
	n     *fakeNode
	local leader.Status
	calls int
	err   error
	// before runs before a call takes effect, to simulate a concurrent change.
	before func()
}

func (f *fakeLeader) Status(context.Context) (leader.Status, error) { return f.local, nil }

func (f *fakeLeader) begin() error {
	f.calls++
	if f.before != nil {
		f.before()
	}
	return f.err
}

func (f *fakeLeader) KillApplication(_ context.Context, id string) (bool, error) {
	if err := f.begin(); err != nil {
		return false, err
	}
	if a, ok := f.n.View().Application(id); !ok || a.State.Finished() {
		return false, nil
	}
	f.n.apply(f.t, fsm.FinishApplication{
		Meta: fsm.Meta{NowMillis: 900}, AppID: id, State: fsm.AppKilled, Reason: "killed",
	})
	return true, nil
}

func (f *fakeLeader) KillDriver(_ context.Context, id string) (leader.DriverKill, error) {
	if err := f.begin(); err != nil {
		return leader.DriverKill{}, err
	}
	k := f.n.apply(f.t, fsm.RequestKillDriver{Meta: fsm.Meta{NowMillis: 900}, DriverID: id}).(fsm.KillDriverResult)
	return leader.DriverKill{ID: id, Success: k.Known, Message: "Kill request for " + id + " submitted"}, nil
}

func (f *fakeLeader) DecommissionWorkers(_ context.Context, ids []string) (fsm.DecommissionResult, error) {
	if err := f.begin(); err != nil {
		return fsm.DecommissionResult{}, err
	}
	return f.n.apply(f.t,
		fsm.DecommissionWorkers{Meta: fsm.Meta{NowMillis: 900}, IDs: ids, Notify: true}).(fsm.DecommissionResult), nil
}

func (f *fakeLeader) DrainHost(_ context.Context, host string, on, idleOnly bool) (fsm.DrainResult, error) {
	if err := f.begin(); err != nil {
		return fsm.DrainResult{}, err
	}
	r := f.n.apply(f.t, fsm.DrainHost{
		Meta: fsm.Meta{NowMillis: 900}, Host: host, On: on, IdleOnly: idleOnly,
	}).(fsm.DrainResult)
	return r, nil
}

func (f *fakeLeader) SetSharing(_ context.Context, sharing fsm.Sharing) (bool, error) {
	if err := f.begin(); err != nil {
		return false, err
	}
	return f.n.apply(f.t, fsm.SetSharing{Meta: fsm.Meta{NowMillis: 900}, Sharing: sharing}).(bool), nil
}

func (f *fakeLeader) ClearCompleted(context.Context) error {
	if err := f.begin(); err != nil {
		return err
	}
	f.n.apply(f.t, fsm.ClearCompleted{Meta: fsm.Meta{NowMillis: 900}})
	return nil
}

func (f *fakeLeader) ClearExclusions(_ context.Context, workerID, appID string) (int, error) {
	if err := f.begin(); err != nil {
		return 0, err
	}
	return f.n.apply(f.t, fsm.ClearExclusions{
		Meta: fsm.Meta{NowMillis: 900}, WorkerID: workerID, AppID: appID,
	}).(int), nil
}

// newOperationsFixture returns a leader with two workers on one host, a running and a completed application.
func newOperationsFixture(t *testing.T) (n *fakeNode, op *fakeLeader, b *Backend, appID, doneID string) {
	t.Helper()
	n = newNode()
	appID, doneID = populate(t, n)
	n.apply(t, fsm.RegisterWorker{
		Meta: fsm.Meta{NowMillis: 600}, ID: "worker-2", Host: "h", Port: 10, Address: fsm.Address{Host: "h", Port: 10},
		Cores: 1, MemoryMB: 512,
	})
	b = newBackend(n, leader.Status{})
	op = b.cfg.Leader.(*fakeLeader)
	op.t = t
	return n, op, b, appID, doneID
}

func submit(t *testing.T, n *fakeNode, supervise bool) string {
	t.Helper()
	r := n.apply(t, fsm.SubmitDriver{Meta: fsm.Meta{NowMillis: 600, Stamp: "20261130120000"}, Cores: 1, MemoryMB: 512,
		Supervise: supervise, Name: "org.example.Main",
		MainClass: "org.example.Main", JarURL: "file:/a.jar", Payload: []byte{1}, WireVersions: 0b10000})
	return r.(fsm.SubmitDriverResult).ID
}

// A kill is committed through the log, and its result describes the application as it was before.
func TestG58_KillsAreCommitted(t *testing.T) {
	n, op, o, appID, doneID := newOperationsFixture(t)
	ctx := t.Context()
	dry, err := o.Kill(ctx, adminapi.KillRequest{Kind: adminapi.KindApp, ID: appID, DryRun: true})
	require.NoError(t, err)
	assert.False(t, dry.Done, "dry run: Done")
	assert.Equal(t, 1, dry.Executors)
	assert.Equal(t, 2, dry.Cores)
	assert.Equal(t, "RUNNING", dry.State)
	assert.Zero(t, op.calls)
	k, err := o.Kill(ctx, adminapi.KillRequest{Kind: adminapi.KindApp, ID: appID})
	a, _ := n.View().Application(appID)
	require.NoError(t, err)
	assert.True(t, k.Done, "Done")
	assert.Equal(t, fsm.AppKilled, a.State)
	calls := op.calls
	k, err = o.Kill(ctx, adminapi.KillRequest{Kind: adminapi.KindApp, ID: doneID})
	require.NoError(t, err)
	assert.True(t, k.Already, "completed application: Already")
	assert.False(t, k.Done, "completed application: Done")
	assert.Equal(t, calls, op.calls)
	for _, req := range []adminapi.KillRequest{{Kind: adminapi.KindApp, ID: "app-9"},
		{Kind: adminapi.KindDriver, ID: "driver-9"}} {
		_, err := o.Kill(ctx, req)
		assert.Equal(t, adminapi.CodeNotFound, adminapi.ErrorCode(err), "%+v: %v", req, err)
	}
	for _, req := range []adminapi.KillRequest{{}, {Kind: adminapi.KindApp}, {Kind: "worker", ID: "worker-1"}} {
		_, err := o.Kill(ctx, req)
		assert.Equal(t, adminapi.CodeBadRequest, adminapi.ErrorCode(err), "%+v: %v", req, err)
	}
}

// A waiting driver is killed at once, a running one only when its worker confirms, and a completed one is left alone.
func TestB135_KillDriver(t *testing.T) {
	n, op, o, _, _ := newOperationsFixture(t)
	ctx := t.Context()
	waiting, running := submit(t, n, false), submit(t, n, false)
	n.apply(t, fsm.PlaceDrivers{Meta: fsm.Meta{NowMillis: 700},
		Placements: []fsm.DriverPlacement{{DriverID: running, WorkerID: "worker-1"}}})
	k, err := o.Kill(ctx, adminapi.KillRequest{Kind: adminapi.KindDriver, ID: waiting})
	require.NoError(t, err)
	assert.True(t, k.Done, "waiting: Done")
	assert.Equal(t, "SUBMITTED", k.State)
	assert.Equal(t, "org.example.Main", k.Name)
	k, err = o.Kill(ctx, adminapi.KillRequest{Kind: adminapi.KindDriver, ID: running})
	d, _ := n.View().Driver(running)
	require.NoError(t, err)
	assert.False(t, k.Done, "running: Done")
	assert.True(t, d.KillRequested, "running: KillRequested")
	calls := op.calls
	k, err = o.Kill(ctx, adminapi.KillRequest{Kind: adminapi.KindDriver, ID: waiting})
	require.NoError(t, err)
	assert.True(t, k.Already, "completed driver: Already")
	assert.Equal(t, "KILLED", k.State)
	assert.Equal(t, calls, op.calls, "calls to the leader service")
}

// A host, in any letter case, selects all its workers; an ID or address selects one.
func TestB065_DecommissionByHostAndID(t *testing.T) {
	n, op, o, _, _ := newOperationsFixture(t)
	ctx := t.Context()
	state := func(id string) fsm.WorkerState { w, _ := n.View().Worker(id); return w.State }
	_, err := o.Decommission(ctx, adminapi.DecommissionRequest{Worker: "h"})
	assert.Equal(t, adminapi.CodeBadRequest, adminapi.ErrorCode(err), "ambiguous host")
	assert.ErrorContains(t, err, "worker-2, worker-1")
	dry, err := o.Decommission(ctx, adminapi.DecommissionRequest{Hosts: []string{"H", "h"}, DryRun: true})
	require.NoError(t, err)
	assert.Len(t, dry.Workers, 2, "dry run")
	assert.Equal(t, 2, dry.Changed)
	assert.Zero(t, op.calls)
	one, err := o.Decommission(ctx, adminapi.DecommissionRequest{Worker: "h:10"})
	require.NoError(t, err)
	require.Equal(t, 1, one.Changed, "by address")
	assert.Equal(t, "DECOMMISSIONED", one.Workers[0].State)
	assert.Equal(t, fsm.WorkerDecommissioned, state("worker-2"))
	assert.Equal(t, fsm.WorkerAlive, state("worker-1"))
	both, err := o.Decommission(ctx, adminapi.DecommissionRequest{Hosts: []string{"H"}})
	require.NoError(t, err)
	require.Len(t, both.Workers, 2, "by host")
	assert.Equal(t, 1, both.Changed)
	assert.Equal(t, "DECOMMISSIONED", both.Workers[0].State)
	assert.Equal(t, fsm.WorkerDecommissioned, state("worker-1"))
	for name, c := range map[string]struct {
		req  adminapi.DecommissionRequest
		want string
	}{
		"unknown host": {adminapi.DecommissionRequest{Hosts: []string{"x"}}, adminapi.CodeNotFound},
		"no such id":   {adminapi.DecommissionRequest{Worker: "worker-9"}, adminapi.CodeNotFound},
		"nothing":      {adminapi.DecommissionRequest{}, adminapi.CodeBadRequest},
		"both": {adminapi.DecommissionRequest{Worker: "worker-1", Hosts: []string{"h"}},
			adminapi.CodeBadRequest},
	} {
		_, err := o.Decommission(ctx, c.req)
		assert.Equal(t, c.want, adminapi.ErrorCode(err), "%s: %v", name, err)
	}
	n.apply(t, fsm.RemoveWorker{Meta: fsm.Meta{NowMillis: 900}, ID: "worker-1", Reason: "gone"})
	_, err = o.Decommission(ctx, adminapi.DecommissionRequest{Worker: "worker-1"})
	assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err), "DEAD worker: %v", err)
}

// With spark.decommission.enabled off, even a dry run is rejected.
func TestS33_DecommissionOffByAPI(t *testing.T) {
	_, op, o, _, _ := newOperationsFixture(t)
	o.cfg.DecommissionEnabled = false
	for _, dry := range []bool{true, false} {
		_, err := o.Decommission(t.Context(), adminapi.DecommissionRequest{Worker: "worker-1", DryRun: dry})
		assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err), "dry run %v", dry)
		assert.ErrorContains(t, err, "spark.decommission.enabled", "dry run %v", dry)
		assert.Zero(t, op.calls, "dry run %v", dry)
	}
}

// IdleOnly drains only an idle worker, even if the worker becomes busy while the request is in flight.
func TestS34_Drain(t *testing.T) {
	n, op, o, _, _ := newOperationsFixture(t)
	ctx := t.Context()
	draining := func(id string) bool { w, _ := n.View().Worker(id); return w.Draining }
	_, err := o.Drain(ctx,
		adminapi.DrainRequest{Worker: "worker-1", On: true, DryRun: true,
			IdleOnly: true})
	assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err), "busy")
	assert.ErrorContains(t, err, "1 executor and 0 drivers")
	dry, err := o.Drain(ctx, adminapi.DrainRequest{Worker: "worker-1", On: true, DryRun: true})
	require.NoError(t, err)
	require.Equal(t, 1, dry.Changed, "dry run")
	assert.Zero(t, op.calls)
	assert.False(t, draining("worker-1"), "a dry run drained the worker")
	assert.False(t, dry.Workers[0].Draining, "dry run: Draining")
	c, err := o.Drain(ctx, adminapi.DrainRequest{Worker: "worker-1", On: true})
	require.NoError(t, err)
	require.Equal(t, 1, c.Changed)
	assert.True(t, draining("worker-1"), "the worker was not drained")
	assert.True(t, c.Workers[0].Draining, "the response does not show the drain")
	_, err = o.Drain(ctx, adminapi.DrainRequest{Worker: "worker-1", On: true, IdleOnly: true})
	assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err), "idle only, drained and busy: %v", err)
	c, err = o.Drain(ctx, adminapi.DrainRequest{Worker: "worker-1", On: true})
	require.NoError(t, err)
	assert.Zero(t, c.Changed, "again")
	w := newBackend(n, leader.Status{}).Cluster().Workers[0]
	assert.True(t, w.Draining, "worker list does not show the drain: %+v", w)
	c, err = o.Drain(ctx, adminapi.DrainRequest{Worker: "h:9", On: false})
	require.NoError(t, err)
	require.Equal(t, 1, c.Changed, "undrain")
	assert.False(t, draining("worker-1"), "the worker is still drained")
	assert.False(t, c.Workers[0].Draining, "undrain: Draining")
	id := submit(t, n, false)
	n.apply(t, fsm.RemoveWorker{Meta: fsm.Meta{NowMillis: 900}, ID: "worker-1", Reason: "gone"})
	op.before = func() {
		op.before = nil
		n.apply(t, fsm.PlaceDrivers{Meta: fsm.Meta{NowMillis: 700},
			Placements: []fsm.DriverPlacement{{DriverID: id, WorkerID: "worker-2"}}})
	}
	_, err = o.Drain(ctx,
		adminapi.DrainRequest{Worker: "worker-2", On: true,
			IdleOnly: true})
	assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err), "busy meanwhile")
	assert.ErrorContains(t, err, "1 driver")
	assert.False(t, draining("worker-2"), "a worker that became busy was drained")
	for _, req := range []adminapi.DrainRequest{{On: true}, {Worker: "worker-1", IdleOnly: true}} {
		_, err := o.Drain(ctx, req)
		assert.Equal(t, adminapi.CodeBadRequest, adminapi.ErrorCode(err), "%+v: %v", req, err)
	}
}

func TestB142_Clear(t *testing.T) {
	n, op, o, _, doneID := newOperationsFixture(t)
	ctx := t.Context()
	id := submit(t, n, false)
	n.apply(t, fsm.RequestKillDriver{Meta: fsm.Meta{NowMillis: 900}, DriverID: id})
	dry, err := o.ClearCompleted(ctx, adminapi.ClearRequest{DryRun: true})
	require.NoError(t, err)
	assert.Equal(t, 1, dry.Apps, "dry run")
	assert.Equal(t, 1, dry.Drivers)
	assert.Zero(t, op.calls)
	done, err := o.ClearCompleted(ctx, adminapi.ClearRequest{})
	require.NoError(t, err)
	assert.Equal(t, 1, done.Apps)
	assert.Equal(t, 1, done.Drivers)
	_, ok := n.View().Application(doneID)
	assert.False(t, ok, "a completed application is still there")
}

// A standby changes nothing and names the leader. A leader that is deposed during a call reports an unknown outcome.
func TestG74_OperationsNameTheLeader(t *testing.T) {
	n, op, o, appID, _ := newOperationsFixture(t)
	n.apply(t, fsm.ExcludeWorker{
		Meta: fsm.Meta{NowMillis: 700}, AppID: appID, ExecID: -1, WorkerID: "worker-2", Reason: "silent",
	})
	ctx := t.Context()
	all := map[string]func() error{
		"kill": func() error {
			_, err := o.Kill(ctx, adminapi.KillRequest{Kind: adminapi.KindApp, ID: appID})
			return err
		},
		"drain": func() error {
			_, err := o.Drain(ctx, adminapi.DrainRequest{Worker: "worker-1", On: true})
			return err
		},
		"decommission": func() error {
			_, err := o.Decommission(ctx, adminapi.DecommissionRequest{Worker: "worker-1"})
			return err
		},
		"clear": func() error { _, err := o.ClearCompleted(ctx, adminapi.ClearRequest{}); return err },
		"compat": func() error {
			_, err := o.ClearExclusions(ctx, adminapi.ClearExclusionsRequest{Worker: "worker-2"})
			return err
		},
	}
	for name, do := range all {
		for failure, c := range map[string]struct {
			err  error
			want string
		}{
			"unknown outcome": {leader.ErrUnknownOutcome, adminapi.CodeTimeout},
			"no commit":       {context.DeadlineExceeded, adminapi.CodeTimeout},
			"deposed":         {&leader.NotLeaderError{}, adminapi.CodeNotLeader},
			"refused":         {leader.ErrDecommissionDisabled, adminapi.CodeRefused},
			"broken":          {errors.New("disk"), adminapi.CodeInternal},
		} {
			op.err = c.err
			err := do()
			assert.Equal(t, c.want, adminapi.ErrorCode(err), "%s, %s: %v", name, failure, err)
		}
	}
	calls := op.calls
	n.set(following("n2"))
	for name, do := range all {
		err := do()
		var e *adminapi.Error
		require.ErrorAs(t, err, &e, "%s on a standby", name)
		assert.Equal(t, adminapi.CodeNotLeader, e.Code, "%s on a standby", name)
		require.NotNil(t, e.Leader, "%s on a standby", name)
		assert.Equal(t, "http://b:8080", e.Leader.WebURL, "%s on a standby", name)
	}
	n.set(following(""))
	for name, do := range all {
		err := do()
		assert.Equal(t, adminapi.CodeNoLeader, adminapi.ErrorCode(err), "%s without a leader: %v", name, err)
	}
	assert.Equal(t, calls, op.calls, "a standby called the leader service")
}

// Exclusions are listed, and cleared by worker and application. Clearing none is not an error.
func TestS35_ClearExclusions(t *testing.T) {
	n, op, o, appID, _ := newOperationsFixture(t)
	n.apply(t, fsm.ExcludeWorker{
		Meta: fsm.Meta{NowMillis: 700}, AppID: appID, ExecID: -1, WorkerID: "worker-2", Reason: "silent",
	})
	op.local.DriverExclusions = map[string][]fsm.WireVersionSet{"worker-2": {0b11000}}
	ctx := t.Context()
	pairs := o.Exclusions()
	require.Len(t, pairs, 2)
	require.Equal(t, adminapi.KindApp, pairs[0].Kind)
	require.Equal(t, appID, pairs[0].AppID)
	require.Equal(t, "worker-2", pairs[0].WorkerID)
	require.Equal(t, "h:10", pairs[0].Worker)
	require.Equal(t, adminapi.KindDriver, pairs[1].Kind)
	require.Equal(t, "DE", pairs[1].DriverWireVersion)
	excluded := func() bool { a, _ := n.View().Application(appID); return len(a.ExcludedWorkers) > 0 }
	for name, c := range map[string]struct {
		req  adminapi.ClearExclusionsRequest
		want int
		code string
	}{
		"dry run":      {adminapi.ClearExclusionsRequest{Worker: "worker-2", DryRun: true}, 2, ""},
		"by address":   {adminapi.ClearExclusionsRequest{Worker: "h:10", DryRun: true}, 2, ""},
		"by app":       {adminapi.ClearExclusionsRequest{Worker: "worker-2", AppID: appID, DryRun: true}, 1, ""},
		"not excluded": {adminapi.ClearExclusionsRequest{Worker: "worker-1"}, 0, ""},
		"unknown":      {adminapi.ClearExclusionsRequest{Worker: "worker-9"}, 0, adminapi.CodeNotFound},
		"unknown app":  {adminapi.ClearExclusionsRequest{Worker: "worker-2", AppID: "app-9"}, 0, adminapi.CodeNotFound},
		"no worker":    {adminapi.ClearExclusionsRequest{}, 0, adminapi.CodeBadRequest},
	} {
		out, err := o.ClearExclusions(ctx, c.req)
		assert.Equal(t, c.code, adminapi.ErrorCode(err), "%s, %v", name, err)
		assert.Len(t, out.Pairs, c.want, name)
		assert.Zero(t, op.calls, name)
		assert.True(t, excluded(), "%s: the exclusion was cleared", name)
	}
	out, err := o.ClearExclusions(ctx, adminapi.ClearExclusionsRequest{Worker: "h:10", AppID: appID})
	require.NoError(t, err)
	assert.Equal(t, "worker-2", out.WorkerID)
	assert.Len(t, out.Pairs, 1)
	assert.False(t, excluded(), "the exclusion remains")
}

func TestDrainedHostWithoutWorkerIsListedAndCanBeUndrained(t *testing.T) {
	n, _, b, _, _ := newOperationsFixture(t)
	drain := func(name string, on bool) (adminapi.WorkerChange, error) {
		return b.Drain(t.Context(), adminapi.DrainRequest{Worker: name, On: on})
	}
	ids := []string{"worker-1", "worker-2"}
	for _, id := range ids {
		n.apply(t, fsm.RemoveWorker{ID: id})
	}
	c, err := drain("worker-1", true)
	require.NoError(t, err)
	require.Equal(t, 1, c.Changed, "drain by the ID of a DEAD worker")
	require.Equal(t, "h", c.Host)
	n.apply(t, fsm.ReapWorkers{IDs: ids})
	assert.Equal(t, []string{"h"}, b.Cluster().DrainedHosts, "drained hosts")
	c, err = drain("H", false)
	require.NoError(t, err)
	assert.Equal(t, 1, c.Changed, "undrain")
	assert.Empty(t, b.Cluster().DrainedHosts)
	_, err = drain("h", true)
	assert.Equal(t, adminapi.CodeNotFound, adminapi.ErrorCode(err), "unknown host: %v", err)
}
