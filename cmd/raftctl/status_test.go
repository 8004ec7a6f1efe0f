package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func TestHealthyCluster(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t)
	s.run("status").ok("a:7077 ALIVE leader 7 42 42", "c:7077 STANDBY", "Quorum 3 of 3 voters",
		"answered by a:7077").lacks("WARNING", "Protocol")
	assert.Equal(t, "a:7077\n", s.run("leader").ok().stdout, "want a single word for scripts")
	s.run("health").ok("yes ALIVE leader 7 3/3 1 -")
	s.run("peers list").ok("b:7077 follower yes yes", "answered by a:7077")
	s.run("version").ok("raftctl", "a:7077 1.0")
	at(t).run("version").ok("raftctl") // the default endpoint need not respond
}

func TestStatusQueriesOtherMembers(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t)
	c.edit(func(st *adminapi.Status) { st.Quorum.Peers[0].Role = adminapi.RoleLeader })
	for _, m := range c {
		eventually.True(t, "the term and indexes of three masters", func() bool {
			words := strings.Fields(at(t, m.url).run("status").ok().stdout)
			return strings.Count(strings.Join(words, " "), " 7 42 42 ") == 3
		})
	}
}

func TestStatusDoesNotDependOnOtherMembers(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t)
	s := at(t, c[0].url).setenv("RAFTCTL_TOKEN", operateToken)
	peer := &c[0].status.Quorum.Peers[1]
	needsToken := serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
		assert.Empty(t, r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusUnauthorized)
	})
	for _, url := range []string{deadEndpoint, serveNothing(t), needsToken, c[2].alias(t)} {
		peer.WebURL = url
		r := s.run("status --timeout 1h").ok("b:7077 STANDBY follower -")
		assert.Equal(t, 1, strings.Count(r.stdout, "\nc:7077"), "rows of c")
	}

	peer.Reachable = false
	peer.WebURL = serve(t, nil, func(http.ResponseWriter, *http.Request) { t.Error("queried a master that is down") })
	s.run("status").expect(ctl.ExitUnhealthy, "b:7077 UNREACHABLE")
}

func TestStatusListsEveryMember(t *testing.T) {
	t.Parallel()
	c, all := newFakeCluster(t)
	c.edit(func(st *adminapi.Status) {
		for i := range st.Quorum.Peers {
			st.Quorum.Peers[i].WebURL = deadEndpoint
		}
	})
	all.run("status").ok().lacks("follower - -")
	leader := at(t, c[0].url)
	leader.run("status").ok("a:7077 ALIVE leader 7", "b:7077 STANDBY follower -", "c:7077 STANDBY follower -")

	c[1].status.Quorum.Peers[0].Role = adminapi.RoleLeader
	standby := at(t, c[1].url)
	standby.run("status").ok("a:7077 ALIVE leader -", "b:7077 STANDBY follower 7", "c:7077 STANDBY follower -")

	c[0].status.Quorum.Peers[2].Reachable = false
	leader.run("status").expect(ctl.ExitUnhealthy, "c:7077 UNREACHABLE")

	c[0].status.LeaseValid = false
	standby.run("status").expect(ctl.ExitNoLeader, "a:7077 - leader")
}

func TestStatusListsWorkThatNeedsAttention(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	m := c[0]
	m.status.Attention = []adminapi.Problem{
		{Kind: adminapi.ProblemNoUsableWorker},
		{Kind: adminapi.ProblemDeadWorkers, Count: 1, ID: "worker-1"},
		{Kind: adminapi.ProblemStuckApps, Count: 1, ID: "app-2"},
		{Kind: adminapi.ProblemWaitingDrivers, Count: 2, ID: "driver-1"},
		{Kind: adminapi.ProblemFailedDrivers, Count: 1, ID: "driver-0"},
	}
	s.run("status").ok("Healthy", "no job can start", "1 dead worker", "1 application waiting", "why-waiting app-2",
		"2 drivers waiting", "why-waiting driver-1", "1 driver failed", "--state failed,error,killed")
	m.status.Attention = nil
	s.run("status").ok().lacks("Needs attention")
}

func TestSizes(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	st := &c[1].status
	st.DataDir, st.LogEntries, st.LogBytes, st.UncoveredBytes = "/data/b", 1234, 5<<20, 1536
	st.SnapshotBytes, st.DiskFreeBytes = 3<<30, 300<<20
	s.run("status --verbose").ok("b:7077 0 1234 5.0 MiB 1.5 KiB 3.0 GiB 300 MiB /data/b")
	s.run("status -o json").ok(`"log_entries": 1234`, `"data_dir": "/data/b"`)
	s.run("peers list").ok(" 3.0 GiB bbbb")
	s.run("peers list -o json").ok(`"disk_free_bytes": 314572800`)
	at(t, c[0].url).run("peers list").ok(" - bbbb") // only b knows its sizes
}

func TestStatusShowsProtocolVersion(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	st := &c[0].status
	st.ProtocolVersion, st.Quorum.Peers[0].ProtocolVersion, st.Quorum.Peers[1].ProtocolVersion = 1, 2, 2
	s.run("status").ok("Protocol version 1; version 2 requires upgrading c:7077 (release unknown)")
	st.Quorum.Peers[2].ProtocolVersion = 2
	s.run("status").ok("Protocol version 1; all masters support version 2", "raftctl upgrade finalize")
	st.Quorum.Peers[2].Reachable = false
	s.run("status").expect(ctl.ExitUnhealthy, "Protocol version 1; version 2 requires starting c:7077")
	st.Quorum.Peers[2].Reachable = true
	st.ProtocolVersion = 2
	s.run("status -v").ok("Protocol version 2\n")
}

func TestAlarmsAndWarnings(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c[0].status.Notes = []string{"reads need no token"}
	c[0].status.FailoverMillis, c[1].status.FailoverMillis, c[2].status.FailoverMillis = 500, 2000, 500
	s.run("status --verbose").ok("Security reads need no token")
	s.run("status").ok("Security 1 warning;", "failover timeouts differ: a:7077 has 500ms, b:7077 has 2s")
	s.run("health").ok()

	c[1].status.Alarms = []adminapi.Alarm{{Text: "disk full"}, {Text: "lists differ"}}
	c[2].status.Alarms = []adminapi.Alarm{{Text: "lists differ"}}
	s.run("status").expect(ctl.ExitUnhealthy, "ALARM b:7077: disk full", "ALARM b:7077, c:7077: lists differ")
	s.run("health").expect(ctl.ExitUnhealthy, "2 alarms", "ALARM "+c[1].url+": disk full",
		"ALARM "+c[2].url+": lists differ")

	c[0].status.Quorum.Tolerance = -1
	s.run("status").expect(ctl.ExitUnhealthy, "a:7077 has no writable quorum")
}

// One master's doubt is enough, even if all are ready: it may be the only one that has noticed a broken link.
func TestHealthFailsWithReducedTolerance(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	q := &c[1].status.Quorum
	q.Tolerance, q.Peers[1].PartitionedFrom = 0, "c:7077"
	s.run("health").expect(ctl.ExitUnhealthy, "no link between b:7077 and c:7077")
}

func TestStatusShowsReplay(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c[1].status.Replaying, c[1].status.AppliedIndex = true, 7
	s.run("status").ok("b:7077 REPLAYING follower 7 42 7")
	s.run("health").expect(ctl.ExitUnhealthy, "replaying the log")
}

func TestPartialResults(t *testing.T) {
	t.Parallel()
	c, all := newFakeCluster(t)
	s := at(t, c[0].url, c[1].url, deadEndpoint)
	for _, line := range []string{"status", "version"} {
		s.run(line).expect(ctl.ExitUnhealthy, "1 of 3 endpoints failed: "+deadEndpoint+" (")
	}
	s.run("health").expect(ctl.ExitUnhealthy, deadEndpoint+" no unreachable", "connection refused")
	c[1].status.Quorum.Peers[0].Reachable = false
	all.run("health").expect(ctl.ExitUnhealthy, "no STANDBY")
}

// The leader's answer is complete without the other masters. Any other answer may be stale.
func TestExitCodesOfReads(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t, withWorkloads)
	s := at(t, c[0].url, c[1].url, deadEndpoint)
	reads := []string{
		"workers", "apps", "drivers", "executors", "peers list", "compat list", "why-waiting app-1",
		"driver-status driver-1", "driver driver-1",
	}
	for _, line := range reads {
		s.run(line).ok("1 of 3 endpoints failed: "+deadEndpoint+" (", "answered by a:7077 (ALIVE)")
		decode[map[string]any](s.run(line, "-o json").ok())
	}
	s.run("leader").ok()

	// The leader steps down after it has been selected.
	deposed := serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/status" {
			c.loseQuorum()
		}
		c[0].server.Config.Handler.ServeHTTP(w, r)
	})
	for _, line := range reads {
		c.elect(0)
		at(t, deposed).run(line).expect(ctl.ExitNoLeader, "may be stale")
	}
	for _, line := range reads {
		assert.NotEmpty(t, s.run(line).expect(ctl.ExitNoLeader, "may be stale", "the cluster has no leader").stdout,
			"%s has not printed the stale data", line)
	}
	s.run("driver driver-9").expect(ctl.ExitNoLeader)
	s.run("events").expect(ctl.ExitNoLeader, "no events match", "the cluster has no leader")
}

func TestVerdictComesFirst(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t)
	check := func(s shell, code ctl.ExitCode, want string) {
		t.Helper()
		for _, line := range []string{"status", "health"} {
			if r := s.run(line).expect(code); !strings.HasPrefix(r.stdout, want) {
				t.Errorf("want the start %q: %v", want, r)
			}
		}
	}
	leader := at(t, c[0].url)
	check(leader, ctl.ExitOK, "Healthy: 3 masters")
	check(at(t, c[0].url, deadEndpoint), ctl.ExitUnhealthy, "Unhealthy: ")
	q := &c[0].status.Quorum
	q.Reachable, q.Tolerance, q.Peers[2].Reachable = 2, 0, false
	const atRisk = "At risk: c:7077 is down; one more failure stops scheduling\nTo do: start c:7077"
	check(leader, ctl.ExitUnhealthy, atRisk)
	c.loseQuorum()
	check(leader, ctl.ExitNoLeader, "No leader: ")
}

func TestNoMasterResponds(t *testing.T) {
	t.Parallel()
	mute := serveNothing(t)
	for _, line := range []string{"status", "leader", "health", "workers", "hash", "events", "events --follow",
		"transfer-leadership --yes"} {
		at(t, deadEndpoint).run(line).expect(ctl.ExitError, "no master responded", deadEndpoint, "connection refused")
		at(t, mute).run(line, "--timeout 20ms").expect(ctl.ExitTimeout, "timed out")
	}
}

func TestWrongPortHint(t *testing.T) {
	t.Parallel()
	s := at(t, serveText(t, http.StatusBadRequest, "this is a cluster port"))
	for _, line := range []string{"status", "health --live", "workers", "events", "drain w", "driver-status x --wait",
		"submit --class a http://h/j.jar"} {
		r := s.run(line)
		assert.NotEqual(t, ctl.ExitOK, r.code, "want a failure: %v", r)
		assert.True(t, r.contains(ctl.PortHint), "want the port hint: %v", r)
	}
}

func TestNoLeader(t *testing.T) {
	t.Parallel()
	c, all := newFakeCluster(t)
	c.loseQuorum()
	for _, line := range []string{"status", "leader", "health", "transfer-leadership --yes",
		"kill app a --yes", "drain w"} {
		at(t, c[0].url, deadEndpoint).run(line).expect(ctl.ExitNoLeader, "the cluster has no leader",
			"voters: a:7077, b:7077, c:7077", "a:7077 (candidate, term 7)",
			deadEndpoint, "1 of 3 voters responded and 2 are needed")
	}
	all.run("status").expect(ctl.ExitNoLeader, "a majority is up")

	// One endpoint is enough to distinguish an election from a lost quorum.
	c[1].status.Quorum.Reachable = 3
	at(t, c[1].url).run("leader").expect(ctl.ExitNoLeader, "a majority is up").lacks("raftctl recover")

	self := &c[2].status.Quorum.Peers[2]
	self.Member, self.Voter = false, false
	at(t, c[2].url).run("leader").expect(ctl.ExitNoLeader, "voters: a:7077, b:7077\n", "not a member",
		"peers add "+self.NodeID+"@c:7077")
	at(t, c[0].url, c[2].url).run("leader").expect(ctl.ExitNoLeader, "1 of 3 voters responded")

	c.edit(func(st *adminapi.Status) { st.Quorum.Peers = nil })
	all.run("leader").expect(ctl.ExitNoLeader, "has not formed yet")
}

func TestLeaderNeedsLease(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c[0].status.LeaseValid = false
	s.run("leader").expect(ctl.ExitNoLeader)
}

func TestNewLeaderIsAwaited(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t)
	c[0].status.LeaseValid = false
	c[1].status.Leader.WebURL = serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
		c[0].server.Config.Handler.ServeHTTP(w, r)
		c[:1].edit(func(st *adminapi.Status) { st.LeaseValid = true })
	})
	at(t, c[1].url).run("leader").ok("a:7077")
}

// A leader that cannot be reached from here, as through a tunnel, does not mean that the quorum is lost.
func TestUnreachableLeader(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c[0].server.Close()
	s.run("leader").expect(ctl.ExitNoLeader, "the leader a:7077 is unreachable", "next: retry")
	for _, line := range []string{"leader", "health", "kill app app-1 --yes"} {
		at(t, c[1].url).run(line).expect(ctl.ExitNoLeader, c[0].url+": ", "connection refused",
			"next: add a reachable URL").lacks("recover")
	}
}

func TestEndpointsOfTwoClusters(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c[2].status.ClusterID = "c2"
	for _, line := range []string{"health", "status", "leader", "hash", "peers remove b --yes"} {
		s.run(line).expect(ctl.ExitUnhealthy, "different clusters: a:7077 ("+c[0].url+") is in c1",
			"c:7077 ("+c[2].url+") is in c2")
	}
	c[0].expectChanges(t)
	s.run("health -o json").expect(ctl.ExitUnhealthy, `"healthy": false`, `"problem": "the masters belong`)
	c[2].status.ClusterID = "" // a new master belongs to no cluster yet
	s.run("leader").ok("a:7077")
}

func TestTwoLeaders(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	at(t, c[0].url, c[0].alias(t)).run("leader").ok("a:7077")
	st := &c[1].status
	st.State, st.Role, st.LeaseValid, st.Term = adminapi.StateAlive, adminapi.RoleLeader, true, 6
	for _, line := range []string{"health", "status", "leader"} {
		s.run(line).expect(ctl.ExitUnhealthy, "more than one master is ALIVE: a:7077 (term 7), b:7077 (term 6)")
	}
	// A deposed leader with a hung disk stays ALIVE, but its lease has expired.
	st.LeaseValid = false
	for _, line := range []string{"status", "leader", "transfer-leadership --yes"} {
		s.run(line).ok("a:7077")
	}
	s.run("health").expect(ctl.ExitUnhealthy, c[1].url+" no ALIVE")
}

func TestHealthLive(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t, withTokens(true))
	c.loseQuorum()
	c[1].status.Alarms = []adminapi.Alarm{{Text: "disk"}}
	s.run("health --live").ok(c[1].url + " yes")
	for endpoint, want := range map[string]string{
		deadEndpoint: "connection refused",
		serveText(t, http.StatusServiceUnavailable, ""):          "503",
		serveText(t, http.StatusOK, adminapi.HealthzWorker):      adminapi.ErrNotMaster.Error(),
		serveText(t, http.StatusOK, "<html>Spark Worker</html>"): adminapi.ErrNotMaster.Error(),
	} {
		at(t, c[0].url, endpoint).run("health --live").expect(ctl.ExitUnhealthy, endpoint+" no", want)
	}
}

func TestStatusWatchSurvivesOutages(t *testing.T) {
	t.Parallel()
	type update struct {
		ctl.Failure
		Leader    *adminapi.Leader
		Statuses  []adminapi.Status
		Endpoints []ctl.EndpointResult
	}
	c, _ := newFakeCluster(t)
	watch := at(t, c[1].url).start("-o json status --watch 100ms") // the other members are discovered
	u := next[update](watch)
	require.NotNil(t, u.Leader, "first update")
	require.Equal(t, "a:7077", u.Leader.Address)
	require.Len(t, u.Statuses, 3)
	require.Zero(t, u.Failure)
	for i, m := range c {
		m.server.Close()
		u := next[update](watch)
		for len(u.Statuses) > 2-i {
			u = next[update](watch)
		}
		require.Len(t, u.Statuses, 2-i, "update with %d masters down", i+1)
		require.NotNil(t, u.Statuses, "update with %d masters down", i+1)
		require.Len(t, u.Endpoints, 3, "update with %d masters down", i+1)
		require.NotEqual(t, ctl.ExitOK, u.ExitCode, "update with %d masters down", i+1)
		require.NotEmpty(t, u.Error, "update with %d masters down", i+1)
	}
	code, _ := watch.stop()
	assert.Equal(t, ctl.ExitOK, code, "exit code after an interrupt")
}

func TestStatusWatchTables(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	r := s.run("status --watch=100ms --count 2").ok("Quorum 3 of 3")
	assert.Equal(t, 2, strings.Count(r.stdout, "raftctl status --watch"), "updates in %v", r)
	r.lacks("\x1b")
	s.term.OutTTY = true
	s.run("status --watch --count 1").ok("\x1b[H", "Quorum 3 of 3")
	c.loseQuorum()
	s.run("status --watch --count 1").expect(ctl.ExitNoLeader, "no leader")
	at(t, deadEndpoint).run("status --watch --count 1").expect(ctl.ExitError, "no master responded")
}

func TestHash(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	s.run("hash").ok("c:7077 40 d1", "3 masters, equal states")
	at(t, c[1].url).run("hash -o json").ok(`"same": true`, `"state_index": 40`, `"node": "c:7077"`)
	at(t, c[0].url, deadEndpoint).run("hash").expect(ctl.ExitUnhealthy, "1 of 4 endpoints failed")
	at(t, c[0].url, c[0].url).run("hash").ok("3 masters, equal states") // two endpoints of one master
	c[2].status.StateDigest = "d2"
	s.run("hash").expect(ctl.ExitUnhealthy, "d1", "d2", "the states differ at log index 40")

	// A digest of another index proves nothing, so hash waits for the lagging master.
	c[2].status.StateIndex = 39
	s.await("hash --timeout 300ms", ctl.ExitTimeout, "no common index", "c:7077 39")
	catchingUp := serve(t, nil, func(w http.ResponseWriter, r *http.Request) {
		c[2].server.Config.Handler.ServeHTTP(w, r)
		c.edit(func(st *adminapi.Status) { st.StateIndex, st.StateDigest = 40, "d1" })
	})
	at(t, catchingUp).run("hash").ok("3 masters, equal states")
}

func TestStatusShowsRefusalsAndStaysHealthy(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	for i := range 7 {
		refusal := adminapi.Refusal{
			Source: fmt.Sprint("10.0.0.", i), Reason: "too large", Count: 3, LastMillis: int64(i),
		}
		c[1].status.Refusals = append(c[1].status.Refusals, refusal)
	}
	c[2].status.Refusals = c[1].status.Refusals
	s.run("status").ok("Refused 10.0.0.6: too large (3 times", "2 more; see raftctl events").lacks("10.0.0.1:")
}
