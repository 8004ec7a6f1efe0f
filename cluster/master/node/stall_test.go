package node

import (
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/fsm"
)

// commandOfSize returns a command of at least this many bytes. Only its replication matters, not its result.
func commandOfSize(size int) fsm.Command {
	return fsm.RegisterApplication{Meta: command().Header(), Name: "large", Payload: make([]byte, size)}
}

// The leader has the longest log and its heartbeats and votes pass, but another master must take over.
func TestLeaderThatCannotCommitIsReplaced(t *testing.T) {
	t.Parallel()
	c := startNarrow(t, 3)
	old := c.leader()
	c.dropLarge(old, nil)
	old.node.Propose(commandOfSize(2 * mtu))
	eventually.True(t, "another leader", func() bool { return c.leader() != old })
	eventually.True(t, "a large entry to commit", func() bool {
		l, cmd := c.leader(), commandOfSize(2*mtu)
		id := cmd.Header().RequestID
		l.node.Propose(cmd)
		eventually.True(t, "its outcome", func() bool { return l.has(id) || l.failure(id) != nil })
		return l.has(id)
	})
}

// slowConn reads about 20 kB per second.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 1000)])
	time.Sleep(time.Duration(n) * time.Second / 20_000)
	return n, err
}

// An election would discard the entry, and the next leader would be no faster.
func TestLeaderWaitsForSlowLinks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	for _, m := range c.members {
		m.link = func(conn net.Conn) net.Conn { return slowConn{conn} }
		m.start()
	}
	c.awaitFormed()
	l, cmd := c.leader(), commandOfSize(150_000) // takes longer than the stall timeout of 6 s
	id := cmd.Header().RequestID
	l.node.Propose(cmd)
	eventually.True(t, "the outcome", func() bool { return l.has(id) || l.failure(id) != nil })
	assert.False(t, l.emitted(EventStalled), "the leader resigned although the entry was on its way")
}

// With one master down, only the former leader's log can win an election.
func TestResignedLeaderLeadsAgainIfNoOtherCan(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	c.propose()
	c.followers()[0].kill()
	c.leader()
	for _, m := range c.running() {
		c.failAppends(m, func(string) bool { return true })
		m.node.Propose(command())
	}
	eventually.True(t, "the leader to resign", func() bool {
		return slices.ContainsFunc(c.running(), func(m *member) bool {
			return m.emitted(EventStalled) && !m.node.LeaseValid()
		})
	})
	for _, m := range c.running() {
		c.net.onSendTo(m.addr, nil)
	}
	c.propose()
}

// Of five masters, the leader reaches one that works and one that cannot write. Their heartbeats keep it in office,
// while the one that works could form a majority with the remaining two.
func TestLeaderResignsForMajorityThatItCannotReach(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 5)
	var broken atomic.Pointer[member]
	for _, m := range c.members {
		m.edit = func(cfg *Config) {
			cfg.Faults.WriteFault = func() error {
				if broken.Load() == m {
					return syscall.ENOSPC
				}
				return nil
			}
		}
		m.start()
	}
	c.propose()
	c.converge()
	l, f := c.leader(), c.followers()
	broken.Store(f[0])
	eventually.True(t, "the alarm", func() bool { return f[0].alarmed(AlarmDiskUnwritable) })
	cut := []string{f[1].node.NodeID(), f[2].node.NodeID()}
	c.net.onSendTo(l.addr, func(to, _ string) error {
		if slices.Contains(cut, to) {
			return errCut
		}
		return nil
	})
	c.propose()
}

// startWithService starts masters of which the stored one has a leader service that fails its check.
func startWithService(t *testing.T, count int) (*cluster, *atomic.Pointer[member]) {
	c := newCluster(t, count)
	var stuck atomic.Pointer[member]
	for _, m := range c.members {
		m.edit = func(cfg *Config) {
			cfg.CheckService = func() error {
				if stuck.Load() == m {
					return errors.New("the service is stuck")
				}
				return nil
			}
		}
		m.start()
	}
	c.propose()
	c.converge()
	return c, &stuck
}

func TestLeaderThatCannotServeGivesWay(t *testing.T) {
	t.Parallel()
	c, stuck := startWithService(t, 3)
	old := c.leader()
	c.followers()[0].kill() // the successor needs the vote of the old leader
	stuck.Store(old)
	eventually.True(t, "another leader", func() bool { return c.leader() != old })
	c.propose()
	require.True(t, old.alarmed(AlarmCannotServe, "the service is stuck"), "alarm")
	require.Contains(t, c.leader().peer(old.addr).OutOfSync, "cannot serve")

	stuck.Store(nil)
	eventually.True(t, "the old leader to be in sync", func() bool { return c.leader().peer(old.addr).OutOfSync == "" })
	require.False(t, old.alarmed(AlarmCannotServe), "alarm after the recovery")
}

func TestOnlyVoterKeepsLeadingAlthoughItCannotServe(t *testing.T) {
	t.Parallel()
	c, stuck := startWithService(t, 1)
	m := c.leader()
	stuck.Store(m)
	eventually.True(t, "the log line", func() bool { return m.logged("this master cannot serve") })
	c.propose()
	require.False(t, m.emitted(EventStalled), "resignation")
}

// The fenced master has the only log that can win the election.
func TestFencedLeaderPassesItsLogOnAndGivesWay(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, shortStall)
	c.propose()
	behind := c.followers()[0]
	behind.kill()
	id := c.propose()
	fenced := c.followers()[0]
	fenced.node.admission.standing.set(standingFenced)
	require.True(t, fenced.alarmed(AlarmCannotServe, "restart the fenced ones"), "alarm")
	c.leader().kill()
	behind.start()
	require.Equal(t, behind.addr, c.leader().addr, "the leader")
	require.True(t, behind.has(id), "the new leader has the last entry")
}
