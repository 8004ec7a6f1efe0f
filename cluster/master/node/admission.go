package node

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/raftnet"
)

const (
	// confirmTimeout limits the probe of a leader that invites this node. It is shorter than that leader's timeout for
	// the handshake.
	confirmTimeout = time.Second
	// firstDialTimeout is how long a starting node waits to learn which cluster the masters in its list belong to.
	firstDialTimeout = time.Second
	// noticeTTL is how long a peer's message or dial counts as evidence for an alarm. Peers repeat both every second.
	noticeTTL = 5 * time.Second
	// alarmAge is the number of consecutive checks for which a condition must hold to raise its alarm.
	alarmAge = 2
)

// No hint advises deleting a data directory: a master cannot know that its copy is not the only current one.
const (
	rejoinHint = "stop it and, only if another master leads and shows your jobs, move its data directory aside, " +
		"start it with the full --cluster list and follow raftctl health"
	// replacedHint is for a master that runs on the directory that it had before it was replaced.
	replacedHint = "start it on its newer data directory, which may lie beneath the mount point; " +
		"if that is lost, " + rejoinHint
	compareHint = "compare the submissions on both sides with raftctl events and one side's --endpoints at a time, " +
		"or raftctl log dump on a stopped master"
)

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
	view     func() fsm.View

	// verified is closed once verifyClusterIdentity allows this node to lead.
	verified chan struct{}
	standing atomicState[standing]

	mu   sync.Mutex
	ages map[alarmKey]int // for how many consecutive calls of updateAlarms each condition has held
	// notices are the conditions that only incoming connections reveal, because this node does not dial their source.
	notices map[alarmKey]notice
}

// notice is the text of an alarm, and when its condition was last seen.
type notice struct {
	text string
	at   time.Time
}

// standing determines what follows when a recovered or restored cluster turns out to supersede this one. If this one
// serves, it carries on with only an alarm, since the other may be a mistake or a test. Otherwise it is fenced.
type standing int32

const (
	standingNew    standing = iota // this process has not been the leader
	standingFenced                 // it must not serve, even if it is elected, until another leader does
	standingServed                 // it has been the leader, or its leader served alongside the other cluster
)

// alarmKey identifies an alarm about the master at an address, or about a setting.
type alarmKey struct {
	code    AlarmCode
	subject string
}

func (a *admission) clusterID() string { return a.store.Identity().ClusterID }

// supersedes reports whether the sender of h belongs to a cluster that has taken the place of the given one.
func supersedes(h raftnet.Hello, clusterID string) bool {
	return raftstore.Supersedes(h.ClusterID, h.RestoredFrom, clusterID)
}

// respond returns the response to the Hello of an incoming connection.
func (a *admission) respond(remote raftnet.Hello) raftnet.Hello {
	refusal := a.authorizePeer(remote)
	a.noticeUnlisted(remote, refusal)
	if refusal != nil && refusal.Code == raftnet.RefusedCertificate {
		return raftnet.Hello{Refusal: refusal} // reveal nothing about the cluster
	}
	response := a.hello()
	response.Refusal = refusal
	return response
}

// noticeUnlisted notices a master that is refused because only its own list names it. This node never dials it.
func (a *admission) noticeUnlisted(remote raftnet.Hello, refusal *raftnet.Refusal) {
	if refusal == nil || remote.Kind != raftnet.KindWatch || slices.Contains(a.knownAddresses(), remote.Address) {
		return
	}
	switch refusal.Code {
	case raftnet.RefusedNotMember, raftnet.RefusedCertificate, raftnet.RefusedClusterList:
		a.notice(alarmKey{AlarmPeerRefused, remote.Address}, fmt.Sprintf("the master at %s is being refused, because "+
			"it is neither a member nor in --cluster; add it with raftctl peers add %s, or stop it",
			remote.Address, adminapi.ShellQuote(remote.Address)))
	}
}

func (a *admission) knownAddresses() []string {
	return slices.Concat(a.cfg.Cluster, a.cluster.members().addresses())
}

// authorizePeer returns the reason to refuse an incoming connection, or nil. If this node is new and the connection is
// from a leader that has added it, the node joins that leader's cluster.
func (a *admission) authorizePeer(remote raftnet.Hello) *raftnet.Refusal {
	// A superseded master need not be in the list, and must get this node's Hello to be fenced.
	if local := a.hello(); supersedes(local, remote.ClusterID) {
		a.notice(alarmKey{AlarmPeerOtherCluster, remote.Address}, supersededPeerText(remote.Address, remote.NodeID))
		return checkCompatible(remote.Kind, local, remote)
	}
	members := a.cluster.members()
	known := a.knownAddresses()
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
		"was copied; stop the copy and move its data directory aside", nodeID, first, second)
}

// checkForClone is called for each message on an accepted connection. It notices a copy that advertises the address of
// the original: this node dials only one of the two, but both dial it.
func (a *admission) checkForClone(c *watchConn) {
	p := a.cluster.peers.byID(c.remote.NodeID)
	if p.conn == nil || p.hello.Address != c.remote.Address || !p.runsAlongside(c) {
		return
	}
	second := "another that advertises the same address and connects from " + hostOf(c.conn.RemoteAddr().String())
	a.notice(alarmKey{AlarmPeerDuplicateID, p.addr}, duplicateNodeID(c.remote.NodeID, p.addr, second).Reason)
}

// notice records a condition for noticeTTL.
func (a *admission) notice(key alarmKey, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.notices == nil {
		a.notices = make(map[alarmKey]notice)
	}
	if _, known := a.notices[key]; known || len(a.notices) < maxPeers {
		a.notices[key] = notice{text, time.Now()}
	}
}

// recentNotices drops the notices that have expired, and returns the texts of the others.
func (a *admission) recentNotices() map[alarmKey]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.notices, func(_ alarmKey, n notice) bool { return time.Since(n.at) >= noticeTTL })
	texts := make(map[alarmKey]string)
	for key, n := range a.notices {
		texts[key] = n.text
	}
	return texts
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
			"changed, start it once with this --data-dir and only its own address in --cluster)", a.cfg.Cluster))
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

// observeCluster is called with each response to a dial, and each update of one. Incoming connections do not count, so
// a cluster that was restored at other addresses, as for a test, fences nobody.
func (a *admission) observeCluster(remote raftnet.Hello) {
	if a.showsSuccessor(remote) {
		if a.leaderServes() {
			a.standing.set(standingServed)
		} else {
			a.standing.change(standingNew, standingFenced)
		}
	}
	// A sole voter may have started while the others were down. It gives way to a majority of its list, which can elect
	// a leader of its own. A single foreign master does not stop it; that one halts itself when it starts.
	if remote.ClusterID != "" && a.cluster.members().isSoleVoter(a.nodeID) {
		a.haltIfForeign(len(a.cfg.Cluster)/2 + 1)
	}
}

// showsSuccessor reports whether the response to a dial shows a cluster that supersedes this one. A master whose own
// address now belongs to that cluster never dials it, and learns of it from its peers.
func (a *admission) showsSuccessor(remote raftnet.Hello) bool {
	own := a.clusterID()
	return supersedes(remote, own) || remote.ClusterID == own && remote.SupersededBy != ""
}

// fenceHasCause reports whether this node is fenced by a cluster that is still running.
func (a *admission) fenceHasCause() bool {
	showsSuccessor := func(p peer) bool { return a.showsSuccessor(p.response) }
	return a.isFenced() && slices.ContainsFunc(a.cluster.peers.list(), showsSuccessor)
}

// liftFence ends the fence of a master that follows a serving leader. One that has just started can learn of the other
// cluster before it hears from that leader.
func (a *admission) liftFence() {
	if a.isFenced() && a.leaderServes() {
		a.standing.change(standingFenced, standingNew)
		a.log.Info("no longer fenced, because the leader of this cluster serves")
	}
}

// leaderServes reports whether this node knows a leader that has taken over in the current term. A fenced one has not.
func (a *admission) leaderServes() bool {
	leader, _ := a.cluster.leader()
	history := a.view().LeaderHistory()
	return leader != "" && len(history) > 0 && history[len(history)-1].Term == a.cluster.raft().CurrentTerm()
}

// learnRestores saves the sources of the restores that other members have led. They are part of the identity and not
// of the replicated state, because a master needs them before it has applied its log.
func (a *admission) learnRestores() {
	members := a.cluster.members()
	for _, p := range a.cluster.peers.list() {
		if !members.has(p.hello.NodeID) || p.hello.ClusterID != a.clusterID() {
			continue
		}
		if err := a.store.MarkRestoredFrom(p.hello.RestoredFrom...); err != nil {
			a.throttle.Logger(a.log, "restored from").Warn("failed to record the source of a restore", "error", err)
		}
	}
}

// haltIfForeign halts the node if at least threshold masters in its list belong to the same other cluster. Masters that
// this cluster supersedes do not count.
func (a *admission) haltIfForeign(threshold int) bool {
	local := a.hello()
	byCluster := make(map[string][]string)
	for _, p := range a.cluster.peers.list() {
		other := p.otherCluster(local.ClusterID)
		if other == "" || !slices.Contains(a.cfg.Cluster, p.addr) || supersedes(local, other) {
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
		"--data-dir; if both are right, this directory may be the only current copy, so %s; to rejoin a master "+
		"whose data is outdated, %s", raftstore.ErrOtherCluster, a.cfg.DataDir, a.clusterID(), a.nodeID,
		a.cluster.members().addresses(), conflict, compareHint, rejoinHint))
}

// isFenced reports whether this node must not serve, because its cluster was recovered or restored without it.
func (a *admission) isFenced() bool { return a.standing.is(standingFenced) }

// isNonMember reports whether a peer has this cluster's ID but is not in the configuration: it was removed or replaced,
// and runs on its old data directory. The configuration of a master that does not lead may be stale, so that one needs
// more evidence: it has given the peer's address to another member, and the peer's log is shorter than its own.
func (a *admission) isNonMember(h raftnet.Hello) bool {
	clusterID := h.ClusterID
	if clusterID == "" { // the connection may be older than the cluster
		clusterID = a.cluster.peers.byID(h.NodeID).hello.ClusterID
	}
	members := a.cluster.members()
	if clusterID == "" || clusterID != a.clusterID() || members.has(h.NodeID) {
		return false
	}
	if a.cluster.leaderTerm.Load() != 0 {
		return true
	}
	older := h.LastIndex > 0 && h.LastIndex < a.cluster.raft().LastIndex() // a master that has just joined has no log
	return older && slices.Contains(members.addresses(), h.Address)
}

// isReplaced reports whether a peer runs on a data directory whose place another member has taken.
func (a *admission) isReplaced(p peer) bool {
	return a.isNonMember(p.response) && slices.Contains(a.cluster.members().addresses(), p.addr)
}
