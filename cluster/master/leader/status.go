package leader

import (
	"fmt"
	"slices"
	"time"

	"raftmaster/fsm"
)

// Status is a copy of the leader's unreplicated state. On a standby it is the zero value.
type Status struct {
	// Leading is true while this master is the leader and holds the lease.
	Leading   bool
	Term      uint64
	ElectedAt time.Time
	// Awaited lists the peers that have not responded to MasterChanged yet: workers, then applications, each by ID.
	// Paused and offline drivers are neither awaited nor attached.
	Awaited []Awaited
	// AttachedWorkers and AttachedApps count the peers that have registered or responded in this term.
	AttachedWorkers, AttachedApps int
	// LastAttach is when an awaited peer last responded, or zero if none has.
	LastAttach time.Time
	// LastHeartbeats maps worker IDs to the time of their last message. It omits DEAD workers that have been silent.
	LastHeartbeats map[string]time.Time
	// WorkerNotes maps worker IDs to the reason why they currently get no new work.
	WorkerNotes map[string]string
	// UndialableWorkers holds the IDs of the connected workers to which this leader cannot open a connection.
	UndialableWorkers map[string]bool
	// SilentApps holds, by ID, the applications that get no executors because their driver does not respond.
	SilentApps map[string]Silence
	// DriverExclusions maps worker IDs to the wire version sets of drivers that failed to start there.
	DriverExclusions map[string][]fsm.WireVersionSet
	// WorkersTaken counts the workers that seem to have followed another master lately. It is 0 unless most have.
	WorkersTaken int
	// Pending counts the commands that have been proposed and not yet applied.
	Pending int
}

// PlanParams returns the parameters of a pass that this leader would make now, given those of Config.PlanParams. On a
// standby, every worker and application counts as attached.
func (s *Status) PlanParams(settings fsm.PlanParams, now time.Time) fsm.PlanParams {
	params := settings
	params.NowMillis = now.UnixMilli()
	params.Usable = func(w *fsm.Worker) bool { return s.WorkerNotes[w.ID] == "" }
	params.Ready = func(a *fsm.Application) bool {
		_, silent := s.SilentApps[a.ID]
		return !silent
	}
	params.Offline = func(a *fsm.Application) bool { return s.SilentApps[a.ID].Offline }
	params.Compatible = Compatible
	params.DriverCompatible = func(d *fsm.Driver, w *fsm.Worker) bool {
		return DriverCompatible(d, w) && !slices.Contains(s.DriverExclusions[w.ID], d.WireVersions)
	}
	return params
}

// Silence describes a driver that does not respond.
type Silence struct {
	// Since is the time of its last message, or of the election if this leader has had none.
	Since time.Time
	// Paused is set while its connection stays open. The application is then kept for any length of time.
	Paused bool
	// Offline is set once it has been unreachable for so long that the application has no share.
	Offline bool
}

// Awaited is a peer that has not responded to MasterChanged yet.
type Awaited struct {
	Kind, ID, Address string // Kind is "worker" or "app"
	Dead              bool   // the worker is DEAD: it is sent MasterChanged, but the takeover does not depend on it
	Since, Deadline   time.Time
	Attempts          int
}

// Status returns a copy of the unreplicated state.
func (c *Core) Status() Status {
	t := c.term
	if t == nil {
		return Status{}
	}
	s := Status{
		Leading:           t.leadership.hasLease(),
		Term:              t.number,
		ElectedAt:         t.clock.electedAt,
		LastAttach:        t.announcer.lastAttach,
		LastHeartbeats:    map[string]time.Time{},
		WorkerNotes:       map[string]string{},
		UndialableWorkers: map[string]bool{},
		SilentApps:        map[string]Silence{},
		DriverExclusions:  map[string][]fsm.WireVersionSet{},
		Pending:           len(t.raft.pending),
	}
	view := c.view()
	s.WorkersTaken = t.workerMonitor.workersTaken(view)
	for entry := range view.Workers {
		if note := workerNote(entry, t.workers.sessions[entry.ID]); note != "" {
			s.WorkerNotes[entry.ID] = note
		}
	}
	for _, id := range sortedKeys(t.workers.sessions) {
		w := t.workers.sessions[id]
		live := view.LiveWorker(id) != nil
		if live || !w.silent() {
			s.LastHeartbeats[id] = w.lastContact().message
		}
		if live && !w.stopping && t.dials.undialable(w.addr) {
			s.UndialableWorkers[id] = true
		}
		if len(w.driverExclusions) > 0 {
			s.DriverExclusions[id] = sortedKeys(w.driverExclusions)
		}
		s.addPeer(&w.session, "worker", !live, &s.AttachedWorkers)
	}
	for _, id := range sortedKeys(t.apps.sessions) {
		a := t.apps.sessions[id]
		if a.link != linkUp {
			s.SilentApps[id] = Silence{Since: a.lastSeen, Paused: a.paused(), Offline: a.offline}
		}
		if !a.excused() {
			s.addPeer(&a.session, "app", false, &s.AttachedApps)
		}
	}
	return s
}

func (s *Status) addPeer(p *session, kind string, dead bool, attached *int) {
	if p.attached() {
		*attached++
	}
	if a := p.await; a != nil {
		s.Awaited = append(s.Awaited, Awaited{
			Kind: kind, ID: p.id, Address: p.addr.String(), Dead: dead,
			Since: a.since, Deadline: a.deadline, Attempts: a.attempts,
		})
	}
}

// workerNote explains why an ALIVE worker gets no new work, or returns "". It mirrors workerSession.schedulable.
func workerNote(entry *fsm.Worker, w *workerSession) string {
	switch {
	case entry.State != fsm.WorkerAlive:
		return ""
	case entry.ExecutorCount >= fsm.MaxExecutorsPerWorker:
		return fmt.Sprintf("at the limit of %d executors", entry.ExecutorCount)
	case w == nil:
		return "registration in progress"
	case w.release == releaseUnsupported:
		return w.releaseErr.Error()
	case w.link == linkDown:
		return "connection lost, probing"
	case w.stopping:
		return "shutting down"
	case w.state != sessionActive:
		return "awaiting its list of executors"
	case w.release != releaseSettled:
		return "determining its Spark release"
	}
	return ""
}
