package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore/raftstoretest"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cmd/raftctl/internal/ctl"
)

// firstIndexOf returns the index of the first entry with a command after the given index.
func firstIndexOf(t *testing.T, dir, command string, after uint64) (index uint64) {
	t.Helper()
	for line := range strings.Lines(at(t).run("log dump --data-dir", dir).ok(command).stdout) {
		if index <= after && strings.Contains(line, " "+command+" ") {
			_, err := fmt.Sscan(line, &index)
			require.NoError(t, err)
		}
	}
	return index
}

// The same entry is damaged on all masters. The cluster continues without it and keeps its workload.
func TestDiscardDamagedEntryOnAllMasters(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startCluster(t, 3)
	w := c.startWorkload()
	c.expectConsistent(3)
	for _, m := range c.Masters {
		require.NoError(t, m.Server().Node().TakeSnapshot(t.Context()))
	}
	before := c.Leader().Server().State().Index()
	lost := c.startWorker() // on a slow machine it registers more than once
	c.expectConsistent(3)
	for _, m := range c.Masters {
		m.Kill()
	}
	lost.Close()
	dir := c.Masters[0].Config.DataDir
	index := firstIndexOf(t, dir, "RegisterWorker", before)
	discard := fmt.Sprint("recover --discard-from ", index)
	for _, m := range c.Masters {
		require.NoError(t, raftstoretest.ReplaceEntry(m.Config.DataDir, index, []byte("damaged")))
		assert.ErrorContains(t, m.TryStart(), "raftctl "+discard)
	}

	offline := at(t)
	offline.run("log dump --data-dir", dir).expect(ctl.ExitUnhealthy, "PROBLEM", "RegisterApplication")
	files, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin"))
	require.NoError(t, err)
	for _, path := range []string{dir, filepath.Dir(files[0]), files[0]} {
		offline.run("snapshot inspect --verify", path).ok("1 live", "1 active with 2 executors", "Verified:")
	}
	offline.run("recover --single --yes --data-dir", dir).expect(ctl.ExitError, discard, "nothing was changed")
	offline.run("recover --discard-from 2 --yes --data-dir", dir).expect(ctl.ExitRefused, "snapshot")
	offline.run(discard, "--dry-run --data-dir", dir).ok("Discarded:", "PROBLEM", "nothing was changed")

	ids := map[any]bool{}
	for _, m := range c.Masters {
		r := decode[map[string]any](offline.run(discard, "--yes -o json --data-dir", m.Config.DataDir).ok())
		ids[r["cluster_after"]] = true
		offline.run("log dump --data-dir", fmt.Sprint(r["backup"])).expect(ctl.ExitUnhealthy, "PROBLEM")
	}
	assert.Len(t, ids, 1, "new cluster IDs")
	for id := range ids {
		offline.run(discard, "--yes --data-dir", dir).ok("already discarded", "nothing was changed", fmt.Sprint(id))
	}
	offline.run(discard, "--single --yes --data-dir", dir).expect(ctl.ExitRefused, "omit --discard-from")
	c.StartAll()
	c.expectIntact(w)
	c.expectConsistent(3)
	c.run("workers").ok(w.worker.ID()).lacks(lost.ID())
}

// The discarded entries include the launch of a driver, which must not be queued again.
func TestDiscardedLaunchIsNotRepeated(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	m, worker := c.Masters[0], c.startWorker()
	c.run("submit --class a.Main --driver-memory 64m http://h/j.jar").ok()
	c.await("drivers", ctl.ExitOK, "RUNNING")
	m.Kill()
	worker.Close()
	dir := m.Config.DataDir
	index := firstIndexOf(t, dir, "SubmitDriver", 0) + 1
	at(t).run(fmt.Sprint("recover --yes --discard-from ", index+1000), "--data-dir", dir).
		expect(ctl.ExitRefused, "log ends")
	discard := fmt.Sprint("recover --discard-from ", index, " --data-dir ", dir)
	at(t).run(discard, "--dry-run").ok("Not started: 1 waiting", "UNKNOWN", fmt.Sprint("Last kept entry: ", index-1))
	at(t).run(discard, "--yes").ok()
	m.Start()
	eventually.True(t, "a leader", m.IsLeader)
	assert.Zero(t, c.Leader().Server().State().Totals().DriversWaiting, "drivers wait for a second launch")

	// A late repetition keeps the entries of the recovered cluster.
	m.Kill()
	log := at(t).run("log dump --data-dir", dir).ok().stdout
	at(t).run(discard, "--yes").ok("already discarded")
	assert.Equal(t, log, at(t).run("log dump --data-dir", dir).ok().stdout, "log after the repetition")
}

func TestRestoreFromDataDirectory(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	m, worker := c.Masters[0], c.startWorker()
	require.NoError(t, m.Server().Node().TakeSnapshot(t.Context()))
	dir, clusterID := m.Config.DataDir, m.Server().Node().ClusterID()
	c.wipe(m)
	m.Config.AwaitRestore = true
	m.Start()
	restore := "snapshot restore --force-other-cluster " + dir
	c.await(restore+" --dry-run", ctl.ExitOK, clusterID)
	c.await(restore+" --yes", ctl.ExitOK)
	c.await("workers", ctl.ExitOK, worker.ID())
}
