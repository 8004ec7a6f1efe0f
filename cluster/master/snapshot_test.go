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
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%d, %v: %s", resp.StatusCode, err, b[:min(len(b), 200)])
	}
	info, _, err := backup.Read(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	return b, info
}

func (m *member) restore(t testing.TB, query string, b []byte) (int, adminapi.RestoreResult, string) {
	t.Helper()
	resp, err := web.Post(m.WebURL()+"/v1/snapshot/restore"+query, adminapi.SnapshotContentType, bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	var out adminapi.RestoreResult
	if resp.StatusCode == http.StatusOK {
		if err := json.Unmarshal(body, &out); err != nil {
			t.Fatal(err)
		}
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
	if info.Index == 0 || info.ClusterID == "" || info.Release != "test" || info.Totals.AppsRunning != 1 ||
		info.Address != standby.String() {
		t.Fatalf("snapshot info %+v", info)
	}
	if status, _, body := standby.restore(t, "", saved); status != http.StatusConflict ||
		!strings.Contains(body, l.WebURL()) {
		t.Errorf("standby: %d %s", status, body)
	}
	for name, bad := range map[string][]byte{
		"truncated":  saved[:len(saved)-40],
		"corrupted":  slices.Concat(saved[:len(saved)-50], saved[len(saved)-49:]),
		"other file": []byte("hello"),
		"empty":      nil,
	} {
		if status, _, body := l.restore(t, "", bad); status != http.StatusBadRequest {
			t.Errorf("%s: %d %s", name, status, body)
		}
	}
	for _, query := range []string{"", "?dry_run=true", "?force_other_cluster=true"} {
		status, _, body := l.restore(t, query, saved)
		if status != http.StatusConflict || !strings.Contains(body, "live workers: 1, active applications: 1") ||
			!strings.Contains(body, "--await-restore") {
			t.Errorf("restore%s: %d %s", query, status, body)
		}
	}
	if now := c.waitRunning(app, 2); !slices.Equal(now, executors) {
		t.Errorf("executors changed from %v to %v", executors, now)
	}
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
		if _, body := m.get("/v1/status"); !strings.Contains(body, adminapi.AlarmAwaitingRestore) ||
			!strings.Contains(body, `"STANDBY"`) {
			c.t.Fatalf("status while awaiting a restore: %s", body)
		}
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
	newcomer := c.worker(sparkmsg.WireE, 4, nil)
	wait(t, newcomer.Log(), "MasterInStandby")
	first.Kill()
	c.awaitRestore()
	first.Start()
	l := c.awaitRestore()
	for _, m := range c.masters {
		a := m.rest(t, "POST", "create", restBody("4.3.0", "spark://"+m.RESTHostPort()))
		if a.Success || !strings.Contains(a.Message, "STANDBY") {
			t.Errorf("submission before the restore: %+v", a)
		}
	}
	if n := l.Server().State().Totals().Workers; n.Alive != 0 || c.findLeader() != nil {
		t.Fatalf("a master served before the restore: workers %+v", n)
	}

	if status, plan, body := l.restore(t, "?dry_run=true", saved); status != http.StatusOK || !plan.DryRun ||
		!plan.OtherCluster || plan.Snapshot.Executors != 2 {
		t.Errorf("dry run: %d %s", status, body)
	}
	// Without the flag this might be a test of a backup whose cluster is still running.
	status, _, body := l.restore(t, "", saved)
	if status != http.StatusConflict || !strings.Contains(body, w.Address().String()) ||
		!strings.Contains(body, "inspect --verify") || !strings.Contains(body, "--force-other-cluster") {
		t.Errorf("restore without --force-other-cluster: %d %s", status, body)
	}
	if status, _, body := c.awaitRestore().restore(t, "?force_other_cluster=true", saved); status != http.StatusOK {
		t.Fatalf("restore: %d %s", status, body)
	}
	wait(t, newcomer.Log(), "RegisteredWorker")
	c.settle()
	if now := c.waitRunning(app, 2); !slices.Equal(now, executors) || w.Log().Count("KillExecutor") != 0 {
		t.Errorf("executors changed from %v to %v", executors, now)
	}
	if c.leader().Server().Node().ClusterID() == info.ClusterID {
		t.Error("the new cluster took the id of the lost one")
	}
	next := c.readyApp(sparkmsg.WireE, 1)
	if a, _ := c.leader().Server().State().Application(next.ID()); a.Number < 1000 {
		t.Errorf("application number %d may have been assigned by the lost cluster", a.Number)
	}

	// The flag is still set, but the restored cluster serves after a restart.
	for _, m := range c.masters {
		m.Kill()
	}
	c.StartAll()
	if _, body := c.leader().get("/v1/status"); strings.Contains(body, adminapi.AlarmAwaitingRestore) {
		t.Errorf("status after the restore: %s", body)
	}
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
	if err := os.WriteFile(blocked.Config.Snapshots.Dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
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
		if _, body := m.get("/metrics"); !strings.Contains(body, "raftmaster_saved_snapshot_age_seconds") {
			t.Error("the snapshot metrics are missing")
		}
	}
	eventually.True(t, "the backup alarm", func() bool {
		_, body := blocked.get("/v1/status")
		return strings.Contains(body, adminapi.AlarmBackupFailed) &&
			strings.Contains(body, blocked.Config.Snapshots.Dir)
	})
	if _, body := c.masters[0].get("/v1/status"); strings.Contains(body, adminapi.AlarmBackupFailed) {
		t.Error("a healthy master has the backup alarm")
	}
}
