package worker

import (
	"errors"
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/worker/runner"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/web/workerui"
)

const maxDriverReports = 1000

// driver is an unfinished driver in cluster mode.
type driver struct {
	workerui.Driver

	resources []sparkmsg.ResourceInformation
	process   Process // nil once it has ended
	stop      stopReason
	confirmed time.Time // when the last request that a leader confirmed was sent
}

// stopReason is why a driver has been told to stop, apart from the worker's own shutdown.
type stopReason int

const (
	stopNone        stopReason = iota
	stopUnconfirmed            // no leader has confirmed it; see watchDriver
	stopKilled                 // the master has sent KillDriver, which overrides stopUnconfirmed
)

// driverReport is the final state of a driver.
type driverReport struct {
	runner.DriverExit

	progress reportProgress
}

// reportProgress is how far a driverReport has come. Until it is committed, it is kept on disk and sent to every new
// master, because a leader may fail between receiving and committing it. Masters only log a duplicate.
type reportProgress int

const (
	reportPending   reportProgress = iota
	reportDelivered                // a receipt has confirmed it
	reportCommitted                // a leader no longer has the driver as RUNNING on its worker
)

func (r *driverReport) message() *sparkmsg.DriverStateChanged {
	msg := &sparkmsg.DriverStateChanged{DriverID: r.DriverID, State: r.State}
	if r.Error != "" {
		msg.Exception = &sparkmsg.Exception{Class: "java.lang.Exception", Message: r.Error}
	}
	return msg
}

// reportsBefore returns the reports that have not reached p.
func reportsBefore(p reportProgress, reports []*driverReport) []*driverReport {
	return slices.DeleteFunc(slices.Clone(reports), func(r *driverReport) bool { return r.progress >= p })
}

func (c *Core) findDriver(id string) *driver {
	for _, d := range c.drivers {
		if d.ID == id {
			return d
		}
	}
	return nil
}

// findDriverReport returns the final state of a driver that finished recently, or nil.
func (c *Core) findDriverReport(id string) *driverReport {
	for _, n := range c.driverReports {
		if n.DriverID == id {
			return n
		}
	}
	return nil
}

// launchDriver handles LaunchDriver (B-140). The message has no master URL, so only its connection shows whether the
// active master sent it (G-23).
func (c *Core) launchDriver(m *sparkmsg.LaunchDriver) {
	if c.stopping() {
		c.log.Info("ignoring launch during shutdown", "driver_id", m.DriverID)
		return
	}
	if c.findDriver(m.DriverID) != nil {
		c.log.Warn("ignoring launch of a running driver", "driver_id", m.DriverID)
		return
	}
	if r := c.findDriverReport(m.DriverID); r != nil {
		// Driver IDs are never reused, so the previous leader launched this driver and the new one missed its exit.
		c.log.Warn("ignoring launch of a finished driver, resending its state",
			"driver_id", m.DriverID, "state", r.State)
		c.sendDriverReports(r)
		return
	}
	if err := checkDriverLaunch(m); err != nil {
		c.log.Error("rejected driver launch", "driver_id", m.DriverID, "error", err)
		c.reportDriver(m.DriverID, sparkmsg.DriverError, err.Error())
		return
	}
	c.log.Info("Asked to launch driver " + m.DriverID)
	desc := m.DriverDesc
	d := &driver{resources: m.Resources, confirmed: c.now(), Driver: workerui.Driver{
		ID: m.DriverID, Name: c.cfg.Redactor.Text(desc.Program().Name), Supervise: desc.Supervise,
		Cores: int(desc.Cores), MemoryMB: int(desc.Mem), Resources: resourceViews(m.Resources),
		State: sparkmsg.DriverRunning.String(), StartMillis: millis(c.now()),
	}}
	c.drivers = append(c.drivers, d)
	started := func(pid int) {
		d.PID = pid
		d.Attempts++
	}
	d.process = c.deps.Processes.StartDriver(m, started, func(end DriverEnd) { c.driverEnded(d, end) })
	if d.Supervise && c.cfg.DriverMasterTimeout > 0 {
		c.watchDriver(d)
	}
}

func checkDriverLaunch(m *sparkmsg.LaunchDriver) error {
	if m.DriverDesc == nil {
		return errors.New("missing driver description")
	}
	return checkLaunch(m.DriverID, &m.DriverDesc.Command)
}

func (c *Core) driverEnded(d *driver, end DriverEnd) {
	if d.stop == stopUnconfirmed { // Even exit status 0 only means that the driver handled SIGTERM.
		end = DriverEnd{State: sparkmsg.DriverRelaunching, Error: "stopped because no leader confirmed it"}
	}
	end.Error = c.cfg.Redactor.Text(end.Error)
	d.State = end.State.String()
	d.Message = end.Error
	d.EndMillis = millis(c.now())
	d.PID = 0
	switch end.State {
	case sparkmsg.DriverError:
		c.log.Warn("Driver "+d.ID+" failed with unrecoverable exception: "+end.Error, "driver_id", d.ID)
	case sparkmsg.DriverFailed:
		c.log.Warn("Driver "+d.ID+" exited with failure", "driver_id", d.ID)
	case sparkmsg.DriverFinished:
		c.log.Info("Driver " + d.ID + " exited successfully")
	case sparkmsg.DriverKilled:
		c.log.Info("Driver " + d.ID + " was killed by user")
	case sparkmsg.DriverSubmitted, sparkmsg.DriverRunning, sparkmsg.DriverRelaunching, sparkmsg.DriverUnknown:
	}
	d.process = nil
	c.drivers = without(c.drivers, d)
	c.finishedDrivers = trim(append(c.finishedDrivers, d.Driver), c.cfg.RetainedDrivers)
	interrupted := c.stopping() && d.stop != stopKilled && end.State != sparkmsg.DriverFinished
	if interrupted && d.Supervise {
		return // the master relaunches it on another worker, which reporting KILLED would prevent
	}
	c.reportDriver(d.ID, end.State, end.Error)
}

// reportDriver records and sends the final state of a driver.
func (c *Core) reportDriver(id string, state sparkmsg.DriverState, cause string) {
	r := &driverReport{DriverExit: runner.DriverExit{DriverID: id, WorkerID: c.cfg.ID, State: state, Error: cause}}
	c.driverReports = append(c.driverReports, r)
	if len(c.driverReports) > maxDriverReports {
		c.driverReports = c.driverReports[1:]
	}
	c.saveDriverReports()
	c.sendDriverReports(r)
}

func (c *Core) saveDriverReports() {
	var exits []runner.DriverExit
	for _, r := range reportsBefore(reportCommitted, c.driverReports) {
		exits = append(exits, r.DriverExit)
	}
	c.deps.Processes.SaveExits(exits)
}

// confirmDriverReports asks the active master about the drivers whose reports are not known to be committed.
func (c *Core) confirmDriverReports() {
	for _, r := range reportsBefore(reportCommitted, c.driverReports) {
		request := &sparkmsg.RequestDriverStatus{DriverID: r.DriverID}
		c.deps.Network.Ask(c.master.to, endpointMaster, request, c.cfg.Heartbeat, func(m sparkmsg.Message, err error) {
			if err != nil || !fromLeader(m) || runsOn(m, r.WorkerID) {
				return // The next heartbeat asks again.
			}
			r.progress = reportCommitted
			if r.WorkerID != c.cfg.ID { // The masters may have lost their state since, and use the driver's ID again.
				c.driverReports = without(c.driverReports, r)
			}
			c.saveDriverReports()
		})
	}
}

// fromLeader reports whether a response to RequestDriverStatus describes the state. A master that is not the leader
// responds with only an exception (B-141).
func fromLeader(response sparkmsg.Message) bool {
	s, ok := response.(*sparkmsg.DriverStatusResponse)
	return ok && (s.Found || s.Exception == nil)
}

// sendDriverReports sends reports until a receipt confirms them or the master is lost.
func (c *Core) sendDriverReports(reports ...*driverReport) {
	if len(reports) == 0 || !c.master.connected() {
		return
	}
	for _, r := range reports {
		c.send(r.message())
	}
	c.deps.Network.Receipt(c.master.to, c.cfg.AskTimeout, func(delivered bool) {
		pending := reportsBefore(reportDelivered, reports)
		if !delivered {
			c.after(minReportDelay, func() { c.sendDriverReports(reportsBefore(reportDelivered, pending)...) })
			return
		}
		for _, r := range pending {
			r.progress = reportDelivered
		}
	})
}

// killDriver handles KillDriver.
func (c *Core) killDriver(m *sparkmsg.KillDriver) {
	if list, ok := strings.CutPrefix(m.DriverID, sparkmsg.MigrationPrefix); ok {
		c.announceMigration(list)
		return
	}
	c.log.Info("Asked to kill driver " + m.DriverID)
	if d := c.findDriver(m.DriverID); d != nil {
		d.stop = stopKilled
		d.process.Kill()
		return
	}
	if r := c.findDriverReport(m.DriverID); r != nil {
		c.sendDriverReports(r) // the master missed its exit
		return
	}
	c.log.Info("Asked to kill unknown driver " + m.DriverID)
}
