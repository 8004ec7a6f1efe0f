package node

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/transport/limit"
	"raftmaster/transport/raftnet"
)

// This file passes each connection and each watch message from another master to the part that handles it.

// ServeConn takes ownership of an incoming connection from another master. It does not block.
func (n *Node) ServeConn(tcp net.Conn) {
	raw, ok := n.conns.handshakes.Admit(tcp)
	if !ok {
		return
	}
	if !n.spawn(func() { n.serveConn(raw) }) {
		_ = raw.Close() // the node is stopping
	}
}

func (n *Node) serveConn(raw *limit.Conn) {
	cs := n.conns
	stop := context.AfterFunc(n.ctx, func() { _ = raw.Close() })
	defer stop()
	c, remote, err := cs.network.Accept(raw, n.admission.respond)
	if err != nil {
		// Several masters may share a host, and the port differs with every dial.
		peer := limit.RemoteIP(raw) + " (" + remote.Address + ")"
		refused := cs.logStranger(peer, err) || cs.logFailure(peer, err)
		if refused {
			cs.refused.Add(1)
		}
		return
	}
	member := n.members().has(remote.NodeID) // a member's connection is not evicted for a non-member's
	if member {
		// A master that starts while names do not resolve knows no other way to the members.
		cs.network.Resolver.Suggest(hostOf(remote.Address), limit.RemoteIP(raw))
	}
	switch {
	case remote.Kind == raftnet.KindRaft && cs.rafts.AdmitAs(raw, remote.NodeID, member):
		n.instance.Load().transport.Serve(c)
	case remote.Kind == raftnet.KindWatch && cs.watches.AdmitAs(raw, remote.NodeID, member):
		n.watcher.serve(&watchConn{conn: c, remote: remote, acceptedAt: time.Now()})
	case remote.Kind.Forwards() && member && cs.forwarded.AdmitAs(raw, remote.NodeID, member):
		n.serveForwarded(c, remote)
	default:
		_ = c.Close() // a probe, or over the limit
	}
}

// handleDialed handles a message on a connection that this node dialed.
func (n *Node) handleDialed(addr string, from raftnet.Hello, m raftnet.WatchMessage) {
	switch {
	case m.Update != nil && m.Update.NodeID == from.NodeID && m.Update.BootID == from.BootID:
		// A fault of the leader's disk is the reason for the election that is about to follow.
		previous := n.peers.get(addr).hello.Disk.Problem
		problem := m.Update.Disk.Problem
		if leader, _ := n.Leader(); leader == from.NodeID && previous == "" && problem != "" {
			n.emit(EventFailover, addr, "the leader "+addr+" reported: "+problem)
		}
		n.peers.update(addr, func(p *peer) {
			p.response = *m.Update
			if p.hello.NodeID != "" { // empty if the node is known under another address
				p.hello = *m.Update
			}
		})
		n.admission.observeCluster(*m.Update)
	case m.Settings != nil:
		n.peers.update(addr, func(p *peer) { p.settings = m.Settings })
	case m.Report != nil:
		n.peers.update(addr, func(p *peer) {
			p.report = m.Report
			p.heardAt = time.Now()
			p.queriedAt = time.Time{}
		})
		n.restarts.reported(raft.ServerID(from.NodeID), m.Report.Commit)
		signal(n.progress.changed)
	case m.Goodbye:
		n.log.Info("peer is shutting down", "address", addr)
		n.peers.update(addr, func(p *peer) { p.goodbyeBoot = from.BootID })
	case m.NotMember && n.ClusterID() != "":
		n.peers.update(addr, func(p *peer) { p.removalNotice = time.Now() })
	case m.LeaderReport != nil:
		n.failover.queries.receive(from.NodeID, m.LeaderReport.Seq, *m.LeaderReport)
	case m.TransferReport != nil:
		n.transfers.targets.receive(from.NodeID, m.TransferReport.Seq, m.TransferReport.To)
	case m.ProbeReport != nil:
		n.remoteProbes.queries.receive(from.NodeID, m.ProbeReport.Seq, *m.ProbeReport)
	case m.MajorityDigest != nil:
		n.digests.receiveMajority(from.NodeID, *m.MajorityDigest)
	}
}

// handleAccepted handles a message on a connection that this node accepted. Any peer may ask about the state of this
// node, but everything else counts only if it comes from a member.
func (n *Node) handleAccepted(c *watchConn, m raftnet.WatchMessage) {
	from := c.remote
	n.admission.checkForClone(c)
	isMember := n.members().has(from.NodeID) && !n.admission.isDuplicate(from.NodeID, from.Address)
	switch {
	case m.ReportQuery:
		signal(c.pingNow)
	case m.LeaderQuery != nil:
		c.send(raftnet.WatchMessage{LeaderReport: n.failover.report(*m.LeaderQuery)})
	case m.TransferQuery != 0:
		report := raftnet.TransferReport{Seq: m.TransferQuery, To: n.transfers.currentTarget()}
		c.send(raftnet.WatchMessage{TransferReport: &report})
	case m.ProbeQuery != nil && isMember:
		n.remoteProbes.serve(c, *m.ProbeQuery)
	case m.Campaign != 0 && isMember:
		n.failover.sawCampaign(m.Campaign)
	case m.OfferQuery != 0 && isMember:
		n.succession.receiveQuery(from.NodeID, m.OfferQuery)
	case m.Offer != 0 && isMember:
		n.succession.queries.receive(from.NodeID, m.Offer, struct{}{})
	case m.Resigned != 0 && isMember:
		n.succession.receiveResignation(from.NodeID, m.Resigned)
	case m.Digest != nil && isMember:
		n.digests.receive(from.NodeID, *m.Digest)
	}
}
