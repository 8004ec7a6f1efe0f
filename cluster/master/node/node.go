package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/limit"
	"raftmaster/transport/wait"
)

// stopTimeout is how long shutdown waits for Raft and the store.
const stopTimeout = 10 * time.Second

// errStopTimeout means that a disk write did not return during shutdown. For the log, that is the same as a crash.
var errStopTimeout = fmt.Errorf("%w: timed out waiting for a disk write during shutdown", ErrStorage)

// Node is a running Raft node. It is safe for concurrent use.
type Node struct {
	cfg      Config
	hooks    Hooks
	log      hclog.Logger
	throttle limit.Throttle
	nodeID   string
	bootID   string
	// settings holds cfg.Settings and cfg.SecuritySettings, and settingsHash identifies them. Neither may be shown.
	settings     map[string]string
	settingsHash string

	store     *raftstore.Store
	fsm       *fsmAdapter
	proposer  *proposer
	lease     *lease
	transfers *transfers
	failover  *failover
	silence   *silence
	progress  *progress
	stalls    *stallMonitor
	peers     peerTable
	conns     *connections
	watcher   *watcher
	admission *admission
	guards    *guards
	disk      *diskMonitor
	digests   *digests
	alarms    alarmSet

	// instance is the running Raft. restartRaft replaces it, holding lifecycleMu.
	instance    atomic.Pointer[instance]
	lifecycleMu sync.Mutex
	// leaderTerm is the term between Hooks.Elected and Hooks.Deposed, and 0 at other times.
	leaderTerm      atomic.Uint64
	heartbeatWanted chan struct{} // signals sendHeartbeats
	restoreMu       sync.Mutex
	left            atomic.Bool
	// moveChecked is set once checkAddress has accepted an address that differs from the recorded one.
	moveChecked atomic.Bool

	ctx      context.Context // canceled when the node starts to stop
	cancel   context.CancelFunc
	spawnMu  sync.Mutex // orders wg.Go before cancel
	wg       sync.WaitGroup
	stopOnce func() error
}

// Start opens the data directory, starts Raft and connects to the peers. If every master in the list is new, they
// bootstrap a cluster. The caller must pass incoming connections from other masters to ServeConn.
func Start(cfg Config, hooks Hooks) (*Node, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, hooks: hooks, log: cfg.Logger.Named("node"), bootID: raftstore.NewID()}
	n.settings = make(map[string]string)
	maps.Copy(n.settings, cfg.Settings)
	maps.Copy(n.settings, cfg.SecuritySettings)
	n.settingsHash = hashSettings(n.settings)
	n.disk = newDiskMonitor(n)
	if n.store, err = raftstore.Open(n.disk.storeOptions()); err != nil {
		return nil, err
	}
	if err := checkLogVersion(n.store, cfg.Faults.maxVersion); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", cfg.DataDir, err), n.store.Close())
	}
	n.nodeID = n.store.Identity().NodeID
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.stopOnce = sync.OnceValue(n.stopAll)
	n.lease, n.heartbeatWanted = newLease(cfg.FailoverTimeout), make(chan struct{}, 1)
	n.transfers = &transfers{n: n}
	n.progress, n.stalls = newProgress(n), newStallMonitor(n)
	n.guards = &guards{n: n}
	n.watcher = newWatcher(n)
	n.conns = newConnections(n)
	n.admission = newAdmission(n)
	n.failover = newFailover(n)
	n.silence = &silence{n: n}
	n.digests = newDigests(n)
	n.fsm = newFSMAdapter(hooks, cfg.Faults.maxVersion, n.digests.record, n.onHalt)
	n.proposer = newProposer(n)

	n.log.Info("starting", "node_id", n.nodeID, "cluster_id", n.ClusterID(), "address", cfg.Self,
		"cluster", fmt.Sprint(cfg.Cluster), "data_dir", cfg.DataDir)
	if err = n.startRaft(); err == nil {
		err = cmp.Or(n.resumeBootstrap(), n.checkAddressIsFree())
	}
	if err != nil {
		return nil, errors.Join(err, n.stop())
	}
	for _, addr := range cfg.Cluster {
		n.watcher.watch(addr)
	}
	n.admission.verifyClusterIdentity()
	n.spawn(n.awaitBootstrap)
	n.spawn(n.digests.run)
	n.spawn(n.disk.run)
	n.spawn(n.disk.probe)
	n.spawn(n.progress.run)
	n.spawn(n.maintain)
	n.spawn(n.sendHeartbeats)
	n.spawn(n.silence.run)
	return n, nil
}

// NodeID returns the ID of this node's data directory.
func (n *Node) NodeID() string { return n.nodeID }

// ClusterID returns the ID of the cluster, or "" if the node has not joined one yet.
func (n *Node) ClusterID() string { return n.store.Identity().ClusterID }

// SameCluster reports whether id is this cluster's ID, or was before a recovery.
func (n *Node) SameCluster(id string) bool { return raftstore.SameOrigin(id, n.ClusterID()) }

// Leader returns the node ID and address of the leader, or empty strings if none is known.
func (n *Node) Leader() (id, address string) {
	addr, leader := n.raft().LeaderWithID()
	if leader == "" {
		return "", ""
	}
	return string(leader), string(n.resolve(leader, addr))
}

// View returns the replicated state as of the last applied batch, in O(1).
func (n *Node) View() fsm.View { return *n.fsm.view.Load() }

func (n *Node) raft() *raft.Raft { return n.instance.Load().raft }

// now reads the boot clock.
func (n *Node) now() time.Duration { return n.cfg.Faults.bootTime() }

// maintain runs the periodic checks.
func (n *Node) maintain() {
	compactor := compactor{n: n}
	for wait.Sleep(n.ctx, n.cfg.tickInterval()) {
		n.guards.checkStaleLeader()
		compactor.check()
		n.syncMembers()
		n.admission.updateAlarms()
		if n.haltIfAddressIsWrong() == nil {
			n.updateAddresses()
		}
	}
}

// halt stops the state machine for good and asks the process to exit.
func (n *Node) halt(err error) { n.fsm.halt(err) }

func (n *Node) onHalt(err error) {
	n.log.Error("halting", "error", err)
	n.alarms.set(AlarmHalted, err.Error())
	n.cfg.Fatal(err)
}

// Leave transfers leadership if this node has it, and announces the shutdown so that peers do not take it for a crash.
// The node keeps running as a follower until Shutdown. ctx limits the transfer.
func (n *Node) Leave(ctx context.Context) error {
	if n.left.Swap(true) {
		return nil
	}
	defer n.watcher.announceShutdown()
	if n.leaderTerm.Load() == 0 || len(n.members().voters().without(n.nodeID)) == 0 {
		return nil
	}
	n.log.Info("transferring leadership before shutdown")
	_, err := n.TransferLeadership(ctx, "")
	return err
}

// Shutdown calls Leave and stops the node, even if Leave fails. To keep peers from reconnecting, call Leave first and
// close the cluster port in between.
func (n *Node) Shutdown(ctx context.Context) error { return errors.Join(n.Leave(ctx), n.stop()) }

// Kill stops the node without calling Leave. To its peers that looks like a crash.
func (n *Node) Kill() {
	n.left.Store(true)
	if err := n.stop(); err != nil {
		n.log.Warn("shutdown failed", "error", err)
	}
}

// stop stops the node, but does not wait indefinitely for a hanging disk.
func (n *Node) stop() error {
	done := make(chan error, 1)
	go func() { done <- n.stopOnce() }()
	select {
	case err := <-done:
		return err
	case <-time.After(cmp.Or(n.cfg.Faults.stopTimeout, stopTimeout)):
		return errStopTimeout
	}
}

func (n *Node) stopAll() error {
	n.spawnMu.Lock()
	n.cancel() // also closes the watch connections
	n.spawnMu.Unlock()
	n.proposer.close()
	var err error
	n.lifecycleMu.Lock()
	if in := n.instance.Load(); in != nil {
		resume := n.proposer.pause()
		err = n.stopRaft(in)
		resume()
	}
	n.lifecycleMu.Unlock()
	n.proposer.wait()
	n.wg.Wait()
	return errors.Join(err, n.store.Close())
}

func (n *Node) stopping() bool { return n.ctx.Err() != nil }

// spawn runs f on a goroutine that shutdown waits for. If the node is stopping, it returns false instead.
func (n *Node) spawn(f func()) bool {
	n.spawnMu.Lock()
	defer n.spawnMu.Unlock()
	if n.stopping() {
		return false
	}
	n.wg.Go(f)
	return true
}

// signal sends on a channel of capacity 1, unless a signal is pending already.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
