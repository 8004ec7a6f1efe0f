package master

import (
	"context"
	"strings"
	"sync"
	"time"

	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// leadership orders the notifications that start and stop the leader service. They come from two goroutines of the
// node: the one that watches Raft's leadership and the one that applies entries.
type leadership struct {
	mu   sync.Mutex
	term uint64 // in which this node is the Raft leader; 0 on a follower
}

// campaign records why this node last started an election.
type campaign struct {
	reason string
	at     time.Time
}

// campaignTTL limits how long a campaign's reason is used: another node may have won that election.
const campaignTTL = 5 * time.Second

// electionReason returns the reason for the election that this node has just won. Each recorded reason is used once.
// It names the previous leader, which has no other record of its own crash.
func (s *Server) electionReason() string {
	reason := "leader heartbeat timeout"
	if c := s.campaign.Swap(nil); c != nil && time.Since(c.at) < campaignTTL {
		reason = c.reason
	}
	if previous := s.node.RecordedLeader(); !strings.Contains(reason, previous) {
		reason += "; the previous leader was " + previous
	}
	return reason
}

// awaitingRestore reports whether --await-restore is holding this master in STANDBY. That is the case until the
// cluster has either restored a snapshot, which advances the id counters, or had a serving leader. Both facts are
// replicated, so the answer survives restarts and failovers, and the flag has no effect on an existing cluster.
func (s *Server) awaitingRestore() bool {
	if !s.cfg.AwaitRestore {
		return false
	}
	<-s.nodeStarted // a single voter can be elected before node.Start has returned
	view := s.node.View()
	nextApp, _ := view.Counters()
	return nextApp == 0 && len(view.LeaderHistory()) == 0
}

const awaitingRestoreText = "started with --await-restore: staying in STANDBY until the state is restored; " +
	"run raftctl migrate or snapshot restore, or restart the masters without the flag and RAFTMASTER_AWAIT_RESTORE"

// handedOver reports whether raftctl migrate --back is holding all masters in STANDBY. The fact is replicated, so that
// no master calls the workers back after a restart.
func (s *Server) handedOver() bool {
	<-s.nodeStarted
	return s.node.View().HandedOver()
}

const handedOverText = "the cluster was handed over to Spark's master: staying in STANDBY; stop this master, " +
	"or run raftctl migrate --back --cancel if Spark's master has not taken over"

// handOver ends the leader service for good, or with req.Cancel starts it again. Once it has returned, this master's
// state includes everything that was ever acknowledged.
func (s *Server) handOver(ctx context.Context, req adminapi.HandOverRequest) (adminapi.HandOverRequest, error) {
	if err := (snapshots{s}).checkMayRestore(); err != nil || req.DryRun || s.handedOver() != req.Cancel {
		return req, err
	}
	if req.Cancel {
		s.leads.mu.Lock()
		defer s.leads.mu.Unlock()
		if s.leads.term == 0 {
			return req, restoreError(node.ErrNotLeader)
		}
		s.takeOver("handover canceled")
		return req, nil
	}
	if !s.alive.Load() { // The leader service is about to record its own election, which would undo the handover.
		return req, restoreError(node.ErrNotLeader)
	}
	if err := s.svc.AnnounceMigration(ctx, req.To); err != nil {
		return req, restoreError(node.ErrNotLeader)
	}
	if err := s.node.HandOver(ctx); err != nil {
		return req, apiError(adminapi.CodeTimeout, "hand over: %v; it may still take effect", err)
	}
	return req, nil
}

func (s *Server) elected(term uint64) {
	s.leads.mu.Lock()
	defer s.leads.mu.Unlock()
	s.term.Store(term)
	s.leads.term = term
	if s.awaitingRestore() {
		s.log.Warn(awaitingRestoreText, "term", term)
		return
	}
	if s.handedOver() {
		s.log.Warn(handedOverText, "term", term)
		return
	}
	s.takeOver(s.electionReason())
}

// takeOver starts the leader service. The caller holds s.leads.mu.
func (s *Server) takeOver(reason string) {
	s.svc.Elected(s.leads.term, reason)
	s.svc.Post(func() { s.alive.Store(true) })
}

func (s *Server) deposed(term uint64) {
	s.alive.Store(false)
	s.leads.mu.Lock()
	defer s.leads.mu.Unlock()
	s.leads.term = 0
	s.svc.Deposed(term)
	s.svc.Post(func() { s.alive.Store(false) }) // takeOver's function may still be queued
}

// standDown stops the leader service, while this node remains the Raft leader.
func (s *Server) standDown() {
	s.leads.mu.Lock()
	defer s.leads.mu.Unlock()
	if s.leads.term != 0 {
		s.log.Warn(handedOverText, "term", s.leads.term)
		s.svc.Deposed(s.leads.term)
		s.svc.Post(func() { s.alive.Store(false) })
	}
}

// applied passes a batch to the leader service. After a restore the leader takes over again in the same term, so that
// it contacts the restored workers and applications.
func (s *Server) applied(batch []fsm.Applied) {
	if s.drills != nil {
		s.drills.history.add(batch)
	}
	s.svc.Applied(batch)
	s.recordApplied(batch)
	for _, a := range batch {
		if _, ok := a.Cmd.(fsm.HandOver); ok {
			s.standDown()
		}
		if _, ok := a.Cmd.(fsm.CommitRestore); !ok || a.Result.Err != nil {
			continue
		}
		s.log.Info("state replaced by a restored snapshot", "index", a.Index)
		s.leads.mu.Lock()
		if s.leads.term != 0 {
			s.svc.Deposed(s.leads.term)
			s.takeOver("snapshot restored")
		}
		s.leads.mu.Unlock()
	}
}
