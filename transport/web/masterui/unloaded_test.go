package masterui

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/adminapi"
)

// After a start, the state is empty or outdated until a leader has said what is committed.
func TestStateThatIsNotLoadedIsNotShown(t *testing.T) {
	st := standbyStatus()
	st.CommitIndex = 0
	f := newFixture(st)
	get := func(path string) *httptest.ResponseRecorder {
		return f.do(httptest.NewRequest(http.MethodGet, path, nil))
	}
	const ofState = `/v1/workers /v1/apps /v1/drivers /v1/executors /v1/incompatible /v1/worker?id=x /v1/app?id=x
		/v1/driver?id=x /v1/why-waiting?id=x /v1/resolve?id=x /v1/sharing /v1/sharing/dry-run /v1/fit
		/apps/ /drivers/ /workers/ /sharing/ /search/?q=x /app/?appId=x /driver/?id=x /worker/?id=x`
	for path := range strings.FieldsSeq(ofState) {
		w := get(path)
		assert.Equal(t, http.StatusServiceUnavailable, w.Code, path)
		assert.Contains(t, w.Body.String(), "has not loaded", path)
	}
	for path := range strings.FieldsSeq("/ /json/ /masters/ /events/ /v1/status /v1/peers /v1/events") {
		assert.Equal(t, http.StatusOK, get(path).Code, path)
	}
	overview := get("/").Body.String()
	assert.Contains(t, overview, "has not loaded")
	assert.NotContains(t, overview, "No application is running")
	assert.NotContains(t, overview, "Booked resources")
}

// A script that submits when it sees no driver must not be shown an empty cluster by a master that accepts the job.
func TestSparkJSONOfAForwardingStandby(t *testing.T) {
	const listed, empty, notLoaded = `"driver-1"`, `"activedrivers" : [ ]`, "has not loaded"
	for name, c := range map[string]struct {
		edit func(*adminapi.Status)
		code int
		body string
	}{
		"follower":  {func(*adminapi.Status) {}, 200, listed},
		"election":  {func(st *adminapi.Status) { st.Leader = nil }, 200, listed},
		"restarted": {func(st *adminapi.Status) { st.CommitIndex = 0 }, 503, notLoaded},
		"replaying": {func(st *adminapi.Status) { st.Replaying = true }, 503, notLoaded},
		"awaiting a restore": {func(st *adminapi.Status) {
			st.Alarms = []adminapi.Alarm{{Code: adminapi.AlarmAwaitingRestore, Text: "waiting"}}
		}, 503, notLoaded},
		"no cluster": {func(st *adminapi.Status) { *st = adminapi.Status{} }, 200, empty},
	} {
		t.Run(name, func(t *testing.T) {
			st := standbyStatus()
			c.edit(&st)
			f := newFixture(st)
			f.opts.Forward = true
			f.state.cluster.Drivers = []adminapi.Driver{{ID: "driver-1", Active: true}}
			f.state.cluster.Workers = []adminapi.Worker{{ID: "worker-1", State: adminapi.StateAlive}}
			for _, path := range []string{"/json/", "/json/activedrivers"} {
				w := f.do(httptest.NewRequest(http.MethodGet, path, nil))
				assert.Equal(t, c.code, w.Code, path)
				assert.Contains(t, w.Body.String(), c.body, path)
			}
			if c.code == http.StatusOK {
				assert.Contains(t, f.get("/json/status").Body.String(), `"STANDBY"`)
			}
			assert.Contains(t, f.get("/metrics/master/json/").Body.String(), `"master.workers":{"value":0}`)
		})
	}
}
