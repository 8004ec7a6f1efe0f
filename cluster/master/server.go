package master

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/admin"
	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/security"
	"raftmaster/cluster/security/redact"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/limit"
	"raftmaster/transport/portmux"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/masterui"
	"raftmaster/transport/web/uiproxy"
)

const (
	// eventsFile is the name of the event history in the data directory.
	eventsFile      = "events.log"
	detailsInterval = 5 * time.Second
)

// Tests shorten these durations. Zero selects the default.
var (
	filePollInterval time.Duration // security.Options.PollInterval
	maxMessageDelay  time.Duration // leader.Config.MaxMessageDelay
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

	node        *node.Node
	nodeStarted chan struct{} // closed once node is set
	svc         *leader.Service
	rpc         *sparkrpc.Endpoint
	mux         *portmux.Mux
	web         *httpserver.Server
	console     atomic.Pointer[masterui.Handler] // nil until the web port is served
	rest        *httpserver.Server               // nil if the gateway is disabled
	creds       *security.Credentials
	redactor    *redact.Redactor
	peers       *uiproxy.Client
	backend     *admin.Backend
	registry    *prometheus.Registry
	metrics     atomic.Pointer[admin.Metrics] // nil while the node starts; set before any port is served
	events      *admin.Journal
	absentPeers sync.Map // the addresses of masters that have disconnected
	refusals    admin.Refusals
	levels      *logLevels
	logRing     *logRing
	drills      *drills          // nil unless enabled
	backups     *backup.Schedule // nil unless enabled

	term     atomic.Uint64            // the last term in which this node was elected
	alive    atomic.Bool              // the leader service has taken over
	stopping atomic.Bool              // requests no longer wait for a leader
	campaign atomic.Pointer[campaign] // the election in progress, if this node started it
	leads    leadership

	fatal  chan error // the first reason why the master must stop
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Start starts a master. The caller must call Stop or Kill. A failed start leaves no port, lock or goroutine behind.
func Start(cfg config.Config, log hclog.Logger, version string) (_ *Server, err error) {
	s := &Server{
		cfg: cfg, log: log, version: version, started: time.Now(), redactor: cfg.Redactor(),
		nodeStarted: make(chan struct{}), fatal: make(chan error, 1),
		registry: prometheus.NewRegistry(), logRing: newLogRing(log),
		events: admin.OpenJournal(filepath.Join(cfg.DataDir, eventsFile), log),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	var webListener, redirectListener, clusterListener, restListener net.Listener
	defer func() {
		if err == nil {
			return
		}
		s.cancel()
		s.logRing.close()
		for _, ln := range []net.Listener{webListener, redirectListener, clusterListener, restListener} {
			if ln != nil {
				err = errors.Join(err, ln.Close())
			}
		}
	}()
	for _, w := range cfg.Warnings {
		log.Warn(w)
	}
	s.conns = connLimitsFor(limit.OpenFiles(log, wantedFiles))
	s.levels = newLogLevels(log, cfg.Advertise().String(), s.record)
	s.creds, err = security.New(cfg, security.Options{
		Log: log.Named("security"), Event: s.securityEvent, PollInterval: filePollInterval,
	})
	if err != nil {
		return nil, err
	}
	if webListener, redirectListener, err = httpserver.ListenUI(s.ctx, "MasterUI", s.creds.WebAddress()); err != nil {
		return nil, err
	}
	s.webURL = httpURL(s.creds.Web(), cfg.PublicHost, webListener)
	if clusterListener, err = listenCluster(s.ctx, cfg, log); err != nil {
		return nil, err
	}
	if cfg.RESTEnabled {
		restListener, err = httpserver.Listen(s.ctx, "REST server", cfg.RESTHost, cfg.RESTPort, cfg.PortMaxRetries)
		if err != nil {
			return nil, err
		}
		s.restURL = httpURL(s.creds.REST(), s.restHost(), restListener)
	}
	s.creds.SetPorts(portOf(webListener), portOf(restListener))
	s.peers = s.newPeerClient(webListener, redirectListener, clusterListener, restListener)
	s.drills = s.newDrills()
	if err := s.startClusterPort(s.drills.listener(clusterListener)); err != nil {
		return nil, err
	}
	log.Info(fmt.Sprintf("Successfully started service 'sparkMaster' on port %d.", cfg.Port))
	s.creds.LogStatus()
	s.wg.Go(func() { s.creds.Run(s.ctx) })
	s.startWeb(s.drills.listener(webListener), redirectListener)
	if cfg.RESTEnabled {
		s.startREST(s.drills.listener(restListener))
	}
	return s, nil
}

// portOf returns the port of a TCP listener, or 0 for nil.
func portOf(ln net.Listener) int {
	if ln == nil {
		return 0
	}
	return ln.Addr().(*net.TCPAddr).Port
}

func httpURL(secure *tls.Config, host string, ln net.Listener) string {
	address := config.Address{Host: host, Port: portOf(ln)}.String()
	if secure != nil {
		return "https://" + address
	}
	return "http://" + address
}

// URL returns the base URL of the web UI and the admin API.
func (s *Server) URL() string { return s.webURL }

// RESTURL returns the base URL of the REST gateway, or "" if it is disabled.
func (s *Server) RESTURL() string { return s.restURL }

// State returns this master's copy of the replicated state.
func (s *Server) State() fsm.View { return s.node.View() }

// Node returns the Raft node.
func (s *Server) Node() *node.Node { return s.node }

// IsLeader reports whether this master has taken over as the leader and holds a valid lease.
func (s *Server) IsLeader() bool { return s.alive.Load() && s.node.LeaseValid() }

// reportDetails keeps the facts up to date that every master shows about this one.
func (s *Server) reportDetails() {
	for tick := time.Tick(detailsInterval); s.ctx.Err() == nil; {
		d := raftnet.Details{
			DiskFreeBytes: s.node.Status().DiskFreeBytes, CertificateExpiresMillis: s.creds.ExpiryMillis(),
		}
		if s.backups != nil {
			d.LastBackupMillis = s.backups.Stats().SavedMillis
			d.BackupIntervalMillis = s.cfg.Snapshots.Interval.Milliseconds()
		}
		s.node.SetDetails(d)
		select {
		case <-tick:
		case <-s.ctx.Done():
		}
	}
}

// alarms returns the alarms that do not come from the node.
func (s *Server) alarms() []adminapi.Alarm {
	alarms := s.creds.Alarms()
	if s.awaitingRestore() {
		alarms = append(alarms, adminapi.Alarm{Code: adminapi.AlarmAwaitingRestore, Text: awaitingRestoreText})
	}
	if s.handedOver() {
		alarms = append(alarms, adminapi.Alarm{Code: adminapi.AlarmHandedOver, Text: handedOverText})
	}
	if s.backups != nil {
		if text := s.backups.Alarm(); text != "" {
			alarms = append(alarms, adminapi.Alarm{Code: adminapi.AlarmBackupFailed, Text: text})
		}
	}
	return alarms
}

func (s *Server) startWeb(ln, redirect net.Listener) {
	ui, auth, log := s.cfg.UI, s.creds.WebAuth(), s.log.Named("web")
	usage := admin.NewUsage(s.backend)
	s.wg.Go(func() { usage.Run(s.ctx) })
	handler := masterui.NewHandler(masterui.Options{
		State: s.backend, Details: s.backend, Leadership: s.backend, Operations: s.backend,
		Events: s.events, Usage: usage, Metrics: s.registry, OnAction: s.operatorEvent, Log: log,
		Tokens: auth.Tokens, JWSKey: auth.JWSKey, Authenticate: s.cfg.Security.Authenticate, Peers: s.peers,
		Redact: s.redactor.Text,
		Drills: s.webDrills(), Snapshots: snapshots{s}, LogLevels: s.levels, Debug: s.debugParts(),
		HandOver: s.handOver, DialLeader: s.leaderDialer(raftnet.KindAction),
		Environment: s.environmentPage, OwnLog: s.ownLog, MetricsPaths: ui.MetricsPaths,

		Title:                 ui.Title,
		AllowFramingFrom:      ui.AllowFramingFrom,
		XXSSProtection:        ui.XXSSProtection,
		ContentSecurityPolicy: ui.ContentSecurityPolicy,
		KillEnabled:           ui.KillEnabled,
		DecommissionEnabled:   s.cfg.Deploy.DecommissionEnabled,
		DecommissionAllow:     ui.DecommissionAllow,
		ReverseProxy:          ui.ReverseProxy,
		ReverseProxyURL:       ui.ReverseProxyURL,
		HistoryServerURL:      ui.HistoryServerURL,
	})
	s.console.Store(handler)
	s.web = httpserver.Start(ln, handler, httpserver.Config{
		TLS: s.creds.Web(), Redirect: redirect, MaxConns: s.conns.http, Log: log,
	})
	if s.cfg.Security.Authenticate && !auth.Enabled() {
		log.Warn("spark.authenticate is set, so the web UI and raftctl cannot make changes without a credential; " +
			"set --token-file")
	}
	s.log.Info(fmt.Sprintf("Successfully started service 'MasterUI' on port %d.", s.web.Port()))
	s.log.Info(fmt.Sprintf("Bound MasterWebUI to %s, and started at %s", s.cfg.WebUIHost, s.webURL))
}
