package master

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/admin"
	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/master/diagnostics"
	"raftmaster/cluster/master/drills"
	"raftmaster/cluster/master/events"
	"raftmaster/cluster/master/gateway"
	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/leadership"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/master/snapshots"
	"raftmaster/cluster/master/sparknet"
	"raftmaster/cluster/security"
	"raftmaster/cluster/security/redact"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/forward"
	"raftmaster/transport/limit"
	"raftmaster/transport/logqueue"
	"raftmaster/transport/portmux"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/masterui"
	"raftmaster/transport/web/uiproxy"
)

// eventsFile is the name of the journal in the data directory.
const eventsFile = "events.log"

// Tests shorten these durations. Zero selects the default.
var (
	filePollInterval time.Duration // security.Options.PollInterval
	maxMessageDelay  time.Duration // leader.Config.MaxMessageDelay
	peerPatience     time.Duration // sparknet.WaitingConfig.Patience
)

// Server is one running master.
type Server struct {
	cfg     config.Config
	log     hclog.Logger
	version string
	started time.Time
	conns   connLimits
	webURL  string
	restURL string // "" if the gateway is disabled

	// These parts exist before the node, whose hooks use them.
	redactor   *redact.Redactor
	registry   *prometheus.Registry
	logRing    *diagnostics.LogRing
	levels     *diagnostics.LogLevels
	journal    *admin.Journal
	refusals   admin.Refusals
	events     *events.Recorder
	creds      *security.Credentials
	svc        *leader.Service
	leadership *leadership.Controller
	drillHooks *drills.Hooks // nil unless drills are enabled

	node *node.Node

	// These parts need the node. They exist before any port is served.
	backend    *admin.Backend
	metrics    atomic.Pointer[admin.Metrics] // the node's hooks may run before it is set
	usage      *admin.Usage
	replicator *events.Replicator
	snapshots  *snapshots.Backend
	backups    *backup.Schedule // nil unless enabled
	drills     *drills.Backend  // nil unless enabled
	waiting    *sparknet.WaitingPeers
	rpc        *sparkrpc.Endpoint
	peers      *uiproxy.Client
	gateway    *gateway.Backend
	console    *masterui.Handler
	forwarded  []forward.Handler

	mux  *portmux.Mux
	web  *httpserver.Server
	rest *httpserver.Server // nil if the gateway is disabled

	stopping atomic.Bool // requests no longer wait for a leader
	fatal    chan error  // the first reason why the master must stop
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup
}

// Start starts a master. The caller must call Stop or Kill. A failed start leaves no port, lock or goroutine behind.
func Start(cfg config.Config, log hclog.Logger, version string) (*Server, error) {
	s := newServer(cfg, log, version)
	if err := s.start(); err != nil {
		s.cancel()
		s.logRing.Close()
		return nil, err
	}
	return s, nil
}

// journalPath returns the path of the journal, or "" for a master that keeps no state.
func journalPath(cfg config.Config) string {
	if cfg.DataDir == "" {
		return ""
	}
	return filepath.Join(cfg.DataDir, eventsFile)
}

// newServer creates the parts that need no port, no credential and no node.
func newServer(cfg config.Config, log hclog.Logger, version string) *Server {
	s := &Server{
		cfg:      cfg,
		log:      log,
		version:  version,
		started:  time.Now(),
		redactor: cfg.Redactor(),
		registry: prometheus.NewRegistry(),
		logRing:  diagnostics.NewLogRing(log),
		journal:  admin.OpenJournal(journalPath(cfg), log),
		fatal:    make(chan error, 1),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.events = &events.Recorder{
		Address:  s.address(),
		Journal:  s.journal,
		Refusals: &s.refusals,
		Redact:   s.redactor.Text,
	}
	s.levels = diagnostics.NewLogLevels(log, s.address(), s.events.Record)
	s.svc = leader.NewService(s.redactor, s.newLeaderCore)
	s.leadership = leadership.New(s.svc, cfg.AwaitRestore, log)
	if cfg.EnableDrills {
		s.drillHooks = drills.NewHooks(cfg.DrillsInProcess)
	}
	return s
}

func (s *Server) start() error {
	for _, w := range s.cfg.Warnings {
		s.log.Warn(w)
	}
	if len(s.cfg.Cluster) == 2 {
		s.log.Warn(adminapi.TwoMasters, "hint", adminapi.TwoMastersAdvice)
	}
	s.conns = connLimitsFor(limit.OpenFiles(s.log, wantedFiles))
	creds, err := security.New(s.cfg, security.Options{
		Log:          s.log.Named("security"),
		Event:        s.events.Security,
		PollInterval: filePollInterval,
	})
	if err != nil {
		return err
	}
	s.creds = creds

	ports, err := listen(s.ctx, s.cfg, creds, s.log)
	if err != nil {
		return err
	}
	creds.SetPorts(portOf(ports.web), portOf(ports.rest))
	s.webURL = httpURL(creds.Web(), s.cfg.PublicHost, ports.web)
	if s.cfg.RESTEnabled {
		s.restURL = httpURL(creds.REST(), restHost(s.cfg), ports.rest)
	}

	clusterIPs := s.clusterIPs()
	if err := s.startNode(clusterIPs); err != nil {
		return errors.Join(err, ports.close())
	}
	s.createParts(ports)
	s.runBackground()

	s.serveClusterPort(s.drillHooks.Listener(ports.cluster), clusterIPs)
	s.log.Info(fmt.Sprintf("Successfully started service 'sparkMaster' on port %d.", s.cfg.Port))
	creds.LogStatus()
	s.serveWeb(s.drillHooks.Listener(ports.web), ports.redirect)
	if s.cfg.RESTEnabled {
		s.serveREST(s.drillHooks.Listener(ports.rest))
	}
	return nil
}

// createParts creates the parts that need the node, each after those that it uses.
func (s *Server) createParts(ports listeners) {
	s.backend = s.newAdminBackend()
	s.metrics.Store(admin.NewMetrics(s.registry, s.backend))
	s.registry.MustRegister(s.creds, logqueue.NewCollector("raftmaster"), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s.usage = admin.NewUsage(s.backend)
	s.replicator = &events.Replicator{Local: s.events, Node: s.node, Leader: s.leaderFor(raftnet.KindCall), Log: s.log}
	s.snapshots = &snapshots.Backend{
		Node:          s.node,
		Status:        s.backend.Brief,
		Address:       s.address(),
		Version:       s.version,
		MaxStateBytes: s.cfg.Deploy.MaxStateBytes,
	}
	if s.cfg.Snapshots.Dir != "" {
		s.backups = s.newBackupSchedule()
	}
	if s.cfg.EnableDrills {
		s.drills = s.newDrills()
	}
	s.waiting = s.newWaitingPeers()
	s.rpc = s.newEndpoint()
	s.peers = s.newPeerClient(ports)
	s.gateway = s.newGateway()
	s.console = s.newConsole()
	s.forwarded = []forward.Handler{s.gateway.Forwarded(), s.console.Forwarded(), s.replicator.Forwarded()}
}

func (s *Server) newBackupSchedule() *backup.Schedule {
	c := s.cfg.Snapshots
	schedule := backup.NewSchedule(backup.Options{
		Dir:      c.Dir,
		Interval: c.Interval,
		Keep:     c.Keep,
		MaxAge:   c.MaxAge,
		Log:      s.log.Named("snapshots"),
		Take:     s.snapshots.Take,
	})
	snapshots.RegisterMetrics(s.registry, schedule)
	return schedule
}

// runBackground starts the goroutines that run until the master stops.
func (s *Server) runBackground() {
	s.wg.Go(func() { s.svc.Run(s.ctx) })
	s.wg.Go(func() { s.svc.Watch(s.ctx, s.stuckTimeout()) })
	s.wg.Go(func() { s.journal.Run(s.ctx) }) // not before the node has locked the data directory
	s.wg.Go(func() { s.backend.Watch(s.ctx, s.log) })
	s.wg.Go(func() { s.usage.Run(s.ctx) })
	s.wg.Go(func() { s.creds.Run(s.ctx) })
	s.wg.Go(func() { s.waiting.Run(s.ctx) })
	s.wg.Go(s.reportDetails)
	s.wg.Go(s.replaceEmptyMasters)
	diagnoser := &events.Diagnoser{
		Journal: s.journal, Leading: s.IsLeader, Diagnose: s.console.Diagnose, Record: s.replicator.Event,
	}
	s.wg.Go(func() { diagnoser.Run(s.ctx) })
	if s.backups != nil {
		s.wg.Go(func() { s.backups.Run(s.ctx) })
	}
}

// stuckTimeout is how long one step of the event loop may take. It is far above the longest step in a large cluster,
// and by default leaves half of the promised 10 s for the election.
func (s *Server) stuckTimeout() time.Duration { return max(10*s.cfg.FailoverTimeout, 5*time.Second) }

// address returns this master's entry in the cluster list.
func (s *Server) address() string { return s.cfg.Advertise().String() }

// URL returns the base URL of the web UI and the admin API.
func (s *Server) URL() string { return s.webURL }

// RESTURL returns the base URL of the REST gateway, or "" if it is disabled.
func (s *Server) RESTURL() string { return s.restURL }

// State returns this master's copy of the replicated state.
func (s *Server) State() fsm.View { return s.node.View() }

// Node returns the Raft node.
func (s *Server) Node() *node.Node { return s.node }

// IsLeader reports whether this master has taken over as the leader and holds a valid lease.
func (s *Server) IsLeader() bool { return s.leadership.Alive() && s.node.LeaseValid() }
