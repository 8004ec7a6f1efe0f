package worker

import "raftmaster/transport/spark/sparkmsg"

// statusRequestsPerTimeout is how often a driver's status is requested within CoreConfig.DriverMasterTimeout.
const statusRequestsPerTimeout = 8

// watchDriver stops a supervised driver once no leader has confirmed it for DriverMasterTimeout, because the masters
// may then start another copy. An open connection proves nothing, and neither does CheckExistence, which a master
// without a quorum answers too. Only the leader answers RequestDriverStatus with a state (B-141).
func (c *Core) watchDriver(d *driver) {
	if d.process == nil || d.stop != stopNone || c.stopping() {
		return
	}
	now := c.now()
	timeout := c.cfg.DriverMasterTimeout
	if c.migration.holding() { // There is no master that could start another copy.
		d.confirmed = now
	}
	left := d.confirmed.Add(timeout).Sub(now)
	if left <= 0 {
		c.log.Warn("stopping supervised driver, no leader has confirmed it", "driver_id", d.ID, "timeout", timeout)
		d.stop = stopUnconfirmed
		d.process.Kill()
		return
	}
	next := now.Add(min(left, timeout/statusRequestsPerTimeout))
	c.timers.Add(next, func() { c.watchDriver(d) })
	if !c.master.connected() || !now.After(d.confirmed) {
		return
	}
	// The heartbeat makes the leader's timeout for this worker start no earlier than the confirmation.
	c.send(&sparkmsg.Heartbeat{WorkerID: c.cfg.ID, Worker: c.selfRef()})
	c.deps.Network.Ask(c.master.to, endpointMaster, &sparkmsg.RequestDriverStatus{DriverID: d.ID}, timeout,
		func(response sparkmsg.Message, err error) {
			if err == nil && runsOn(response, c.cfg.ID) && now.After(d.confirmed) {
				d.confirmed = now
			}
		})
}

// runsOn reports whether a response to RequestDriverStatus shows the driver as RUNNING on a worker.
func runsOn(response sparkmsg.Message, workerID string) bool {
	s, ok := response.(*sparkmsg.DriverStatusResponse)
	return ok && s.State != nil && *s.State == sparkmsg.DriverRunning && s.WorkerID != nil && *s.WorkerID == workerID
}
