package masterui

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

func TestListsTakeQueryParameters(t *testing.T) {
	f := newFixture(leaderStatus())
	manyApps(f, 10)
	var got adminapi.AppsResponse
	err := json.Unmarshal(f.get("/v1/apps?state=active&sort=-id&limit=2&page=2").Body.Bytes(), &got)
	require.NoError(t, err)
	assert.Equal(t, 5, got.Total)
	require.Len(t, got.Apps, 2)
	assert.Equal(t, "app-000004", got.Apps[0].ID)
	for _, list := range []string{"workers", "apps", "drivers", "executors"} {
		for _, query := range []string{"colour=red", "state=asleep", "sort=weight"} {
			w := f.get("/v1/" + list + "?" + query)
			assert.Equal(t, http.StatusBadRequest, w.Code, "%s?%s", list, query)
			mustContain(t, w.Body.String(), "use one of")
		}
	}
}

func TestDetailRoutesResolveNames(t *testing.T) {
	f, details := newFixture(leaderStatus()), newDetails()
	details.workers = map[string]adminapi.WorkerDetail{"worker-1": {Worker: adminapi.Worker{Host: "node-1"}}}
	f.opts.Details, f.state.executors = details, []adminapi.Executor{{AppID: "app-1"}}
	for _, path := range []string{"app?id=one", "why-waiting?id=one", "resolve?id=one", "executors?app=one"} {
		mustContain(t, f.get("/v1/"+path).Body.String(), `"app-1"`)
	}
	mustContain(t, f.get("/v1/worker?id=worker-1").Body.String(), `"node-1"`)
	mustContain(t, f.get("/v1/resolve?id=x&kind=worker").Body.String(), `"kind": "worker"`)
	mustContain(t, f.get("/v1/resolve?id=x&kind=master").Body.String(), adminapi.CodeBadRequest)
}
