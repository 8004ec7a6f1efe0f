package drill

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftmaster/transport/adminapi"
)

const idReused = "the ID was reused"

func (c *comparison) apps() {
	key := func(a adminapi.DrillApp) string { return a.ID }
	was, is := pair(c.before.Apps, c.after.Apps, key, func(id string, b, a *adminapi.DrillApp) {
		switch s := c.about("application", id); {
		case slices.Contains(c.testApps, id):
		case a == nil:
			c.appEnded(s, b.State)
		case b == nil && a.Number < c.before.NextApp:
			s.damage("new", "", a.State, c.find(id, cmdRegisterApp), idReused)
		case b == nil:
			s.expect("new", "", a.State, c.find(id, cmdRegisterApp), "registered during the drill")
		default:
			s.immutable("number", b.Number, a.Number)
			s.immutable("driver address", b.Driver, a.Driver)
			s.immutable("core limit", b.MaxCores, a.MaxCores)
			s.monotonic("next executor ID", uint64(b.NextExecutor), uint64(a.NextExecutor))
			s.expect("targets", fmt.Sprintf("%+v", b.Targets), fmt.Sprintf("%+v", a.Targets), c.find(id, cmdSetTargets),
				"requested by the application")
			if b.State != a.State && c.find(id, cmdSetTargets) == nil &&
				slices.Equal(executorsOf(c.before, id), executorsOf(c.after, id)) {
				s.damage("state", b.State, a.State, nil, "the state changed although its executors and targets did not")
			}
		}
	})
	c.queueOrder("applications", was, is)
}

func (c *comparison) appEnded(s subject, state string) {
	cause := c.find(s.id, cmdFinishApp, cmdRegisterApp)
	if cause != nil && cause.Reason == adminapi.DrillReasonTimeout {
		s.damage("ended", state, "", cause, "the application timed out")
		return
	}
	// Too many executor failures also remove an application.
	for _, e := range slices.Backward(c.bySubject[anySubject]) {
		if cause == nil && exited(e) && len(e.Subjects) == 1 && strings.HasPrefix(e.Subjects[0], s.id+"/") {
			cause = e
		}
	}
	c.exitCause[s.id] = cause
	s.expect("ended", state, "", cause, "the application finished or was killed")
}

// exited reports whether e records that an executor's process exited on its own.
func exited(e *entry) bool {
	return e != nil && e.Reason == adminapi.DrillReasonExecutorFailed
}

func executorsOf(s adminapi.DrillState, appID string) []adminapi.DrillExecutor {
	return slices.DeleteFunc(slices.Clone(s.Executors), func(e adminapi.DrillExecutor) bool { return e.AppID != appID })
}

func executorName(e adminapi.DrillExecutor) string { return fmt.Sprint(e.AppID, "/", e.ID) }

func (c *comparison) executors() {
	nextID := map[string]int{}
	for _, a := range c.before.Apps {
		nextID[a.ID] = a.NextExecutor
	}
	launch := func(e *adminapi.DrillExecutor) string { return fmt.Sprint(e.WorkerID, ", launched ", e.LaunchedMillis) }
	pair(c.before.Executors, c.after.Executors, executorName, func(name string, b, a *adminapi.DrillExecutor) {
		switch s := c.about("executor", name); {
		case a == nil:
			c.executorEnded(s, b)
		case b == nil && a.ID < nextID[a.AppID]:
			s.damage("new", "", a.WorkerID, nil, idReused)
		case b == nil:
			s.add(true, "new", "", a.State+" on "+a.WorkerID, nil, "placed during the drill")
		case launch(b) != launch(a):
			s.damage("replaced", launch(b), launch(a), nil, idReused)
		default:
			s.immutable("size", size(b.Cores, b.MemoryMB), size(a.Cores, a.MemoryMB))
			if a.State == "DECOMMISSIONED" {
				s.expect("state", b.State, a.State, c.find(b.WorkerID, cmdDecommission),
					"its worker was decommissioned")
			} else if b.State != "LAUNCHING" || a.State != "RUNNING" {
				s.damage("state", b.State, a.State, nil, "invalid state transition")
			}
		}
	})
}

// executorEnded determines why an executor is gone.
func (c *comparison) executorEnded(s subject, x *adminapi.DrillExecutor) {
	ended := func(e *entry, why string) { s.expect("ended", x.State, "", e, why) }
	lost := func(e *entry, why string) { s.damage("lost", x.State, "", e, why) }
	changed, reconciled := c.find(s.id, cmdExecutorChanged), c.find(s.id, cmdReconcile)
	switch killed, excluded := c.find(s.id, cmdKillExecutors), c.find(s.id, cmdExclude); {
	case c.exitCause[x.AppID] != nil:
		ended(c.exitCause[x.AppID], "its application finished")
	case killed != nil:
		ended(killed, "killed by its application")
	case excluded != nil:
		ended(excluded, "failed to launch")
	case exited(changed):
		ended(changed, "its process exited")
	case c.exitCause[x.WorkerID] != nil:
		ended(c.exitCause[x.WorkerID], "its worker exited")
	case changed != nil:
		lost(changed, "killed without a request from its application or an operator")
	case reconciled != nil && x.State == "LAUNCHING":
		ended(reconciled, "the launch never reached the worker; it is placed again under a new ID")
	case reconciled != nil:
		lost(reconciled, "its worker no longer reports it")
	default:
		lost(c.find(x.WorkerID, cmdRemoveWorker), "no log entry explains the loss")
	}
}

func (c *comparison) drivers() {
	key := func(d adminapi.DrillDriver) string { return d.ID }
	killAll := c.find(anySubject, cmdKillDrivers)
	was, is := pair(c.before.Drivers, c.after.Drivers, key, func(id string, b, a *adminapi.DrillDriver) {
		switch s := c.about("driver", id); {
		case a == nil:
			cause := cmp.Or(c.find(id, cmdDriverChanged, cmdKillDriver), c.exitCause[b.WorkerID])
			if b.State == "SUBMITTED" {
				cause = cmp.Or(cause, killAll)
			}
			if cause == nil {
				s.damage("lost", b.State, "", c.find(id, cmdReconcile),
					"removed without a report from its worker or a kill request")
			} else {
				s.expect("ended", b.State, "", cause, "the driver exited or was killed")
			}
		case b == nil && a.Number < c.before.NextDriver:
			s.damage("new", "", a.State, nil, idReused)
		case b == nil:
			// A supervised driver is relaunched under a new ID when it or its worker exits.
			cause := cmp.Or(c.find(id, cmdSubmitDriver), c.find(anySubject, cmdRemoveWorker, cmdDriverChanged))
			s.expect("new", "", a.State, cause, "submitted or relaunched during the drill")
		default:
			s.immutable("number", b.Number, a.Number)
			s.immutable("size", size(b.Cores, b.MemoryMB), size(a.Cores, a.MemoryMB))
			s.immutable("supervise", b.Supervise, a.Supervise)
			s.expect("kill requested", b.KillRequested, a.KillRequested, cmp.Or(c.find(id, cmdKillDriver), killAll),
				"requested by a client")
			from, to := b.State+" "+b.WorkerID, a.State+" "+a.WorkerID
			if placed := c.find(id, cmdPlaceDrivers); b.State == "SUBMITTED" && placed != nil {
				s.expect("placed", from, to, placed, "a waiting driver was placed")
			} else {
				s.damage("moved", from, to, c.find(id, cmdReconcile), "a running driver must stay on its worker")
			}
		}
	})
	c.queueOrder("drivers", was, is)
}
