package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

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
)

const rejoinHint = "stop it, empty its data directory, start it and run raftctl peers add"

// admission decides which peers may connect, verifies that the data directory belongs to the cluster in the list, and
// raises alarms about peers that are misconfigured. Without TLS it has to trust the content of a Hello, so it protects
// against mistakes and not against attacks.
type admission struct {
	n *Node
	// verified is closed once verifyClusterIdentity allows this node to lead.
	verified chan struct{}
	// superseded is set when a peer turns out to belong to a later recovery of this cluster.
	superseded atomic.Bool
	hasServed  atomic.Bool // this process has been the leader

	mu   sync.Mutex
	ages map[alarmKey]int // for how many consecutive calls of updateAlarms each condition has held
}

// alarmKey identifies an alarm about the master at an address, or about a setting.
type alarmKey struct {
	code    AlarmCode
	subject string
}

func newAdmission(n *Node) *admission { return &admission{n: n, verified: make(chan struct{})} }

// respond returns the response to the Hello of an incoming connection.
func (a *admission) respond(remote raftnet.Hello) raftnet.Hello {
	refusal := a.authorizePeer(remote)
	if refusal != nil && refusal.Code == raftnet.RefusedCertificate {
		return raftnet.Hello{Refusal: refusal} // reveal nothing about the cluster
	}
	response := a.n.hello()
	response.Refusal = refusal
	return response
}

// authorizePeer returns the reason to refuse an incoming connection, or nil. If this node is new and the connection is
// from a leader that has added it, the node joins that leader's cluster.
func (a *admission) authorizePeer(remote raftnet.Hello) *raftnet.Refusal {
	n := a.n
	members := n.members()
	known := slices.Concat(n.cfg.Cluster, members.addresses())
	if n.cfg.TLS.VerifiesHosts() {
		// The authority may sign certificates for other machines too, so the host must be a master's. The port is not
		// proven and is ignored.
		host := hostOf(remote.Address)
		if host == "" || !slices.ContainsFunc(known, func(addr string) bool { return hostOf(addr) == host }) {
			return raftnet.Refusef(raftnet.RefusedCertificate, "%s (node %s) has a valid certificate, but its host is "+
				"in neither the cluster list nor the configuration of %s; to move a master, add its new host to the "+
				"other masters' --cluster, or use --cluster-tls-name", remote.Address, remote.NodeID, n.cfg.Self)
		}
	}
	if remote.Kind == raftnet.KindRaft && remote.Target == n.nodeID && remote.ClusterID != "" && n.ClusterID() == "" {
		if err := a.join(remote); err != nil {
			return raftnet.Refusef(raftnet.RefusedNotJoined, "%s has no data and cannot join cluster %s: %v",
				n.cfg.Self, remote.ClusterID, err)
		}
	}
	if refusal := checkCompatible(remote.Kind, n.hello(), remote); refusal != nil {
		return refusal
	}
	// A member is also recognized by its node ID, because it may have moved.
	if !n.cfg.TLS.VerifiesHosts() && !slices.Contains(known, remote.Address) && !members.has(remote.NodeID) {
		return raftnet.Refusef(raftnet.RefusedNotMember, "%s (node %s) is neither in the cluster list of %s nor a "+
			"member of its cluster", remote.Address, remote.NodeID, n.cfg.Self)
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
	switch {
	case kind != raftnet.KindRaft && kind != raftnet.KindWatch && kind != raftnet.KindProbe && !kind.Forwards():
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
	return cmp.Or(checkVersion(remote, local.ClusterVersion), checkVersion(local, remote.ClusterVersion))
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
	if nodeID == a.n.nodeID {
		return address != "" && address != a.n.cfg.Self
	}
	p := a.n.peers.byID(nodeID)
	return p.conn != nil && address != "" && address != p.addr && address != p.hello.Address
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
	n := a.n
	if leader.Address == n.cfg.Self || !slices.Contains(n.cfg.Cluster, leader.Address) {
		return fmt.Errorf("the leader %q is not another master of its cluster list", leader.Address)
	}
	actual, err := n.conns.probe(leader.Address, confirmTimeout)
	if actual.NodeID == "" { // even a refusal would identify its sender
		return fmt.Errorf("confirm the leader at %s: %w", leader.Address, err)
	}
	if actual.NodeID != leader.NodeID || actual.ClusterID != leader.ClusterID {
		return fmt.Errorf("%s is node %s of cluster %q, not node %s",
			leader.Address, actual.NodeID, actual.ClusterID, leader.NodeID)
	}
	if err := n.store.JoinCluster(leader.ClusterID, nil); err != nil {
		return err
	}
	n.log.Info("joined the cluster", "cluster_id", leader.ClusterID, "leader", leader.Address)
	n.spawn(n.watcher.announce)
	return nil
}

// verifyClusterIdentity allows this node to lead, or halts it if its cluster list is that of another cluster.
//
// A data directory can end up under the wrong list when a disk is moved or a flag is mistyped. Cluster IDs keep the two
// Raft groups apart, but a sole voter needs no votes and would become a second leader at one of the listed addresses.
// So a sole voter, and a member at a new address, first dial the other masters in the list. One of several voters at
// its usual address can do no harm (ADR 0015).
func (a *admission) verifyClusterIdentity() {
	n := a.n
	members := n.members()
	sole, self := members.isSoleVoter(n.nodeID), members.find(n.nodeID)
	allow := func() {
		close(a.verified)
		n.campaignIfSoleVoter()
	}
	listed := func(addr string) bool { return slices.Contains(n.cfg.Cluster, addr) }
	switch {
	case n.ClusterID() == "" || len(n.cfg.Cluster) == 1 || !sole && string(self.Address) == n.cfg.Self:
		allow()
	case sole && !slices.ContainsFunc(members.addresses(), listed):
		a.haltWrongCluster(fmt.Sprintf("--cluster lists only other masters, %v (if just this master's address has "+
			"changed, start it once with only its own address in --cluster)", n.cfg.Cluster))
	default:
		n.spawn(func() {
			ctx, cancel := context.WithTimeout(n.ctx, firstDialTimeout)
			defer cancel()
			n.peers.await(ctx, func() bool {
				return !slices.ContainsFunc(n.peers.list(), func(p peer) bool { return !p.dialed })
			})
			if !a.haltIfForeign(1) && !n.stopping() {
				allow()
			}
		})
	}
}

// observeCluster is called with the cluster ID in each response to a dial.
func (a *admission) observeCluster(clusterID string) {
	n := a.n
	if raftstore.RecoveredSince(clusterID, n.ClusterID()) {
		a.superseded.Store(true)
	}
	// A sole voter may have started while the others were down. It gives way to a majority of its list, which can elect
	// a leader of its own. A single foreign master does not stop it; that one halts itself when it starts.
	if clusterID != "" && n.members().isSoleVoter(n.nodeID) {
		a.haltIfForeign(len(n.cfg.Cluster)/2 + 1)
	}
}

// haltIfForeign halts the node if at least threshold masters in its list belong to the same other cluster. Masters that
// were left out of a recovery of this cluster do not count.
func (a *admission) haltIfForeign(threshold int) bool {
	own := a.n.ClusterID()
	byCluster := make(map[string][]string)
	for _, p := range a.n.peers.list() {
		other := p.otherCluster(own)
		if other == "" || !slices.Contains(a.n.cfg.Cluster, p.addr) || raftstore.RecoveredSince(own, other) {
			continue
		}
		if byCluster[other] = append(byCluster[other], p.addr); len(byCluster[other]) >= threshold {
			a.haltWrongCluster(fmt.Sprintf("--cluster lists %v of cluster %s", byCluster[other], other))
			return true
		}
	}
	return false
}

func (a *admission) haltWrongCluster(conflict string) {
	n := a.n
	n.halt(fmt.Errorf("%w: %s belongs to cluster %s (node %s, masters %v), but %s; correct --cluster or "+
		"--data-dir, or start with an empty data directory and run raftctl peers add to join the others",
		raftstore.ErrOtherCluster, n.cfg.DataDir, n.ClusterID(), n.nodeID, n.members().addresses(), conflict))
}

// isFenced reports whether this node must not serve even if it is elected, because its cluster was recovered without
// it. A process that has already served carries on with only an alarm, since the recovery may have been the mistake.
func (a *admission) isFenced() bool { return a.superseded.Load() && !a.hasServed.Load() }

// isNonMember reports whether a peer has this cluster's ID but is not in the configuration: it was removed or replaced,
// and runs on its old data directory. Only the leader checks this: a follower's configuration may be stale.
func (a *admission) isNonMember(h raftnet.Hello) bool {
	n := a.n
	// The connection may be older than the cluster.
	clusterID := cmp.Or(h.ClusterID, n.peers.byID(h.NodeID).hello.ClusterID)
	return n.leaderTerm.Load() != 0 && clusterID == n.ClusterID() && !n.members().has(h.NodeID)
}

// peerAlarm returns the most important alarm about a peer, judging by the last dial. The text is empty if there is
// none.
func (a *admission) peerAlarm(local raftnet.Hello, p peer) (AlarmCode, string) {
	remote := p.response
	switch other := p.otherCluster(local.ClusterID); {
	case errors.Is(p.err, raftnet.ErrAuthentication):
		return AlarmPeerAuthFailed, fmt.Sprintf("cannot connect to %s: %v", p.addr, p.err)
	case raftnet.CodeOf(p.err) == raftnet.RefusedDuplicateID:
		return AlarmPeerDuplicateID, p.err.Error()
	case remote.NodeID == "" || remote.NodeID == local.NodeID:
	case raftstore.RecoveredSince(local.ClusterID, other):
		return AlarmPeerOtherCluster, fmt.Sprintf("%s (node %s) runs on its data from before the recovery of this "+
			"cluster and may lead other lost masters; %s", p.addr, remote.NodeID, rejoinHint)
	case raftstore.RecoveredSince(other, local.ClusterID):
		return AlarmPeerOtherCluster, fmt.Sprintf("cluster %s was recovered without this master and continues as %s "+
			"at %s; to rejoin this master, %s", local.ClusterID, other, p.addr, rejoinHint)
	case other != "":
		return AlarmPeerOtherCluster, fmt.Sprintf("%s belongs to cluster %s, but this master to cluster %s",
			p.addr, other, local.ClusterID)
	case remote.ClusterID == "" && len(a.n.members()) > 0 && !a.n.members().has(remote.NodeID):
		return AlarmPeerNoData, fmt.Sprintf("%s has no data and is not a member of cluster %s; add it with raftctl "+
			"peers add %s@%s", p.addr, local.ClusterID, remote.NodeID, p.addr)
	case a.isNonMember(remote):
		return AlarmPeerNonMember, fmt.Sprintf("%s (node %s) was removed from this cluster but still runs on its old "+
			"data; stop it, or add it again with raftctl peers add %[2]s@%[1]s", p.addr, remote.NodeID)
	case !slices.Equal(local.Cluster, remote.Cluster):
		return AlarmPeerListMismatch, listMismatch(local, remote)
	}
	return "", ""
}

// conditions derives the alarms from the current state of the peers: at most one per peer, plus those about this
// node's own membership and one per setting that differs.
func (a *admission) conditions() map[alarmKey]string {
	local := a.n.hello()
	found := make(map[alarmKey]string)
	maps.Copy(found, a.n.differingSettings())
	for _, p := range a.n.peers.list() {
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
	n := a.n
	n.watcher.broadcast(raftnet.WatchMessage{NotMember: true}, a.isNonMember)
	conditions, ages := a.conditions(), make(map[alarmKey]int)
	a.mu.Lock()
	for key := range conditions {
		ages[key] = a.ages[key] + 1
	}
	a.ages = ages
	a.mu.Unlock()
	for key, text := range conditions {
		if ages[key] < 2 {
			continue
		}
		level, message := hclog.Error, "cluster membership problem"
		switch key.code {
		case AlarmPeerListMismatch, AlarmSettingsDiffer: // expected during a rolling change
			level, message = hclog.Warn, "masters are configured differently"
		case AlarmSecurityDiffers:
			message = "masters have different security settings"
		}
		n.throttle.Logger(n.log, fmt.Sprint(key)).Log(level, message, "alarm", key.code, "detail", text)
		if ages[key] == 2 && (key.code == AlarmPeerNonMember || key.code == AlarmRemoved) {
			n.emit(EventNonMember, cmp.Or(n.peers.get(key.subject).addr, n.cfg.Self), text)
		}
	}
}

// alarms returns the raised alarms whose conditions still hold.
func (a *admission) alarms() (alarms []Alarm) {
	conditions := a.conditions()
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, text := range conditions {
		if a.ages[key] >= 2 {
			alarms = append(alarms, Alarm{key.code, text})
		}
	}
	return alarms
}
