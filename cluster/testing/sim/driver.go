package sim

import (
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// StartDriver implements synthetic.WorkerEnv. The download of the driver's jar may fail.
func (w *worker) StartDriver(d *synthetic.Driver) {
	s := w.s
	s.check.workerCapacity(w)
	s.check.absentStayAbsent(w)
	fails := s.chance(s.opt.Load.FailStart) && !s.healed
	w.after(s.between(5*time.Millisecond, 2*time.Second), func() {
		if !d.Active() {
			return
		}
		if fails {
			w.endDriver(d, sparkmsg.DriverError, &sparkmsg.Exception{Class: "java.io.IOException", Message: "no jar"})
			return
		}
		w.runDriver(d)
	})
}

// runDriver makes a driver exit after a random time. A supervised driver that fails is restarted in place under the
// same ID, and the master is not notified (B-144).
func (w *worker) runDriver(d *synthetic.Driver) {
	mean := w.s.opt.Load.DriverLife
	if mean == 0 {
		return
	}
	w.after(w.s.exponential(mean), func() {
		if !d.Active() || w.s.healed {
			return
		}
		switch {
		case w.s.chance(0.4):
			w.endDriver(d, sparkmsg.DriverFinished, nil)
		case d.DriverDesc.Supervise:
			w.tracef("restarts driver %s", d.DriverID)
			w.runDriver(d)
		default:
			w.endDriver(d, sparkmsg.DriverFailed, nil)
		}
	})
}

// KillDriver implements synthetic.WorkerEnv. A killed driver that exits with status 0 is reported as FINISHED.
func (w *worker) KillDriver(d *synthetic.Driver) {
	state := sparkmsg.DriverKilled
	if w.s.chance(0.1) {
		state = sparkmsg.DriverFinished
	}
	w.after(w.s.killDelay(), func() { w.endDriver(d, state, nil) })
}

// endDriver ends a driver, unless it has already exited, and adds it to the worker's bounded history.
func (w *worker) endDriver(d *synthetic.Driver, state sparkmsg.DriverState, exception *sparkmsg.Exception) {
	if w.Driver(d.DriverID) != d {
		return
	}
	w.s.check.drivers.byID[d.DriverID].outcome = fsm.DriverState(state)
	w.finishedDrivers = append(w.finishedDrivers, d.DriverID)
	w.finishedDrivers = w.finishedDrivers[max(len(w.finishedDrivers)-w.retainedDrivers, 0):]
	w.EndDriver(d, state, exception)
}

// page returns the worker's web page, or nil if it cannot be read.
func (w *worker) page() *leader.WorkerPage {
	unreadable := w.unreadable && !w.s.healed
	if w.paused || w.isIncompatible() || unreadable {
		return nil
	}
	page := &leader.WorkerPage{Text: w.ID(), Finished: map[string]leader.DriverOutcome{}}
	for _, d := range w.Drivers {
		page.Text += " " + d.DriverID
	}
	for _, id := range w.finishedDrivers {
		if !w.s.opt.Plant.HideFinished {
			page.Text += " " + id
			page.Finished[id] = leader.DriverOutcome{State: w.s.check.drivers.byID[id].outcome}
		}
	}
	return page
}

// workerPages implements leader.WorkerPageFetcher. Some requests fail.
type workerPages struct{ m *masterNode }

func (p workerPages) WorkerPage(ui leader.WebUI, done func(*leader.WorkerPage)) {
	s := p.m.s
	p.m.after(s.between(time.Millisecond, time.Second), func() {
		var page *leader.WorkerPage
		for _, w := range s.liveWorkers() {
			if w.webURL() == ui.URL && (s.healed || s.chance(0.8)) {
				page = w.page()
			}
		}
		p.m.after(s.between(time.Millisecond, time.Second), func() { done(page) })
	})
}

// DriverFailure takes long enough for faults to strike while the leader holds back the exit.
func (p workerPages) DriverFailure(_ leader.WebUI, _ string, done func(string)) {
	p.m.after(p.m.s.between(time.Millisecond, time.Second), func() { done("java.lang.Exception") })
}

// DriverRestarts finds none, because simulated workers do not restart drivers.
func (p workerPages) DriverRestarts(_ leader.WebUI, _ string, known leader.Restarts, done func(leader.Restarts)) {
	p.m.after(time.Second, func() { done(known) })
}
