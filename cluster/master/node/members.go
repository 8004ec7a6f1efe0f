package node

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/transport/wait"
)

const (
	// awaitPeerTimeout is how long AwaitPeer redials, every awaitPeerInterval.
	awaitPeerTimeout  = 2 * time.Second
	awaitPeerInterval = 20 * time.Millisecond
	// backgroundCommitTimeout limits a commit that the node makes by itself and retries later.
	backgroundCommitTimeout = 2 * time.Second
)

// members is the list of servers in a Raft configuration. It is shared with Raft and must not be modified.
type members []raft.Server

// find returns the member with the given ID, or the zero value.
func (m members) find(id string) raft.Server {
	for _, s := range m {
		if string(s.ID) == id {
			return s
		}
	}
	return raft.Server{}
}

func (m members) has(id string) bool { return m.find(id).ID != "" }

func (m members) voters() members {
	return slices.DeleteFunc(slices.Clone(m), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

func (m members) without(id string) members {
	return slices.DeleteFunc(slices.Clone(m), func(s raft.Server) bool { return string(s.ID) == id })
}

func (m members) isSoleVoter(id string) bool {
	voters := m.voters()
	return len(voters) == 1 && voters.has(id)
}

func (m members) addresses() (addrs []string) {
	for _, s := range m {
		addrs = append(addrs, string(s.Address))
	}
	return addrs
}

// MemberAddresses returns the addresses of all members, including non-voters. It returns nil if no leader is known,
// because this node may then have been removed and have an outdated configuration.
func (n *Node) MemberAddresses() (addrs []string) {
	if id, _ := n.Leader(); id == "" {
		return nil
	}
	for _, s := range n.members() {
		addrs = append(addrs, n.addressOf(s))
	}
	return addrs
}

// AwaitPeer redials a watched address for up to two seconds, until the master with the given node ID is connected
// there. Call it before using Status to judge a master that may have just started: unreachable peers are otherwise
// dialed only once a second. It returns at once if the address is in neither the cluster list nor the configuration.
func (n *Node) AwaitPeer(ctx context.Context, nodeID, address string) {
	ctx, cancel := context.WithTimeout(ctx, awaitPeerTimeout)
	defer cancel()
	for {
		p := n.peers.get(address)
		connected := p.conn != nil && p.closedSince.IsZero() && p.hello.NodeID == nodeID
		if connected || p.addr == "" {
			return
		}
		signal(p.redial)
		if !wait.Sleep(ctx, awaitPeerInterval) {
			return
		}
	}
}

// AddPeer adds a voter or, if voter is false, a learner, which receives the log but does not vote. Adding a learner as
// a voter promotes it, and adding a member under a new address moves it. Only the leader can add peers, and only
// those that pass Status.CheckAddPeer.
func (n *Node) AddPeer(ctx context.Context, nodeID, address string, voter bool) error {
	in, err := n.leading()
	if err != nil {
		return err
	}
	n.membersMu.Lock()
	defer n.membersMu.Unlock()
	return n.addPeer(ctx, in, nodeID, address, voter)
}

// addPeer is AddPeer for a caller that holds membersMu.
func (n *Node) addPeer(ctx context.Context, in *instance, nodeID, address string, voter bool) error {
	if err := n.membership().CheckAddPeer(nodeID, address, voter); err != nil {
		return err
	}
	add := in.raft.AddNonvoter
	if voter {
		add = in.raft.AddVoter
	}
	return n.changeMembers(ctx, in, add(raft.ServerID(nodeID), raft.ServerAddress(address), 0, enqueueTimeout(ctx)))
}

// RemovePeer removes a member. Only the leader can remove peers, and only those that pass Status.CheckRemovePeer.
func (n *Node) RemovePeer(ctx context.Context, nodeID string, force bool) error {
	in, err := n.leading()
	if err != nil {
		return err
	}
	if !force {
		n.Check(ctx)
	}
	n.membersMu.Lock()
	defer n.membersMu.Unlock()
	// A removal that is refused must cancel nothing.
	if err := n.membership().CheckRemovePeer(nodeID, force); err != nil {
		return err
	}
	if err := n.cancelReplacementOf(ctx, nodeID); err != nil {
		return err
	}
	return n.removePeer(ctx, in, nodeID, force)
}

// removePeer checks and commits a removal. The caller holds membersMu.
func (n *Node) removePeer(ctx context.Context, in *instance, nodeID string, force bool) error {
	if err := n.membership().CheckRemovePeer(nodeID, force); err != nil {
		return err
	}
	if nodeID == n.nodeID {
		resume := n.cfg.Quiesce(ctx)
		defer resume()
	}
	return n.changeMembers(ctx, in, in.raft.RemoveServer(raft.ServerID(nodeID), 0, enqueueTimeout(ctx)))
}

// membership returns the part of Status that the rules for changes use. Unlike Status, it does not wait for the disk.
func (n *Node) membership() Status {
	return Status{NodeID: n.nodeID, Peers: n.peerStatus(n.progress.assess(), n.raft().LastIndex())}
}

// changeMembers waits for a configuration change and applies it to the lease and the watcher.
func (n *Node) changeMembers(ctx context.Context, in *instance, change raft.Future) error {
	defer n.syncMembers()
	return mapError(in.wait(ctx, change))
}

// syncMembers passes the latest configuration to the lease, and watches members that are not in the cluster list.
func (n *Node) syncMembers() {
	members := n.members()
	n.lease.setVoters(n.nodeID, members)
	for _, s := range members {
		n.watcher.watch(n.addressOf(s))
	}
}

// updateAddresses makes the leader write the addresses of members that have moved into the configuration.
func (n *Node) updateAddresses() {
	in, err := n.leading()
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, backgroundCommitTimeout)
	defer cancel()
	for _, s := range n.members() {
		// Raft rejects two members at one address. The one that has taken the address halts (see checkAddress).
		addr := n.resolve(s.ID, s.Address)
		if slices.Contains(n.members().addresses(), string(addr)) {
			continue
		}
		n.log.Info("updating member address", "node_id", s.ID, "old", s.Address, "new", addr)
		// For an existing member, AddNonvoter changes only the address.
		if err := n.changeMembers(ctx, in, in.raft.AddNonvoter(s.ID, addr, 0, enqueueTimeout(ctx))); err != nil {
			n.log.Warn("failed to update member address", "address", addr, "error", err)
			return
		}
	}
}

// ids returns the node IDs.
func (m members) ids() []string {
	ids := make([]string, len(m))
	for i, s := range m {
		ids[i] = string(s.ID)
	}
	return ids
}
