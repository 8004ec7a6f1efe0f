package node

import (
	"fmt"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
)

// The rules for changes of the membership are functions of the leader's Status, so that a dry run can apply them too.

const maxNodeIDLength = 64

// CheckAddPeer returns the error with which the leader that has this status refuses Node.AddPeer, or nil. It wraps
// ErrInvalidNodeID, ErrUnsafe or ErrProtocolVersion.
func (st Status) CheckAddPeer(nodeID, address string, voter bool) error {
	if nodeID == "" || len(nodeID) > maxNodeIDLength || strings.ContainsAny(nodeID, "@ \t\r\n") {
		return fmt.Errorf("%w %q; the new master logs its ID at startup, and raftctl peers list shows it",
			ErrInvalidNodeID, nodeID)
	}
	for _, p := range st.Peers {
		if p.Member && p.Address == address && p.NodeID != nodeID {
			return unsafef("%s belongs to member %s; remove it first with raftctl peers remove %s",
				address, p.NodeID, adminapi.ShellQuote(p.NodeID))
		}
		if p.Voter && p.NodeID == nodeID && !voter {
			return unsafef("%s is a voter, and cannot become a non-voter", nodeID)
		}
	}
	for _, p := range st.Peers {
		if p.Address == address && p.CannotJoin != nil {
			return p.CannotJoin
		}
	}
	return nil
}

// CheckRemovePeer returns the error with which the leader that has this status refuses Node.RemovePeer, or nil. It
// wraps ErrUnknownPeer or ErrUnsafe.
//
// The only voter is never removed. Unless force is set, neither is the leader, the last voter but one, or any member if
// the remaining voters that are in sync would not be a majority.
func (st Status) CheckRemovePeer(nodeID string, force bool) error {
	i := slices.IndexFunc(st.Peers, func(p Peer) bool { return p.Member && p.NodeID == nodeID })
	if i < 0 {
		return fmt.Errorf("%w: %q", ErrUnknownPeer, nodeID)
	}
	member := st.Peers[i]
	var remaining, inSync int
	for _, p := range st.Peers {
		if !p.Voter || p.NodeID == nodeID {
			continue
		}
		remaining++
		if p.Connected && !p.Unwritable && p.OutOfSync == "" {
			inSync++
		}
	}
	needed := remaining/2 + 1
	switch {
	case remaining == 0:
		return unsafef("%s is the only voter", member.Address)
	case force:
		return nil
	case nodeID == st.NodeID:
		return unsafef("%s is the leader; run raftctl transfer-leadership first", member.Address)
	case member.Voter && remaining == 1:
		return unsafef("a single voter would remain, with the only copy of the state; " +
			"add another master first, or pass --force")
	case inSync < needed:
		return unsafef("the cluster would lose its quorum: %d of the %d remaining voters are in sync, %d needed",
			inSync, remaining, needed)
	}
	return nil
}
