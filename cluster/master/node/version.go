package node

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
)

// Each master announces the highest fsm.ProtocolVersion it supports in its Hello. The leader raises the cluster's
// version once every member, including learners, has announced a higher one, and appends no command beyond it. A member
// that is down counts with its last announcement. One that has not connected since this process started could run any
// release, so it holds the version down. After a raise, masters that do not support the new version are refused.

// checkVersion refuses a master that does not support the cluster's protocol version.
func checkVersion(h raftnet.Hello, clusterVersion uint8) *raftnet.Refusal {
	if h.MaxVersion >= clusterVersion {
		return nil
	}
	return raftnet.Refusef(raftnet.RefusedVersion, "%s (release %s) supports protocol version %d, but the "+
		"cluster uses version %d and cannot be downgraded; install the release of the other masters there",
		h.Address, h.Release, h.MaxVersion, clusterVersion)
}

// commonVersion returns the highest version that all members support, and describes the member that limits it.
func (n *Node) commonVersion() (common fsm.ProtocolVersion, limitedBy string) {
	common = n.cfg.Faults.maxVersion
	limitedBy = fmt.Sprintf("this master supports only version %d", common)
	for _, s := range n.members().without(n.nodeID) {
		h := n.peers.byID(string(s.ID)).hello
		switch version := max(fsm.ProtocolVersion(h.MaxVersion), fsm.FirstProtocolVersion); {
		case version >= common:
		case h.NodeID == "":
			common = version
			limitedBy = fmt.Sprintf("%s has not connected since this master started", s.Address)
		default:
			common = version
			limitedBy = fmt.Sprintf("%s (release %s) supports only version %d", h.Address, h.Release, version)
		}
	}
	return common, limitedBy
}

// requireVersion returns an error unless every member supports cmd. If the cluster's version has not been raised far
// enough yet, it appends that first. Raft keeps the order, and cmd fails whenever the raise does.
func (n *Node) requireVersion(in *instance, encoder *fsm.Encoder, cmd fsm.Command) error {
	required := fsm.RequiredVersion(cmd)
	if required <= n.View().ProtocolVersion() {
		return nil
	}
	if in.raft.State() != raft.Leader {
		return ErrNotLeader
	}
	common, limitedBy := n.commonVersion()
	if required > common {
		return fmt.Errorf("%w: %s requires protocol version %d, but %s",
			ErrProtocolVersion, fsm.TypeOf(cmd), required, limitedBy)
	}
	if _, isRaise := cmd.(fsm.RaiseProtocolVersion); isRaise {
		return nil
	}
	_, err := n.appendCommand(in, encoder, fsm.RaiseProtocolVersion{Meta: newMeta(""), Version: common}, 0)
	return err
}

// raiseVersion makes the leader raise the cluster's version if all members support a higher one.
func (n *Node) raiseVersion() {
	current := n.View().ProtocolVersion()
	if common, _ := n.commonVersion(); common > current && n.leaderTerm.Load() != 0 {
		n.log.Info("raising protocol version, older releases will be refused", "from", current, "to", common)
		ctx, cancel := context.WithTimeout(n.ctx, backgroundCommitTimeout)
		defer cancel()
		if _, err := n.commit(ctx, fsm.RaiseProtocolVersion{Meta: newMeta(""), Version: common}); err != nil {
			n.log.Warn("failed to raise protocol version", "error", err)
		}
	}
}
