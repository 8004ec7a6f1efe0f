package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/masterui"
)

// withWorkloads gives each master a worker, an application and drivers in various states. driver-1 was relaunched as
// driver-2.
func withWorkloads(m *fakeMaster, _ *masterui.Options) {
	now := time.Now().UnixMilli()
	m.cluster = adminapi.Cluster{
		DrainedHosts: []string{"h", "repair"},
		Workers: []adminapi.Worker{{
			ID: "worker-1", State: "ALIVE", Host: "h", Port: 1, Cores: 8, CoresUsed: 2, MemoryMB: 2048,
			WireVersion: "DE",
			Draining:    true, Note: "reconciling",
		}},
		Apps: []adminapi.App{{
			ID: "app-1", Name: "evil\x1b[2Jname\u202e", State: "WAITING", Active: true, StartMillis: now,
		}},
		Drivers: []adminapi.Driver{
			{
				ID: "driver-2", State: "SUBMITTED", Active: true, Waiting: true, Supervise: true,
				Cores: 1, MemoryMB: 512,
				MainClass: "org.example.Main", Attempt: 1, Predecessor: "driver-1",
				NotBeforeMillis: now + 100*24*3_600_000,
				Requests:        []adminapi.ResourceRequest{{Name: "gpu", Amount: 2}},
			},
			{ID: "driver-1", State: "RELAUNCHING", WorkerID: "worker-1", Worker: "h:9", Successor: "driver-2"},
			{ID: "driver-3", State: "RUNNING", Active: true, LaunchUnconfirmed: true},
			{ID: "driver-0", State: "ERROR", WorkerWebURL: "http://worker:8081", Exception: "java.lang.Error\x1b[31m"},
		},
	}
	m.executors = []adminapi.Executor{{
		AppID: "app-1", ID: 3, State: "RUNNING", Cores: 2, MemoryMB: 512, WorkerID: "worker-1",
	}}
	m.why = map[string]adminapi.WhyWaiting{
		"app-1": {
			Kind: adminapi.KindApp, ID: "app-1", RequestedID: "app-1", Name: "Pi", SubjectState: "WAITING",
			Limit: adminapi.LimitMemory,
			Text:  "not enough memory", Next: "Add workers.", MaxCores: adminapi.Unlimited, QueuePosition: 2,
			Largest: &adminapi.Size{Cores: 8, MemoryMB: 16384}, Free: &adminapi.Size{Cores: 2, MemoryMB: 1500},
			Holders: []adminapi.Holder{
				{ID: "app-7", Name: "Shell", Size: adminapi.Size{Cores: 6, MemoryMB: 14336}, Unlimited: true},
			},
			Profiles: []adminapi.WhyProfile{{WhyRequest: adminapi.WhyRequest{
				Size: adminapi.Size{Cores: 1, MemoryMB: 9216}, Workers: map[string]int{"memory": 3},
			}}},
		},
		"driver-1": {
			Kind: adminapi.KindDriver, ID: "driver-2", RequestedID: "driver-1", Name: "org.example.Main",
			QueuePosition: 1, Driver: &adminapi.WhyRequest{
				Size: adminapi.Size{Cores: 1, MemoryMB: 512}, Workers: map[string]int{"drain": 2},
			},
		},
	}
	m.exclusions = []adminapi.Exclusion{
		{
			WorkerID: "worker-1", Worker: "h:9", SparkVersion: "3.4.1", Kind: adminapi.KindApp,
			AppID: "app-1", AppName: "Pi",
		},
		{WorkerID: "worker-1", Worker: "h:9", WireVersion: "E", Kind: adminapi.KindDriver, DriverWireVersion: "DE"},
	}
}

func TestLists(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t, withWorkloads)
	s.run("workers").ok("worker-1 ALIVE 2/8 0 B/2.0 GiB", "4.1 to 4.3 - h drained; reconciling",
		"drained hosts: h, repair")
	s.run("apps").ok(`app-1 evil\x1b[2Jname\u202e WAITING`, "not enough memory").lacks("\x1b", "\u202e")
	s.run("executors --app app-1").ok("app-1 3 RUNNING 2 512 MiB")
	s.run("compat list").ok("worker-1 h:9 3.4.1 app-1 (Pi)", "Spark 4.3 drivers (Spark 4.1 to 4.3)")
	at(t).setenv("RAFTCTL_ENDPOINTS", strings.TrimPrefix(c[1].url, "http://")).run("workers").ok("by a:7077")
}

func TestListsSelectBySubmitterAndKeepTheNewest(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t, func(m *fakeMaster, _ *masterui.Options) {
		m.cluster.Apps = []adminapi.App{
			{ID: "live", State: "RUNNING", Active: true, User: "root", SharingUser: "ann"},
			{ID: "older", EndMillis: 1}, {ID: "newer", EndMillis: 2},
		}
		m.cluster.Drivers = []adminapi.Driver{
			{ID: "live", Active: true, User: "ann"}, {ID: "older", EndedMillis: 1}, {ID: "newer", EndedMillis: 2},
		}
	})
	s.run("apps").ok("RUNNING ann").lacks("root")
	for _, list := range []string{"apps", "drivers"} {
		s.run(list, "--user", "ann").ok("live").lacks("older", "newer")
		s.run(list, "--limit", "2").ok("live", "newer").lacks("older")
	}
}

func TestListsWithoutLeader(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c.loseQuorum()
	c[1].status.AppliedIndex, c[1].cluster.Workers = 50, []adminapi.Worker{{ID: "worker-of-b"}}
	r := s.run("workers").expect(ctl.ExitNoLeader, "worker-of-b", "no leader; using the state of b:7077 at index 50")
	assert.NotContains(t, r.stdout, "no leader", "the warning belongs on stderr")
}

func TestB141_DriverCommands(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t, withWorkloads)
	s.run("drivers").ok("supervised; relaunch 1 of driver-1; backing off for", "relaunched as driver-2",
		`java.lang.Error\x1b`)
	s.run("driver-status driver-2").ok("org.example.Main", "1 core, 512 MiB, 2 gpu", "Supervised yes")
	s.run("driver-status driver-3").ok("RUNNING", "launch not confirmed yet")
	s.run("driver-status driver-0").ok("next: raftctl logs driver-0")
	s.run("driver-status driver-9").expect(ctl.ExitError, "driver-9", "list the IDs")
	s.run("driver-status driver-1 -o json").ok(`"node": "a:7077"`)
}

func TestS35_WhyWaiting(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t, withWorkloads)
	s.run("why-waiting app-1").ok("Application app-1 (Pi)", "0 of unlimited", "position 2", "Limit memory",
		"not enough memory", "Add workers.", "1 core, 9 GiB", "memory: 3", "Best worker 8 cores, 16 GiB",
		"Most free 2 cores, 1500 MiB", "app-7 Shell 6 cores, 14 GiB (no core limit)")
	s.run("why-waiting driver-1").ok("Driver driver-2 (org.example.Main)", "Relaunch of driver-1", "position 1",
		"1 core, 512 MiB", "drain: 2").lacks("PROFILE", "Cores")
	s.run("why-waiting app-9").expect(ctl.ExitError, "list the IDs")
	s.run("why-waiting app-1 -o json").ok(`"node": "a:7077"`)
}
