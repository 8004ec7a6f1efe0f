package node

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// clusterState is what this node knows about its cluster, from the running Raft instance and from the watch
// connections.
type clusterState struct {
	env   *env
	peers peerTable
	// instance is the running Raft. Node.restartRaft replaces it.
	instance atomic.Pointer[instance]
	// leaderTerm is the term between Hooks.Elected and Hooks.Deposed, and 0 at other times.
	leaderTerm atomic.Uint64
}

func (c *clusterState) raft() *raft.Raft { return c.instance.Load().raft }

// members returns the latest configuration, which may not be committed yet.
func (c *clusterState) members() members { return c.raft().GetConfiguration().Configuration().Servers }

// leader returns the node ID and address of the leader, or empty strings if none is known.
func (c *clusterState) leader() (id, address string) {
	addr, leader := c.raft().LeaderWithID()
	if leader == "" {
		return "", ""
	}
	return string(leader), string(c.resolve(leader, addr))
}

// leading returns the current instance if this node is the leader and has passed its barrier.
func (c *clusterState) leading() (*instance, error) {
	in := c.instance.Load()
	if !in.leadsIn(c.leaderTerm.Load()) {
		return nil, ErrNotLeader
	}
	return in, nil
}

// resolve returns the address at which a node was last connected, or else the configured one.
func (c *clusterState) resolve(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	if string(id) == c.env.nodeID {
		return raft.ServerAddress(c.env.cfg.Self)
	}
	if addr := c.peers.byID(string(id)).addr; addr != "" {
		return raft.ServerAddress(addr)
	}
	return configured
}

func (c *clusterState) addressOf(s raft.Server) string { return string(c.resolve(s.ID, s.Address)) }

// emit reports an event in the current term.
func (c *clusterState) emit(kind, address, detail string) {
	c.env.cfg.OnEvent(Event{Kind: kind, Address: address, Term: c.raft().CurrentTerm(), Detail: detail})
}

// campaign starts an election at once. If term is not 0, it does so only if that is still the next term.
func (c *clusterState) campaign(term uint64) {
	if err := c.instance.Load().transport.InjectTimeoutNow(term); err != nil {
		c.env.log.Warn("failed to start an election early", "error", err)
	}
}

// campaignIfSoleVoter spares the only voter the wait for a heartbeat that cannot come.
func (c *clusterState) campaignIfSoleVoter() {
	if c.members().isSoleVoter(c.env.nodeID) {
		c.emit(EventSingleVoter, c.env.cfg.Self, "the only voter started")
		c.campaign(0)
	}
}
