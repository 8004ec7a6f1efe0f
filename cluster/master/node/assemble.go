package node

import (
	"github.com/hashicorp/raft"

	"raftmaster/transport/raftnet"
)

// assemble gives each part what it uses. The store is open, and signals diskChanged. Nothing runs yet.
func (n *Node) assemble(diskChanged chan struct{}) {
	env, cluster := &n.env, &n.clusterState
	cluster.env = env
	n.heartbeatWanted = make(chan struct{}, 1)
	n.fsm = newFSMAdapter(n.hooks, n.cfg.Faults.maxVersion, n.digests.record, n.onHalt)
	n.lease = newLease(n.cfg.FailoverTimeout)
	n.conns = newConnections(env, n.lease, &n.restarts, n.hello)
	n.watcher = &watcher{
		env: env, cluster: cluster, store: n.store, settings: &n.settings, lease: n.lease, conns: n.conns,
		admission: &n.admission, failover: &n.failover, progress: &n.progress, vacancies: &n.vacancies,
		hello: n.hello, onDialed: n.handleDialed, onAccepted: n.handleAccepted,
		accepted: make(map[*watchConn]struct{}),
	}

	n.proposer = proposer{
		env: env, cluster: cluster, workarounds: &n.workarounds,
		appendCommand: n.appendCommand, onFailure: n.hooks.ProposeFailed,
	}
	n.transfers = transfers{
		env: env, cluster: cluster, lease: n.lease, progress: &n.progress, disk: &n.disk,
		watcher: n.watcher, probe: n.conns.probe, awaitBarrier: n.awaitBarrier,
	}
	n.failover = failover{
		env: env, cluster: cluster, watcher: n.watcher, stalls: &n.stalls, elections: &n.elections,
	}
	n.silence = silence{env: env, cluster: cluster, failover: &n.failover}
	n.elections = electionTimer{env: env, cluster: cluster}
	n.succession = succession{
		env: env, cluster: cluster, store: n.store, disk: &n.disk, progress: &n.progress, watcher: n.watcher,
	}
	n.admission = admission{
		env: env, cluster: cluster, store: n.store, watcher: n.watcher, settings: &n.settings,
		hello: n.hello, probe: n.conns.probe, halt: n.halt, view: n.View,
		verified: make(chan struct{}),
	}
	n.progress = progress{
		env: env, cluster: cluster, store: n.store, fsm: n.fsm, watcher: n.watcher, cannotServe: n.cannotServe,
		onAssessment: func(a *assessment) {
			n.admission.liftFence()
			n.elections.adjust(a)
			n.stalls.check(a)
			n.vacancies.observe()
		},
		changed: make(chan struct{}, 1), followers: make(map[raft.ServerID]followerProgress),
	}
	n.progress.report.Store(&raftnet.Report{Problem: "starting"})
	n.stalls = stallMonitor{
		env: env, cluster: cluster, store: n.store, alarms: &n.alarms, lease: n.lease, progress: &n.progress,
		disk: &n.disk, transfers: &n.transfers, succession: &n.succession, admission: &n.admission,
		stuck: make(map[raft.ServerID]stopwatch), outages: newOutageLog(env, cluster),
	}
	n.workarounds = workarounds{
		env: env, cluster: cluster, store: n.store, admission: &n.admission, failover: &n.failover,
		transfers: &n.transfers, restartRaft: n.restartRaft,
	}
	n.disk = diskMonitor{
		env: env, cluster: cluster, store: n.store, alarms: &n.alarms, watcher: n.watcher, transfers: &n.transfers,
		leaseValid: n.LeaseValid, restartRaft: n.restartRaft, halt: n.halt,
		changed: diskChanged, writeTests: make(chan chan struct{}),
	}
	n.restarts = restarts{
		env: env, cluster: cluster, alarms: &n.alarms, lease: n.lease, progress: &n.progress,
		byID: make(map[raft.ServerID]memberHistory),
	}
	n.remoteProbes = remoteProbes{env: env, cluster: cluster, watcher: n.watcher}
	n.vacancies = vacancies{
		env: env, cluster: cluster, store: n.store, leaseValid: n.LeaseValid,
		latest: leaderContact{at: n.store.LastLeader()},
	}
	n.compactor = compactor{env: env, cluster: cluster, store: n.store, alarms: &n.alarms}
	n.digests = digests{
		env: env, cluster: cluster, fsm: n.fsm, alarms: &n.alarms, lease: n.lease, watcher: n.watcher,
		transfers: &n.transfers, commit: n.commit,
		computed: make(chan struct{}, 1), received: make(chan struct{}, 1), latest: make(map[string]raftnet.Digest),
	}
}
