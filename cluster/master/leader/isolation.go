package leader

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkrpc"
)

// isolationMonitor moves leadership if this master has lost its peers and a standby has not.
//
// When most workers or most drivers are silent, the standbys probe a sample of both. No timeout waits for that, so
// peers that are gone are removed on time. Leadership moves to a standby that reaches more of the sample than this
// leader hears. All leaders draw the same sample, so each move is an improvement, and the moves come to an end.
type isolationMonitor struct {
	cfg      *Config
	log      *logger
	reach    *reachability
	standbys Standbys
	clock    *termClock
	net      *messenger
	raft     *proposer
	workers  *workerTable
	apps     *appTable

	survey *survey // the latest, while most peers are silent
	moving bool    // a transfer is being prepared or is under way
}

// survey is one round of probes. Its results count as they arrive.
type survey struct {
	startedAt time.Time
	workers   []*workerSession
	apps      []*appSession
	standbys  []*surveyedStandby
	pending   int // probes
	// mute holds the peers that respond to this leader's probes, but have never attached to it.
	mute map[*session]bool
}

type surveyedStandby struct {
	address  string
	reached  map[*session]bool
	isolated bool // see StandbyResult
}

// coverage counts the peers of a sample that a master is in contact with.
type coverage struct{ workers, drivers int }

// exceeds compares the workers first, because their loss ends the jobs too.
func (c coverage) exceeds(other coverage) bool {
	if c.workers != other.workers {
		return c.workers > other.workers
	}
	return c.drivers > other.drivers
}

// check runs before each scan of the timeouts. It reports whether leadership is moving, in which case nothing may be
// removed.
func (m *isolationMonitor) check(view stateView, now time.Time) bool {
	if m.moving {
		return true
	}
	silence := m.describeSilence(view, now)
	if silence == "" {
		m.survey = nil
		return false
	}
	if m.survey == nil {
		m.startSurvey(view, now)
		return false
	}
	if best := m.bestStandby(now); best != nil {
		m.move(best, silence)
		return true
	}
	if m.survey.pending == 0 && now.Sub(m.survey.startedAt) >= m.cfg.WorkerTimeout/8 {
		m.startSurvey(view, now)
	}
	return false
}

// describeSilence returns a text if most workers or most drivers are silent, and otherwise "".
func (m *isolationMonitor) describeSilence(view stateView, now time.Time) string {
	if !now.Before(m.workers.nextExpiry) { // Until then none is silent.
		workers := m.liveWorkers(view)
		silent := countFunc(workers, func(w *workerSession) bool { return !m.hearsWorker(w, now) })
		if silent > len(workers)/2 {
			return fmt.Sprintf("%d of %d workers are silent", silent, len(workers))
		}
	}
	apps := m.activeApps(view)
	if silent := countFunc(apps, func(a *appSession) bool { return !m.hearsApp(a, now) }); silent > len(apps)/2 {
		return fmt.Sprintf("the drivers of %d of %d applications are silent", silent, len(apps))
	}
	return ""
}

func (m *isolationMonitor) hearsWorker(w *workerSession, now time.Time) bool {
	return !now.After(w.halfway(m.cfg.WorkerTimeout))
}

// hearsApp reports whether a driver has used less than half of the time between a ping and being offline.
func (m *isolationMonitor) hearsApp(a *appSession, now time.Time) bool {
	return now.Sub(a.lastSignOfLife(m.cfg)) <= (m.cfg.pingInterval()+m.cfg.offlineTimeout())/2
}

func (m *isolationMonitor) liveWorkers(view stateView) (sessions []*workerSession) {
	for entry := range view.Workers {
		if w := m.workers.sessions[entry.ID]; w != nil && entry.Live() {
			sessions = append(sessions, w)
		}
	}
	return sessions
}

func (m *isolationMonitor) activeApps(view stateView) (sessions []*appSession) {
	for app := range view.ActiveApplications {
		if a := m.apps.sessions[app.ID]; a != nil && !a.offline {
			sessions = append(sessions, a)
		}
	}
	return sessions
}

func (m *isolationMonitor) startSurvey(view stateView, now time.Time) {
	standbys := m.standbys.List()
	if len(standbys) == 0 {
		return
	}
	v := &survey{
		startedAt: now,
		workers:   drawSample(m.liveWorkers(view), func(w *workerSession) string { return w.id }),
		apps:      drawSample(m.activeApps(view), func(a *appSession) string { return a.id }),
		mute:      map[*session]bool{},
	}
	m.survey = v
	for _, address := range standbys {
		v.standbys = append(v.standbys, &surveyedStandby{address: address, reached: map[*session]bool{}})
	}
	for _, w := range v.workers {
		m.probe(v, &w.session)
	}
	for _, a := range v.apps {
		m.probe(v, &a.session)
	}
}

// probe has all standbys probe one peer of the sample.
func (m *isolationMonitor) probe(v *survey, s *session) {
	if s.state == sessionAwaited {
		m.net.probe(s.peer, standbyTimeout, func(result sparkrpc.ProbeResult) {
			v.mute[s] = result == sparkrpc.ProbeTrue
		})
	}
	for _, standby := range v.standbys {
		v.pending++
		m.standbys.Probe(standby.address, s.addr, standbyTimeout, func(result StandbyResult) {
			v.pending--
			if result.Reached {
				standby.reached[s] = true
				standby.isolated = result.Isolated
			}
		})
	}
}

// bestStandby returns the standby that reaches most of the sample, or nil if this leader hears as many. Of two equal
// ones it prefers one that has not been isolated.
func (m *isolationMonitor) bestStandby(now time.Time) (best *surveyedStandby) {
	v := m.survey
	most := coverage{
		workers: countFunc(v.workers, func(w *workerSession) bool { return m.hearsWorker(w, now) }),
		drivers: countFunc(v.apps, func(a *appSession) bool { return m.hearsApp(a, now) }),
	}
	for _, standby := range v.standbys {
		c := v.coverageOf(standby)
		winsTie := c == most && best != nil && best.isolated
		if c.exceeds(most) || winsTie {
			best = standby
			most = c
		}
	}
	return best
}

// coverageOf counts the peers that a standby reaches. A mute peer may respond to the probes of every master and attach
// to none, so it does not count for a standby that has had its turn.
func (v *survey) coverageOf(standby *surveyedStandby) coverage {
	counts := func(s *session) bool {
		triedAlready := standby.isolated && v.mute[s]
		return standby.reached[s] && !triedAlready
	}
	return coverage{
		workers: countFunc(v.workers, func(w *workerSession) bool { return counts(&w.session) }),
		drivers: countFunc(v.apps, func(a *appSession) bool { return counts(&a.session) }),
	}
}

// move commits the reason and then transfers leadership. After a failure, the next scan tries another standby.
func (m *isolationMonitor) move(to *surveyedStandby, silence string) {
	v := m.survey
	c := v.coverageOf(to)
	reached := fmt.Sprintf("%d of %d workers and %d of %d drivers", c.workers, len(v.workers), c.drivers, len(v.apps))
	reason := fmt.Sprintf("%s, but %s reaches %s in a sample; check the network and firewalls of %s",
		silence, to.address, reached, m.cfg.Self)
	m.log.Warn("giving up leadership", "reason", reason)
	m.moving = true
	m.reach.isolatedUntil = m.clock.now().Add(m.cfg.isolationMemory())
	v.standbys = slices.DeleteFunc(v.standbys, func(s *surveyedStandby) bool { return s == to })

	ended := func(err error) {
		if err != nil {
			m.log.Warn("failed to give up leadership", "error", err)
			m.moving = false
		}
	}
	event := fsm.Event{
		Kind: EventIsolated, Subject: m.cfg.Self.String(), Message: "gives up leadership", Reason: reason,
		Failure: true,
	}
	transfer := func(fsm.Result) { m.standbys.Transfer(to.address, ended) }
	m.raft.propose(fsm.RecordEvent{Meta: m.raft.meta(), Event: event}, transfer, ended)
}

// drawSample returns up to sampleSize of the peers. The choice depends only on their IDs, but not on the order of
// those, which follows racks and networks.
func drawSample[T any](peers []T, id func(T) string) []T {
	type ranked struct {
		hash [sha256.Size]byte
		peer T
	}
	all := make([]ranked, len(peers))
	for i, p := range peers {
		all[i] = ranked{sha256.Sum256([]byte(id(p))), p}
	}
	slices.SortFunc(all, func(a, b ranked) int { return bytes.Compare(a.hash[:], b.hash[:]) })
	sample := make([]T, min(len(all), sampleSize))
	for i := range sample {
		sample[i] = all[i].peer
	}
	return sample
}

func countFunc[T any](all []T, match func(T) bool) (n int) {
	for _, v := range all {
		if match(v) {
			n++
		}
	}
	return n
}
