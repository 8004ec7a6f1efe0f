package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/wait"
)

// stopTimeout is how long shutdown waits for Raft and the store.
const stopTimeout = 10 * time.Second

// errStopTimeout means that a disk write did not return during shutdown. For the log, that is the same as a crash.
var errStopTimeout = fmt.Errorf("%w: timed out waiting for a disk write during shutdown", ErrStorage)

// Node is a running Raft node. It is safe for concurrent use.
type Node struct {
	env
	clusterState
	hooks    Hooks
	settings sharedSettings
	store    *raftstore.Store
	alarms   alarmSet

	// The parts, which the package comment describes and assemble connects.
	fsm         *fsmAdapter
	lease       *lease
	conns       *connections
	watcher     *watcher
	proposer    proposer
	transfers   transfers
	failover    failover
	silence     silence
	elections   electionTimer
	succession  succession
	admission   admission
	progress    progress
	stalls      stallMonitor
	workarounds workarounds
	disk        diskMonitor
	compactor   compactor
	digests     digests

	restarts     restarts
	vacancies    vacancies
	remoteProbes remoteProbes

	lifecycleMu     sync.Mutex    // held while Raft is stopped or replaced
	membersMu       sync.Mutex    // held from the check of a membership change until it is committed
	restoreMu       sync.Mutex    // held during RestoreSnapshot
	heartbeatWanted chan struct{} // signals sendHeartbeats
	// moveChecked is set once checkAddress has accepted an address that differs from the recorded one.
	moveChecked atomic.Bool
	stopOnce    func() error
}

// Start opens the data directory, starts Raft and connects to the peers. If every master in the list is new, they
// bootstrap a cluster. The caller must pass incoming connections from other masters to ServeConn.
func Start(cfg Config, hooks Hooks) (*Node, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	diskChanged := make(chan struct{}, 1)
	store, err := raftstore.Open(cfg.storeOptions(func() { signal(diskChanged) }))
	if err != nil {
		return nil, err
	}
	if err := checkLogVersion(store, cfg.Faults.maxVersion); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", cfg.DataDir, err), store.Close())
	}
	n := &Node{
		env: env{
			cfg: cfg, nodeID: store.Identity().NodeID, bootID: raftstore.NewID(), log: cfg.Logger.Named("node"),
		},
		hooks:    hooks,
		settings: newSharedSettings(cfg.Settings, cfg.SecuritySettings),
		store:    store,
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.stopOnce = sync.OnceValue(n.stopAll)
	n.assemble(diskChanged)

	n.log.Info("starting", "node_id", n.nodeID, "cluster_id", n.ClusterID(), "address", cfg.Self,
		"cluster", fmt.Sprint(cfg.Cluster), "data_dir", cfg.DataDir)
	if err := n.start(); err != nil {
		return nil, errors.Join(err, n.stop())
	}
	return n, nil
}

// start starts Raft and the goroutines of the parts.
func (n *Node) start() error {
	n.proposer.start()
	if err := n.undoPartialBootstrap(); err != nil {
		return err
	}
	if err := n.startRaft(); err != nil {
		return err
	}
	if err := n.resumeBootstrap(); err != nil {
		return err
	}
	if err := n.checkAddressIsFree(); err != nil {
		return err
	}
	for _, addr := range n.cfg.Cluster {
		n.watcher.watch(addr)
	}
	n.admission.verifyClusterIdentity()
	n.spawn(n.awaitBootstrap)
	n.spawn(n.digests.run)
	n.spawn(n.disk.run)
	n.spawn(n.disk.runWriteTests)
	n.spawn(n.progress.run)
	n.spawn(n.vacancies.run)
	n.spawn(n.maintain)
	n.spawn(n.sendHeartbeats)
	n.spawn(n.silence.run)
	n.spawn(n.keepSpares)
	n.spawn(n.checkNames)
	return nil
}

// NodeID returns the ID of this node's data directory.
func (n *Node) NodeID() string { return n.nodeID }

// ClusterID returns the ID of the cluster, or "" if the node has not joined one yet.
func (n *Node) ClusterID() string { return n.store.Identity().ClusterID }

// SameCluster reports whether id is this cluster's ID, or was before a recovery.
func (n *Node) SameCluster(id string) bool { return raftstore.SameOrigin(id, n.ClusterID()) }

// Leader returns the node ID and address of the leader, or empty strings if none is known.
func (n *Node) Leader() (id, address string) { return n.leader() }

// View returns the replicated state as of the last applied batch, in O(1).
func (n *Node) View() fsm.View { return n.fsm.currentView() }

// maintain runs the periodic checks.
func (n *Node) maintain() {
	for wait.Sleep(n.ctx, n.cfg.tickInterval()) {
		n.workarounds.checkStaleLeader()
		n.compactor.check()
		n.syncMembers()
		n.restarts.forgetRemoved()
		n.admission.learnRestores()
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
// The node keeps running until Shutdown, but without a lease if there are other voters. ctx limits the transfer.
func (n *Node) Leave(ctx context.Context) error {
	if n.left.Swap(true) {
		return nil
	}
	n.cfg.Quiesce(ctx) // also without a successor, for the sake of this node's next run
	leads := n.leaderTerm.Load() != 0
	replaceable := len(n.members().voters().without(n.nodeID)) > 0
	n.transfers.leaving.Store(replaceable) // also on a follower, which may still be elected
	// The announcement goes first, because it spares the target the confirmation.
	n.watcher.announceShutdown()
	if !leads || !replaceable {
		return nil
	}
	n.log.Info("transferring leadership before shutdown")
	_, err := n.transfers.transfer(ctx, "")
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
	case <-time.After(n.cfg.Faults.stopTimeout):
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
