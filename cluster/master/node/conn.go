package node

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sync/semaphore"

	"raftmaster/transport/limit"
	"raftmaster/transport/raftnet"
)

// Limits on incoming connections. A healthy peer holds one watch connection and at most a dozen Raft connections.
const (
	// MaxHandshakes is the default of Config.MaxHandshakes.
	MaxHandshakes = 128

	maxWatchConns        = 128
	maxWatchConnsPerNode = 8
	maxRaftConns         = 512
	maxRaftConnsPerNode  = 64
)

// connections dials the other masters, and limits the connections from them.
type connections struct {
	*env
	lease    *lease
	restarts *restarts
	hello    func() raftnet.Hello

	network raftnet.Network
	refused atomic.Uint64 // incoming connections that were refused

	// Each kind has its own limit, so that a flood of one cannot evict another.
	handshakes, watches, rafts, forwarded *limit.Limiter
	leaderDials                           *semaphore.Weighted
}

func newConnections(e *env, l *lease, r *restarts, hello func() raftnet.Hello) *connections {
	limiter := func(kind raftnet.Kind, total, perNode int) *limit.Limiter {
		onDrop := func(c net.Conn) {
			e.throttle.Logger(e.log, "limit "+string(kind)).Warn("peer connection limit reached, closing oldest",
				"kind", kind, "remote", c.RemoteAddr().String())
		}
		return limit.New(limit.Config{Max: total, MaxPerKey: perNode, Exempt: e.cfg.ClusterIPs, OnDrop: onDrop})
	}
	network := raftnet.Network{TLS: e.cfg.TLS, Partitioner: e.cfg.Faults.Partitioner, Resolver: e.cfg.Faults.resolver}
	return &connections{
		env:         e,
		lease:       l,
		restarts:    r,
		hello:       hello,
		network:     network,
		handshakes:  limiter("handshake", e.cfg.MaxHandshakes, 0),
		watches:     limiter(raftnet.KindWatch, maxWatchConns, maxWatchConnsPerNode),
		rafts:       limiter(raftnet.KindRaft, maxRaftConns, maxRaftConnsPerNode),
		forwarded:   limiter("forwarded", maxForwardedConns, 0),
		leaderDials: semaphore.NewWeighted(maxLeaderDials),
	}
}

// dial connects to the master at address. If target is not empty, that master must have this node ID. The peer's Hello
// is returned even if either side refuses the connection.
func (cs *connections) dial(kind raftnet.Kind, target, address string, timeout time.Duration,
) (net.Conn, raftnet.Hello, error) {
	ctx, cancel := context.WithTimeout(cs.ctx, timeout)
	defer cancel()
	return cs.dialFor(ctx, "", kind, target, address)
}

// dialFor is like dial, and sets Hello.Client.
func (cs *connections) dialFor(ctx context.Context, client string, kind raftnet.Kind, target, address string,
) (net.Conn, raftnet.Hello, error) {
	if err := cs.cfg.Faults.inject(dialOp{}, address); err != nil {
		return nil, raftnet.Hello{}, err
	}
	local := cs.hello()
	local.Kind = kind
	local.Target = target
	local.Client = client
	c, remote, err := cs.network.Dial(ctx, address, local)
	if err != nil {
		cs.logFailure(address, err)
		return nil, remote, err
	}
	if refusal := checkResponse(local, remote, address); refusal != nil {
		err := errors.Join(refusal, c.Close())
		cs.logFailure(address, err)
		return nil, remote, err
	}
	cs.lease.setTimeout(raft.ServerID(remote.NodeID), remote.FailoverTimeout)
	return c, remote, nil
}

func (cs *connections) dialRaft(id, address string, timeout time.Duration) (net.Conn, error) {
	stored := cs.restarts.stored(raft.ServerID(id))
	c, remote, err := cs.dial(raftnet.KindRaft, id, address, timeout)
	if err != nil {
		return nil, err
	}
	cs.restarts.dialed(address, remote, stored)
	return c, nil
}

// probe returns the current Hello of the master at address.
func (cs *connections) probe(address string, timeout time.Duration) (raftnet.Hello, error) {
	c, remote, err := cs.dial(raftnet.KindProbe, "", address, timeout)
	if err == nil {
		_ = c.Close() // nothing was written after the handshake
	}
	return remote, err
}

// logStranger logs the refusal of a dialer that lacks a master's credentials, and reports whether err is one. It gives
// no advice: if the dialer is a misconfigured master, the dials of both sides report that.
func (cs *connections) logStranger(peer string, err error) bool {
	code := raftnet.CodeOf(err)
	if !errors.Is(err, raftnet.ErrAuthentication) || code == raftnet.RefusedCertificate {
		return false
	}
	reason := string(code)
	if reason == "" {
		reason = err.Error()
	}
	cs.throttle.Logger(cs.log, "stranger "+peer).Warn("unauthenticated connection to the cluster port refused",
		"remote", peer, "reason", reason)
	return true
}

// logFailure logs a failed handshake, at most once a minute per peer and code, and reports whether it was a refusal.
func (cs *connections) logFailure(peer string, err error) (refused bool) {
	code := raftnet.CodeOf(err)
	switch {
	case code != "" || errors.Is(err, raftnet.ErrAuthentication):
		level := hclog.Error
		if code == raftnet.RefusedNotMember { // without authentication, any stranger can cause it
			level = hclog.Warn
		}
		cs.throttle.Logger(cs.log, string(code)+peer).Log(level, "connection between masters refused",
			"remote", peer, "reason", err)
		return true
	case errors.Is(err, raftnet.ErrProtocol):
		cs.throttle.Logger(cs.log, peer).Warn("invalid handshake on the cluster port", "remote", peer, "error", err)
	default:
		cs.log.Debug("connection between masters failed", "remote", peer, "error", err)
	}
	return false
}

// hello describes this node's current state to a peer.
func (n *Node) hello() raftnet.Hello {
	id := n.store.Identity()
	h := raftnet.Hello{
		ClusterID: id.ClusterID, NodeID: n.nodeID, BootID: n.bootID, Address: n.cfg.Self, Cluster: n.cfg.Cluster,
		WebURL: n.cfg.WebURL, RESTURL: n.cfg.RESTURL, Release: n.cfg.Version, Disk: n.disk.health(),
		MaxVersion: uint8(n.cfg.Faults.maxVersion), ClusterVersion: uint8(n.View().ProtocolVersion()),
		FailoverTimeout: n.cfg.FailoverTimeout, SettingsHash: n.settings.hash,
		RestoredFrom: id.RestoredFrom, SupersededBy: n.peers.successorOf(id.ClusterID),
	}
	h.AutoJoin = id.ClusterID == "" && n.cfg.AutoReplace && !n.cfg.AwaitRestore
	h.TransferTo = n.transfers.currentTarget()
	if n.instance.Load() != nil { // Raft can dial before startRaft has returned
		h.LeaderID, _ = n.Leader()
		h.LastIndex = n.raft().LastIndex()
	}
	return h
}
