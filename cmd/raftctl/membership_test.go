package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func autoReplace(cfg *config.Config) { cfg.AutoReplace = true }

// Each leader in turn returns without its data. Health must not pass early even if the empty master is not asked.
func TestHealthWaitsForTheReplacementOfAnEmptyMaster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, autoReplace)
	w := c.startWorkload()
	for range 3 {
		lost := c.Leader()
		c.wipe(lost)
		survivor := at(t, c.Leader().WebURL())
		id := lost.Start().Node().NodeID()
		survivor.await("health", ctl.ExitOK)
		survivor.run("peers list").ok(id, "3 of 3 voters")
		c.await("events --kind operator --subject "+id, ctl.ExitOK, "replacement finished")
		c.await("health", ctl.ExitOK)
	}
	c.expectIntact(w)
	c.expectConsistent(3)
}

// A rolling restart that waits for health must stop at the first master whose volume is not mounted.
func TestMasterThatStartsOnceWithoutItsDisk(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	w := c.startWorkload()
	m := c.Leader()
	volume, member := m.Config.DataDir, m.Server().Node().NodeID()
	c.wipe(m)
	empty := m.Start().Node().NodeID()
	c.await("health", ctl.ExitUnhealthy, "To do: "+m.String()+" has no data", "(node "+empty+") has no data")
	advice := `check the mount and --data-dir.*raftctl peers remove \S+, then raftctl peers add ` + empty +
		`@.*--auto-replace`
	for line := range strings.Lines(c.run("health").stdout) {
		if strings.Contains(line, "has no data") {
			assert.Regexp(t, advice, line)
		}
	}

	m.Stop()
	m.Config.DataDir = volume
	m.Start()
	c.await("health", ctl.ExitOK)
	c.run("peers list").ok(member, "3 of 3 voters").lacks(empty)
	c.expectIntact(w)
}

// Each master in turn is replaced while its volume is not mounted. Then all return with their volumes.
func TestMastersOnReplacedDirectoriesAreNamed(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startCluster(t, 3, autoReplace)
	var others []string
	swap := func() {
		for _, m := range c.Masters {
			m.Kill()
		}
		for i, m := range c.Masters {
			m.Config.DataDir, others[i] = others[i], m.Config.DataDir
			m.Start()
		}
	}
	for _, m := range c.Masters {
		c.expectConsistent(3)
		others = append(others, m.Config.DataDir)
		c.wipe(m)
		id := m.Start().Node().NodeID()
		c.await("events --kind operator --subject "+id, ctl.ExitOK, "replacement finished")
		c.await("health", ctl.ExitOK)
	}
	w := c.startWorkload()

	swap()
	const find = "beneath the mount point"
	named := strings.Join(slices.Sorted(slices.Values(c.HostPorts()[:2])), ", ")
	c.await("health", ctl.ExitNoLeader, "To do: the data directory of "+named+" was replaced", find)
	for _, m := range c.Masters {
		alone := at(t, m.WebURL())
		eventually.NoError(t, "the advice of "+m.String(), func() error {
			r := alone.run("leader")
			if r.contains("election") {
				return fmt.Errorf("%v", r)
			}
			return r.check(ctl.ExitNoLeader, "replaced", find)
		})
	}

	swap()
	c.await("health", ctl.ExitOK)
	c.expectIntact(w)
}

func TestReplaceMasterByHand(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	worker := c.startWorker()
	leader, lost, other := c.Leader(), c.Standbys()[0], c.Standbys()[1]
	oldID := lost.Server().Node().NodeID()
	c.wipe(lost)
	newID := lost.Start().Node().NodeID()
	c.await("peers list", ctl.ExitOK, newID, oldID, "non-member", "2 of 3 voters")

	c.await("status", ctl.ExitUnhealthy, lost.String()+" has lost its data", "raftctl peers remove "+oldID)
	c.run("peers add --yes", lost.String()).expect(ctl.ExitRefused, "raftctl peers remove "+oldID)
	c.run("peers remove --yes", other.String()).expect(ctl.ExitRefused, leader.WebURL())
	c.run("peers remove --yes", oldID).ok("After: 2 of 2 voters", "undo:")
	c.run("peers add --yes", lost.String()).ok(newID+" at "+lost.String()+" is a voter", "After: 3 of 3 voters")
	c.expectConsistent(3)
	c.await("health", ctl.ExitOK)

	// The new voter and the other standby form a quorum.
	leader.Kill()
	c.Leader()
	c.run("workers").ok(worker.ID())
	leader.Start()
	c.expectConsistent(3)
}

func TestPeerChangesCanBeUndone(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.awaitVoters(3)
	c.run("peers remove --yes", c.Leader().String()).expect(ctl.ExitRefused, "transfer-leadership")
	m := c.Standbys()[0]
	c.run("peers remove --dry-run", m.String()).ok("After: 2 of 2 voters", "nothing was changed")
	c.awaitVoters(3)
	c.run("peers remove --yes", m.String()).ok("undo: raftctl peers add "+peerName(m), "stop the master at "+m.String())
	c.awaitVoters(2)
	c.run("peers add --non-voter --yes", peerName(m)).ok("is a non-voter")
	c.await("peers promote --yes "+m.String(), ctl.ExitOK)
	c.expectConsistent(3)
	c.run("peers promote --yes", m.String()).expect(ctl.ExitRefused, "already")
	c.run("peers add --yes --force other@"+m.String()).expect(ctl.ExitRefused, m.Server().Node().NodeID())
}

// A master with the longer cluster list joins, and the others then adopt that list one at a time.
func TestGrowCluster(t *testing.T) {
	t.Parallel()
	original := startCluster(t, 3)
	original.awaitVoters(3)
	added := original.Add()
	added.Start()
	c := wrapCluster(t, original.Cluster)
	original.await("health", ctl.ExitUnhealthy, "the master at "+added.String()+" is being refused")
	c.run("peers add --yes", added.String()).ok("After: 4 of 4 voters")
	c.expectConsistent(4)
	for _, m := range c.Masters[:3] {
		m.Stop()
		m.Config.Cluster = added.Config.Cluster
		m.Start()
		c.awaitVoters(4)
	}
	c.await("health", ctl.ExitOK)
}

func TestShrinkingToOneVoterNeedsForce(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2)
	c.awaitVoters(2)
	eventually.NoError(t, "the refusal", func() error {
		return c.run("peers remove --dry-run", c.Standbys()[0].String()).
			check(ctl.ExitRefused, "single voter", "--force")
	})
	eventually.NoError(t, "the forced plan", func() error {
		return c.run("peers remove --dry-run --force", c.Standbys()[0].String()).
			check(ctl.ExitOK, "After: 1 of 1", "WARNING: a single voter remains")
	})
}

// A master that was down during its removal still has itself in its configuration.
func TestRemovedMasterIsNotReady(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.expectConsistent(3)
	m := c.Standbys()[0]
	m.Kill()
	eventually.True(t, "the removal", func() bool {
		c.run("peers remove --yes", m.String())
		return c.run("peers list").contains("2 of 2 voters")
	})
	m.Start()
	eventually.True(t, "the reason", func() bool {
		r := decode[struct{ Masters []adminapi.Health }](at(t, m.WebURL()).run("health -o json"))
		return len(r.Masters) == 1 && !r.Masters[0].Ready && strings.Contains(r.Masters[0].Reason, "no longer a member")
	})
}

// The alarm is visible throughout a rolling change that waits for raftctl health, and does not block it.
func TestRollingChangeOfSetting(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	c := startCluster(t, 3)
	c.awaitVoters(3)
	for i, m := range c.Masters {
		m.Stop()
		m.Config.Deploy.MaxDrivers = 2
		m.Start()
		if i == 0 {
			texts := []string{"spark.deploy.maxDrivers", "2 on " + m.String(), "no limit on ", c.Masters[1].String()}
			c.await("health", ctl.ExitOK, texts...)
			c.await("status", ctl.ExitUnhealthy, texts...)
		}
		c.await("health", ctl.ExitOK)
	}
	c.await("status", ctl.ExitOK)
}
