package masterui

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

func TestReadiness(t *testing.T) {
	cases := []struct {
		name   string
		base   func() adminapi.Status
		change func(*adminapi.Status)
		ready  int
		leader int
		reason string
	}{
		{"leader", leaderStatus, nil, 200, 200, ""},
		{"leader without lease", leaderStatus, func(s *adminapi.Status) {
			s.State, s.LeaseValid = adminapi.StateStandby, false
		}, 503, 503, "lease has expired"},
		{"elected, barrier not passed", leaderStatus, func(s *adminapi.Status) {
			s.State = adminapi.StateStandby
			s.LeaseValid = false
		}, 503, 503, "still being applied"},
		{"awaiting a restore", leaderStatus, func(s *adminapi.Status) {
			s.State, s.LeaseValid = adminapi.StateStandby, false
			s.Alarms = []adminapi.Alarm{{Code: adminapi.AlarmAwaitingRestore, Text: "waiting for a restore"}}
		}, 503, 503, "waiting for a restore"},
		{"fenced leader", leaderStatus, func(s *adminapi.Status) {
			s.State, s.LeaseValid, s.Fenced = adminapi.StateStandby, false, true
		}, 503, 503, "restored without this master"},
		{"fenced standby", standbyStatus, func(s *adminapi.Status) {
			s.Fenced = true
		}, 503, 503, "restored without this master"},
		{"leader with a peer lost", leaderStatus, func(s *adminapi.Status) {
			s.Quorum.Peers[1].Reachable = false
			s.Quorum.Reachable = 2
			s.Quorum.Tolerance = 0
		}, 200, 200, ""},
		{"leader with an alarm", leaderStatus, func(s *adminapi.Status) {
			s.Alarms = []adminapi.Alarm{{Text: "disk"}}
		}, 200, 200, ""},
		{"stalled leader", leaderStatus, func(s *adminapi.Status) {
			s.Stalled = true
		}, 503, 200, "entries are not committed"},
		{"stalled leader with its alarm", leaderStatus, func(s *adminapi.Status) {
			s.Stalled, s.Alarms = true,
				[]adminapi.Alarm{{Code: adminapi.AlarmCommitStalled, Text: "entries are not committed: since 5 s"}}
		}, 503, 200, "entries are not committed: since 5 s"},
		{"stalled standby", standbyStatus, func(s *adminapi.Status) { s.Stalled = true }, 200, 503, ""},
		{"standby", standbyStatus, nil, 200, 503, ""},
		{"standby that is not in sync", standbyStatus, func(s *adminapi.Status) {
			s.Quorum.Peers[1].OutOfSync = "behind"
		}, 503, 503, "not in sync: behind"},
		{"standby that replays its log", standbyStatus, func(s *adminapi.Status) {
			s.CommitIndex, s.Replaying = 1000, true
		}, 503, 503, "replaying the log: applied index 42, commit index 1000"},
		{"standby without a leader", standbyStatus, func(s *adminapi.Status) {
			s.Leader = nil
			s.Quorum.Reachable = 1
		}, 503, 503, "1 of 3 voters are reachable, 2 are needed"},
		{"standby out of contact with its leader", standbyStatus, func(s *adminapi.Status) {
			s.Quorum.Peers[0].Reachable = false
		}, 503, 503, "no contact with the leader 10.0.0.1:7077"},
		{"candidate", standbyStatus, func(s *adminapi.Status) {
			s.Role = adminapi.RoleCandidate
		}, 503, 503, "candidate"},
		{"candidate without leader", standbyStatus, func(s *adminapi.Status) {
			s.Role = adminapi.RoleCandidate
			s.Leader = nil
		}, 503, 503, "no leader is known"},
		{"not bootstrapped", standbyStatus, func(s *adminapi.Status) {
			s.Role = adminapi.RoleFresh
			s.ClusterID = ""
		}, 503, 503, "has not joined a cluster"},
		{"stopping", leaderStatus, func(s *adminapi.Status) { s.Role = adminapi.RoleStopped }, 503, 200, "stopping"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			st := c.base()
			if c.change != nil {
				c.change(&st)
			}
			f := newFixture(st)
			w := f.get("/readyz")
			var h adminapi.Health
			require.NoError(t, json.Unmarshal(w.Body.Bytes(), &h))
			assert.Equal(t, c.ready, w.Code, "/readyz")
			assert.Equal(t, c.ready == 200, h.Ready, "ready")
			assert.Contains(t, h.Reason, c.reason)
			assert.Equal(t, h.Ready, h.Reason == "", "ready is %t with the reason %q", h.Ready, h.Reason)
			v1 := f.get("/v1/health")
			assert.Equal(t, http.StatusOK, v1.Code, "/v1/health")
			assert.Equal(t, w.Body.String(), v1.Body.String())
			assert.Equal(t, c.leader, f.get("/leader").Code, "/leader")
			assert.Equal(t, http.StatusOK, f.get("/v1/leader").Code, "/v1/leader")
			assert.Equal(t, http.StatusOK, f.get("/healthz").Code, "/healthz")
		})
	}
}

func TestLeaderBodyNamesTheLeader(t *testing.T) {
	w := newFixture(standbyStatus()).get("/leader")
	var a adminapi.LeaderResponse
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &a))
	assert.False(t, a.IsLeader, "a follower claims to lead")
	assert.Equal(t, "10.0.0.2:7077", a.Node)
	assert.Equal(t, adminapi.RoleFollower, a.Role)
	assert.Equal(t, "http://10.0.0.1:8080", a.LeaderURL)
	assert.EqualValues(t, 7, a.Term)
}
