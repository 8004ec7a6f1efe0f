package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"raftmaster/transport/raftnet"
)

// maxPeers limits the number of masters that are watched.
const maxPeers = 64

// cloneOverlap is how long two processes with one node ID must both be heard. It allows for late messages.
const cloneOverlap = 2 * pingInterval

// peer is the state of another master, as seen through the watch connection that this node dials.
type peer struct {
	addr   string
	redial chan struct{} // ends the pause between two dials

	conn  *watchConn    // nil while disconnected
	hello raftnet.Hello // from the last accepted connection, with later updates
	// settings are those of the connected process. They are nil if they equal this node's.
	settings map[string]string

	connectedAt time.Time
	report      *raftnet.Report // the last one on conn, if any
	heardAt     time.Time       // the last handshake or report
	queriedAt   time.Time       // of the oldest ReportQuery without a response

	dialed      bool          // at least one dial has finished
	response    raftnet.Hello // like hello, but from the last dial, even if that was refused or failed
	err         error         // why there is no connection
	closedSince time.Time     // since when every dial has found the port closed

	nameErr      error // from the last check of the host name
	nameFailures int   // consecutive failed checks

	exitedBoot    string    // boot ID of a process that is proven to have exited
	goodbyeBoot   string    // boot ID of a process that announced its shutdown
	removalNotice time.Time // when the peer last reported that this node is not a member
}

// otherCluster returns the peer's cluster ID if both nodes have joined clusters and they differ.
func (p *peer) otherCluster(own string) string {
	if own == "" || p.response.ClusterID == own {
		return ""
	}
	return p.response.ClusterID
}

// checkJoin returns an error if the master that responded to the last dial could not join the cluster.
func (p *peer) checkJoin(local raftnet.Hello) error {
	if p.response.NodeID == "" {
		return nil
	}
	if other := p.otherCluster(local.ClusterID); other != "" {
		return unsafef("%s belongs to cluster %s and would never respond; %s; if its data is outdated, %s",
			p.addr, other, compareHint, rejoinHint)
	}
	if refusal := checkVersion(p.response, local.ClusterVersion); refusal != nil {
		return fmt.Errorf("%w: %w", ErrProtocolVersion, refusal)
	}
	return nil
}

// runsAlongside reports whether an accepted connection, on which a message has just arrived, comes from another
// process than the peer's connection, and both have been open and in use at the same time. After a restart they have
// not, although the old one may still be open.
func (p *peer) runsAlongside(c *watchConn) bool {
	overlap := min(p.heardAt.Sub(p.connectedAt), p.heardAt.Sub(c.acceptedAt))
	return p.hello.BootID != c.remote.BootID && overlap > cloneOverlap
}

// reportIsRecent reports whether the peer's reports arrive in time.
func (p *peer) reportIsRecent() bool {
	if p.conn == nil || p.report == nil {
		return false
	}
	overdue := !p.queriedAt.IsZero() && time.Since(p.queriedAt) >= overdueAfter
	return !overdue && time.Since(p.heardAt) < pingInterval+syncWindow
}

// problem describes why the peer is unreachable or unhealthy, if it is.
func (p *peer) problem() string {
	if p.err != nil {
		return p.err.Error()
	}
	return p.hello.Disk.Problem
}

// absenceReason is problem for a peer that is not heard. It is never empty, even while a dial is in progress.
func (p *peer) absenceReason() string { return cmp.Or(p.problem(), "no response") }

// peerTable holds the other masters. Lookups return copies, and the zero peer if there is no match. The zero value is
// ready to use.
type peerTable struct {
	mu      sync.Mutex
	peers   []peer        // sorted by address
	changed chan struct{} // closed at the next change; nil if no goroutine waits
}

// add adds an address and reports whether it is new and there was room for it.
func (t *peerTable) add(addr string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	i, found := t.search(addr)
	if found || len(t.peers) >= maxPeers {
		return false
	}
	t.peers = slices.Insert(t.peers, i, peer{addr: addr, redial: make(chan struct{}, 1)})
	return true
}

func (t *peerTable) search(addr string) (int, bool) {
	return slices.BinarySearchFunc(t.peers, addr, func(p peer, addr string) int { return cmp.Compare(p.addr, addr) })
}

func (t *peerTable) remove(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.peers = slices.DeleteFunc(t.peers, func(p peer) bool { return p.addr == addr })
}

// update calls change on the peer at addr, if there is one, with the table locked.
func (t *peerTable) update(addr string, change func(*peer)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i, found := t.search(addr); found {
		change(&t.peers[i])
	}
	if t.changed != nil {
		close(t.changed)
		t.changed = nil
	}
}

// connect records a new connection to the peer at addr. If its node ID was known at another address, the node has
// moved, unless the old process is still running: then the new one is a copy and is refused. inContact reports whether
// the old process acknowledged a Raft request a moment ago.
func (t *peerTable) connect(addr string, c *watchConn, inContact bool) (err error) {
	t.update(addr, func(p *peer) {
		for i := range t.peers {
			old := &t.peers[i]
			if old == p || old.hello.NodeID != c.remote.NodeID {
				continue
			}
			boot := old.hello.BootID
			ended := old.exitedBoot == boot || old.goodbyeBoot == boot
			running := old.conn != nil || inContact && !ended
			if running && boot != c.remote.BootID { // the same boot ID is one process under two names
				err = duplicateNodeID(c.remote.NodeID, old.addr, addr)
				return
			}
			old.hello = raftnet.Hello{}
		}
		p.conn = c
		p.hello = c.remote
		p.settings = nil
		p.err = nil
		p.report = nil
		p.connectedAt = time.Now()
		p.heardAt = p.connectedAt
		p.queriedAt = time.Time{}
		if p.exitedBoot == c.remote.BootID {
			p.exitedBoot = ""
		}
	})
	return err
}

func (t *peerTable) find(match func(*peer) bool) peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.peers {
		if match(&t.peers[i]) {
			return t.peers[i]
		}
	}
	return peer{}
}

func (t *peerTable) get(addr string) peer {
	return t.find(func(p *peer) bool { return p.addr == addr })
}

func (t *peerTable) byID(nodeID string) peer {
	return t.find(func(p *peer) bool { return nodeID != "" && p.hello.NodeID == nodeID })
}

// successorOf returns the ID of a cluster that supersedes the given one and has responded to the last dial, or "".
func (t *peerTable) successorOf(clusterID string) string {
	return t.find(func(p *peer) bool { return supersedes(p.response, clusterID) }).response.ClusterID
}

// list returns all peers, sorted by address.
func (t *peerTable) list() []peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.peers)
}

// await waits until condition holds, checking it after every update. It returns false if ctx is done first.
func (t *peerTable) await(ctx context.Context, condition func() bool) bool {
	for {
		t.mu.Lock()
		if t.changed == nil {
			t.changed = make(chan struct{})
		}
		changed := t.changed
		t.mu.Unlock()
		if condition() {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}
