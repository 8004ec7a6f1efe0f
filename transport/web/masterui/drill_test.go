package masterui

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// fakeDrills records its calls.
type fakeDrills struct{ calls []string }

func (d *fakeDrills) DrillStatus() adminapi.DrillStatus { return adminapi.DrillStatus{Node: "a:1"} }
func (d *fakeDrills) DrillState() adminapi.DrillState {
	return adminapi.DrillState{
		StateIndex: 9, StateDigest: "x", Executors: []adminapi.DrillExecutor{{AppID: "app", ID: 3}},
	}
}
func (d *fakeDrills) DrillLog(after uint64, _ int) adminapi.DrillLog {
	return adminapi.DrillLog{
		From: after, To: 9,
		Entries: []adminapi.DrillEntry{{Index: 9, Command: "SetTargets", Subjects: []string{"app"}}},
	}
}
func (d *fakeDrills) Lock(ctx context.Context, r adminapi.DrillLockRequest) (adminapi.DrillStatus, error) {
	d.calls = append(d.calls, "lock "+r.Drill+" from "+CallerOf(ctx))
	return adminapi.DrillStatus{}, nil
}
func (d *fakeDrills) Release(_ context.Context, r adminapi.DrillReleaseRequest) (adminapi.DrillStatus, error) {
	d.calls = append(d.calls, "release "+r.Drill)
	return adminapi.DrillStatus{}, nil
}
func (d *fakeDrills) Inject(_ context.Context, r adminapi.DrillFaultRequest) (adminapi.DrillStatus, error) {
	d.calls = append(d.calls, r.Kind)
	return adminapi.DrillStatus{}, nil
}

func drillHandler(d Drills) *Handler {
	f := newFixture(leaderStatus())
	f.opts.Drills, f.opts.Tokens = d, fakeTokens{byValue: twoTokens}
	return NewHandler(f.opts)
}

var drillKinds = []string{adminapi.DrillExit, adminapi.DrillRestart, adminapi.DrillPause, adminapi.DrillPartition,
	adminapi.DrillSlowDisk, adminapi.DrillFullDisk, adminapi.DrillEnd}

func TestDrillsRequireOperateRole(t *testing.T) {
	d := &fakeDrills{}
	h := drillHandler(d)
	for _, kind := range append([]string{"lock", "release"}, drillKinds...) {
		for auth, want := range map[string]int{"": 401, "bearer look": 403, "bearer other": 401} {
			w := call(h, http.MethodPost, "/v1/drill/"+kind, "192.0.2.1:1", auth, `{"drill":"x"}`)
			assert.Equal(t, want, w.Code, "%s with %q: %s", kind, auth, w.Body)
		}
		w := call(h, http.MethodGet, "/v1/drill/"+kind, "192.0.2.1:1", "bearer act", "")
		assert.Equal(t, http.StatusMethodNotAllowed, w.Code, "GET of %s", kind)
	}
	require.Empty(t, d.calls, "calls")
	for _, kind := range drillKinds {
		w := call(h, http.MethodPost, "/v1/drill/"+kind, "192.0.2.1:1", "bearer act",
			`{"drill":"x","duration_millis":5}`)
		assert.Equal(t, http.StatusOK, w.Code, "%s: %s", kind, w.Body)
	}
	assert.Equal(t, strings.Join(drillKinds, " "), strings.Join(d.calls, " "), "calls")
	d.calls = nil
	call(h, http.MethodPost, "/v1/drill/lock", "192.0.2.1:7", "bearer act", `{"drill":"x"}`)
	assert.Equal(t, []string{"lock x from ops (192.0.2.1:7)"}, d.calls)
}

func TestDrillRoutesAreAbsentWhenDisabled(t *testing.T) {
	h := drillHandler(nil)
	for _, path := range append([]string{"", "/state", "/log", "/lock", "/release"}, "/"+adminapi.DrillExit,
		"/"+adminapi.DrillPause) {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			w := call(h, method, "/v1/drill"+path, "127.0.0.1:1", "bearer act", "{}")
			assert.Equal(t, http.StatusNotFound, w.Code, "%s %s", method, path)
		}
	}
}

func TestDrillStateAndLog(t *testing.T) {
	h := drillHandler(&fakeDrills{})
	var st adminapi.DrillState
	err := json.Unmarshal(call(h, http.MethodGet, "/v1/drill/state", "127.0.0.1:1", "bearer look", "").Body.Bytes(),
		&st)
	require.NoError(t, err)
	assert.EqualValues(t, 9, st.StateIndex)
	require.Len(t, st.Executors, 1)
	assert.Equal(t, 3, st.Executors[0].ID)
	assert.NotEmpty(t, st.Node)
	assert.NotNil(t, st.Workers)
	var log adminapi.DrillLog
	err = json.Unmarshal(call(h, http.MethodGet, "/v1/drill/log?after=4", "127.0.0.1:1", "bearer look",
		"").Body.Bytes(), &log)
	require.NoError(t, err)
	assert.EqualValues(t, 4, log.From)
	assert.EqualValues(t, 9, log.To)
	require.Len(t, log.Entries, 1)
	assert.Equal(t, "SetTargets", log.Entries[0].Command)
	w := call(h, http.MethodGet, "/v1/drill/log?after=x", "127.0.0.1:1", "bearer look", "")
	assert.Equal(t, http.StatusBadRequest, w.Code)
}
