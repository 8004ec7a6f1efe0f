package node

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
)

// bootstrapLogInterval is how often a new node logs which masters it is waiting for.
const bootstrapLogInterval = 2 * time.Second

// undoPartialBootstrap resets the term if a crash came between Raft's two writes of a bootstrap: term 1, and the first
// entry. Raft would refuse to bootstrap again, and no master would ever have a configuration. Nothing can depend on
// that term, because no election is possible without the entry. Raft must not be running.
func (n *Node) undoPartialBootstrap() error {
	if len(n.store.Identity().Bootstrap) == 0 {
		return nil
	}
	key := []byte(raftstore.KeyCurrentTerm)
	term, err := n.store.Stable().GetUint64(key)
	if err != nil || term != 1 {
		return err
	}
	_, last, err := n.store.Bounds()
	if err != nil || last > 0 {
		return err
	}
	snap, err := n.store.NewestSnapshot()
	if err != nil || snap.Index > 0 {
		return err
	}
	return n.store.Stable().SetUint64(key, 0)
}

// resumeBootstrap bootstraps a cluster of one, or finishes a bootstrap that a crash interrupted.
func (n *Node) resumeBootstrap() error {
	id := n.store.Identity()
	switch {
	case id.ClusterID == "" && len(n.cfg.Cluster) == 1:
		return n.bootstrap(raftstore.NewID(), []raftstore.Server{{ID: n.nodeID, Address: n.cfg.Self}})
	case len(id.Bootstrap) > 0 && !n.instance.Load().hadState:
		n.log.Warn("finishing interrupted bootstrap", "cluster_id", id.ClusterID)
		return n.bootstrap(id.ClusterID, id.Bootstrap)
	}
	return nil
}

// bootstrap forms the cluster. The identity, which includes the configuration, is saved before Raft's first entry.
func (n *Node) bootstrap(clusterID string, servers []raftstore.Server) error {
	if err := n.store.JoinCluster(clusterID, servers); err != nil {
		return err
	}
	var c raft.Configuration
	for _, s := range servers {
		c.Servers = append(c.Servers, voter(s.ID, s.Address))
	}
	if err := n.raft().BootstrapCluster(c).Error(); err != nil {
		return fmt.Errorf("bootstrap: %w", err)
	}
	n.log.Info("cluster formed", "cluster_id", clusterID, "masters", fmt.Sprint(n.cfg.Cluster))
	return nil
}

func voter(id, address string) raft.Server {
	return raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(address)}
}

// awaitBootstrap returns once this node belongs to a cluster. The first master of the sorted list forms the cluster,
// but only when every master in the list is connected and new. Any less could roll an existing cluster back.
func (n *Node) awaitBootstrap() {
	for n.ClusterID() == "" && !n.stopping() {
		var servers []raftstore.Server
		var waiting []string
		ctx, cancel := context.WithTimeout(n.ctx, bootstrapLogInterval)
		ready := n.peers.await(ctx, func() bool {
			servers, waiting = n.bootstrapServers()
			return len(waiting) == 0 && n.cfg.Self == n.cfg.Cluster[0]
		})
		cancel()
		if n.ClusterID() != "" || n.stopping() {
			return
		}
		switch {
		case ready:
			if err := n.bootstrap(raftstore.NewID(), servers); err != nil {
				n.halt(err)
				return
			}
			n.watcher.announce()
			n.emit(EventFirstElection, n.cfg.Self, "the cluster was formed")
			n.campaign(0) // no other master has a configuration yet
		case len(waiting) > 0:
			n.log.Info("waiting to form the cluster", "for", fmt.Sprint(waiting))
		}
	}
}

// bootstrapServers returns the initial configuration, and the masters that are not ready with the reason for each.
func (n *Node) bootstrapServers() (servers []raftstore.Server, waiting []string) {
	for _, addr := range n.cfg.Cluster {
		p := n.peers.get(addr)
		switch {
		case addr == n.cfg.Self:
			servers = append(servers, raftstore.Server{ID: n.nodeID, Address: addr})
		case p.conn == nil:
			waiting = append(waiting, fmt.Sprintf("%s (%s)", addr, p.absenceReason()))
		case p.hello.ClusterID != "":
			waiting = append(waiting, fmt.Sprintf("%s (belongs to cluster %s)", addr, p.hello.ClusterID))
		default: // checkResponse has verified that the peer is not listed under a second address
			servers = append(servers, raftstore.Server{ID: p.hello.NodeID, Address: addr})
		}
	}
	return servers, waiting
}
