package node

import (
	"context"
	"sync"

	"raftmaster/transport/raftnet"
)

// remoteProbes lets the leader have a standby probe a worker or a driver.
type remoteProbes struct {
	*env
	cluster *clusterState
	watcher *watcher

	mu      sync.Mutex
	seq     uint64
	waiting map[remoteProbe]chan raftnet.ProbeReport
}

// remoteProbe identifies a query that has been sent.
type remoteProbe struct {
	nodeID string
	seq    uint64
}

// Standbys returns the addresses of the other voters that are in contact and report no problem. It does not block.
func (n *Node) Standbys() (addresses []string) {
	voters := n.members().voters()
	for _, p := range n.peers.list() {
		if voters.has(p.hello.NodeID) && p.reportIsRecent() && p.report.Problem == "" {
			addresses = append(addresses, p.addr)
		}
	}
	return addresses
}

// ProbeFrom passes a query to Config.Probe on the standby at the given address, and waits for the report. It returns
// the zero value if none arrives before ctx is done.
func (n *Node) ProbeFrom(ctx context.Context, standby string, query raftnet.ProbeQuery) raftnet.ProbeReport {
	return n.remoteProbes.ask(ctx, n.peers.get(standby).hello.NodeID, query)
}

func (p *remoteProbes) ask(ctx context.Context, nodeID string, query raftnet.ProbeQuery) raftnet.ProbeReport {
	result := make(chan raftnet.ProbeReport, 1)
	p.mu.Lock()
	p.seq++
	query.Seq = p.seq
	key := remoteProbe{nodeID, query.Seq}
	p.waiting[key] = result
	p.mu.Unlock()
	defer p.take(key)

	p.watcher.send(nodeID, raftnet.WatchMessage{ProbeQuery: &query})
	select {
	case report := <-result:
		return report
	case <-ctx.Done():
		return raftnet.ProbeReport{}
	}
}

// take removes a query, and returns the channel for its report, or nil.
func (p *remoteProbes) take(key remoteProbe) chan<- raftnet.ProbeReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	result := p.waiting[key]
	delete(p.waiting, key)
	return result
}

func (p *remoteProbes) receive(nodeID string, report raftnet.ProbeReport) {
	if result := p.take(remoteProbe{nodeID, report.Seq}); result != nil {
		result <- report
	}
}

// serve handles a query on an accepted connection. Only the leader can make this node probe.
func (p *remoteProbes) serve(c *watchConn, query raftnet.ProbeQuery) {
	respond := func(report raftnet.ProbeReport) {
		report.Seq = query.Seq
		p.spawn(func() { c.send(raftnet.WatchMessage{ProbeReport: &report}) })
	}
	if leader, _ := p.cluster.leader(); leader != c.remote.NodeID || p.cfg.Probe == nil {
		respond(raftnet.ProbeReport{})
		return
	}
	p.cfg.Probe(query, respond)
}
