package masterui

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/adminapi"
)

func postTo(f *fixture, path, caller, token, body string) *httptest.ResponseRecorder {
	req := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
	req.RemoteAddr, req.Host = caller, "localhost:8080"
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return f.do(req)
}

func TestPeerChanges(t *testing.T) {
	for _, c := range []struct {
		path, body string
		want       any
	}{
		{"/v1/peers/add", `{"node_id":"n4","address":"d:7077","voter":true,"wait_millis":5000}`,
			adminapi.AddPeerRequest{NodeID: "n4", Address: "d:7077", Voter: true, WaitMillis: 5000}},
		{"/v1/peers/remove", `{"peer":"n3","force":true,"dry_run":true}`,
			adminapi.RemovePeerRequest{Peer: "n3", Force: true, DryRun: true}},
		{"/v1/peers/promote", `{"peer":"n4","dry_run":true}`, adminapi.PromotePeerRequest{Peer: "n4", DryRun: true}},
	} {
		f := newFixture(leaderStatus())
		f.lead.change = adminapi.PeerChange{
			NodeID: "n4", Before: adminapi.NewVotes(3, 3), After: adminapi.NewVotes(4, 4),
		}
		w := postTo(f, c.path, "127.0.0.1:1", "", c.body)
		mustContain(t, w.Body.String(), `"node_id": "n4"`, `"before": {`, `"tolerance": 1`)
		assert.Equal(t, http.StatusOK, w.Code, c.path)
		assert.Equal(t, []any{c.want}, f.lead.peers, c.path)
		w = postTo(f, c.path, "127.0.0.1:1", "", `{"bogus":1}`)
		assert.Equal(t, http.StatusBadRequest, w.Code, "%s: an unknown field", c.path)
		assert.Contains(t, w.Body.String(), c.path)
		assert.Equal(t, http.StatusMethodNotAllowed, f.get(c.path).Code, "GET %s", c.path)
		for _, caller := range []struct {
			remote, configured, given string
			want                      int
		}{{"192.0.2.7:1", "", "", 403}, {"127.0.0.1:1", "s", "", 401}, {"192.0.2.7:1", "s", "x", 401}} {
			f := newFixture(leaderStatus())
			f.opts.Tokens = adminToken(caller.configured)
			assert.Equal(t, caller.want, postTo(f, c.path, caller.remote, caller.given, c.body).Code,
				"%s by %+v", c.path, caller)
			assert.Empty(t, f.lead.peers, "%s by %+v", c.path, caller)
		}
	}
}
