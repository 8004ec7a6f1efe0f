package master

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/limit"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/resolve"
	"raftmaster/transport/wait"
)

const (
	// detailsInterval is how often a master updates the facts that the others show about it.
	detailsInterval = 5 * time.Second
	// replaceInterval is the pause between the steps in replacing an empty master, and replaceTimeout limits each.
	replaceInterval = 100 * time.Millisecond
	replaceTimeout  = 10 * time.Second
)

// startNode starts the Raft node. If it fails, nothing has been started.
func (s *Server) startNode(clusterIPs []string) error {
	if err := checkOtherDataDirs(s.cfg, s.log); err != nil {
		return err
	}
	// Raft's metrics are lost until a sink is registered.
	if err := node.RegisterMetrics(s.registry); err != nil {
		return err
	}
	cfg := s.nodeConfig()
	cfg.ClusterIPs = clusterIPs
	n, err := node.Start(cfg, s.hooks())
	if err != nil {
		return explainDataDir(s.cfg, err)
	}
	s.node = n
	s.leadership.SetNode(n)
	return nil
}

// explainDataDir adds the next step to an error about an unusable data directory, whose state may be intact.
func explainDataDir(cfg config.Config, err error) error {
	if !errors.Is(err, raftstore.ErrStorage) && !errors.Is(err, raftstore.ErrForeign) {
		return err
	}
	next := "correct the cause, and keep the data directory"
	if errors.Is(err, os.ErrPermission) {
		next = raftstore.PermissionHint
	}
	if cfg.DataDirHome != "" {
		next = config.HomeHint(cfg.DataDirHome) + "; if HOME is right, " + next
	}
	if _, statErr := os.Stat(cfg.DataDir); statErr != nil {
		next += "; " + config.NewMasterHint
	}
	return fmt.Errorf("%w; %s", err, next)
}

func (s *Server) nodeConfig() node.Config {
	var list []string
	for _, a := range s.cfg.Cluster {
		list = append(list, a.String())
	}
	return node.Config{
		Cluster:          list,
		Self:             s.address(),
		DataDir:          s.cfg.DataDir,
		FailoverTimeout:  s.cfg.FailoverTimeout,
		AutoReplace:      s.cfg.AutoReplace,
		AwaitRestore:     s.cfg.AwaitRestore,
		WebURL:           s.webURL,
		RESTURL:          s.restURL,
		Version:          s.version,
		Settings:         s.cfg.Policy(),
		SecuritySettings: s.cfg.SecurityPolicy(), // with a secret, creds.Cluster authenticates every peer
		TLS:              s.creds.Cluster(),
		MaxHandshakes:    s.conns.handshakes,
		Logger:           s.log.Named("raft"),
		Fatal:            s.fail,
		CheckService:     s.svc.Err,
		OnEvent:          s.nodeEvent,
		Quiesce:          s.leadership.Quiesce,
		Probe:            s.probeForLeader,
		Forwarded:        s.serveForwarded,
		Faults:           s.drillHooks.NodeFaults(),
	}
}

// hooks connects the node to the other parts. None of the hooks blocks.
func (s *Server) hooks() node.Hooks {
	return node.Hooks{
		Applied:       s.applied,
		Measured:      s.measured,
		ProposeFailed: s.proposeFailed,
		Restored:      s.restored,
		Elected:       s.elected,
		Deposed:       s.leadership.Deposed,
	}
}

func (s *Server) elected(term uint64) {
	s.svc.Post(s.suggestPeerAddresses) // the service's loop runs only once s.node is set
	s.leadership.Elected(term)
}

// suggestPeerAddresses prepares the takeover, which dials every peer. This master may never have looked up their names,
// so the addresses that they registered from stand in if that fails.
func (s *Server) suggestPeerAddresses() {
	view := s.node.View()
	for w := range view.Workers {
		resolve.Default.Suggest(w.Address.Host, w.Source)
	}
	for a := range view.ActiveApplications {
		resolve.Default.Suggest(a.Driver.Host, a.Source)
	}
}

func (s *Server) applied(batch []fsm.Applied) {
	s.drillHooks.Applied(batch)
	s.svc.Applied(batch)
	s.events.Applied(batch)
	s.leadership.Applied(batch)
	if m := s.metrics.Load(); m != nil {
		m.CountReclaims(batch)
	}
}

func (s *Server) measured(took time.Duration) {
	if m := s.metrics.Load(); m != nil {
		m.Applied(took)
	}
}

// proposeFailed keeps an event that could not be replicated, and passes any other command to the leader service.
func (s *Server) proposeFailed(cmd fsm.Command, err error) {
	if c, ok := cmd.(fsm.RecordEvent); ok {
		s.events.Record(adminapi.Event(c.Event))
		return
	}
	s.svc.ProposeFailed(cmd, err)
}

func (s *Server) restored(view fsm.View) {
	s.journal.Add(view.Actions()...)
	s.drillHooks.Restored(view.Index())
	s.log.Info("state loaded from a Raft snapshot")
}

func (s *Server) nodeEvent(e node.Event) {
	switch e.Kind {
	case node.EventFailover, node.EventTransfer, node.EventSingleVoter, node.EventFirstElection:
		s.leadership.Campaigning(e.Detail, e.Kind != node.EventFailover)
	case node.EventLeader:
		if m := s.metrics.Load(); m != nil {
			m.LeaderChanged()
		}
	default:
		s.events.NodeEvent(e)
	}
}

// reportDetails keeps the facts up to date that every master shows about this one.
func (s *Server) reportDetails() {
	for {
		d := raftnet.Details{
			DiskFreeBytes:            s.node.Status().DiskFreeBytes,
			CertificateExpiresMillis: s.creds.ExpiryMillis(),
		}
		if s.backups != nil {
			d.LastBackupMillis = s.backups.Stats().SavedMillis
			d.BackupIntervalMillis = s.cfg.Snapshots.Interval.Milliseconds()
		}
		s.node.SetDetails(d)
		if !wait.Sleep(s.ctx, detailsInterval) {
			return
		}
	}
}

// replaceEmptyMasters replaces the voters that return without their data, whenever this master serves.
func (s *Server) replaceEmptyMasters() {
	var throttle limit.Throttle
	for wait.Sleep(s.ctx, replaceInterval) {
		if !s.IsLeader() {
			continue
		}
		ctx, cancel := context.WithTimeout(s.ctx, replaceTimeout)
		err := s.node.AdvanceReplacement(ctx)
		cancel()
		if err != nil && s.IsLeader() { // otherwise the next leader continues
			throttle.Logger(s.log, "replace").Warn("cannot replace an empty master yet", "error", err)
		}
	}
}
