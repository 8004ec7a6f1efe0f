package node

import (
	"context"
	"fmt"
	"slices"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// The leader replaces a voter that has returned without its data, in the steps that an operator would take: it removes
// the old node ID, adds the new one as a non-voter, and promotes it. The configuration between those steps looks like
// one that an operator has chosen, so the leader first records the replacement among the retained events (ADR 0052).

// These texts are part of the format of the log and of snapshots: other releases read them, so they must not change.
// An fsm.Event has no field for a node ID or a cluster ID.
const (
	replacementStarted  = "replacement started"
	replacementFinished = "replacement finished"
	replacementCanceled = "replacement canceled"
	replacementReason   = "node %s has lost its data of cluster %s" // of replacementStarted
)

// replacementStep is what a replacement needs next.
type replacementStep int

const (
	stepNone replacementStep = iota
	stepStart
	stepRemove
	stepAdd
	stepPromote
	stepFinish
	stepCancel
)

// AdvanceReplacement takes the next step, if one is due, in replacing a voter that has returned without its data. Call
// it periodically while this node serves as the leader. After an error, or on the next leader, a later call continues.
func (n *Node) AdvanceReplacement(ctx context.Context) error {
	in, err := n.leading()
	if err != nil {
		return err
	}
	if step, _ := n.nextReplacementStep(); step == stepNone {
		return nil
	}
	n.Check(ctx)
	n.membersMu.Lock()
	defer n.membersMu.Unlock()
	step, p := n.nextReplacementStep()
	switch step {
	case stepStart:
		if err := n.membership().CheckRemovePeer(p.NodeID, false); err != nil {
			return fmt.Errorf("remove %s: %w", p.Address, err)
		}
		return n.recordReplacement(ctx, replacementStarted, p.Address,
			fmt.Sprintf(replacementReason, p.NodeID, n.ClusterID()))
	case stepRemove:
		return n.removePeer(ctx, in, p.NodeID, false)
	case stepAdd:
		return n.addPeer(ctx, in, p.NodeID, p.Address, false)
	case stepPromote:
		return n.addPeer(ctx, in, p.NodeID, p.Address, true)
	case stepFinish:
		return n.recordReplacement(ctx, replacementFinished, p.Address, "node "+p.NodeID+" is a voter")
	case stepCancel:
		return n.recordReplacement(ctx, replacementCanceled, p.Address, "the empty master is gone")
	case stepNone:
	}
	return nil
}

// nextReplacementStep returns the step that is due, and the master to which it applies.
func (n *Node) nextReplacementStep() (replacementStep, Peer) {
	old, pending := n.pendingReplacement()
	if !pending {
		for _, s := range n.members().voters() {
			if address := n.addressOf(s); n.emptyMasterAt(address) != "" {
				return stepStart, Peer{NodeID: string(s.ID), Address: address}
			}
		}
		return stepNone, Peer{}
	}
	address := old.Address
	member := n.membership().memberAt(address)
	empty := n.emptyMasterAt(address)
	switch {
	case empty != "" && member.Member:
		return stepRemove, member
	case empty != "":
		return stepAdd, Peer{NodeID: empty, Address: address}
	case member.Voter && member.NodeID == old.NodeID:
		if member.Connected {
			return stepCancel, member
		}
	case member.Voter:
		return stepFinish, member
	case member.Member && member.OutOfSync == "" && n.cfg.AutoReplace:
		return stepPromote, member
	case !member.Member && !slices.Contains(n.cfg.Cluster, address):
		return stepCancel, Peer{Address: address}
	}
	return stepNone, Peer{}
}

// emptyMasterAt returns the node ID of the master at an address if it may take a member's place, or else "". A member
// is not removed for a master that could not join.
func (n *Node) emptyMasterAt(address string) string {
	p := n.peers.get(address)
	switch {
	case !n.cfg.AutoReplace || !p.hello.AutoJoin:
		return ""
	case n.members().has(p.hello.NodeID): // it has been added, and is about to learn that
		return ""
	case p.hello.Address != address: // an outdated DNS record leads to another master
		return ""
	case !p.reportIsRecent() || p.report.Problem != "" || !slices.Contains(p.report.Hears, n.nodeID):
		return ""
	}
	return p.hello.NodeID
}

// pendingReplacement returns the node ID and address of the voter that is being replaced, if any. A recovery or a
// restore ends a replacement, by changing the cluster ID.
func (n *Node) pendingReplacement() (old Peer, pending bool) {
	e := n.View().LastAction(replacementStarted, replacementFinished, replacementCanceled)
	if e.Message != replacementStarted {
		return Peer{}, false
	}
	var nodeID, clusterID string
	_, err := fmt.Sscanf(e.Reason, replacementReason, &nodeID, &clusterID)
	return Peer{NodeID: nodeID, Address: e.Subject}, err == nil && clusterID == n.ClusterID()
}

// cancelReplacementOf ends the replacement, if any, of a member that an operator is about to remove.
func (n *Node) cancelReplacementOf(ctx context.Context, nodeID string) error {
	old, pending := n.pendingReplacement()
	if !pending || n.membership().memberAt(old.Address).NodeID != nodeID {
		return nil
	}
	return n.recordReplacement(ctx, replacementCanceled, old.Address, "an operator removes node "+nodeID)
}

func (n *Node) recordReplacement(ctx context.Context, message, address, reason string) error {
	e := fsm.Event{Kind: fsm.EventOperator, Actor: "leader", Subject: address, Message: message, Reason: reason}
	if err := n.Record(ctx, e); err != nil {
		return fmt.Errorf("record the replacement of %s: %w", address, err)
	}
	n.log.Info(message, "address", address, "reason", reason)
	return nil
}

// addReplacementAlarm raises AlarmReplacementPending if a replacement has left st.Peers short of a voter. The leader
// keeps it until the replacement has ended, because its configuration shows a promotion that is not committed yet. The
// others do not, because a leader of 0.2.0 would never end it.
func (n *Node) addReplacementAlarm(st *Status) {
	old, pending := n.pendingReplacement()
	if !pending {
		return
	}
	if st.Role != RoleLeader && st.memberAt(old.Address).Voter {
		return
	}
	st.Alarms = append(st.Alarms, Alarm{AlarmReplacementPending, fmt.Sprintf("%s has lost its data and does not vote "+
		"yet; stop no other master; if this lasts, check that it runs, then run raftctl peers add %s; if it "+
		"is gone for good, remove it from the members and from --cluster",
		old.Address, adminapi.ShellQuote(old.Address))})
}

// memberAt returns the member at an address, or the zero value.
func (st Status) memberAt(address string) Peer {
	for _, p := range st.Peers {
		if p.Member && p.Address == address {
			return p
		}
	}
	return Peer{}
}
