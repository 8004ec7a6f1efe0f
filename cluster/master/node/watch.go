package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/sockerr"
)

const (
	pingInterval      = time.Second
	watchReadTimeout  = 5 * time.Second // closes the connection, but is no proof that the peer has exited
	watchWriteTimeout = time.Second
	watchDialTimeout  = 2 * time.Second
	minRedialDelay    = 10 * time.Millisecond
	maxRedialDelay    = time.Second
)

// watchConn is a watch connection, dialed or accepted.
type watchConn struct {
	conn       net.Conn
	remote     raftnet.Hello // from the handshake
	dialTook   time.Duration // including the handshake; 0 on an accepted connection
	acceptedAt time.Time     // zero on a dialed connection
	writeMu    sync.Mutex
	pingNow    chan struct{} // nil on a dialed connection
}

// send writes a message. If that fails, it closes the connection, and run returns an error.
func (c *watchConn) send(m raftnet.WatchMessage) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	_ = c.conn.SetWriteDeadline(time.Now().Add(watchWriteTimeout)) // a closed connection also fails the write
	if err := raftnet.WriteWatch(c.conn, m); err != nil {
		_ = c.conn.Close()
	}
}

// run sends pings and passes incoming messages to handle until the connection fails or ctx is done. Then it closes the
// connection.
func (c *watchConn) run(ctx context.Context, ping func() *raftnet.Report, handle func(raftnet.WatchMessage)) error {
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { _ = c.conn.Close() })
	var pinger sync.WaitGroup
	defer pinger.Wait()
	defer cancel()
	pinger.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-c.pingNow:
			case <-time.After(pingInterval):
			}
			c.send(raftnet.WatchMessage{Report: ping()})
		}
	})
	for {
		if err := c.conn.SetReadDeadline(time.Now().Add(watchReadTimeout)); err != nil {
			return err
		}
		m, err := raftnet.ReadWatch(c.conn)
		if err != nil {
			return err
		}
		handle(m)
	}
}

// watcher keeps a watch connection to every other master, and serves theirs. Raft connects a follower only to the
// leader. Watch connections let every master see the state of all others, and notice at once when a process exits.
type watcher struct {
	*env
	cluster    *clusterState
	store      *raftstore.Store
	settings   *sharedSettings
	lease      *lease
	conns      *connections
	admission  *admission
	failover   *failover
	progress   *progress
	vacancies  *vacancies
	hello      func() raftnet.Hello
	onDialed   func(addr string, from raftnet.Hello, m raftnet.WatchMessage)
	onAccepted func(c *watchConn, m raftnet.WatchMessage)

	announceMu sync.Mutex // keeps announcements in order

	mu       sync.Mutex
	accepted map[*watchConn]struct{}
}

// watch starts watching an address, unless it is watched already or is this node's own.
func (w *watcher) watch(addr string) {
	if addr != w.cfg.Self && w.cluster.peers.add(addr) {
		w.spawn(func() { w.keepConnected(addr) })
	}
}

// keepConnected dials an address until it is unreachable and belongs to neither the cluster list nor a member.
func (w *watcher) keepConnected(addr string) {
	redial := w.cluster.peers.get(addr).redial
	for delay := minRedialDelay; !w.stopping(); delay = min(2*delay, maxRedialDelay) {
		c, err := w.dial(addr, watchDialTimeout)
		for c != nil {
			c = w.follow(addr, c)
			delay = minRedialDelay
		}
		isMember := slices.ContainsFunc(w.cluster.members(), func(s raft.Server) bool {
			return string(s.Address) == addr || w.cluster.addressOf(s) == addr
		})
		// A copy of a member is watched for as long as it runs, to keep its alarm raised.
		isCopy := raftnet.CodeOf(err) == raftnet.RefusedDuplicateID
		wanted := isMember || isCopy || slices.Contains(w.cfg.Cluster, addr)
		if err != nil && !wanted {
			forgotten := w.forget(addr)
			if forgotten {
				return
			}
		}
		select {
		case <-w.ctx.Done():
		case <-redial:
		case <-time.After(delay):
		}
	}
}

// forget removes an address from the peer table, and reports whether it did. It keeps one that a connected member
// advertises, because that member has moved there and serve adds the address only once for each connection.
func (w *watcher) forget(addr string) bool {
	members := w.cluster.members()
	w.mu.Lock() // held during the removal, so that serve adds the address of a later connection again
	defer w.mu.Unlock()
	for c := range w.accepted {
		if c.remote.Address == addr && members.has(c.remote.NodeID) {
			return false
		}
	}
	w.cluster.peers.remove(addr)
	return true
}

// dial opens a watch connection and records the result in the peer table.
func (w *watcher) dial(addr string, timeout time.Duration) (*watchConn, error) {
	start := time.Now()
	conn, remote, err := w.conns.dial(raftnet.KindWatch, "", addr, timeout)
	if err != nil {
		w.recordDial(addr, remote, err)
		return nil, err
	}
	c := &watchConn{conn: conn, remote: remote, dialTook: time.Since(start)}
	inContact := w.cluster.raft().State() == raft.Leader && w.lease.inContact(raft.ServerID(remote.NodeID), w.now())
	if err := w.cluster.peers.connect(addr, c, inContact); err != nil {
		err = errors.Join(err, conn.Close())
		w.recordDial(addr, remote, err)
		return nil, err
	}
	w.recordDial(addr, remote, nil)
	return c, nil
}

// recordDial records the result of a dial. remote is the zero value if the peer did not respond.
func (w *watcher) recordDial(addr string, remote raftnet.Hello, err error) {
	own := w.store.Identity().ClusterID
	successor := w.cluster.peers.successorOf(own)
	sameCluster := remote.ClusterID != "" && remote.ClusterID == own
	removed := sameCluster && raftnet.CodeOf(err) == raftnet.RefusedNotMember
	w.cluster.peers.update(addr, func(p *peer) {
		p.dialed = true
		p.response = remote
		p.err = err
		if removed {
			p.removalNotice = time.Now()
		}
		if !errors.Is(err, sockerr.Refused) {
			p.closedSince = time.Time{}
		} else if p.closedSince.IsZero() {
			p.closedSince = time.Now()
		}
	})
	w.admission.observeCluster(remote)
	if w.cluster.peers.successorOf(own) != successor {
		w.spawn(w.announce)
	}
}

// follow reads a dialed connection until it closes. If the peer was the leader, it starts the failover, which may
// return the next connection.
func (w *watcher) follow(addr string, c *watchConn) *watchConn {
	id := c.remote.NodeID
	w.cluster.emit(EventPeerBack, addr, "reconnected")
	err := c.run(w.ctx, func() *raftnet.Report { return nil }, func(m raftnet.WatchMessage) {
		w.onDialed(addr, c.remote, m)
	})
	state := w.failover.observe() // first, to learn which node led when the connection closed
	w.vacancies.observe()
	var orderly bool
	w.cluster.peers.update(addr, func(p *peer) {
		p.conn = nil
		p.err = fmt.Errorf("watch connection lost: %w", err)
		orderly = p.goodbyeBoot == c.remote.BootID
	})
	if w.stopping() {
		return nil
	}
	w.log.Debug("watch connection closed", "node_id", id, "address", addr, "orderly", orderly, "error", err)
	if orderly {
		w.cluster.emit(EventPeerStopped, addr, "stopped")
	} else {
		w.cluster.emit(EventPeerLost, addr, "disconnected")
	}
	if state.leader != id { // after an orderly stop, it still leads only if its transfer has failed
		return nil
	}
	return w.failover.leaderDisconnected(addr, c, state)
}

// serve runs an accepted connection until it closes.
func (w *watcher) serve(c *watchConn) {
	from := c.remote
	c.pingNow = make(chan struct{}, 1)
	signal(c.pingNow)
	w.mu.Lock()
	w.accepted[c] = struct{}{}
	w.mu.Unlock()
	w.announceMu.Lock()
	c.send(raftnet.WatchMessage{Update: new(w.hello())}) // an announcement since the handshake would have been missed
	w.announceMu.Unlock()
	if from.SettingsHash != w.settings.hash {
		c.send(raftnet.WatchMessage{Settings: w.settings.values})
	}
	if from.ClusterID != "" && from.ClusterID == w.store.Identity().ClusterID {
		w.watch(from.Address) // a member may have moved to an address that is not in the list
	}
	signal(w.cluster.peers.get(from.Address).redial)
	err := c.run(w.ctx, w.report, func(m raftnet.WatchMessage) { w.onAccepted(c, m) })
	w.mu.Lock()
	delete(w.accepted, c)
	w.mu.Unlock()
	w.log.Debug("incoming watch connection closed", "node_id", from.NodeID, "error", err)
}

// report returns the report for the next ping.
func (w *watcher) report() *raftnet.Report {
	report := *w.progress.report.Load()
	report.Contacts = w.vacancies.accounts()
	return &report
}

// send sends a message on the connection that this node dialed to a peer. It is dropped if there is none.
func (w *watcher) send(nodeID string, m raftnet.WatchMessage) {
	if c := w.cluster.peers.byID(nodeID).conn; c != nil {
		c.send(m)
	}
}

// broadcast sends a message on the accepted connections whose peers match filter, or on all if filter is nil.
func (w *watcher) broadcast(m raftnet.WatchMessage, filter func(raftnet.Hello) bool) {
	w.mu.Lock()
	conns := slices.Collect(maps.Keys(w.accepted))
	w.mu.Unlock()
	for _, c := range conns {
		if filter == nil || filter(c.remote) {
			c.send(m)
		}
	}
}

// pingAll sends this node's report to its peers. It does not block.
func (w *watcher) pingAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.accepted {
		signal(c.pingNow)
	}
}

// announce sends this node's current Hello to its peers.
func (w *watcher) announce() {
	w.announceMu.Lock()
	defer w.announceMu.Unlock()
	w.broadcast(raftnet.WatchMessage{Update: new(w.hello())}, nil)
}

func (w *watcher) announceShutdown() { w.broadcast(raftnet.WatchMessage{Goodbye: true}, nil) }
