package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/cluster/master/node"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

// pollInterval is how often the status is checked while waiting for a new leader or a new member.
const pollInterval = 10 * time.Millisecond

// TransferLeadership implements masterui.Leadership.
func (b *Backend) TransferLeadership(
	ctx context.Context, req adminapi.TransferRequest,
) (adminapi.TransferResult, error) {
	out := adminapi.TransferResult{DryRun: req.DryRun}
	b.Check(ctx)
	st, err := b.requireLeader()
	if err != nil {
		return out, err
	}
	target, err := transferTarget(st, req.To)
	out.From = adminapi.Leader{NodeID: st.NodeID, Address: st.Address, WebURL: st.WebURL}
	out.To = adminapi.Leader{NodeID: target.NodeID, Address: target.Address, WebURL: target.WebURL}
	out.Term = st.Term
	if err != nil {
		return out, err
	}
	if req.DryRun {
		return out, nil
	}
	_, err = b.cfg.Node.TransferLeadership(ctx, target.NodeID)
	if errors.Is(err, context.DeadlineExceeded) {
		return out, adminapi.Errorf(adminapi.CodeTimeout, "transfer leadership: %v", err)
	}
	if err != nil {
		return out, refused("transfer leadership: %v", err)
	}
	for {
		now := b.Brief()
		if now.Leader != nil && now.Leader.NodeID != st.NodeID && now.Term > st.Term {
			out.To = *now.Leader
			out.Term = now.Term
			out.DurationMillis = now.NowMillis - st.NowMillis
			return out, nil
		}
		if !wait.Sleep(ctx, pollInterval) {
			return out, adminapi.Errorf(adminapi.CodeTimeout, "stepped down, but no new leader is known yet")
		}
	}
}

// transferTarget returns the voter with the given node ID or address. For an empty name it returns the zero Peer, and
// the node picks the most up-to-date voter.
func transferTarget(st adminapi.Status, name string) (adminapi.Peer, error) {
	if name == "" {
		eligible := func(p adminapi.Peer) bool { return p.Voter && p.InSync() && !p.Self }
		if !slices.ContainsFunc(st.Quorum.Peers, eligible) {
			return adminapi.Peer{}, refused("no other voter is reachable and in sync")
		}
		return adminapi.Peer{}, nil
	}
	p, err := findMember(st, name)
	if err != nil {
		return p, err
	}
	switch {
	case p.Self:
		return p, refused("%s is already the leader", name)
	case !p.Voter:
		return p, refused("%s is not a voter", name)
	case !p.Reachable:
		return p, refused("%s is unreachable", name)
	case !p.InSync():
		return p, refused("%s is not in sync: %s", name, syncProblem(p))
	}
	return p, nil
}

// syncProblem returns the reason why a reachable peer is not in sync.
func syncProblem(p adminapi.Peer) string {
	if p.OutOfSync != "" {
		return p.OutOfSync
	}
	return p.Problem
}

// beginChange locks membershipMu, except for a dry run, and checks that this master is the leader. The caller must
// call unlock even after an error.
func (b *Backend) beginChange(ctx context.Context, dryRun bool) (st adminapi.Status, unlock func(), err error) {
	unlock = func() {}
	if !dryRun {
		if !b.membershipMu.TryLock() {
			return st, unlock, refused("another membership change is in progress")
		}
		unlock = b.membershipMu.Unlock
	}
	b.Check(ctx)
	st, err = b.requireLeader()
	return st, unlock, err
}

// planChange describes a change of p. If p is a voter, After assumes that it is a new one.
func planChange(st adminapi.Status, p adminapi.Peer, dryRun bool) adminapi.PeerChange {
	votes := st.Quorum.Votes()
	out := adminapi.PeerChange{
		NodeID: p.NodeID, Address: p.Address, Voter: p.Voter, Reachable: p.Reachable,
		Before: votes, After: votes, DryRun: dryRun,
	}
	if p.Voter {
		out.After = adminapi.NewVotes(votes.Voters+1, votes.Reachable+1)
		out.After.Tolerance = votes.Tolerance + 1 - (out.After.Needed - votes.Needed)
	}
	return out
}

// AddPeer implements masterui.Leadership. A new master joins as a non-voter and is promoted once it has caught up: a
// voter that is down or empty would raise the quorum without contributing to it.
func (b *Backend) AddPeer(ctx context.Context, req adminapi.AddPeerRequest) (out adminapi.PeerChange, err error) {
	if b.cfg.Ephemeral { // after a restart it would form a second cluster
		return out, adminapi.Errorf(adminapi.CodeRefused, "this master keeps no state between runs, and a restart, "+
			"even with --data-dir, kills the running jobs unless you follow "+
			"docs/operations/membership.md#give-a-master-a-data-directory")
	}
	b.cfg.Node.AwaitPeer(ctx, req.NodeID, req.Address) // the master may have started a moment ago
	st, unlock, err := b.beginChange(ctx, req.DryRun)
	defer unlock()
	if err != nil {
		return out, err
	}
	if err := b.checkNewPeer(st, req); err != nil {
		return out, err
	}
	p := peerByID(st, req.NodeID)
	joined := p.Member && p.Address == req.Address
	p.NodeID = req.NodeID
	p.Address = req.Address
	p.Voter = req.Voter
	out = planChange(st, p, req.DryRun)
	if req.DryRun {
		return out, nil
	}
	if !joined {
		if err := b.cfg.Node.AddPeer(ctx, p.NodeID, p.Address, false); err != nil {
			return out, membershipError("add "+p.NodeID, err)
		}
	}
	if !req.Voter {
		return out, nil
	}
	if err := b.awaitCaughtUp(ctx, p.NodeID, req.Wait()); err != nil {
		return out, err
	}
	out.Reachable = true
	return out, membershipError("promote "+p.NodeID, b.cfg.Node.AddPeer(ctx, p.NodeID, p.Address, true))
}

// checkNewPeer applies the node's rules to a request. It also rejects what the node would accept but an operator cannot
// have meant: a malformed address, a master that is a member already, and one that is not at that address.
func (b *Backend) checkNewPeer(st adminapi.Status, req adminapi.AddPeerRequest) error {
	if !isHostPort(req.Address) {
		return badRequest("invalid address %q; use the host:port of the new master from its --cluster list",
			req.Address)
	}
	known := peerByID(st, req.NodeID)
	if known.Voter {
		return refused("%s is already a voter, at %s", known.NodeID, known.Address)
	}
	if known.Member && !req.Voter {
		return refused("%s is already a non-voter, at %s", known.NodeID, known.Address)
	}
	if err := b.cfg.Node.Status().CheckAddPeer(req.NodeID, req.Address, req.Voter); err != nil {
		return membershipError("add peer", err)
	}
	for _, p := range st.Quorum.Peers {
		if p.Member {
			continue
		}
		atAddress := p.Address == req.Address
		switch {
		case !atAddress && p.NodeID == req.NodeID:
			return refused("%s is at %s, not at %s", p.NodeID, p.Address, req.Address)
		case atAddress && !p.Reachable:
			return refused("%s is unreachable (%s); start the master there first", p.Address, p.Problem)
		case atAddress && p.NodeID != req.NodeID:
			return refused("the master at %s is %s, not %s", p.Address, p.NodeID, req.NodeID)
		}
	}
	return nil
}

func isHostPort(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || strings.ContainsAny(host, " \t\r\n@/,") {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n != 0
}

// awaitCaughtUp waits until the new member can be promoted.
func (b *Backend) awaitCaughtUp(ctx context.Context, nodeID string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		st, err := b.requireLeader()
		if apiErr, ok := errors.AsType[*adminapi.Error](err); ok {
			apiErr.Message = fmt.Sprintf("lost leadership before promoting %s (check raftctl peers list): %v",
				nodeID, err)
			return apiErr
		}
		err = checkPromotable(peerByID(st, nodeID))
		if err == nil {
			return nil
		}
		if !wait.Sleep(ctx, pollInterval) {
			return adminapi.Errorf(adminapi.CodeTimeout,
				"%s joined as a non-voter but did not catch up within %v: %v; "+
					"run raftctl peers promote %[4]s later, or raftctl peers remove %[4]s",
				nodeID, timeout, err, adminapi.ShellQuote(nodeID))
		}
	}
}

// checkPromotable returns the reason why p cannot become a voter yet, or nil.
func checkPromotable(p adminapi.Peer) error {
	switch {
	case !p.Member:
		return errors.New("not a member")
	case !p.Reachable && p.Problem != "":
		return fmt.Errorf("unreachable (%s)", p.Problem)
	case !p.Reachable:
		return errors.New("unreachable")
	case p.Lag == adminapi.Unknown:
		return errors.New("no entries acknowledged yet")
	case !p.InSync():
		return fmt.Errorf("%d entries behind: %s", p.Lag, syncProblem(p))
	}
	return nil
}

// PromotePeer implements masterui.Leadership.
func (b *Backend) PromotePeer(
	ctx context.Context, req adminapi.PromotePeerRequest,
) (out adminapi.PeerChange, err error) {
	st, unlock, err := b.beginChange(ctx, req.DryRun)
	defer unlock()
	if err != nil {
		return out, err
	}
	p, err := findMember(st, req.Peer)
	if err != nil {
		return out, err
	}
	if p.Voter {
		return out, refused("%s is already a voter", req.Peer)
	}
	if err := checkPromotable(p); err != nil {
		return out, refused("cannot promote %s yet: %v", req.Peer, err)
	}
	if err := b.cfg.Node.Status().CheckAddPeer(p.NodeID, p.Address, true); err != nil {
		return out, membershipError("promote "+p.NodeID, err)
	}
	p.Voter = true
	out = planChange(st, p, req.DryRun)
	if req.DryRun {
		return out, nil
	}
	return out, membershipError("promote "+p.NodeID, b.cfg.Node.AddPeer(ctx, p.NodeID, p.Address, true))
}

// RemovePeer implements masterui.Leadership.
func (b *Backend) RemovePeer(ctx context.Context, req adminapi.RemovePeerRequest) (out adminapi.PeerChange, err error) {
	st, unlock, err := b.beginChange(ctx, req.DryRun)
	defer unlock()
	if err != nil {
		return out, err
	}
	p, err := findMember(st, req.Peer)
	if err != nil {
		return out, err
	}
	out = planChange(st, p, req.DryRun)
	if p.Voter {
		healthy := 0
		for _, o := range st.Quorum.Peers {
			if o.Voter && o.NodeID != p.NodeID && o.InSync() {
				healthy++
			}
		}
		out.After = adminapi.NewVotes(st.Quorum.Voters-1, healthy)
	}
	if err := b.cfg.Node.Status().CheckRemovePeer(p.NodeID, req.Force); err != nil {
		return out, membershipError("remove "+p.NodeID, err)
	}
	if req.DryRun {
		return out, nil
	}
	return out, membershipError("remove "+p.NodeID, b.cfg.Node.RemovePeer(ctx, p.NodeID, req.Force))
}

// findMember returns the member with the given node ID or address.
func findMember(st adminapi.Status, name string) (adminapi.Peer, error) {
	detail := ""
	for _, p := range st.Quorum.Peers {
		if name == "" || (p.NodeID != name && p.Address != name) {
			continue
		}
		if p.Member {
			return p, nil
		}
		detail = fmt.Sprintf("; %s at %s is known but is not a member", p.NodeID, p.Address)
	}
	return adminapi.Peer{}, notFound("no member has the ID or address %q%s", name, detail)
}

// membershipError converts an error of the node to an API error. It returns nil for nil.
func membershipError(operation string, err error) error {
	code := adminapi.CodeInternal
	switch {
	case err == nil:
		return nil
	case errors.Is(err, node.ErrInvalidNodeID):
		code = adminapi.CodeBadRequest
	case errors.Is(err, node.ErrUnsafe), errors.Is(err, node.ErrProtocolVersion):
		code = adminapi.CodeRefused
	case errors.Is(err, node.ErrUnknownPeer):
		code = adminapi.CodeNotFound
	case errors.Is(err, node.ErrNotLeader), errors.Is(err, node.ErrTransferring):
		code = adminapi.CodeNotLeader
	case errors.Is(err, node.ErrUnknownOutcome), errors.Is(err, context.DeadlineExceeded):
		return adminapi.Errorf(adminapi.CodeTimeout,
			"%s: %v; the change may still take effect, check raftctl peers list",
			operation, err)
	}
	return adminapi.Errorf(code, "%s: %v", operation, err)
}
