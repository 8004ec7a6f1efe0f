package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/masterui"
)

func withSharing(m *fakeMaster, _ *masterui.Options) {
	share := &adminapi.Share{Cores: 3, MemoryMB: 3072}
	apps := []adminapi.App{
		{ID: "app-1", Name: "etl", State: "RUNNING", SharingUser: "ann", Share: share, Cores: 2, MemoryMB: 4096,
			Executors: 2, ParkedExecutors: 2},
		{ID: "app-2", Name: "shell", Share: share, Cores: 4, MemoryMB: 1024, Executors: 1, NeverReclaim: true},
	}
	m.cluster.Apps = apps
	m.cluster.Workers = []adminapi.Worker{{ID: "w1", Executors: 5, ParkedExecutors: 2}}
	m.sharing = adminapi.Sharing{
		SharingSetting: adminapi.SharingSetting{On: true, GraceMillis: 60_000, Overcommit: 4}, Note: "the property disagrees",
		Users: []adminapi.SharingUser{{Name: "ann", Share: &adminapi.Share{Cores: 6, MemoryMB: 6144}, Cores: 6,
			MemoryMB: 5120, Executors: 3, ParkedExecutors: 2, Apps: apps}},
	}
	m.reclaims = []adminapi.Reclaim{{
		Action: adminapi.ReclaimEvict, Later: true, AppName: "etl", ForID: "app-2", ForName: "shell",
		Executor: adminapi.Executor{AppID: "app-1", ID: 7, Cores: 1, MemoryMB: 512, HostName: "w7"},
	}}
}

func TestSharingIsShown(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t, withSharing)
	s.run("sharing status").ok("on, with an overcommit factor of 4 and a grace period of 60s",
		"ann all 2 - 6 cores, 6.0 GiB 6 cores, 5.0 GiB 3 2",
		"ann app-1 etl 3 cores, 3.0 GiB 2 cores, 4.0 GiB 2 2", "opted out", "the property disagrees")
	s.run("apps").ok("CORES SHARE EXECUTORS", "ann 2 3 2+2 parked")
	s.run("workers").ok("3+2 parked")
}

func TestOnlyEvictionsComeWithAWarning(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t, withSharing)
	s.run("sharing on --grace 15s").ok("any job with a shuffle", "spark.stage.maxConsecutiveAttempts")
	s.run("sharing off").ok().lacks("shuffle")
	s.run("sharing on --grace never").ok().lacks("shuffle")
}

func TestSharingSwitch(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t, withSharing)
	// The dry run must not use the route of the change, which a read token may not.
	c[0].onChange = func(bool) error { return adminapi.Errorf(adminapi.CodeRefused, "read only") }
	s.run("sharing on --dry-run --grace 5m --overcommit 2").ok(
		"evict after the grace period app-1 (etl) 7 1 512 MiB w7 app-2 (shell)",
		"would turn fair sharing on, with an overcommit factor of 2 and a grace period of 5m; nothing was changed",
		"any job with a shuffle")
	c[0].onChange = nil
	s.run("sharing on --grace 60").expect(ctl.ExitUsage, "such as 60s")
	s.run("sharing on --overcommit 0").expect(ctl.ExitUsage, "at least 1")
	s.run("sharing off --dry-run").ok("would turn fair sharing off")
	assert.Empty(t, c[0].changes, "changes")
	s.run("sharing on").ok("already on", "any job with a shuffle")
	s.run("sharing on --grace never --overcommit 3").ok("on, with an overcommit factor of 3 and without evictions")
	s.run("sharing off").ok("fair sharing is off")
	assert.Equal(t, "{On:false Grace: Overcommit:0 DryRun:false}", c[0].changes[2])
}
