package leader

import (
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// killInterval is how often KillDriver is repeated while the driver keeps running. A worker blocks for up to twice
// spark.worker.driverTerminateTimeout (10 s) on each kill.
const killInterval = 30 * time.Second

// viaRPC is the reason in the events of actions that a Spark client requested.
const viaRPC = "through Spark's RPC protocol"

// DriverKill is the result of KillDriver and KillAllDrivers.
type DriverKill struct {
	ID      string // as requested; "" for KillAllDrivers
	Message string // as Spark words it
	Success bool
}

// KillDriver kills a waiting or running driver and calls done once. A relaunched driver can be named by any of its IDs.
func (c *Core) KillDriver(id string, done func(DriverKill, error)) {
	t := requireLeader(c, done)
	if t == nil {
		return
	}
	c.log.InfoThrottled("Asked to kill driver " + id)
	unknown := DriverKill{ID: id, Message: "Driver " + id + " has already finished or does not exist"}
	// A command that would change nothing is not worth replicating.
	s := t.driverMonitor.status(id)
	if !s.Found || s.State.Finished() || s.State == sparkmsg.DriverUnknown {
		respondFromState(c, done, unknown)
		return
	}
	t.raft.propose(fsm.RequestKillDriver{Meta: t.raft.meta(), DriverID: id}, func(r fsm.Result) {
		res := r.Value.(fsm.KillDriverResult)
		if !res.Known {
			done(unknown, nil)
			return
		}
		t.driverRegistry.killCommitted(res.Waiting, res.ID)
		done(acceptedKill(id), nil)
	}, failWith(done))
}

// killKey identifies the copies of a client's kill request.
type killKey struct {
	client   sparkmsg.Address
	driverID string
}

// killOnce is KillDriver for a client that sends its request to all masters, some of which may forward it. All copies
// succeed if one does: deploy.Client fails if any response reports that the driver has already finished.
func (c *Core) killOnce(conn Conn, client *sparkmsg.Address, id string, done func(DriverKill, error)) {
	t := c.term
	c.KillDriver(id, func(k DriverKill, err error) {
		if err == nil && client != nil {
			key := killKey{client: *client, driverID: id}
			if t.driverRegistry.isCopyOfKill(key, conn) {
				done(acceptedKill(id), nil)
				return
			}
			if k.Success {
				t.driverRegistry.rememberKill(key, conn)
			}
		}
		if k.Success {
			c.log.event(fsm.EventClient, id, "kill", viaRPC)
		}
		done(k, err)
	})
}

// isCopyOfKill reports whether the same kill has just succeeded on another connection.
func (r *driverRegistry) isCopyOfKill(key killKey, conn Conn) bool {
	first, ok := r.kills[key]
	return ok && first != conn.RemoteAddr()
}

func (r *driverRegistry) rememberKill(key killKey, conn Conn) {
	if _, ok := r.kills[key]; ok {
		return
	}
	r.kills[key] = conn.RemoteAddr()
	r.clock.after(DuplicateWindow, func() { delete(r.kills, key) })
}

func acceptedKill(id string) DriverKill {
	return DriverKill{ID: id, Message: "Kill request for " + id + " submitted", Success: true}
}

// KillAllDrivers kills every unfinished driver and calls done once.
func (c *Core) KillAllDrivers(done func(DriverKill, error)) {
	t := requireLeader(c, done)
	if t == nil {
		return
	}
	c.log.InfoThrottled("Asked to kill all drivers")
	t.raft.propose(fsm.KillAllDrivers{Meta: t.raft.meta()}, func(r fsm.Result) {
		res := r.Value.(fsm.KillAllDriversResult)
		t.driverRegistry.killCommitted(true, res.Killed...)
		t.driverRegistry.killCommitted(false, res.Requested...)
		done(DriverKill{Message: "Kill request for all drivers submitted", Success: true}, nil)
	}, failWith(done))
}

// killCommitted records kill requests. A waiting driver is KILLED at once, a running one when its worker reports that.
func (r *driverRegistry) killCommitted(waiting bool, ids ...string) {
	for _, id := range ids {
		if waiting {
			r.replan()
		} else {
			r.killSentAt[id] = r.clock.now()
		}
	}
}

// inheritKills makes all outstanding kills due now. The previous leader may have died before it sent them.
func (r *driverRegistry) inheritKills(view stateView) {
	for d := range view.Drivers {
		if d.KillRequested && d.State == fsm.DriverStateRunning {
			r.killSentAt[d.ID] = time.Time{}
		}
	}
}

// postponeKills delays the repetition of all kills by the length of a pause of this process.
func (r *driverRegistry) postponeKills(pause time.Duration, now time.Time) {
	for id, at := range r.killSentAt {
		r.killSentAt[id] = earlier(at.Add(pause), now)
	}
}

// repeatKills resends KillDriver for drivers that are still running, in case the message was lost (G-36). It also
// requests a worker report, in case the driver has exited and that update was lost.
func (r *driverRegistry) repeatKills(view stateView, now time.Time) {
	for _, id := range sortedKeys(r.killSentAt) {
		d := view.Driver(id)
		if d == nil || d.State != fsm.DriverStateRunning {
			delete(r.killSentAt, id)
			continue
		}
		w := r.workers.sessions[d.WorkerID]
		if now.Sub(r.killSentAt[id]) < killInterval || w == nil || !r.net.connected(w.addr) {
			continue
		}
		r.killSentAt[id] = now
		r.log.Warn("driver still running, repeating kill", "driver_id", id, "worker_id", w.id)
		r.net.send(w.peer, &sparkmsg.KillDriver{DriverID: id})
		r.announcer.awaitWorker(w)
	}
}
