package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

func TestResolve(t *testing.T) {
	n, _, b, appID, doneID := newOperationsFixture(t) // both applications are named Pi
	driverID := submit(t, n, false)
	for id, address := range map[string]fsm.Address{
		"worker-10": {Host: "[::1]", Port: 9}, "old": {Host: "g", Port: 1}, "new": {Host: "G", Port: 2},
		"gone": {Host: "f", Port: 1},
	} {
		n.apply(t, fsm.RegisterWorker{ID: id, Host: address.Host, Port: address.Port, Address: address, Cores: 1})
	}
	n.apply(t, fsm.RemoveWorker{ID: "old"})
	n.apply(t, fsm.RemoveWorker{ID: "gone"})
	check := func(name, want string, kinds ...string) {
		t.Helper()
		if kinds == nil {
			kinds = []string{adminapi.KindApp, adminapi.KindDriver, adminapi.KindWorker}
		}
		ref, err := b.Resolve(name, kinds...)
		got := ref.Kind + " " + ref.ID
		if err != nil {
			got = adminapi.ErrorCode(err) + " " + ref.ID
		}
		if err != nil {
			got += err.Error()
		}
		prefix, rest, _ := strings.Cut(want, " ")
		assert.True(t, strings.HasPrefix(got, prefix), "%q: got %q, want the prefix %q", name, got, prefix)
		assert.True(t, strings.HasSuffix(got, rest), "%q: got %q, want the suffix %q", name, got, rest)
	}
	for name, want := range map[string]string{
		doneID: "app " + doneID, "Pi": "app " + appID, "dr": "driver " + driverID,
		"worker-1": "worker worker-1", "h:10": "worker worker-2", "::1": "worker worker-10",
		"[::1]:9": "worker worker-10", "g": "worker new", "g:1": "worker old", "f": "worker gone",
		"app-": "bad_request " + appID + ", " + doneID, "H": "bad_request worker-2, worker-1",
		"": "bad_request required", "pi": "not_found retained", "h:11": "not_found retained",
	} {
		check(name, want)
	}
	check("Pi", "not_found retained", adminapi.KindDriver, adminapi.KindWorker)

	n.apply(t, fsm.FinishApplication{AppID: appID, State: fsm.AppFinished})
	check("Pi", "bad_request "+appID+", "+doneID)
	for i := range maxCandidates + 1 {
		host := fmt.Sprintf("many-%02d", i)
		n.apply(t, fsm.RegisterWorker{ID: host, Host: host, Port: 1, Address: fsm.Address{Host: host, Port: 1}})
	}
	check("many", "bad_request many-02, many-01, ...")
}

func TestHostNameIsNoPrefixOfWorkerIDs(t *testing.T) {
	const id = "worker-20270103120000-192.0.2.1-7078"
	n := newNode()
	addr := fsm.Address{Host: "192.0.2.1", Port: 7078}
	n.apply(t, fsm.RegisterWorker{ID: id, Host: addr.Host, Port: addr.Port, Address: addr})
	b := newBackend(n, leader.Status{})
	for _, name := range []string{"worker", "worker-2", "worker-20", "worker-202", "worker-2027"} {
		_, err := b.Resolve(name, adminapi.KindWorker)
		assert.Equal(t, adminapi.CodeNotFound, adminapi.ErrorCode(err), name)
	}
	for _, prefix := range []string{"worker-", "worker-20270", "worker-20270103120000-192"} {
		ref, err := b.Resolve(prefix, adminapi.KindWorker)
		require.NoError(t, err, prefix)
		assert.Equal(t, id, ref.ID, prefix)
	}
}

// A driver and its application have the same name, which means the kind that is listed first.
func TestResolveDriverByName(t *testing.T) {
	n, _, b, appID, _ := newOperationsFixture(t)
	cmd := fsm.SubmitDriver{Meta: fsm.Meta{Stamp: "20260102030405"}, Name: "Pi"}
	driverID := n.apply(t, cmd).(fsm.SubmitDriverResult).ID
	for want, kinds := range map[string][]string{
		driverID: {adminapi.KindDriver, adminapi.KindApp}, appID: {adminapi.KindApp, adminapi.KindDriver},
	} {
		ref, err := b.Resolve("Pi", kinds...)
		assert.Equal(t, want, ref.ID, "kinds %v, error %v", kinds, err)
	}
}

func TestWorkerDetail(t *testing.T) {
	n := newNode()
	appID, _ := populate(t, n)
	for id, status := range []int{7, 0, 137} {
		n.apply(t, fsm.ExecutorChanged{Meta: fsm.Meta{NowMillis: 700 + int64(id)}, AppID: appID, ExecID: id,
			WorkerID: "worker-1", State: fsm.ExecutorExited, ExitStatus: &status})
		n.apply(t, fsm.PlaceExecutors{Meta: fsm.Meta{NowMillis: 800_000},
			Placements: []fsm.Placement{{AppID: appID, WorkerID: "worker-1", Cores: 2, MemoryMB: 1024,
				Resources: []fsm.Resource{{Name: "gpu", Addresses: []string{"1"}}}}}})
	}
	n.apply(t, fsm.RegisterWorker{ID: "idle", Host: "i", Port: 1, Address: fsm.Address{Host: "i", Port: 1}})
	b := newBackend(n, leader.Status{DriverExclusions: map[string][]fsm.WireVersionSet{"worker-1": {1}}})

	d, _ := b.Worker("worker-1")
	assert.Equal(t, 2, d.Worker.CoresUsed)
	require.Len(t, d.Executors, 1)
	assert.Equal(t, 3, d.Executors[0].ID)
	assert.Len(t, d.Exclusions, 1)
	f := d.Failures
	require.Len(t, f, 2, "failures")
	assert.Equal(t, 2, f[0].ID)
	assert.Zero(t, f[1].ID)
	assert.Equal(t, appID, f[0].AppID)
	d, ok := b.Worker("idle")
	require.True(t, ok, "the idle worker was not found")
	assert.Empty(t, d.Executors)
	assert.Empty(t, d.Failures)
	assert.Empty(t, d.Exclusions)
	_, ok = b.Worker("worker-9")
	assert.False(t, ok, "found an unknown worker")
}

func TestWorkerDetailListsFailedAndLostExecutors(t *testing.T) {
	for state, want := range map[fsm.ExecutorState]int{
		fsm.ExecutorFailed: 1, fsm.ExecutorExited: 1, fsm.ExecutorLost: 1, fsm.ExecutorKilled: 0,
	} {
		n := newNode()
		appID, _ := populate(t, n)
		n.apply(t, fsm.ExecutorChanged{AppID: appID, WorkerID: "worker-1", State: state})
		d, _ := newBackend(n, leader.Status{}).Worker("worker-1")
		assert.Len(t, d.Failures, want, "%s without an exit status: failures", state)
	}
}
