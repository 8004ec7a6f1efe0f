package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

// After the loss of a majority, the survivor continues with the same executors and two empty masters rejoin.
func TestR09_RecoverSingle(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	w := c.startWorkload()
	c.expectConsistent(3)
	survivor := c.Masters[2]
	dir := survivor.Config.DataDir
	recoverSingle := "recover --single --data-dir " + dir
	c.run(recoverSingle, "--yes").expect(ctl.ExitRefused, dir, "next: stop that master")
	c.run("log dump --data-dir", dir).expect(ctl.ExitRefused, dir, "next: stop that master")
	survivor.Kill()
	c.Leader()
	c.run(recoverSingle, "--yes").expect(ctl.ExitRefused, "leader", "nothing was changed")

	c.wipe(c.Masters[0])
	c.wipe(c.Masters[1])
	c.run(recoverSingle).expect(ctl.ExitRefused, "make sure that the unreachable masters are not running", "--yes")
	c.run(recoverSingle, "--dry-run").ok("1 worker, 1 active application, 1 unfinished driver", "nothing was changed")
	c.run(recoverSingle, "--dry-run --address spark://127.0.0.9:7").ok("@127.0.0.9:7\n")
	c.run(recoverSingle,
		"--dry-run --cluster-tls-cert no.pem --cluster-tls-key no.key --cluster-tls-ca no.ca").expect(ctl.ExitUsage,
		"no.pem").lacks("--address")
	backups, err := filepath.Glob(dir + ".*")
	require.NoError(t, err)
	assert.Empty(t, backups, "backups after dry runs")
	r := decode[struct {
		Before, After, Unreachable []string
		Backup                     string
	}](c.run(recoverSingle, "--yes -o json").ok(`"dry_run": false`))
	assert.Len(t, r.Before, 3)
	assert.Len(t, r.After, 1)
	assert.Len(t, r.Unreachable, 2)
	c.run("log dump --payload-sizes --data-dir", r.Backup).ok("RegisterWorker", w.worker.ID(), "RegisterApplication",
		"LogConfiguration", "address="+survivor.String(), "payload=").lacks("j.jar", "a.Main")

	survivor.Start()
	c.regrow(w, c.Masters[:2])
}

// regrow checks the workload on a single recovered master, adds the empty masters and checks it again.
func (c *realCluster) regrow(w *workload, empty []*harness.Master) {
	c.t.Helper()
	c.expectIntact(w)
	for _, m := range empty {
		m.Start()
		c.run("peers add --yes", m.String()).ok("is a voter")
	}
	c.expectConsistent(3)
	c.expectIntact(w)
}

// All masters come back at new addresses.
func TestR08b_RecoverPeers(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startCluster(t, 3)
	worker := c.startWorker()
	c.expectConsistent(3)
	var peers []string
	var list []config.Address
	for _, m := range c.Masters {
		m.Config.Port += 100
		peers, list = append(peers, peerName(m)), append(list, m.Config.Advertise())
	}
	for _, m := range c.Masters {
		m.Kill()
	}
	all, first := strings.Join(peers, ","), "recover --data-dir "+c.Masters[0].Config.DataDir+" --peers"
	c.run(first, strings.Join(peers[1:], ","), "--yes").expect(ctl.ExitRefused, peers[0][:16])
	typo := strings.Replace(all, peers[2][:16], "0123456789abcdef", 1)
	c.run(first, typo, "--yes").expect(ctl.ExitRefused, "0123456789abcdef", "nothing was changed")
	c.run(first, typo, "--dry-run --force --reason test").ok("0123456789abcdef@")
	plan := decode[map[string]any](c.run(first, all, "--dry-run -o json").ok())
	if plan["cluster_after"] == plan["cluster_id"] {
		t.Fatalf("the cluster ID does not change: %v", plan)
	}
	for i, m := range c.Masters {
		m.Config.Cluster = list
		c.run("recover --yes --peers", all, "--data-dir", m.Config.DataDir).
			ok("raftctl recover --data-dir DIR --peers "+all, fmt.Sprint("the new cluster ID ", plan["cluster_after"]),
				"Start each master with --data-dir DIR")
		if i == 0 {
			m.Start() // starting before the others are recovered is harmless
		}
	}
	c.StartAll()
	c.expectConsistent(3)
	c.run("workers").ok(worker.ID())
}

func TestRecoverWarnsOfLostWritesWithoutPrompt(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.startWorker()
	m := c.Masters[0]
	peers := peerName(m) + ",0123456789abcdef@127.0.0.1:1,fedcba9876543210@127.0.0.1:2"
	m.Kill()
	c.run("recover --yes --force --reason test --peers", peers, "--data-dir", m.Config.DataDir).
		ok("acknowledged changes may be lost")
}

func TestSnapshotSaveAndInspect(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.startWorkload()
	file := filepath.Join(t.TempDir(), "state")
	c.typing("").run("snapshot save --from leader", file).ok("saved "+file, "checksum ok", "1 live",
		"1 active with 2 executors")
	checkPrivate(t, file)
	good := readFile(t, file)
	c.run("snapshot save", file).expect(ctl.ExitRefused, file+" already exists", "--force")
	assert.Equal(t, good, readFile(t, file), "a refused save changed the file")

	offline := at(t)
	offline.run("snapshot inspect", file).ok("Release: test", "1 live, 0 dead").lacks("Verified")
	offline.typing("").run("snapshot inspect -").expect(ctl.ExitUsage, "stdin is a terminal")
	offline.term.In = strings.NewReader(c.run("snapshot save -").ok("checksum ok").stdout)
	offline.run("snapshot inspect - --verify").ok("1 live, 0 dead", "Verified:")
	for _, content := range []string{good[:len(good)/2], string(flipBit([]byte(good), len(good)-100)),
		"this is not a snapshot file"} {
		bad := writeFile(t, "bad", content)
		offline.run("snapshot inspect", bad).expect(ctl.ExitError, bad)
		c.run("snapshot restore --yes", bad).expect(ctl.ExitError, bad)
	}
	c.run("snapshot restore --yes", writeFile(t, "newer", good[:9]+"\x09"+good[10:])).expect(ctl.ExitRefused, "format")
	c.run("snapshot restore --yes", file).expect(ctl.ExitRefused, "empty")

	// Without a leader, a standby's state can still be saved.
	standbys := c.Standbys()
	c.Leader().Kill()
	standbys[0].Kill()
	c.await("snapshot save --force --from leader "+file, ctl.ExitNoLeader, "next: 1 of 3 voters", "raftctl recover")
	c.run("snapshot save --force", file).ok("no leader", "saved "+file)
}

// Until a leader tells it what is committed, a master has only the state of its last Raft snapshot, if any.
func TestMasterThatReturnsAloneSavesAndShowsNothing(t *testing.T) {
	t.Parallel()
	for name, raftSnapshot := range map[string]bool{"without a Raft snapshot": false, "with one": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			masters := harness.New(t, 3, harness.WithREST)
			for _, m := range masters.Masters {
				m.Config.Snapshots = config.Snapshots{Dir: t.TempDir(), Interval: 100 * time.Millisecond, Keep: 2}
			}
			masters.StartAll()
			masters.AwaitFormed()
			c := wrapCluster(t, masters)
			m := c.Leader()
			backups := func() []string {
				names, err := filepath.Glob(filepath.Join(m.Config.Snapshots.Dir, "raftmaster-*.snapshot"))
				require.NoError(t, err)
				return names
			}
			for i := range 3 {
				c.run("submit --spark-version 4.3.0 --class a.Main http://h/j.jar").ok()
				if raftSnapshot && i == 0 {
					require.NoError(t, m.Server().Node().TakeSnapshot(t.Context()))
				}
			}
			const allDrivers = "3 active, 0 completed"
			eventually.True(t, "a backup of all drivers", func() bool {
				names := backups()
				return len(names) > 0 && at(t).run("snapshot inspect", names[len(names)-1]).contains(allDrivers)
			})
			file := filepath.Join(t.TempDir(), "state")
			c.run("snapshot save", file).ok(allDrivers)
			good := readFile(t, file)
			for _, each := range c.Masters {
				each.Kill()
			}
			before := backups()

			logged := len(m.Log())
			m.Start()
			eventually.True(t, "three intervals", func() bool {
				log := m.Log()[logged:]
				return strings.Count(log, "no snapshot saved") >= 3 || strings.Contains(log, "saved a snapshot")
			})
			require.Equal(t, before, backups(), "backups")
			at(t).run("snapshot inspect --verify", before[len(before)-1]).ok(allDrivers)
			c.run("snapshot save --force", file).expect(ctl.ExitRefused, "has not loaded")
			assert.Equal(t, good, readFile(t, file), "a refused save changed the file")
			c.run("status").expect(ctl.ExitNoLeader, "not loaded yet").lacks("Drivers", "Protocol")
			for _, line := range []string{"drivers", "apps", "workers", "executors", "sharing"} {
				c.run(line).expect(ctl.ExitNoLeader, "has not loaded", "1 of 3 voters").lacks("answered by")
			}
		})
	}
}

func flipBit(data []byte, at int) []byte {
	data[at] ^= 1
	return data
}

// savedCluster returns a cluster with a workload and a snapshot of it.
func savedCluster(t *testing.T, options ...harness.Option) (c *realCluster, w *workload, file string) {
	t.Helper()
	c = startCluster(t, 3, options...)
	w, file = c.startWorkload(), filepath.Join(t.TempDir(), "state")
	c.run("snapshot save", file).ok()
	return c, w, file
}

func TestAllMastersLost_Restore(t *testing.T) {
	t.Parallel()
	c, w, file := savedCluster(t, autoReplace)
	for i, m := range c.Masters { // one after another, as on Kubernetes
		c.wipe(m)
		m.Config.AwaitRestore = true
		m.Start()
		if i == 0 {
			c.await("health", ctl.ExitUnhealthy, "not replaced automatically, because it has --await-restore")
		}
	}
	restore := "snapshot restore " + file
	c.await(restore+" --dry-run", ctl.ExitOK, "WARNING", "live workers: 1, active applications: 1",
		"nothing was changed")
	c.run("leader").expect(ctl.ExitNoLeader, "--await-restore")
	c.run(restore, "--yes").expect(ctl.ExitRefused, "another cluster",
		"--force-other-cluster", "inspect "+file+" --verify")
	c.run(restore, "--force-other-cluster").expect(ctl.ExitRefused, "Restore index ", "--yes")
	c.run("apps").expect(ctl.ExitNoLeader).lacks(w.app.ID())
	c.run(restore, "--force-other-cluster --yes").ok("restored " + file + " on all masters")
	c.expectIntact(w)
	c.expectConsistent(3)
}

// Only one machine is available at first. It forms a cluster of its own, which the others join after the restore.
func TestAllMastersLost_RestoreOnOneMaster(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c, w, file := savedCluster(t)
	for _, m := range c.Masters {
		c.wipe(m)
	}
	first := c.Masters[0]
	all := first.Config.Cluster
	first.Config.Cluster = []config.Address{first.Config.Advertise()}
	first.Config.AwaitRestore = true
	first.Start()
	restore := "snapshot restore --force-other-cluster " + file
	c.await(restore+" --dry-run", ctl.ExitOK, "1 active with 2 executors", "live workers: 1", "nothing was changed")
	piped := c.shell
	piped.term.In = strings.NewReader(readFile(t, file))
	piped.run("snapshot restore - --force-other-cluster --yes").ok("restored standard input")
	c.expectIntact(w)

	first.Kill()
	first.Config.Cluster = all
	first.Config.AwaitRestore = false
	first.Start()
	c.regrow(w, c.Masters[1:])
}

// A backup is restored at another address while its cluster still runs. The masters never meet, but share the worker.
func TestAlarmForWorkersTakenByARestoredCluster(t *testing.T) {
	t.Parallel()
	production := startCluster(t, 1, func(cfg *config.Config) { cfg.Deploy.WorkerTimeout = 6 * time.Second })
	production.startWorker()
	file := filepath.Join(t.TempDir(), "state")
	production.run("snapshot save", file).ok()
	other := wrapCluster(t, harness.New(t, 1, awaitRestore))
	other.StartAll()
	other.await("snapshot restore --force-other-cluster --yes "+file, ctl.ExitOK)
	eventually.True(t, "the alarm", func() bool {
		status := production.run("status -o json")
		return status.contains(adminapi.AlarmWorkersTaken) && status.contains("their spark.worker.timeout")
	})
	production.run("leader").ok()
}

// Starting the master, recover and log dump all name the damaged file, and the first two explain how to proceed.
func TestDamagedDataDirectory(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.startWorker()
	m := c.Masters[0]
	err := m.Server().Node().TakeSnapshot(t.Context())
	require.NoError(t, err)
	m.Kill()
	intact := m.Config.DataDir
	snapshots, err := filepath.Glob(filepath.Join(intact, "snapshots", "*"))
	require.NoError(t, err)
	snapshot := filepath.Join("snapshots", filepath.Base(snapshots[len(snapshots)-1]))
	truncate := func(b []byte) []byte { return b[:len(b)/2] }
	// The second half of a bolt file may be unused, but at least four pages are in use.
	truncateBolt := func(b []byte) []byte { return b[:3*os.Getpagesize()] }
	for name, test := range map[string]struct {
		file   string
		damage func([]byte) []byte // nil removes the file
	}{
		"log truncated":      {"raft.db", truncateBolt},
		"log overwritten":    {"raft.db", func(b []byte) []byte { clear(b[:8192]); return b }},
		"log missing":        {"raft.db", nil},
		"votes missing":      {"stable.db", nil},
		"votes truncated":    {"stable.db", truncateBolt},
		"identity truncated": {"identity.json", truncate},
		"identity empty":     {"identity.json", func([]byte) []byte { return []byte("{}") }},
		"snapshot corrupt":   {snapshot + "/state.bin", func(b []byte) []byte { return flipBit(b, len(b)-10) }},
		"snapshot truncated": {snapshot + "/state.bin", truncate},
		"metadata truncated": {snapshot + "/meta.json", truncate},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			require.NoError(t, os.CopyFS(dir, os.DirFS(intact)))
			path := filepath.Join(dir, test.file)
			named := path
			if strings.HasPrefix(test.file, snapshot) {
				compactLog(t, dir) // or the log would make up for the snapshot
				named = filepath.Dir(path)
			}
			if test.damage == nil {
				require.NoError(t, os.Remove(path))
			} else {
				require.NoError(t, os.WriteFile(path, test.damage([]byte(readFile(t, path))), 0o600))
			}
			m.Config.DataDir = dir
			err := m.TryStart()
			m.Kill()
			for _, want := range []string{named, "backup.md#find-out-what-is-lost"} {
				assert.ErrorContains(t, err, want)
			}
			at(t).run("recover --single --yes --data-dir", dir).expect(ctl.ExitError, named, "nothing was changed",
				"backup.md#find-out-what-is-lost")
			at(t).run("log dump --data-dir", dir).expect(ctl.ExitError, named)
		})
	}
}

// compactLog deletes the entries that the newest snapshot covers.
func compactLog(t *testing.T, dir string) {
	t.Helper()
	store, err := raftstore.Open(raftstore.Options{Dir: dir, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close()) }()
	first, last, err := store.Bounds()
	require.NoError(t, err)
	snapshot, err := store.NewestSnapshot()
	require.NoError(t, err)
	if last > 0 {
		require.NoError(t, store.Logs().DeleteRange(first, min(last, snapshot.Index)))
	}
}
