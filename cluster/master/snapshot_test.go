package master_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// save downloads a snapshot from the master and verifies it.
func (m *member) save(t testing.TB) ([]byte, backup.Info) {
	t.Helper()
	resp, err := web.Get(m.WebURL() + "/v1/snapshot")
	require.NoError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, "response %.200s", b)
	info, _, err := backup.Read(bytes.NewReader(b))
	require.NoError(t, err)
	return b, info
}

func (m *member) restore(t testing.TB, query string, b []byte) (int, adminapi.RestoreResult, string) {
	t.Helper()
	resp, err := web.Post(m.WebURL()+"/v1/snapshot/restore"+query, adminapi.SnapshotContentType, bytes.NewReader(b))
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	var out adminapi.RestoreResult
	if resp.StatusCode == http.StatusOK {
		require.NoError(t, json.Unmarshal(body, &out))
	}
	return resp.StatusCode, out, string(body)
}

// A cluster in use rejects a restore and names the procedure; damaged files and standbys are rejected as well.
func TestRestoreIntoClusterInUseIsRefused(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	c.readyWorker(sparkmsg.WireE, 4)
	app := c.readyApp(sparkmsg.WireE, 2)
	executors := c.waitRunning(app, 2)
	c.settle()
	l, standby := c.leader(), c.standbys()[0]
	saved, info := standby.save(t) // any master can save
	require.NotZero(t, info.Index)
	require.NotEmpty(t, info.ClusterID)
	require.Equal(t, "test", info.Release)
	require.Equal(t, 1, info.Totals.AppsRunning)
	require.Equal(t, standby.String(), info.Address)
	status, _, body := standby.restore(t, "", saved)
	assert.Equal(t, http.StatusConflict, status, "standby")
	assert.Contains(t, body, l.WebURL())
	for name, bad := range map[string][]byte{
		"truncated":  saved[:len(saved)-40],
		"corrupted":  slices.Concat(saved[:len(saved)-50], saved[len(saved)-49:]),
		"other file": []byte("hello"),
		"empty":      nil,
	} {
		status, _, body := l.restore(t, "", bad)
		assert.Equal(t, http.StatusBadRequest, status, "%s: %s", name, body)
	}
	for _, query := range []string{"", "?dry_run=true", "?force_other_cluster=true"} {
		status, _, body := l.restore(t, query, saved)
		assert.Equal(t, http.StatusConflict, status, "restore%s", query)
		assert.Contains(t, body, "live workers: 1, active applications: 1", "restore%s", query)
		assert.Contains(t, body, "--await-restore", "restore%s", query)
	}
	assert.Equal(t, executors, c.waitRunning(app, 2))
}

// awaitRestore waits until one master is the Raft leader and every running master reports that it awaits a restore. It
// returns the Raft leader.
func (c *cluster) awaitRestore() *member {
	c.t.Helper()
	var raftLeader *member
	eventually.True(c.t, "a Raft leader", func() bool {
		for _, m := range c.masters {
			if s := m.Server(); s != nil && s.Node().LeaseValid() && strings.Contains(m.Log(), "--await-restore") {
				raftLeader = m
			}
		}
		return raftLeader != nil
	})
	for _, m := range c.masters {
		if m.Server() == nil {
			continue
		}
		_, body := m.get("/v1/status")
		require.Contains(c.t, body, adminapi.AlarmAwaitingRestore, "status while awaiting a restore")
		require.Contains(c.t, body, "kills any running jobs", "advice of the alarm")
		require.Contains(c.t, body, `"STANDBY"`)
	}
	return raftLeader
}

// All masters are lost and replaced by new ones started with --await-restore. They stay in STANDBY, also across a
// failover, until the restore; then the worker and the application continue with their executors.
func TestAwaitRestore(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := start(t, 3, harness.WithREST)
	w := c.readyWorker(sparkmsg.WireE, 4)
	app := c.readyApp(sparkmsg.WireE, 2)
	executors := c.waitRunning(app, 2)
	c.settle()
	saved, info := c.leader().save(t)
	for _, m := range c.masters {
		m.Kill()
		m.Config.DataDir, m.Config.AwaitRestore = t.TempDir(), true
	}
	c.StartAll()
	first := c.awaitRestore()
	code, refusal := first.get("/v1/snapshot")
	require.Equal(t, http.StatusConflict, code, "saving the empty state: %.200s", refusal)
	newcomer := c.worker(sparkmsg.WireE, 4, nil)
	wait(t, newcomer.Log(), "MasterInStandby")
	first.Kill()
	c.awaitRestore()
	first.Start()
	l := c.awaitRestore()
	for _, m := range c.masters {
		a := m.rest(t, "POST", "create", restBody("4.3.0", "spark://"+m.RESTHostPort()))
		assert.False(t, a.Success, "a submission was accepted before the restore")
		assert.Contains(t, a.Message, "STANDBY")
	}
	require.Zero(t, l.Server().State().Totals().Workers.Alive, "a master served before the restore")
	require.Nil(t, c.findLeader())

	status, plan, body := l.restore(t, "?dry_run=true", saved)
	assert.Equal(t, http.StatusOK, status, "dry run: %s", body)
	assert.True(t, plan.DryRun, "DryRun in %s", body)
	assert.True(t, plan.OtherCluster, "OtherCluster in %s", body)
	assert.Equal(t, 2, plan.Snapshot.Executors, "dry run: %s", body)
	// Without the flag this might be a test of a backup whose cluster is still running.
	status, _, body = l.restore(t, "", saved)
	assert.Equal(t, http.StatusConflict, status, "restore without --force-other-cluster")
	assert.Contains(t, body, w.Address().String())
	assert.Contains(t, body, "inspect --verify")
	assert.Contains(t, body, "--force-other-cluster")
	status, _, body = c.awaitRestore().restore(t, "?force_other_cluster=true", saved)
	require.Equal(t, http.StatusOK, status, "restore: %s", body)
	wait(t, newcomer.Log(), "RegisteredWorker")
	c.settle()
	assert.Equal(t, executors, c.waitRunning(app, 2))
	assert.Zero(t, w.Log().Count("KillExecutor"))
	assert.NotEqual(t, info.ClusterID, c.leader().Server().Node().ClusterID(),
		"the new cluster took the id of the lost one")
	next := c.readyApp(sparkmsg.WireE, 1)
	a, _ := c.leader().Server().State().Application(next.ID())
	assert.GreaterOrEqual(t, a.Number, uint64(1000), "the lost cluster may have assigned this application number")

	// The flag is still set, but the restored cluster serves after a restart.
	for _, m := range c.masters {
		m.Kill()
	}
	c.StartAll()
	_, body = c.leader().get("/v1/status")
	assert.NotContains(t, body, adminapi.AlarmAwaitingRestore, "status after the restore")
}

func TestAwaitRestoreIgnoredByExistingCluster(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	m := c.leader()
	m.Stop()
	m.Config.AwaitRestore = true
	m.Start()
	c.readyWorker(sparkmsg.WireE, 1)
}

// Every master saves its own snapshots. One that cannot raises an alarm, and the others are unaffected.
func TestSnapshotsOnASchedule(t *testing.T) {
	t.Parallel()
	c := prepare(t, 3)
	for _, m := range c.masters {
		m.Config.Snapshots.Dir, m.Config.Snapshots.Interval = filepath.Join(t.TempDir(), "saved"), 200*time.Millisecond
	}
	blocked := c.masters[2]
	require.NoError(t, os.WriteFile(blocked.Config.Snapshots.Dir, nil, 0o600))
	c.StartAll()
	c.readyWorker(sparkmsg.WireE, 1)
	for _, m := range c.masters[:2] {
		eventually.NoError(t, "a snapshot with the worker", func() error {
			files, err := filepath.Glob(filepath.Join(m.Config.Snapshots.Dir, "raftmaster-*.snapshot"))
			if err != nil || len(files) == 0 {
				return errors.Join(err, errors.New("no snapshot file"))
			}
			content, err := os.ReadFile(files[len(files)-1])
			if err != nil {
				return err
			}
			info, _, err := backup.Read(bytes.NewReader(content))
			if err == nil && info.Totals.Workers.Alive != 1 {
				err = fmt.Errorf("%+v", info)
			}
			return err
		})
		_, body := m.get("/metrics")
		assert.Contains(t, body, "raftmaster_saved_snapshot_age_seconds", "the snapshot metrics are missing")
	}
	eventually.True(t, "the backup alarm", func() bool {
		_, body := blocked.get("/v1/status")
		return strings.Contains(body, adminapi.AlarmBackupFailed) &&
			strings.Contains(body, blocked.Config.Snapshots.Dir)
	})
	_, body := c.masters[0].get("/v1/status")
	assert.NotContains(t, body, adminapi.AlarmBackupFailed, "a healthy master has the backup alarm")
}
