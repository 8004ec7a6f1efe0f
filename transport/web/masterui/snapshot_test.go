package masterui

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// fakeSnapshots saves a fixed text and records what is restored.
type fakeSnapshots struct {
	fail     error
	restored []string
	requests []adminapi.RestoreRequest
	enter    chan struct{} // if set, SaveSnapshot signals enter and waits for leave
	leave    chan struct{}
}

func (f *fakeSnapshots) SaveSnapshot(_ context.Context, w io.Writer, begin func(SnapshotHead)) error {
	if f.enter != nil {
		f.enter <- struct{}{}
		<-f.leave
	}
	if f.fail != nil {
		return f.fail
	}
	begin(SnapshotHead{Index: 7, EstimatedBytes: 100})
	_, err := io.WriteString(w, "the state")
	return err
}

func (f *fakeSnapshots) RestoreSnapshot(
	_ context.Context, req adminapi.RestoreRequest, body io.Reader,
) (adminapi.RestoreResult, error) {
	b, err := io.ReadAll(body)
	if err != nil {
		return adminapi.RestoreResult{}, err
	}
	f.restored, f.requests = append(f.restored, string(b)), append(f.requests, req)
	return adminapi.RestoreResult{
		Index: 7, Cluster: "c9", DryRun: req.DryRun, Snapshot: adminapi.RestoreCounts{WorkersLive: 3, AppsActive: 2},
	}, f.fail
}

func snapshotHandler(f *fakeSnapshots, actions *[]Action) *Handler {
	fx := newFixture(leaderStatus())
	fx.opts.Snapshots, fx.opts.Tokens = f, fakeTokens{byValue: twoTokens}
	fx.opts.OnAction = func(a Action) { *actions = append(*actions, a) }
	return NewHandler(fx.opts)
}

func callSnapshot(h http.Handler, method, path, token, body string, head map[string]string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if method == http.MethodPost {
		r.Header.Set("Content-Type", adminapi.SnapshotContentType)
	}
	for k, v := range head {
		r.Header.Set(k, v)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// Both directions require the role operate: a snapshot contains secrets, and a restore replaces the state.
func TestSnapshotRoutes(t *testing.T) {
	t.Parallel()
	const operate, read = "act", "look"
	const save, restore = "/v1/snapshot", "/v1/snapshot/restore"
	for name, c := range map[string]struct {
		method, path, token string
		head                map[string]string
		status              int
		body                string
	}{
		"save":                 {http.MethodGet, save, operate, nil, 200, "the state"},
		"save as reader":       {http.MethodGet, save, read, nil, 403, "role operate"},
		"save without a token": {http.MethodGet, save, "", nil, 401, "token"},
		"save for a page": {http.MethodGet, save, operate, map[string]string{"Sec-Fetch-Site": "cross-site"},
			403, "web pages"},
		"save by POST":            {http.MethodPost, save, operate, nil, 405, ""},
		"restore":                 {http.MethodPost, restore, operate, nil, 200, `"index": 7`},
		"restore as reader":       {http.MethodPost, restore, read, nil, 403, "role operate"},
		"restore without a token": {http.MethodPost, restore, "", nil, 401, "token"},
		"restore from a page": {http.MethodPost, restore, operate, map[string]string{"Origin": "http://evil"},
			403, "web pages"},
		"restore of a form": {http.MethodPost, restore, operate, map[string]string{"Content-Type": "text/plain"},
			415, adminapi.SnapshotContentType},
		"restore by GET":       {http.MethodGet, restore, operate, nil, 405, ""},
		"restore, bad dry run": {http.MethodPost, restore + "?dry_run=perhaps", operate, nil, 400, "dry_run"},
	} {
		t.Run(name, func(t *testing.T) {
			f, actions := &fakeSnapshots{}, []Action{}
			w := callSnapshot(snapshotHandler(f, &actions), c.method, c.path, c.token, "bytes", c.head)
			assert.Equal(t, c.status, w.Code)
			assert.Contains(t, w.Body.String(), c.body)
			if c.status == 200 {
				assert.Len(t, actions, 1)
			} else {
				assert.Empty(t, actions)
				assert.Empty(t, f.restored)
			}
		})
	}
}

func TestSnapshotResponses(t *testing.T) {
	t.Parallel()
	f, actions := &fakeSnapshots{}, []Action{}
	h := snapshotHandler(f, &actions)
	const operate = "act"
	w := callSnapshot(h, http.MethodGet, "/v1/snapshot", operate, "", nil)
	g := w.Header()
	assert.Equal(t, adminapi.SnapshotContentType, g.Get("Content-Type"))
	assert.Equal(t, "7", g.Get(adminapi.HeaderSnapshotIndex))
	assert.Equal(t, "100", g.Get(adminapi.HeaderSnapshotBytes))
	assert.Equal(t, "no-store", g.Get("Cache-Control"))
	callSnapshot(h, http.MethodPost, "/v1/snapshot/restore?dry_run=true&force_other_cluster=1", operate, "bytes", nil)
	require.Len(t, f.requests, 1)
	assert.Equal(t, adminapi.RestoreRequest{DryRun: true, ForceOtherCluster: true}, f.requests[0])
	assert.Equal(t, "bytes", f.restored[0])
	require.Len(t, actions, 1) // not the dry run
	assert.Regexp(t, `9 bytes at log index 7$`, actions[0].Request)
	callSnapshot(h, http.MethodPost, "/v1/snapshot/restore?force_other_cluster=1", operate, "bytes", nil)
	a := actions[len(actions)-1]
	assert.Equal(t, "snapshot restore", a.Operation, "action")
	assert.NotEmpty(t, a.Actor)
	assert.Equal(t, "forceothercluster=true cluster=c9 index=7 workers=3 applications=2 drivers=0", a.Request)
	f.fail = &adminapi.Error{Code: adminapi.CodeRefused, Message: "another cluster"}
	w = callSnapshot(h, http.MethodPost, "/v1/snapshot/restore", operate, "bytes", nil)
	assert.Equal(t, http.StatusConflict, w.Code)
	a = actions[len(actions)-1]
	require.Error(t, a.Err, "action of a rejected restore")
	assert.Contains(t, a.Request, "cluster=c9 index=7")
	f.fail = errors.New("no state")
	w = callSnapshot(h, http.MethodGet, "/v1/snapshot", operate, "", nil)
	assert.Equal(t, http.StatusInternalServerError, w.Code)
	assert.NotContains(t, w.Header().Get("Content-Type"), "snapshot")
}

func TestConcurrentSnapshotsAreLimited(t *testing.T) {
	t.Parallel()
	f := &fakeSnapshots{enter: make(chan struct{}), leave: make(chan struct{})}
	fx := newFixture(leaderStatus())
	fx.opts.Snapshots, fx.opts.Tokens = f, adminToken("t")
	h := NewHandler(fx.opts)
	done := make(chan int)
	for range maxTransfers {
		go func() { done <- callSnapshot(h, http.MethodGet, "/v1/snapshot", "t", "", nil).Code }()
		<-f.enter
	}
	w := callSnapshot(h, http.MethodGet, "/v1/snapshot", "t", "", nil)
	assert.Equal(t, http.StatusServiceUnavailable, w.Code)
	assert.NotEmpty(t, w.Header().Get("Retry-After"))
	close(f.leave)
	for range maxTransfers {
		assert.Equal(t, http.StatusOK, <-done)
	}
}
