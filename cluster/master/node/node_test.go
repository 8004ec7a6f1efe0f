package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/limit"
	"raftmaster/transport/portmux"
	"raftmaster/transport/raftnet"
)

func TestSingleMasterLeads(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	m := c.members[0]
	began := time.Now()
	m.start()
	c.leader()
	t.Logf("fresh start to lease: %v", time.Since(began))
	id := c.propose()
	clusterID, nodeID := m.node.ClusterID(), m.node.NodeID()
	m.kill()
	began = time.Now()
	m.start()
	c.leader()
	t.Logf("restart to lease: %v", time.Since(began))
	assert.Equal(t, clusterID, m.node.ClusterID(), "cluster ID after the restart")
	assert.Equal(t, nodeID, m.node.NodeID())
	assert.NotEmpty(t, clusterID)
	assert.True(t, m.has(id), "Elected was called before all committed entries were applied")
	m.stop()
}

func TestAllMastersRestart(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for _, how := range []string{"stop", "kill"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			c := startAll(t, 3, nil)
			id := c.propose()
			clusterID := c.leader().node.ClusterID()
			for _, m := range c.members {
				if how == "stop" && len(c.running()) > 2 {
					m.stop() // the last two lack the quorum for a transfer
				} else {
					m.kill()
				}
			}
			c.members[2].start()
			c.members[0].start()
			l := c.leader() // two of three are enough
			assert.True(t, l.has(id), "a committed entry is missing after the restart")
			assert.Equal(t, clusterID, l.node.ClusterID())
			c.members[1].start()
			c.propose()
			c.converge()
		})
	}
}

func TestMagicMatchesPortmux(t *testing.T) {
	assert.Equal(t, raftnet.Magic, portmux.Magic)
}

func TestRaftLoggerShowsOnlyLocalFailures(t *testing.T) {
	sink := &logSink{}
	log := raftLogger{hclog.New(&hclog.LoggerOptions{Output: sink}), new(limit.Throttle)}
	for range 100 {
		log.Info("entering candidate state")
		log.Warn("no known peers, aborting election")
		log.Error("failed to heartbeat to", "peer", raft.Server{}, "error", errors.New("refused"))
		log.Error("failed to make requestVote RPC", "target", []string{"not comparable"})
		log.Error("failed to get log", "index", 7, "error", fmt.Errorf("read: %w", raft.ErrLogNotFound))
		log.Error("failed to append to logs", "error", errors.New("no space left"))
	}
	text := sink.String()
	assert.Equal(t, 1, strings.Count(text, "\n"), "lines in:\n%s", text)
	assert.Contains(t, text, "[ERROR] failed to append")
}

func TestStartRejectsLockedDirectory(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	_, err := Start(Config{
		Cluster: []string{"x:1"}, Self: "x:1", DataDir: m.dir, Logger: m.config().Logger, Fatal: func(error) {},
		FailoverTimeout: testTimeout,
	}, m.hooks())
	assert.ErrorIs(t, err, raftstore.ErrInUse)
	assert.ErrorContains(t, err, m.dir)
}

func TestConfigValidation(t *testing.T) {
	t.Parallel()
	good := newCluster(t, 1).members[0].config()
	for name, edit := range map[string]func(*Config){
		"self not in the list": func(c *Config) { c.Self = "elsewhere:1" },
		"entry twice":          func(c *Config) { c.Cluster = []string{c.Self, "a:1", "a:1"} },
		"no logger":            func(c *Config) { c.Logger = nil },
		"too fast":             func(c *Config) { c.FailoverTimeout = time.Millisecond },
	} {
		cfg := good
		edit(&cfg)
		_, err := cfg.withDefaults()
		assert.Error(t, err, "%s: accepted", name)
	}
}

func TestRaftMetricsReachPrometheus(t *testing.T) {
	reg := prometheus.NewRegistry()
	require.NoError(t, RegisterMetrics(reg))
	c := startAll(t, 1, nil)
	c.propose()
	found := make(map[string]bool)
	eventually.True(t, "raft's metrics", func() bool {
		families, err := reg.Gather()
		require.NoError(t, err)
		for _, f := range families {
			found[f.GetName()] = true
		}
		return found["raftmaster_raft_apply_total"] && found["raftmaster_raft_commit_time"] &&
			found["raftmaster_raft_boltdb_store_logs"] && found["raftmaster_raft_commit_num_logs"]
	})
}

func TestSnakeCase(t *testing.T) {
	for key, want := range map[string]string{
		"raftmaster.raft.commitTime":                    "raftmaster_raft_commit_time",
		"raftmaster.raft.replication.appendEntries.rpc": "raftmaster_raft_replication_append_entries_rpc",
		"raftmaster.raft.leader.oldestLogAge":           "raftmaster_raft_leader_oldest_log_age",
		"raftmaster.raft.transition.heartbeat_timeout":  "raftmaster_raft_transition_heartbeat_timeout",
		"raftmaster.raft.net.getRPCType":                "raftmaster_raft_net_get_rpctype",
	} {
		assert.Equal(t, want, snakeCase(strings.Split(key, ".")), "snakeCase(%s)", key)
	}
}

func TestStatusReportsClosedPort(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	l, f := c.leader(), c.followers()[0]
	f.kill()
	eventually.True(t, "a closed port", func() bool { return l.peer(f.addr).ClosedFor > 0 })
	f.start()
	eventually.True(t, "an open port", func() bool { p := l.peer(f.addr); return p.Connected && p.ClosedFor == 0 })
}
