package master

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/admin"
	"raftmaster/cluster/master/diagnostics"
	"raftmaster/cluster/master/drills"
	"raftmaster/cluster/master/gateway"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/masterui"
)

func (s *Server) newAdminBackend() *admin.Backend {
	leaderConfig := s.leaderConfig()
	var sharing *bool
	if s.cfg.IsSet(config.KeySharing) {
		sharing = &s.cfg.Deploy.Sharing
	}
	return admin.NewBackend(admin.Config{
		Static: adminapi.Status{
			Version:        s.version,
			URL:            s.cfg.MasterURL(),
			ClusterURL:     s.cfg.ClusterURL(),
			WebURL:         s.webURL,
			RESTURL:        s.restURL,
			StartedMillis:  s.started.UnixMilli(),
			FailoverMillis: s.cfg.FailoverTimeout.Milliseconds(),
		},
		Scheduling:          leaderConfig.PlanParams(),
		Sharing:             sharing,
		DecommissionEnabled: s.cfg.Deploy.DecommissionEnabled,
		Ephemeral:           s.cfg.Ephemeral,
		Node:                s.node,
		Leader:              s.svc,
		Alive:               s.alive,
		Alarms:              s.alarms,
		Notes:               s.creds.Notes,
		WeakSecret:          s.cfg.Security.WeakSecret(),
		Refusals:            &s.refusals,
		Redact:              s.redactor.Text,
		Now:                 time.Now,
	})
}

// alive reports whether the leader service has taken over and is running.
func (s *Server) alive() bool { return s.leadership.Alive() && s.svc.Err() == nil }

// alarms returns the alarms that do not come from the node.
func (s *Server) alarms() []adminapi.Alarm {
	alarms := append(s.creds.Alarms(), s.leadership.Alarms()...)
	if text := s.waiting.Alarm(); text != "" {
		alarms = append(alarms, adminapi.Alarm{Code: adminapi.AlarmPeersMissLeader, Text: text})
	}
	if s.backups != nil {
		if text := s.backups.Alarm(); text != "" {
			alarms = append(alarms, adminapi.Alarm{Code: adminapi.AlarmBackupFailed, Text: text})
		}
	}
	return alarms
}

func (s *Server) newDrills() *drills.Backend {
	log := s.log.Named("drill")
	if !s.cfg.DrillsInProcess { // a development cluster has them by default
		log.Warn("drills are enabled: operators can kill, pause and partition this master with raftctl drill")
	}
	return drills.NewBackend(drills.Config{
		Hooks:  s.drillHooks,
		Node:   s.node,
		Quorum: s.backend.Quorum,
		Record: s.events.Record,
		Stop:   s.fail,
		Log:    log,
	})
}

// newConsole returns the handler of the web port: the console and the admin API.
func (s *Server) newConsole() *masterui.Handler {
	ui := s.cfg.UI
	auth := s.creds.WebAuth()
	environment := diagnostics.Environment{Config: s.cfg, Redactor: s.redactor, Levels: s.levels}
	opts := masterui.Options{
		State:       s.backend,
		Details:     s.backend,
		Leadership:  s.backend,
		Operations:  s.backend,
		Events:      s.journal,
		Usage:       s.usage,
		Metrics:     s.registry,
		Snapshots:   s.snapshots,
		LogLevels:   s.levels,
		CheckLive:   s.svc.Err,
		HandOver:    s.handOver,
		Peers:       s.peers,
		DialLeader:  s.leaderFor(raftnet.KindCall).AwaitDial,
		OnAction:    s.recordAction,
		OnRefusal:   s.events.Refused,
		Environment: environment.Page,
		OwnLog:      s.logRing.Reader(s.address(), s.redactor.Text),
		Redact:      s.redactor.Text,
		Log:         s.log.Named("web"),
		CPUProfile:  diagnostics.CPUProfile,
		Debug: diagnostics.DebugParts(diagnostics.Sources{
			Environment: environment,
			Log:         s.logRing,
			NodeStatus:  s.node.Status,
			Version:     s.version,
			Started:     s.started,
		}),

		Tokens:       auth.Tokens,
		JWSKey:       auth.JWSKey,
		Authenticate: s.cfg.Security.Authenticate,

		MetricsPaths:            ui.MetricsPaths,
		Title:                   ui.Title,
		AllowFramingFrom:        ui.AllowFramingFrom,
		XXSSProtection:          ui.XXSSProtection,
		StrictTransportSecurity: ui.StrictTransportSecurity,
		ContentSecurityPolicy:   ui.ContentSecurityPolicy,
		KillEnabled:             ui.KillEnabled,
		DecommissionEnabled:     s.cfg.Deploy.DecommissionEnabled,
		DecommissionAllow:       ui.DecommissionAllow,
		ReverseProxy:            ui.ReverseProxy,
		ReverseProxyURL:         ui.ReverseProxyURL,
		ProxyBase:               ui.ProxyBase,
		ProxyRedirectURI:        ui.ProxyRedirectURI,
		HistoryServerURL:        ui.HistoryServerURL,
		Forward:                 s.cfg.Forward,
	}
	if s.drills != nil { // a nil pointer would not be a nil interface
		opts.Drills = s.drills
	}
	return masterui.NewHandler(opts)
}

func (s *Server) recordAction(a masterui.Action) { s.replicator.Action(s.ctx, a) }

// handOver serves /v1/hand-over. Like a restore, it needs the Raft leader and one release on all masters.
func (s *Server) handOver(ctx context.Context, req adminapi.HandOverRequest) (adminapi.HandOverRequest, error) {
	if err := s.snapshots.CheckMayRestore(); err != nil {
		return req, err
	}
	if req.DryRun {
		return req, nil
	}
	if req.Cancel {
		return req, s.leadership.CancelHandOver()
	}
	return req, s.leadership.HandOver(ctx, req.To)
}

func (s *Server) serveWeb(ln, redirect net.Listener) {
	log := s.log.Named("web")
	s.web = httpserver.Start(ln, s.console, httpserver.Config{
		TLS:      s.creds.Web(),
		Redirect: redirect,
		MaxConns: s.conns.http,
		Log:      log,
	})
	if auth := s.creds.WebAuth(); s.cfg.Security.Authenticate && !auth.Enabled() {
		log.Warn("spark.authenticate is set, so the web UI and raftctl cannot make changes without a credential; " +
			"set --token-file")
	}
	s.log.Info(fmt.Sprintf("Successfully started service 'MasterUI' on port %d.", s.web.Port()))
	s.log.Info(fmt.Sprintf("Bound MasterWebUI to %s, and started at %s", s.cfg.WebUIHost, s.webURL))
}

func (s *Server) newGateway() *gateway.Backend {
	return gateway.NewBackend(gateway.Config{
		Service:        s.svc,
		Node:           s.node,
		Leader:         s.leaderFor(raftnet.KindCall),
		Status:         s.backend.Brief,
		OnAction:       s.recordAction,
		Log:            s.log.Named("rest"),
		ForwardChanges: s.cfg.Forward,
		MaxBodyBytes:   s.cfg.REST.MaxBodyBytes,
	})
}

func (s *Server) serveREST(ln net.Listener) {
	log := s.log.Named("rest")
	handler := gateway.NewHandler(s.cfg, s.gateway, s.registry, log, s.events.Refused)
	s.rest = httpserver.Start(ln, handler, httpserver.Config{TLS: s.creds.REST(), MaxConns: s.conns.http, Log: log})
	s.log.Info(fmt.Sprintf("Started REST server for submitting applications on %s with port %d",
		s.cfg.RESTHost, s.rest.Port()))
	if reason := s.cfg.RESTRefusal(); reason != "" && !s.cfg.REST.OpenStatus {
		// Scripts take the master's URL from the only line that contains the scheme.
		log.Warn("REST gateway is closed", "reason", strings.ReplaceAll(reason, "spark://", ""))
	}
}

// restHost returns the host by which clients reach the gateway: its own listen address if that was set separately and
// is not a wildcard, and otherwise the master's advertised host.
func restHost(cfg config.Config) string {
	if cfg.RESTHost == cfg.Host || hosts.Wildcard(cfg.RESTHost) {
		return cfg.AdvertiseHost
	}
	return cfg.RESTHost
}

func httpURL(secure *tls.Config, host string, ln net.Listener) string {
	address := config.Address{Host: host, Port: portOf(ln)}.String()
	if secure != nil {
		return "https://" + address
	}
	return "http://" + address
}
