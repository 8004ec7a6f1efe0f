package master

import (
	"time"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/admin"
	"raftmaster/cluster/master/events"
	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/peerui"
	"raftmaster/cluster/master/sparknet"
	"raftmaster/fsm"
	"raftmaster/transport/hosts"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/resolve"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/web/uiproxy"
)

// Limits of the replicated history that have no setting.
const (
	retainedExecutors = 100 // per application
	retainedElections = 64
)

func (s *Server) newEndpoint() *sparkrpc.Endpoint {
	return sparkrpc.New(sparkrpc.Config{
		Self:              s.cfg.Advertise().RPC(),
		Exists:            leader.HasEndpoint,
		Gate:              s.node.LeaseValid,
		Confirm:           s.node.ConfirmLeadership,
		NeedsConfirmation: leader.NeedsConfirmation,
		Auth:              s.creds.SparkAuth(),
		PausableEndpoint:  "AppClient",
		Dial:              s.drillHooks.Dialer(resolve.Dialer{MustExist: true}.DialContext),
		Log:               s.log.Named("rpc"),
		Refused:           s.events.Refused,
		Relay: func(c *sparkrpc.Conn, in sparkrpc.Inbound) bool {
			return s.cfg.Forward && !s.alive() && sparknet.MayForward(c, in)
		},
		DialRelay: s.leaderFor(raftnet.KindRPC).AwaitDial,
		Limits: sparkrpc.Limits{
			MaxConns:        s.conns.spark,
			MaxTrustedFrame: s.cfg.MessageMaxBytes,
			MaxQueuedHeap:   s.cfg.Deploy.MaxStateBytes,
		},
		Metrics: s.endpointMetrics(),
	}, sparknet.NewHandler(s.svc, s.waiting))
}

func (s *Server) newWaitingPeers() *sparknet.WaitingPeers {
	return sparknet.NewWaitingPeers(sparknet.WaitingConfig{
		Ignoring: func() bool {
			leader, known := s.leaderAddress()
			follows := known && leader != s.cfg.Advertise().RPC()
			leaderServes := len(s.leadership.Alarms()) == 0
			return follows && leaderServes && !s.cfg.Forward
		},
		View:     s.node.View,
		Patience: peerPatience,
		Log:      s.log,
	})
}

func (s *Server) endpointMetrics() sparkrpc.Metrics {
	metrics := s.metrics.Load()
	return sparkrpc.Metrics{
		Connections: func(delta int) {
			if delta > 0 {
				metrics.ConnectionOpened("spark")
			} else {
				metrics.ConnectionClosed("spark")
			}
		},
		DecodeError: metrics.DecodeError,
		Dropped: func(reason string, _ int) {
			if reason == sparkrpc.DropGate {
				s.svc.PushesDropped()
			}
		},
	}
}

func (s *Server) newPeerClient(ports listeners) *uiproxy.Client {
	return peerui.NewClient(peerui.ClientConfig{
		OnLoopback:   hosts.OnLoopback(ports.cluster.Addr()),
		OwnAddresses: ports.addresses(),
		NodeStatus:   s.node.Status,
		RPC:          s.rpc,
		Credentials:  s.creds,
		Mask:         s.creds.LogMask(s.redactor),
	})
}

// newLeaderCore is called when the leader service starts to run, by which time all parts exist.
func (s *Server) newLeaderCore(post func(func())) *leader.Core {
	pages := peerui.NewReader(s.ctx, post, s.peers, s.log.Named("web"))
	pages.Public = s.console.Public
	return leader.NewCore(s.leaderConfig(), leader.Deps{
		Clock:       wallClock{},
		Proposer:    s.node,
		Network:     sparknet.NewNetwork(s.rpc, post),
		Releases:    pages,
		WorkerPages: pages,
		Observer:    observer{s.metrics.Load(), s.replicator},
		Standbys:    standbys{ctx: s.ctx, node: s.node, spawn: s.wg.Go, post: post},
		View:        s.node.View,
		Lease:       s.node.LeaseValid,
		Leader:      s.leaderAddress,
		Confirm: func(done func(bool)) {
			s.wg.Go(func() {
				ok := s.node.ConfirmLeadership()
				post(func() { done(ok) })
			})
		},
		Members: s.node.MemberAddresses,
		Log:     s.log,
	})
}

func (s *Server) leaderConfig() leader.Config {
	var masters []sparkmsg.Address
	for _, a := range s.cfg.Cluster {
		masters = append(masters, a.RPC())
	}
	d := s.cfg.Deploy
	return leader.Config{
		NodeID:                s.node.NodeID(),
		Self:                  s.cfg.Advertise().RPC(),
		Masters:               masters,
		WebUIURL:              config.MasterWebURL(s.webURL, s.cfg.UI.ReverseProxy, s.cfg.UI.ReverseProxyURL),
		Ephemeral:             s.cfg.Ephemeral,
		Redactor:              s.redactor,
		MaxMessageDelay:       maxMessageDelay,
		WorkerTimeout:         d.WorkerTimeout,
		RecoveryTimeout:       d.RecoveryTimeout,
		AppTimeout:            d.AppTimeout,
		ReleaseTimeout:        d.ReleaseTimeout,
		DeadWorkerPersistence: d.DeadWorkerPersistence,
		DefaultCores:          d.DefaultCores,
		SpreadOutApps:         d.SpreadOutApps,
		SpreadOutDrivers:      d.SpreadOutDrivers,
		MaxDrivers:            d.MaxDrivers,
		Policy:                d.WorkerSelectionPolicy,
		AppIDPattern:          d.AppIDPattern,
		DriverIDPattern:       d.DriverIDPattern,
		AppNumberModulo:       d.AppNumberModulo,
		UseAppNameAsAppID:     d.UseAppNameAsAppID,
		UseDriverIDAsAppName:  d.UseDriverIDAsAppName,
		RelaunchDelay:         d.RelaunchDelay,
		DecommissionEnabled:   d.DecommissionEnabled,
		Sharing:               fsm.Sharing{On: d.Sharing, GraceMillis: fsm.GraceNever},
		AllowJar:              s.cfg.REST.AllowsResource,
		Settings: fsm.Settings{
			MaxExecutorRetries:   d.MaxExecutorRetries,
			RetainedApplications: d.RetainedApplications,
			RetainedDrivers:      d.RetainedDrivers,
			RetainedExecutors:    retainedExecutors,
			LeaderHistory:        retainedElections,
			MaxStateBytes:        d.MaxStateBytes,
		},
	}
}

// leaderAddress returns the address of the leader, if this master knows it.
func (s *Server) leaderAddress() (sparkmsg.Address, bool) {
	_, address := s.node.Leader()
	list, err := config.ParseCluster(address)
	if address == "" || err != nil {
		return sparkmsg.Address{}, false
	}
	return list[0].RPC(), true
}

// observer passes the leader service's timings to the metrics and its events to the Raft log.
type observer struct {
	*admin.Metrics
	*events.Replicator
}

// wallClock is the real clock. Its monotonic reading stops while the machine sleeps; the leader detects such pauses
// from its own ticks.
type wallClock struct{}

func (wallClock) Now() time.Time { return time.Now() }
