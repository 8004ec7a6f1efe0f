package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/raftnet"
)

// peerAlarm returns the most important alarm about a peer, judging by the last dial. The text is empty if there is
// none.
func (a *admission) peerAlarm(local raftnet.Hello, p peer) (AlarmCode, string) {
	remote := p.response
	other := p.otherCluster(local.ClusterID)
	members := a.cluster.members()
	switch {
	case errors.Is(p.err, raftnet.ErrAuthentication):
		return AlarmPeerAuthFailed, fmt.Sprintf("cannot connect to %s: %v", p.addr, p.err)
	case raftnet.CodeOf(p.err) == raftnet.RefusedDuplicateID:
		return AlarmPeerDuplicateID, p.err.Error()
	case remote.NodeID == "" || remote.NodeID == local.NodeID:
		return "", ""
	case supersedes(local, other):
		return AlarmPeerOtherCluster, supersededPeerText(p.addr, remote.NodeID)
	case supersedes(remote, local.ClusterID):
		return AlarmPeerOtherCluster, supersededText(local.ClusterID, other+" at "+p.addr)
	case other == "" && remote.SupersededBy != "" && local.SupersededBy == "":
		return AlarmPeerOtherCluster, supersededText(local.ClusterID, remote.SupersededBy+", according to "+p.addr)
	case other != "":
		return AlarmPeerOtherCluster, fmt.Sprintf("%s belongs to cluster %s, but this master to cluster %s; check the "+
			"mounts and --data-dir of both, and before you replace either, %s",
			p.addr, other, local.ClusterID, compareHint)
	case remote.ClusterID == "" && len(members) > 0 && !members.has(remote.NodeID):
		return AlarmPeerNoData, fmt.Sprintf("%s has no data and is not a member of cluster %s; %s",
			p.addr, local.ClusterID, a.emptyPeerAdvice(p))
	case a.isReplaced(p):
		return AlarmPeerNonMember, fmt.Sprintf("%s (node %s) was replaced in this cluster but runs on its old data; %s",
			p.addr, remote.NodeID, replacedHint)
	case a.isNonMember(remote):
		return AlarmPeerNonMember, fmt.Sprintf("%s (node %s) was removed from this cluster but still runs on its old "+
			"data; stop it, or add it again with raftctl peers add %s",
			p.addr, remote.NodeID, adminapi.ShellQuote(remote.NodeID+"@"+p.addr))
	case !slices.Equal(local.Cluster, remote.Cluster):
		return AlarmPeerListMismatch, listMismatch(local, remote)
	}
	return AlarmNameUnresolved, p.nameAlarm()
}

// emptyPeerAdvice returns the next step for a peer that has no data and is not a member.
func (a *admission) emptyPeerAdvice(p peer) string {
	members := a.cluster.members()
	i := slices.Index(members.addresses(), p.addr)
	if i < 0 {
		return "add it with raftctl peers add " + adminapi.ShellQuote(p.response.NodeID+"@"+p.addr)
	}
	old := string(members[i].ID)
	byHand := emptyMasterAdvice(old, p.response.NodeID, p.addr)
	switch {
	case !members.voters().has(old):
		return byHand
	case !a.cfg.AutoReplace:
		return byHand + autoReplaceHint
	case !p.response.AutoJoin:
		return byHand + "; it is not replaced automatically, because it has --await-restore or lacks --auto-replace"
	case p.problem() != "":
		return "it cannot be replaced yet: " + p.problem()
	}
	return "a serving leader replaces it, after any pending replacement, once a majority of the other voters is in " +
		"sync; if too few masters have data to elect a leader, see docs/operations/backup.md"
}

// emptyMasterAdvice returns the steps for a master that runs with an empty data directory in place of a member. The
// harmless explanation comes first, because a removal makes the member's data useless.
func emptyMasterAdvice(member, nodeID, address string) string {
	return fmt.Sprintf("check the mount and --data-dir, and restart it with its data; if that is really lost, run "+
		"raftctl peers remove %s, then raftctl peers add %s",
		adminapi.ShellQuote(member), adminapi.ShellQuote(nodeID+"@"+address))
}

const autoReplaceHint = "; where masters keep no disks, start them all with --auto-replace"

// supersededPeerText is the alarm about a master of a cluster that this one supersedes.
func supersededPeerText(address, nodeID string) string {
	return fmt.Sprintf("%s (node %s) runs on its data from before the recovery or restore of this cluster and may "+
		"lead other lost masters; %s; if its data is outdated, %s", address, nodeID, compareHint, rejoinHint)
}

// supersededText is the alarm of a master whose own cluster is superseded.
func supersededText(clusterID, successor string) string {
	return fmt.Sprintf("cluster %s was recovered or restored without this master and continues as %s; %s; if this "+
		"master's data is outdated, %s", clusterID, successor, compareHint, rejoinHint)
}

// conditions derives the alarms from the current state of the peers: at most one per peer, plus those about this
// node's own membership and one per setting that differs.
func (a *admission) conditions() map[alarmKey]string {
	local := a.hello()
	found := a.recentNotices()
	maps.Copy(found, a.differingSettings())
	for _, p := range a.cluster.peers.list() {
		if code, text := a.peerAlarm(local, p); text != "" {
			found[alarmKey{code, p.addr}] = text
		}
		switch {
		case local.ClusterID == "" && p.response.ClusterID != "":
			// Bootstrapping a new cluster here would roll the existing one back (R11).
			found[alarmKey{AlarmNotJoined, local.Address}] = a.notJoinedText(p)
		case local.LeaderID == "" && time.Since(p.removalNotice) < noticeTTL:
			found[alarmKey{AlarmRemoved, local.Address}] = fmt.Sprintf("this master (node %s) is no longer a member "+
				"of cluster %s, according to %s; if it was removed, stop it, or add it again with raftctl peers add "+
				"%s; if it was replaced, %s", local.NodeID, local.ClusterID, p.addr,
				adminapi.ShellQuote(local.NodeID+"@"+local.Address), replacedHint)
		}
	}
	return found
}

// notJoinedText is the alarm of a master without data whose peer p has a cluster. It cannot know whether it is new.
func (a *admission) notJoinedText(p peer) string {
	text := fmt.Sprintf("this master (node %s) has no data, but %s belongs to cluster %s, so it will not form a new "+
		"cluster; %s (a new or removed master needs only the latter)", a.nodeID, p.addr, p.response.ClusterID,
		emptyMasterAdvice(a.cfg.Self, a.nodeID, a.cfg.Self))
	if !a.cfg.AutoReplace {
		text += autoReplaceHint
	}
	return text
}

// updateAlarms raises the alarms whose conditions have lasted since the previous call, which filters out the transient
// states of masters that are starting, stopping or joining. It also notifies non-members.
func (a *admission) updateAlarms() {
	a.watcher.broadcast(raftnet.WatchMessage{NotMember: true}, a.isNonMember)
	conditions := a.conditions()
	ages := make(map[alarmKey]int)
	a.mu.Lock()
	for key := range conditions {
		ages[key] = a.ages[key] + 1
	}
	a.ages = ages
	a.mu.Unlock()
	for key, text := range conditions {
		if ages[key] >= alarmAge {
			a.logAlarm(key, text)
		}
		if ages[key] == alarmAge && (key.code == AlarmPeerNonMember || key.code == AlarmRemoved) {
			a.cluster.emit(EventNonMember, key.subject, text)
		}
	}
}

func (a *admission) logAlarm(key alarmKey, text string) {
	log := a.throttle.Logger(a.log, fmt.Sprint(key))
	switch key.code {
	case AlarmPeerListMismatch, AlarmSettingsDiffer: // expected during a rolling change
		log.Warn("masters are configured differently", "alarm", key.code, "detail", text)
	case AlarmNameUnresolved:
		log.Warn("name lookups fail", "alarm", key.code, "detail", text)
	case AlarmSecurityDiffers:
		log.Error("masters have different security settings", "alarm", key.code, "detail", text)
	default:
		log.Error("cluster membership problem", "alarm", key.code, "detail", text)
	}
}

// alarms returns the raised alarms whose conditions still hold.
func (a *admission) alarms() (alarms []Alarm) {
	conditions := a.conditions()
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, text := range conditions {
		if a.ages[key] >= alarmAge {
			alarms = append(alarms, Alarm{key.code, text})
		}
	}
	return alarms
}
