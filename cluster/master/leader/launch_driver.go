package leader

import (
	"fmt"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// launchDriver sends LaunchDriver. The message names no master, so a worker cannot reject a stale one (S19).
func (r *launcher) launchDriver(e *fsm.LaunchDriver) {
	id := e.DriverID
	w := r.workers.sessions[e.Worker.ID]
	if r.view().RunningDriver(id, e.Worker.ID) == nil {
		return // A later command has ended or moved the driver.
	}
	if w != nil {
		// Unless the launch is sent or the driver is requeued below, the worker's next report requeues it.
		w.driverLaunches[id] = &launch{unsent: true}
	}
	if !r.canLaunchOn(w) {
		r.log.Warn("driver not launched, worker is disconnected", "driver_id", id, "worker_id", e.Worker.ID)
		r.requeueDriver(e.Worker.ID, id)
		return
	}
	if r.leadership.needsResync() || !r.leadership.hasLease() {
		r.announcer.awaitWorker(w)
		return
	}
	desc, err := r.driverDescription(e, w.wireVersion())
	if err != nil {
		r.log.Error("driver not launched, cannot decode its description", "driver_id", id, "error", err)
		reason := "master cannot decode the description: " + err.Error()
		r.driverMonitor.proposeExit(w.id, id, fsm.DriverStateError, reason)
		return
	}
	r.log.Info(fmt.Sprintf("Launching driver %s on worker %s", id, w.id))
	seq := r.net.send(w.peer,
		&sparkmsg.LaunchDriver{DriverID: id, DriverDesc: desc, Resources: fromFSMResources(e.Resources)})
	l := &launch{driverID: id, seq: seq, sentAt: r.clock.now()}
	r.trackDriver(w, l, launchTimeout)
	r.batch[w.id] = append(r.batch[w.id], l)
}

// driverDescription returns a driver's description, packed, in an encoding that the worker can read. One that arrived
// over RPC is usually readable as it is; one from the REST gateway may have to be encoded anew.
func (r *launcher) driverDescription(e *fsm.LaunchDriver, v sparkmsg.WireVersion) (*sparkmsg.DriverDescription, error) {
	desc, err := sparkmsg.ParseDriverDescription(e.Payload)
	if err != nil {
		return nil, err
	}
	r.cfg.Redactor.RestoreDriver(desc)
	if r.cfg.UseDriverIDAsAppName {
		if err := setAppName(desc, e.DriverID, v); err != nil {
			r.log.Warn("failed to use driver ID as application name", "driver_id", e.DriverID, "error", err)
		}
	}
	encoded := encodeDriver(desc)
	if encoded.err == nil && v != sparkmsg.WireUnknown && !encoded.versions.Has(v) {
		if err := desc.Bind(v); err != nil {
			return nil, err
		}
		encoded = encodeDriver(desc)
	}
	return desc.Pack(encoded.payload), encoded.err
}

// trackDriver requests a worker report unless one has listed the driver within the timeout. Workers send no state
// update when a driver starts, so only a report confirms the launch.
func (r *launcher) trackDriver(w *workerSession, l *launch, timeout time.Duration) {
	w.driverLaunches[l.driverID] = l
	l.timeout = r.clock.after(timeout, func() {
		tracked := !w.ended() && w.driverLaunches[l.driverID] == l
		if !tracked || r.view().RunningDriver(l.driverID, w.id) == nil {
			return
		}
		w.syncHeartbeat()
		if w.lastHeartbeat.After(l.sentAt) {
			l.overdue = true
		} else { // The worker may be blocked, with earlier requests still to answer.
			r.trackDriver(w, l, timeout)
		}
		r.announcer.awaitWorker(w)
	})
}

// driverListed updates a launch when a worker report lists the driver.
func (r *launcher) driverListed(w *workerSession, id string) {
	l := w.driverLaunches[id]
	if l == nil {
		return
	}
	l.timeout.Stop()
	l.reported = true
	if l.unlisted {
		delete(w.driverLaunches, id)
	}
}

// awaitDelayedDriver requests another report when a launch that may be in flight can no longer arrive.
func (r *launcher) awaitDelayedDriver(w *workerSession, id string) {
	untrack(w.driverLaunches, id)
	r.trackDriver(w, &launch{driverID: id, unlisted: true}, r.cfg.MaxMessageDelay)
}

// requeueDriver returns a driver whose launch was not sent to the queue.
func (r *launcher) requeueDriver(workerID, id string) {
	r.raft.propose(fsm.ReconcileWorker{
		Meta: r.raft.meta(), WorkerID: workerID, UnstartedDrivers: []string{id}, NoReport: true,
	}, func(fsm.Result) {
		if w := r.workers.sessions[workerID]; w != nil {
			untrack(w.driverLaunches, id)
		}
		r.replan()
	}, nil)
}

// excludeForDrivers keeps drivers of d's wire versions off a worker that received d's launch but could not decode it.
// Further drivers would otherwise be lost there. The exclusion lasts for the worker's session.
func (r *launcher) excludeForDrivers(w *workerSession, d *fsm.Driver) {
	if w.driverExclusions[d.WireVersions] {
		return
	}
	w.driverExclusions[d.WireVersions] = true
	r.log.Warn("driver did not start, excluding worker for drivers of this release",
		"worker_id", w.id, "driver_id", d.ID)
	r.log.event(fsm.EventWorker, w.id, "excluded", d.ID+" did not start; the Spark releases may not match")
}
