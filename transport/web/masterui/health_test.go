package masterui

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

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
		}, 503, 503, "not bootstrapped"},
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
			if err := json.Unmarshal(w.Body.Bytes(), &h); err != nil {
				t.Fatal(err)
			}
			if w.Code != c.ready || h.Ready != (c.ready == 200) || !strings.Contains(h.Reason, c.reason) ||
				(h.Reason == "") != h.Ready {
				t.Errorf("/readyz: %d, %+v; want %d and reason %q", w.Code, h, c.ready, c.reason)
			}
			if v1 := f.get("/v1/health"); v1.Code != http.StatusOK || v1.Body.String() != w.Body.String() {
				t.Errorf("/v1/health: %d %s", v1.Code, v1.Body)
			}
			if l := f.get("/leader"); l.Code != c.leader {
				t.Errorf("/leader: %d, want %d", l.Code, c.leader)
			}
			if l := f.get("/v1/leader"); l.Code != http.StatusOK {
				t.Errorf("/v1/leader: %d", l.Code)
			}
			if z := f.get("/healthz"); z.Code != http.StatusOK {
				t.Errorf("/healthz: %d", z.Code)
			}
		})
	}
}

func TestLeaderBodyNamesTheLeader(t *testing.T) {
	w := newFixture(standbyStatus()).get("/leader")
	var a adminapi.LeaderResponse
	if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil {
		t.Fatal(err)
	}
	if a.IsLeader || a.Node != "10.0.0.2:7077" || a.Role != adminapi.RoleFollower ||
		a.LeaderURL != "http://10.0.0.1:8080" || a.Term != 7 {
		t.Errorf("%+v", a)
	}
}
