package realspark

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/transport/adminapi"
)

// firstRelease is the commit of raftmaster 0.1.0.
const firstRelease = "3f8876b7b8e9383df6e4d25786152005c9c4601d"

// buildCommit builds the programs of a commit in this repository's history.
func buildCommit(t *testing.T, commit string) Programs {
	t.Helper()
	capability.NeedProgram(t, "git")
	root, err := ModuleRoot()
	require.NoError(t, err)
	if out, err := exec.Command("git", "-C", root, "cat-file", "-e", commit).CombinedOutput(); err != nil {
		capability.Missing(t, "the commit %s is needed; run git fetch --unshallow: %v %s", commit, err, out)
	}
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "-o", archive, commit},
		{"tar", "-C", source, "-xf", archive},
	} {
		out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
		require.NoError(t, err, "%v\n%s", args, out)
	}
	// With -trimpath, the build cache serves later runs, whose source is in another directory.
	programs, err := Build(t.TempDir(), "-C", source, "-trimpath")
	require.NoError(t, err)
	return programs
}

// A cluster of 0.1.0 with a parked executor is upgraded, rolled back, upgraded again and finalized, as in
// docs/operations/upgrade.md. Its raftmaster worker keeps the old release.
func TestUpgradeFromFirstRelease(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		previous := buildCommit(t, firstRelease)
		current, err := Binaries()
		require.NoError(t, err)
		c := newSharedCluster(t, Options{Spark: spark, Programs: previous}, 2, WorkerOptions{})
		waitRaftctl(t, c, "sharing", "on", "--grace", "1h")
		job, visitor := c.StartApp(AppOptions{Conf: intolerant}), c.StartApp(AppOptions{})
		waitExecutors(t, job.WaitStarted(), 2, 0)
		visitor.WaitStarted().Run(2, 0)
		visitor.Finish()
		waitExecutors(t, job, 3, 0)
		held := holding{Cores: 4, Parked: 1} // 0.1.0 keeps a parked executor until its memory is needed
		waitHolding(t, c, job, held)

		for _, programs := range []Programs{current, previous, current} {
			for _, m := range c.Masters() {
				const tasks = 16
				job.Begin(tasks, 1)
				restartAsLeader(t, c, m, programs)
				job.End(tasks)
				waitHolding(t, c, job, held)
				waitRaftctl(t, c, "hash")
			}
		}

		c.opts.Programs = current // raftctl is upgraded last
		checkUpgradedSharing(t, c, upgradedSharing{Grace: "1h", Overcommit: 1, AdvisesFinalize: true})
		waitRaftctl(t, c, "upgrade", "finalize", "--yes")
		checkUpgradedSharing(t, c, upgradedSharing{Grace: "1h", Overcommit: 4})

		visitor = c.StartApp(AppOptions{}).WaitStarted()
		visitor.Run(4, 0)
		waitHolding(t, c, visitor, holding{Cores: 4})
		waitHolding(t, c, job, held)
		waitRaftctl(t, c, "sharing", "on", "--grace", "1s")
		waitHolding(t, c, job, holding{Cores: 4})
		waitExecutors(t, job, 3, 1)
		job.Run(4, 0)
		visitor.Finish()
		job.Finish()
		checkNoWorkLost(t, job)
		waitRaftctl(t, c, "hash")
	})
}

// restartAsLeader restarts m with the programs, makes it the leader, and waits until all peers have attached to it.
func restartAsLeader(t *testing.T, c *Cluster, m *Master, programs Programs) {
	t.Helper()
	m.Stop()
	m.Programs = programs
	m.Start()
	waitRaftctl(t, c, "health")
	Eventually(t, startTimeout, m.Name()+" leads", func() error {
		if _, err := c.Raftctl(nil, "transfer-leadership", "--to", m.Address(), "--yes"); err != nil {
			return err
		}
		return m.leads()
	})
	waitAttached(t, m)
}

// upgradedSharing is what "raftctl sharing status" says about the upgrade.
type upgradedSharing struct {
	Grace           string
	Overcommit      int
	AdvisesFinalize bool
}

func checkUpgradedSharing(t *testing.T, c *Cluster, want upgradedSharing) {
	t.Helper()
	var s adminapi.SharingResponse
	_, err := c.Raftctl(&s, "sharing", "status")
	require.NoError(t, err)
	got := upgradedSharing{s.Grace(), s.Overcommit, strings.Contains(s.Note, "raftctl upgrade finalize")}
	assert.Equal(t, want, got, "sharing status")
}
