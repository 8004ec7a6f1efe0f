package node

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
)

// Each master announces the highest fsm.ProtocolVersion it supports in its Hello. A new cluster starts with the version
// of its masters. After that only FinalizeUpgrade raises the cluster's version, and the leader appends no command
// beyond it, so any master can go back to its previous release. Once the version has risen, an older release does not
// start on the data, and the other masters refuse its connections (ADR 0025).

// checkVersion refuses a master that does not support the cluster's protocol version.
func checkVersion(h raftnet.Hello, clusterVersion uint8) *raftnet.Refusal {
	if h.MaxVersion >= clusterVersion {
		return nil
	}
	return raftnet.Refusef(raftnet.RefusedVersion, "%s (release %s) supports protocol version %d, but the "+
		"cluster uses version %d and cannot be downgraded; install the release of the other masters there",
		h.Address, h.Release, h.MaxVersion, clusterVersion)
}

// checkLogVersion fails if the log has an entry of a higher protocol version than maxVersion. Raft would present that
// entry only after hearing from a leader, which a refused master never does.
func checkLogVersion(store *raftstore.Store, maxVersion fsm.ProtocolVersion) error {
	snapshot, err := store.NewestSnapshot()
	if err != nil {
		return err
	}
	return readLog(store, snapshot.Index+1, 0, func(l *raft.Log, damage error) error {
		if damage != nil || l.Type != raft.LogCommand {
			return damage
		}
		entry, err := raftstore.VerifyChecksum(l.Index, l.Data)
		if err != nil {
			return err
		}
		if err := fsm.CheckEntryVersion(entry, maxVersion); err != nil {
			return fmt.Errorf("read log entry %d: %w", l.Index, err)
		}
		return nil
	})
}

// UpgradeTarget returns the protocol version that FinalizeUpgrade would set: the highest that any member supports. If
// that is above the cluster's version, every member must support it, including non-voters, and must be connected,
// because one that is down may come back with another release. Otherwise the error wraps ErrProtocolVersion.
func (n *Node) UpgradeTarget() (fsm.ProtocolVersion, error) {
	others := n.members().without(n.nodeID)
	target := n.cfg.Faults.maxVersion
	for _, s := range others {
		announced := n.peers.byID(string(s.ID)).hello.MaxVersion
		target = max(target, fsm.ProtocolVersion(announced))
	}
	if current := n.View().ProtocolVersion(); target <= current {
		return current, nil
	}

	if err := checkUpgraded(n.hello(), target); err != nil {
		return 0, err
	}
	for _, s := range others {
		p := n.peers.byID(string(s.ID))
		if p.conn == nil {
			return 0, fmt.Errorf("%w: %s is unreachable, so its release is unknown; start it, or remove it with "+
				"raftctl peers remove", ErrProtocolVersion, n.addressOf(s))
		}
		if err := checkUpgraded(p.hello, target); err != nil {
			return 0, err
		}
	}
	return target, nil
}

func checkUpgraded(h raftnet.Hello, target fsm.ProtocolVersion) error {
	if fsm.ProtocolVersion(h.MaxVersion) >= target {
		return nil
	}
	return fmt.Errorf("%w: %s (release %s) supports only protocol version %d, not %d; upgrade it first",
		ErrProtocolVersion, h.Address, h.Release, h.MaxVersion, target)
}

// FinalizeUpgrade raises the cluster's protocol version to UpgradeTarget and returns it. This cannot be undone. Only
// the leader can finalize an upgrade.
func (n *Node) FinalizeUpgrade(ctx context.Context) (fsm.ProtocolVersion, error) {
	in, err := n.leading()
	if err != nil {
		return 0, err
	}
	return n.raiseVersion(ctx, in)
}

func (n *Node) raiseVersion(ctx context.Context, in *instance) (fsm.ProtocolVersion, error) {
	target, err := n.UpgradeTarget()
	if err != nil {
		return 0, err
	}
	current := n.View().ProtocolVersion()
	if target <= current {
		return current, nil
	}
	raise := fsm.RaiseProtocolVersion{Meta: newMeta(""), Version: target}
	future, err := n.appendCommand(in, fsm.NewEncoder(), raise, enqueueTimeout(ctx))
	if err != nil {
		return 0, err
	}
	if err := in.wait(ctx, future); err != nil {
		return 0, mapError(err)
	}
	n.log.Info("raised protocol version", "from", current, "to", target)
	return target, nil
}

// setInitialVersion gives a cluster that has not applied any command the protocol version of its masters. It has no
// earlier release to go back to. A new leader calls this before it serves.
func (n *Node) setInitialVersion(in *instance) {
	if n.View().Index() > 0 {
		return
	}
	if _, err := n.raiseVersion(in.ctx, in); err != nil {
		n.log.Warn("failed to set the protocol version of the new cluster", "error", err)
	}
}
