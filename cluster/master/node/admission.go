package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/transport/raftnet"
)

const (
	// confirmTimeout limits the probe of a leader that invites this node. It is shorter than that leader's timeout for
	// the handshake.
	confirmTimeout = time.Second
	// firstDialTimeout is how long a starting node waits to learn which cluster the masters in its list belong to.
	firstDialTimeout = time.Second
	// removalNoticeTTL is how long a notice that this node is not a member counts. Peers repeat it every second.
	removalNoticeTTL = 5 * time.Second
	// alarmAge is the number of consecutive checks for which a condition must hold to raise its alarm.
	alarmAge = 2
)

const rejoinHint = "stop it, empty its data directory, start it and run raftctl peers add"

// admission decides which peers may connect, verifies that the data directory belongs to the cluster in the list, and
// raises alarms about peers that are misconfigured. Without TLS it has to trust the content of a Hello, so it protects
// against mistakes and not against attacks.
type admission struct {
	*env
	cluster  *clusterState
	store    *raftstore.Store
	watcher  *watcher
	settings *sharedSettings
	hello    func() raftnet.Hello
	probe    func(address string, timeout time.Duration) (raftnet.Hello, error)
	halt     func(error)

	// verified is closed once verifyClusterIdentity allows this node to lead.
	verified chan struct{}
	standing atomicState[standing]
	unlisted unlistedMasters

	mu   sync.Mutex
	ages map[alarmKey]int // for how many consecutive calls of updateAlarms each condition has held
}

// standing determines what follows when a peer turns out to belong to a later recovery of this cluster. A process that
// has served carries on with only an alarm, since the recovery may have been the mistake. Any other is fenced.
type standing int32

const (
	standingNew    standing = iota // this process has not been the leader
	standingFenced                 // it must not serve, even if it is elected
	standingServed                 // it has been the leader
)

// alarmKey identifies an alarm about the master at an address, or about a setting.
type alarmKey struct {
	code    AlarmCode
	subject string
}

func (a *admission) clusterID() string { return a.store.Identity().ClusterID }

// respond returns the response to the Hello of an incoming connection.
func (a *admission) respond(remote raftnet.Hello) raftnet.Hello {
	refusal := a.authorizePeer(remote)
	a.unlisted.observe(remote, refusal)
	if refusal != nil && refusal.Code == raftnet.RefusedCertificate {
		return raftnet.Hello{Refusal: refusal} // reveal nothing about the cluster
	}
	response := a.hello()
	response.Refusal = refusal
	return response
}

// authorizePeer returns the reason to refuse an incoming connection, or nil. If this node is new and the connection is
// from a leader that has added it, the node joins that leader's cluster.
func (a *admission) authorizePeer(remote raftnet.Hello) *raftnet.Refusal {
	members := a.cluster.members()
	known := slices.Concat(a.cfg.Cluster, members.addresses())
	if a.cfg.TLS.VerifiesHosts() {
		// The authority may sign certificates for other machines too, so the host must be a master's. The port is not
		// proven and is ignored.
		host := hostOf(remote.Address)
		if host == "" || !slices.ContainsFunc(known, func(addr string) bool { return hostOf(addr) == host }) {
			return raftnet.Refusef(raftnet.RefusedCertificate, "%s (node %s) has a valid certificate, but its host is "+
				"in neither the cluster list nor the configuration of %s; to move a master, add its new host to the "+
				"other masters' --cluster, or use --cluster-tls-name", remote.Address, remote.NodeID, a.cfg.Self)
		}
	}
	invited := remote.Kind == raftnet.KindRaft && remote.Target == a.nodeID && remote.ClusterID != ""
	if invited && a.clusterID() == "" {
		if err := a.join(remote); err != nil {
			return raftnet.Refusef(raftnet.RefusedNotJoined, "%s has no data and cannot join cluster %s: %v",
				a.cfg.Self, remote.ClusterID, err)
		}
	}
	if refusal := checkCompatible(remote.Kind, a.hello(), remote); refusal != nil {
		return refusal
	}
	// A member is also recognized by its node ID, because it may have moved.
	recognized := slices.Contains(known, remote.Address) || members.has(remote.NodeID)
	if !recognized && !a.cfg.TLS.VerifiesHosts() {
		return raftnet.Refusef(raftnet.RefusedNotMember, "%s (node %s) is neither in the cluster list of %s nor a "+
			"member of its cluster", remote.Address, remote.NodeID, a.cfg.Self)
	}
	return nil
}

// checkResponse returns the reason to refuse the master that accepted a connection to address, or nil.
func checkResponse(local, remote raftnet.Hello, address string) *raftnet.Refusal {
	if local.ClusterID == "" && remote.Address != address {
		return raftnet.Refusef(raftnet.RefusedClusterList, "the master at %s identifies itself as %s; list every "+
			"master under the address it is started with", address, remote.Address)
	}
	if local.Target != "" && remote.NodeID != local.Target { // the lease credits acknowledgements to the target
		return raftnet.Refusef(raftnet.RefusedWrongNode, "%s is node %s, not node %s",
			address, remote.NodeID, local.Target)
	}
	return checkCompatible(local.Kind, local, remote)
}

// checkCompatible holds the rules that both sides of a connection apply.
func checkCompatible(kind raftnet.Kind, local, remote raftnet.Hello) *raftnet.Refusal {
	bothJoined := local.ClusterID != "" && remote.ClusterID != ""
	knownKind := kind == raftnet.KindRaft || kind == raftnet.KindWatch || kind == raftnet.KindProbe || kind.Forwards()
	switch {
	case !knownKind:
		return raftnet.Refusef(raftnet.RefusedKind, "unknown kind of connection %q", kind)
	case remote.NodeID == local.NodeID && remote.BootID == local.BootID:
		return raftnet.Refusef(raftnet.RefusedSelf, "%s dialed itself; two entries of --cluster resolve to the same "+
			"address", local.Address)
	case remote.NodeID == local.NodeID:
		return duplicateNodeID(local.NodeID, local.Address, remote.Address)
	case bothJoined && remote.ClusterID != local.ClusterID:
		return raftnet.Refusef(raftnet.RefusedOtherCluster, "%s belongs to cluster %s, but %s to cluster %s",
			local.Address, local.ClusterID, remote.Address, remote.ClusterID)
	case remote.Target != "" && remote.Target != local.NodeID:
		return raftnet.Refusef(raftnet.RefusedWrongNode, "%s is node %s, not node %s: its data directory was "+
			"replaced, or the address was given to another master", local.Address, local.NodeID, remote.Target)
	case kind == raftnet.KindRaft && !bothJoined:
		return raftnet.Refusef(raftnet.RefusedNotJoined, "%s and %s are not in the same cluster yet",
			local.Address, remote.Address)
	case kind == raftnet.KindWatch && !bothJoined && !slices.Equal(local.Cluster, remote.Cluster):
		// The list may change one master at a time later, but it must be the same everywhere while a cluster forms.
		return raftnet.Refusef(raftnet.RefusedClusterList, "%s", listMismatch(local, remote))
	}
	if refusal := checkVersion(remote, local.ClusterVersion); refusal != nil {
		return refusal
	}
	return checkVersion(local, remote.ClusterVersion)
}

// duplicateNodeID is the refusal for a copy of a running master's data directory. Raft identifies members by ID, so the
// copy and the original could vote for different candidates in the same term. The one that was known first stays. The
// other is refused until the first has exited, because then it may be the same master at a new address.
func duplicateNodeID(nodeID, first, second string) *raftnet.Refusal {
	return raftnet.Refusef(raftnet.RefusedDuplicateID, "two masters have the node ID %s: %s and %s; a data directory "+
		"was copied, so give one of them an empty one", nodeID, first, second)
}

// isDuplicate reports whether the node with this ID is connected at another address. An empty address is accepted.
func (a *admission) isDuplicate(nodeID, address string) bool {
	if address == "" {
		return false
	}
	if nodeID == a.nodeID {
		return address != a.cfg.Self
	}
	p := a.cluster.peers.byID(nodeID)
	return p.conn != nil && address != p.addr && address != p.hello.Address
}

func listMismatch(local, remote raftnet.Hello) string {
	return fmt.Sprintf("the cluster lists differ: %s has %v, %s has %v",
		local.Address, local.Cluster, remote.Address, remote.Cluster)
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // empty if the address is invalid
	return host
}

// join makes a new node join the cluster of a leader that addresses it by node ID, which means that the node is in that
// leader's configuration. The leader must be in this node's list, and the master at that address must confirm it.
func (a *admission) join(leader raftnet.Hello) error {
	if leader.Address == a.cfg.Self || !slices.Contains(a.cfg.Cluster, leader.Address) {
		return fmt.Errorf("the leader %q is not another master of its cluster list", leader.Address)
	}
	actual, err := a.probe(leader.Address, confirmTimeout)
	if actual.NodeID == "" { // even a refusal would identify its sender
		return fmt.Errorf("confirm the leader at %s: %w", leader.Address, err)
	}
	if actual.NodeID != leader.NodeID || actual.ClusterID != leader.ClusterID {
		return fmt.Errorf("%s is node %s of cluster %q, not node %s",
			leader.Address, actual.NodeID, actual.ClusterID, leader.NodeID)
	}
	if err := a.store.JoinCluster(leader.ClusterID, nil); err != nil {
		return err
	}
	a.log.Info("joined the cluster", "cluster_id", leader.ClusterID, "leader", leader.Address)
	a.spawn(a.watcher.announce)
	return nil
}

// verifyClusterIdentity allows this node to lead, or halts it if its cluster list is that of another cluster.
//
// A data directory can end up under the wrong list when a disk is moved or a flag is mistyped. Cluster IDs keep the two
// Raft groups apart, but a sole voter needs no votes and would become a second leader at one of the listed addresses.
// So a sole voter, and a member at a new address, first dial the other masters in the list. One of several voters at
// its usual address can do no harm (ADR 0015).
func (a *admission) verifyClusterIdentity() {
	members := a.cluster.members()
	sole := members.isSoleVoter(a.nodeID)
	atUsualAddress := string(members.find(a.nodeID).Address) == a.cfg.Self
	allow := func() {
		close(a.verified)
		a.cluster.campaignIfSoleVoter()
	}
	listed := func(addr string) bool { return slices.Contains(a.cfg.Cluster, addr) }
	switch {
	case a.clusterID() == "", len(a.cfg.Cluster) == 1, !sole && atUsualAddress:
		allow()
	case sole && !slices.ContainsFunc(members.addresses(), listed):
		a.haltWrongCluster(fmt.Sprintf("--cluster lists only other masters, %v (if just this master's address has "+
			"changed, start it once with only its own address in --cluster)", a.cfg.Cluster))
	default:
		a.spawn(func() {
			ctx, cancel := context.WithTimeout(a.ctx, firstDialTimeout)
			defer cancel()
			a.cluster.peers.await(ctx, func() bool {
				return !slices.ContainsFunc(a.cluster.peers.list(), func(p peer) bool { return !p.dialed })
			})
			if !a.haltIfForeign(1) && !a.stopping() {
				allow()
			}
		})
	}
}

// observeCluster is called with the cluster ID in each response to a dial.
func (a *admission) observeCluster(clusterID string) {
	if raftstore.RecoveredSince(clusterID, a.clusterID()) {
		a.standing.change(standingNew, standingFenced)
	}
	// A sole voter may have started while the others were down. It gives way to a majority of its list, which can elect
	// a leader of its own. A single foreign master does not stop it; that one halts itself when it starts.
	if clusterID != "" && a.cluster.members().isSoleVoter(a.nodeID) {
		a.haltIfForeign(len(a.cfg.Cluster)/2 + 1)
	}
}

// haltIfForeign halts the node if at least threshold masters in its list belong to the same other cluster. Masters that
// were left out of a recovery of this cluster do not count.
func (a *admission) haltIfForeign(threshold int) bool {
	own := a.clusterID()
	byCluster := make(map[string][]string)
	for _, p := range a.cluster.peers.list() {
		other := p.otherCluster(own)
		if other == "" || !slices.Contains(a.cfg.Cluster, p.addr) || raftstore.RecoveredSince(own, other) {
			continue
		}
		byCluster[other] = append(byCluster[other], p.addr)
		if len(byCluster[other]) >= threshold {
			a.haltWrongCluster(fmt.Sprintf("--cluster lists %v of cluster %s", byCluster[other], other))
			return true
		}
	}
	return false
}

func (a *admission) haltWrongCluster(conflict string) {
	a.halt(fmt.Errorf("%w: %s belongs to cluster %s (node %s, masters %v), but %s; correct --cluster or "+
		"--data-dir, or start with an empty data directory and run raftctl peers add to join the others",
		raftstore.ErrOtherCluster, a.cfg.DataDir, a.clusterID(), a.nodeID, a.cluster.members().addresses(), conflict))
}

// isFenced reports whether this node must not serve, because its cluster was recovered without it.
func (a *admission) isFenced() bool { return a.standing.is(standingFenced) }

// isNonMember reports whether a peer has this cluster's ID but is not in the configuration: it was removed or replaced,
// and runs on its old data directory. Only the leader checks this: a follower's configuration may be stale.
func (a *admission) isNonMember(h raftnet.Hello) bool {
	clusterID := h.ClusterID
	if clusterID == "" { // the connection may be older than the cluster
		clusterID = a.cluster.peers.byID(h.NodeID).hello.ClusterID
	}
	return a.cluster.leaderTerm.Load() != 0 && clusterID == a.clusterID() && !a.cluster.members().has(h.NodeID)
}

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
	case raftstore.RecoveredSince(local.ClusterID, other):
		return AlarmPeerOtherCluster, fmt.Sprintf("%s (node %s) runs on its data from before the recovery of this "+
			"cluster and may lead other lost masters; %s", p.addr, remote.NodeID, rejoinHint)
	case raftstore.RecoveredSince(other, local.ClusterID):
		return AlarmPeerOtherCluster, fmt.Sprintf("cluster %s was recovered without this master and continues as %s "+
			"at %s; to rejoin this master, %s", local.ClusterID, other, p.addr, rejoinHint)
	case other != "":
		return AlarmPeerOtherCluster, fmt.Sprintf("%s belongs to cluster %s, but this master to cluster %s",
			p.addr, other, local.ClusterID)
	case remote.ClusterID == "" && len(members) > 0 && !members.has(remote.NodeID):
		return AlarmPeerNoData, fmt.Sprintf("%s has no data and is not a member of cluster %s; add it with raftctl "+
			"peers add %s@%s", p.addr, local.ClusterID, remote.NodeID, p.addr)
	case a.isNonMember(remote):
		return AlarmPeerNonMember, fmt.Sprintf("%s (node %s) was removed from this cluster but still runs on its old "+
			"data; stop it, or add it again with raftctl peers add %[2]s@%[1]s", p.addr, remote.NodeID)
	case !slices.Equal(local.Cluster, remote.Cluster):
		return AlarmPeerListMismatch, listMismatch(local, remote)
	}
	return AlarmNameUnresolved, p.nameAlarm()
}

// conditions derives the alarms from the current state of the peers: at most one per peer, plus those about this
// node's own membership and one per setting that differs.
func (a *admission) conditions() map[alarmKey]string {
	local := a.hello()
	found := a.unlisted.conditions(slices.Concat(a.cfg.Cluster, a.cluster.members().addresses()))
	maps.Copy(found, a.differingSettings())
	for _, p := range a.cluster.peers.list() {
		if code, text := a.peerAlarm(local, p); text != "" {
			found[alarmKey{code, p.addr}] = text
		}
		switch {
		case local.ClusterID == "" && p.response.ClusterID != "":
			// Bootstrapping a new cluster here would roll the existing one back (R11).
			found[alarmKey{AlarmNotJoined, local.Address}] = fmt.Sprintf("this master (node %s) has no data, but %s "+
				"belongs to cluster %s, so it will not form a new cluster; remove the node it replaces, if any, with "+
				"raftctl peers remove, then run raftctl peers add %[1]s@%[4]s",
				local.NodeID, p.addr, p.response.ClusterID, local.Address)
		case local.LeaderID == "" && time.Since(p.removalNotice) < removalNoticeTTL:
			found[alarmKey{AlarmRemoved, local.Address}] = fmt.Sprintf("this master (node %s) is no longer a member "+
				"of cluster %s, according to %s; stop it, or add it again with raftctl peers add %[1]s@%[4]s",
				local.NodeID, local.ClusterID, p.addr, local.Address)
		}
	}
	return found
}

// updateAlarms raises the alarms whose conditions have lasted since the previous call, which filters out the transient
// states of masters that are starting, stopping or joining. As leader, it also notifies non-members.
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
