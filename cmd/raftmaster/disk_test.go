package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/node"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/adminapi"
)

// diskMaster is a master process whose data directory is on its own small file system.
type diskMaster struct {
	*process
	web  string // base URL
	fs   string // mount point of the file system
	data string // bind mount of fs, which can be removed and restored
}

func (m *diskMaster) ballast() string { return filepath.Join(m.fs, "ballast") }

// fill uses up all free space.
func (m *diskMaster) fill(t *testing.T) {
	t.Helper()
	f, err := os.Create(m.ballast())
	require.NoError(t, err)
	defer f.Close()
	for err == nil {
		_, err = f.Write(make([]byte, 64<<10))
	}
	require.ErrorIs(t, err, syscall.ENOSPC)
}

// status returns the zero Status if the master does not respond.
func (m *diskMaster) status(t *testing.T) adminapi.Status {
	st, err := testClient.Status(t.Context(), m.web)
	if err != nil {
		t.Logf("%s: %v", m.web, err)
	}
	return st
}

func (m *diskMaster) hasAlarm(t *testing.T, code node.AlarmCode) bool {
	return slices.ContainsFunc(m.status(t).Alarms, func(a adminapi.Alarm) bool { return a.Code == string(code) })
}

func (m *diskMaster) mount(t *testing.T) {
	t.Helper()
	require.NoError(t, syscall.Mount(m.fs, m.data, "", syscall.MS_BIND, ""))
}

func unmount(t *testing.T, path string) {
	t.Helper()
	if err := syscall.Unmount(path, syscall.MNT_DETACH); !errors.Is(err, syscall.EINVAL) { // EINVAL: not mounted
		require.NoError(t, err)
	}
}

type diskCluster []*diskMaster

// startDiskCluster starts three masters with 64 MiB of disk each.
func startDiskCluster(t *testing.T) (c diskCluster) {
	t.Helper()
	args, urls := clusterArgs(t)
	for i := range args {
		m := &diskMaster{web: urls[i], fs: t.TempDir(), data: t.TempDir()}
		if err := syscall.Mount("none", m.fs, "tmpfs", 0, "size=64m"); err != nil {
			capability.Missing(t, "no permission to mount a file system: %v", err)
		}
		t.Cleanup(func() { unmount(t, m.fs) })
		m.mount(t)
		t.Cleanup(func() { unmount(t, m.data) })
		m.process = startProcess(t, append(args[i], "--data-dir", m.data)...)
		c = append(c, m)
	}
	c.waitHealthy(t)
	return c
}

// findLeader returns the leader, or nil.
func (c diskCluster) findLeader(t *testing.T) *diskMaster {
	for _, m := range c {
		if st := m.status(t); st.State == adminapi.StateAlive && st.LeaseValid {
			return m
		}
	}
	return nil
}

func (c diskCluster) leader(t *testing.T) (leader *diskMaster) {
	t.Helper()
	eventually.True(t, "a leader", func() bool { leader = c.findLeader(t); return leader != nil })
	return leader
}

func (c diskCluster) without(m *diskMaster) diskCluster {
	return slices.DeleteFunc(slices.Clone(c), func(other *diskMaster) bool { return other == m })
}

// commit makes an admin request that needs a Raft commit.
func (c diskCluster) commit(t *testing.T) error {
	leader := c.findLeader(t)
	if leader == nil {
		return adminapi.ErrNoLeader
	}
	// A request that arrives before the leader has noticed a full disk blocks. Callers retry.
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	return testClient.Post(ctx, leader.web, "/v1/clear", map[string]any{}, new(any))
}

// waitHealthy waits until the cluster commits, all masters are in contact, and the only alarm is the expected one about
// the small disk.
func (c diskCluster) waitHealthy(t *testing.T) {
	t.Helper()
	eventually.NoError(t, "a healthy cluster", func() error {
		for _, m := range c {
			st := m.status(t)
			unexpected := func(a adminapi.Alarm) bool { return a.Code != string(node.AlarmDiskLowSpace) }
			if st.Leader == nil || st.Quorum.Tolerance != 1 || slices.ContainsFunc(st.Alarms, unexpected) {
				return fmt.Errorf("%s has quorum %+v and alarms %v", m.web, st.Quorum, st.Alarms)
			}
		}
		return c.commit(t)
	})
}

// Master processes survive full and vanished file systems, and recover without a restart.
func TestRealFileSystems_R04(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for name, scenario := range map[string]func(*testing.T, diskCluster, *diskMaster){
		"leader full": fullLeader, "followers full": fullFollowers, "leader unmounted": unmountedLeader,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startDiskCluster(t)
			scenario(t, c, c.leader(t))
			c.waitHealthy(t)
			for _, m := range c {
				m.terminate(t, syscall.SIGTERM)
			}
		})
	}
}

func fullLeader(t *testing.T, c diskCluster, leader *diskMaster) {
	eventually.True(t, "the low-space alarm", func() bool { return leader.hasAlarm(t, node.AlarmDiskLowSpace) })
	st := leader.status(t)
	assert.Equal(t, leader.data, st.DataDir)
	assert.NotZero(t, st.LogEntries)
	assert.NotZero(t, st.LogBytes)
	assert.NotZero(t, st.DiskFreeBytes)
	assert.LessOrEqual(t, st.DiskFreeBytes, int64(64<<20))
	leader.fill(t)
	eventually.NoError(t, "a commit by a new leader", func() error { return c.without(leader).commit(t) })
	cause := syscall.ENOSPC.Error()
	eventually.True(t, "the cause in alarm, events and log", func() bool {
		var events []byte
		err := testClient.Get(t.Context(), leader.web, "/v1/events", &events)
		return err == nil && strings.Contains(string(events), cause) && strings.Contains(leader.log.String(), cause) &&
			leader.hasAlarm(t, node.AlarmDiskUnwritable)
	})
	require.NoError(t, os.Remove(leader.ballast()))
}

func fullFollowers(t *testing.T, c diskCluster, leader *diskMaster) {
	for _, m := range c.without(leader) {
		m.fill(t)
	}
	eventually.True(t, "a commit to fail with the cause", func() bool {
		err := c.commit(t)
		return err != nil && strings.Contains(err.Error(), syscall.ENOSPC.Error())
	})
	for _, m := range c {
		eventually.True(t, "a status that names the leader", func() bool { return m.status(t).Leader != nil })
	}
	for _, m := range c.without(leader) {
		require.NoError(t, os.Remove(m.ballast()))
	}
}

func unmountedLeader(t *testing.T, c diskCluster, leader *diskMaster) {
	unmount(t, leader.data)
	eventually.NoError(t, "a commit by a new leader", func() error { return c.without(leader).commit(t) })
	eventually.True(t, "the alarm", func() bool { return leader.hasAlarm(t, node.AlarmDiskUnwritable) })
	leader.mount(t)
}
