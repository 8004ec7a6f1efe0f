package master

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/admin"
	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/limit"
	"raftmaster/transport/portmux"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// Limits of the replicated history that have no setting.
const (
	retainedExecutors = 100 // per application
	retainedElections = 64
)

// startClusterPort starts the Raft node, the RPC endpoint and the leader service, and serves them on ln. If it fails,
// nothing has been started.
func (s *Server) startClusterPort(ln net.Listener) error {
	s.svc = leader.NewService(s.redactor, s.newLeaderCore)
	// Raft's metrics are lost until a sink is registered.
	if err := node.RegisterMetrics(s.registry); err != nil {
		return err
	}
	nodeConfig := s.nodeConfig()
	nodeConfig.ClusterIPs = s.clusterIPs()
	n, err := node.Start(nodeConfig, s.hooks())
	if errors.Is(err, raftstore.ErrStorage) || errors.Is(err, raftstore.ErrForeign) {
		return fmt.Errorf("%w; correct this, or choose another directory with --data-dir", err)
	}
	if err != nil {
		return err
	}
	s.node = n
	close(s.nodeStarted)
	s.backend = admin.NewBackend(admin.Config{
		Redact: s.redactor.Text,
		Static: adminapi.Status{
			Version:       s.version,
			URL:           s.cfg.MasterURL(),
			ClusterURL:    s.cfg.ClusterURL(),
			WebURL:        s.webURL,
			RESTURL:       s.restURL,
			StartedMillis: s.started.UnixMilli(), FailoverMillis: s.cfg.FailoverTimeout.Milliseconds(),
		},
		MaxDrivers: s.cfg.Deploy.MaxDrivers, DecommissionEnabled: s.cfg.Deploy.DecommissionEnabled,
		Node: n, Leader: s.svc, Alive: s.alive.Load, Alarms: s.alarms, Notes: s.creds.Notes, Now: time.Now,
		Refusals: &s.refusals, Ephemeral: s.cfg.Ephemeral,
	})
	metrics := admin.NewMetrics(s.registry, s.backend)
	s.metrics.Store(metrics)
	s.rpc = s.newEndpoint(metrics)
	s.startBackups()
	s.wg.Go(s.reportDetails)
	s.wg.Go(func() { s.events.Run(s.ctx) }) // only now is the data directory locked
	s.wg.Go(func() { s.svc.Run(s.ctx) })
	s.wg.Go(func() { s.backend.Watch(s.ctx, s.log) })
	s.mux = portmux.Serve(ln, portmux.Handlers{
		Exempt: nodeConfig.ClusterIPs, MaxUnidentified: s.conns.silent, HTTPHint: s.httpHint, Refused: s.refused,
		Spark: s.rpc.ServeConn,
		Internal: func(c net.Conn) {
			metrics.ConnectionOpened("internal")
			n.ServeConn(&countedConn{Conn: c, closed: sync.OnceFunc(func() {
				metrics.ConnectionClosed("internal")
			})})
		},
	}, s.log.Named("port"))
	s.registry.MustRegister(s.creds, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "raftmaster_silent_connections_dropped_total",
			Help: "Connections to the cluster port that were closed because too many had sent no data.",
		}, func() float64 { return float64(s.mux.Dropped()) }))
	return nil
}

func (s *Server) newEndpoint(metrics *admin.Metrics) *sparkrpc.Endpoint {
	return sparkrpc.New(sparkrpc.Config{
		Self:    s.cfg.Advertise().RPC(),
		Exists:  func(name string) bool { return name == "Master" },
		Gate:    s.node.LeaseValid,
		Confirm: s.node.ConfirmLeadership, NeedsConfirmation: leader.NeedsConfirmation,
		Auth:    s.creds.SparkAuth(),
		Dial:    s.drills.dial(),
		Log:     s.log.Named("rpc"),
		Refused: s.refused,
		Relay:   s.relays, DialRelay: s.leaderDialer(raftnet.KindRPC),
		Limits: sparkrpc.Limits{
			MaxConns: s.conns.spark, MaxTrustedFrame: s.cfg.MessageMaxBytes, MaxQueuedHeap: s.cfg.Deploy.MaxStateBytes,
		},
		Metrics: sparkrpc.Metrics{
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
		},
	}, inbound{s.svc})
}

// newLeaderCore is called when the leader service starts to run, by which time the node and the endpoint exist.
func (s *Server) newLeaderCore(post func(func())) *leader.Core {
	d := s.cfg.Deploy
	cfg := leader.Config{
		NodeID:          s.node.NodeID(),
		Self:            s.cfg.Advertise().RPC(),
		WebUIURL:        config.MasterWebURL(s.webURL, s.cfg.UI.ReverseProxy, s.cfg.UI.ReverseProxyURL),
		Redactor:        s.redactor,
		MaxMessageDelay: maxMessageDelay,
		WorkerTimeout:   d.WorkerTimeout, RecoveryTimeout: d.RecoveryTimeout, AppTimeout: d.AppTimeout,
		DeadWorkerPersistence: d.DeadWorkerPersistence, DefaultCores: d.DefaultCores,
		SpreadOutApps: d.SpreadOutApps, SpreadOutDrivers: d.SpreadOutDrivers,
		MaxDrivers: d.MaxDrivers, Policy: d.WorkerSelectionPolicy,
		AppIDPattern: d.AppIDPattern, DriverIDPattern: d.DriverIDPattern, AppNumberModulo: d.AppNumberModulo,
		UseAppNameAsAppID: d.UseAppNameAsAppID, UseDriverIDAsAppName: d.UseDriverIDAsAppName,
		RelaunchDelay: d.RelaunchDelay, DecommissionEnabled: d.DecommissionEnabled, AllowJar: s.cfg.REST.AllowsResource,
		Settings: fsm.Settings{
			MaxExecutorRetries: d.MaxExecutorRetries, RetainedApplications: d.RetainedApplications,
			RetainedDrivers: d.RetainedDrivers, RetainedExecutors: retainedExecutors, LeaderHistory: retainedElections,
			MaxStateBytes: d.MaxStateBytes,
		},
	}
	for _, a := range s.cfg.Cluster {
		cfg.Masters = append(cfg.Masters, a.RPC())
	}
	pages := newPeerPages(s.ctx, post, s.peers, s.log.Named("web"))
	return leader.NewCore(cfg, leader.Deps{
		Clock: wallClock{}, Proposer: s.node, Network: network{s.rpc, post}, Releases: pages, WorkerPages: pages,
		Observer: observer{s.metrics.Load(), s}, View: s.node.View, Lease: s.node.LeaseValid, Leader: s.leaderAddress,
		Confirm: func(done func(bool)) {
			s.wg.Go(func() {
				ok := s.node.ConfirmLeadership()
				post(func() { done(ok) })
			})
		},
		Members: s.node.MemberAddresses, Log: s.log.Named("master"),
	})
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

// httpHint is the URL offered to a web client that connected to the cluster port by mistake.
func (s *Server) httpHint() string {
	if s.restURL == "" {
		return s.webURL
	}
	return s.webURL + ", the REST server is at " + s.restURL
}

// clusterIPs resolves the hosts of the cluster list, once. The timeout is short because it delays the start.
func (s *Server) clusterIPs() []string {
	ctx, cancel := context.WithTimeout(s.ctx, 250*time.Millisecond)
	defer cancel()
	var names []string
	for _, a := range s.cfg.Cluster {
		names = append(names, a.Host)
	}
	return limit.Resolve(ctx, names)
}

func (s *Server) nodeConfig() node.Config {
	var list []string
	for _, a := range s.cfg.Cluster {
		list = append(list, a.String())
	}
	return node.Config{
		TLS:     s.creds.Cluster(),
		Cluster: list, Self: s.cfg.Advertise().String(), DataDir: s.cfg.DataDir, FailoverTimeout: s.cfg.FailoverTimeout,
		WebURL:    s.webURL,
		RESTURL:   s.restURL,
		Version:   s.version,
		Settings:  s.cfg.Policy(),
		Logger:    s.log.Named("raft"),
		Fatal:     s.fail,
		OnEvent:   s.nodeEvent,
		Forwarded: s.serveForwarded,
		Faults:    s.drills.faults(), MaxHandshakes: s.conns.handshakes,
		SecuritySettings: s.cfg.SecurityPolicy(), // with a secret, creds.Cluster authenticates every peer
	}
}

// hooks connects the node to the leader service. None of the hooks blocks.
func (s *Server) hooks() node.Hooks {
	return node.Hooks{
		Applied: s.applied,
		Measured: func(took time.Duration) {
			if m := s.metrics.Load(); m != nil {
				m.Applied(took)
			}
		},
		ProposeFailed: s.proposeFailed,
		Restored: func(view fsm.View) {
			s.events.Add(view.Actions()...)
			if s.drills != nil {
				s.drills.history.reset(view.Index())
			}
			s.log.Info("state loaded from a Raft snapshot")
		},
		Elected: s.elected,
		Deposed: s.deposed,
	}
}

// countedConn calls closed when the connection is closed.
type countedConn struct {
	net.Conn
	closed func()
}

func (c *countedConn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// wallClock is the real clock. Its monotonic reading stops while the machine sleeps; the leader detects such pauses
// from its own ticks.
type wallClock struct{}

func (wallClock) Now() time.Time { return time.Now() }
