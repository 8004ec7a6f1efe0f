package admin

import (
	"math"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
)

func TestToleranceCountsOnlyVotersInSync(t *testing.T) {
	bothBehind := func(s *node.Status) { s.Peers[0].OutOfSync, s.Peers[2].OutOfSync = "behind", "behind" }
	for name, c := range map[string]struct {
		change func(*node.Status)
		want   int
	}{
		"all in sync":     {nil, 1},
		"one behind":      {func(s *node.Status) { s.Peers[0].OutOfSync = "behind" }, 0},
		"no link":         {func(s *node.Status) { s.Peers[0].PartitionedFrom = "b:7077" }, 0},
		"slow disk":       {func(s *node.Status) { s.Peers[0].SlowDisk = true }, 0},
		"both behind":     {bothBehind, 0},
		"commits held up": {func(s *node.Status) { bothBehind(s); s.Stalled = true }, -1},
	} {
		_, b, _ := newMembershipFixture(t, c.change)
		if q := b.Brief().Quorum; q.Tolerance != c.want {
			t.Errorf("%s: %s, want a tolerance of %d", name, q.Text(), c.want)
		}
	}
}

// A master without a quorum, which has just restarted and cannot read its disk.
func TestUnknownValuesAreNeitherAbsentNorZero(t *testing.T) {
	n := newNode()
	n.set(following(""))
	n.set(func(s *node.Status) {
		s.CommitIndex, s.DiskFreeBytes, s.LogBytes, s.SnapshotBytes = 0, -1, -1, -1
		makeUnreachable(s)
		s.Peers = append(s.Peers, node.Peer{NodeID: "new", Address: "c:7077", LastContact: time.Millisecond})
	})
	reg := prometheus.NewRegistry()
	NewMetrics(reg, newBackend(n, leader.Status{}))
	families, err := reg.Gather()
	require.NoError(t, err)
	got := map[string][]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			got[f.GetName()] = append(got[f.GetName()], m.GetGauge().GetValue())
		}
	}
	// The second peer has not responded since the start, 500 ms ago.
	assert.Equal(t, []float64{0.012, 0.5}, got["raftmaster_peer_last_contact_seconds"])
	for _, name := range []string{
		"peer_lag_entries", "commit_index", "workers", "apps", "drivers", "executors", "cores", "memory_used_bytes",
		"disk_free_bytes", "log_bytes", "log_entries", "snapshot_bytes",
	} {
		v := got["raftmaster_"+name]
		require.NotEmpty(t, v, name)
		assert.True(t, math.IsNaN(v[0]), "%s = %v, want NaN", name, v)
	}
}
