package fsmtest

import (
	"fmt"

	"pgregory.net/rapid"

	"raftmaster/fsm"
)

// driverCommand generates a command about drivers, draining or clearing exclusions.
func (g *generator) driverCommand() fsm.Command {
	n := g.intn(0, 23, "driver kind")
	switch {
	case n == 23:
		return fsm.MarkUndialable{Meta: g.meta(), WorkerID: g.worker()}
	case n < 5:
		return g.submitDriver()
	case n < 11:
		return g.placeDrivers()
	case n < 14:
		return g.driverChanged()
	case n < 16:
		c := fsm.RequestKillDriver{Meta: g.meta(), DriverID: g.driver()}
		if g.view.ProtocolVersion() >= fsm.OvercommitVersion && g.oneIn(4, "failure") {
			c.Failure = "no worker"
		}
		return c
	case n < 17:
		return fsm.KillAllDrivers{Meta: g.meta()}
	case n < 19:
		host := "unknown"
		if w, ok := g.view.Worker(g.worker()); ok {
			host = w.Address.Host
		}
		return fsm.DrainHost{Meta: g.meta(), Host: host, On: g.bool("on"), IdleOnly: g.bool("idle only")}
	case n < 22 && g.oneIn(4, "restart"):
		c := fsm.DriverRestarted{Meta: g.meta(), DriverID: g.driver(), Restarts: g.intn(-1, 9, "restarts"), Cause: "a.E"}
		if d, ok := g.view.Driver(c.DriverID); ok {
			c.WorkerID = d.WorkerID
		}
		return c
	case n < 22:
		return g.receivedOrMissing()
	}
	c := fsm.ClearExclusions{Meta: g.meta(), WorkerID: g.worker()}
	if a, ok := g.view.Application(g.app()); ok && len(a.ExcludedWorkers) > 0 {
		c.WorkerID = a.ExcludedWorkers[0]
	}
	if g.bool("one application") {
		c.AppID = g.app()
	}
	return c
}

// driver returns the id of a known, possibly completed, driver or, occasionally, an arbitrary id.
func (g *generator) driver() string {
	if len(g.known.drivers) == 0 || g.oneIn(12, "unknown driver") {
		return fmt.Sprintf("driver-%s-%04d", Stamp, g.intn(0, 9, "driver"))
	}
	return rapid.SampledFrom(g.known.drivers).Draw(g.t, "driver")
}

func (g *generator) driverList() []string {
	var out []string
	for range g.intn(0, 3, "drivers") {
		out = append(out, g.driver())
	}
	return out
}

func (g *generator) submitDriver() fsm.Command {
	c := fsm.SubmitDriver{Meta: g.meta(), Cores: g.intn(0, 4, "cores"), MemoryMB: 512 * g.intn(0, 4, "memory"),
		Supervise:    g.bool("supervise"),
		MainClass:    "Main",
		JarURL:       "file:/a.jar",
		WireVersions: fsm.WireVersionSet(g.intn(0, 31, "wire-versions")),
		Release:      "4.3.0"}
	if g.oneIn(4, "gpu") {
		c.ResourceReqs = []fsm.ResourceAmount{{Name: "gpu", Amount: g.intn(0, 2, "gpus")}}
	}
	if g.bool("payload set") {
		c.Payload = []byte("payload")
	}
	if g.oneIn(5, "pattern") {
		c.IDPattern = rapid.SampledFrom([]string{"d", "driver-%s-%d", "%2$d", "%q"}).Draw(g.t, "pattern")
	}
	return c
}

// placeDrivers usually returns a real plan, and otherwise random placements.
func (g *generator) placeDrivers() fsm.Command {
	if g.intn(0, 3, "plan") > 0 {
		return fsm.PlaceDrivers{Meta: g.meta(), Placements: fsm.Plan(g.view, Params().Draw(g.t, "params")).Drivers}
	}
	c := fsm.PlaceDrivers{Meta: g.meta()}
	for range g.intn(0, 3, "placements") {
		c.Placements = append(c.Placements, fsm.DriverPlacement{DriverID: g.driver(), WorkerID: g.worker()})
	}
	return c
}

func (g *generator) driverChanged() fsm.Command {
	c := fsm.DriverChanged{Meta: g.meta(), DriverID: g.driver(),
		State: rapid.SampledFrom([]fsm.DriverState{fsm.DriverStateFinished,
			fsm.DriverStateFailed, fsm.DriverStateKilled, fsm.DriverStateError, fsm.DriverStateUnknown,
			fsm.DriverStateRelaunching, fsm.DriverStateRunning, 77}).Draw(g.t, "state")}
	if d, ok := g.view.Driver(c.DriverID); ok && !g.oneIn(4, "unknown reporter") {
		c.WorkerID = d.WorkerID
	} else {
		c.WorkerID = g.worker()
	}
	if g.bool("exception set") {
		c.Exception = "exception"
		c.WorkerFault = g.bool("worker fault")
	}
	return c
}

// receivedOrMissing reports that a running driver was received by its worker, or never started there.
func (g *generator) receivedOrMissing() fsm.Command {
	d, ok := g.view.Driver(g.driver())
	if !ok || d.State != fsm.DriverStateRunning {
		return fsm.LaunchReceipts{Meta: g.meta(), WorkerID: g.worker(), Drivers: g.driverList()}
	}
	if g.bool("received") {
		return fsm.LaunchReceipts{Meta: g.meta(), WorkerID: d.WorkerID, Drivers: []string{d.ID}}
	}
	return fsm.ReconcileWorker{Meta: g.meta(), WorkerID: d.WorkerID, UnstartedDrivers: []string{d.ID},
		NoReport: g.bool("no-report")}
}

// reconcileDrivers adds reported and missing drivers to c.
func (g *generator) reconcileDrivers(c *fsm.ReconcileWorker) {
	g.view.DriversOnWorker(c.WorkerID, func(d *fsm.Driver) bool {
		switch g.intn(0, 2, "listed") {
		case 0:
			c.ReportedDrivers = append(c.ReportedDrivers, d.ID)
		case 1:
			c.UnstartedDrivers = append(c.UnstartedDrivers, d.ID)
		}
		return true
	})
	if g.oneIn(3, "unknown driver listed") {
		c.ReportedDrivers = append(c.ReportedDrivers, g.driver())
	}
	if g.oneIn(4, "unknown driver missing") {
		c.UnstartedDrivers = append(c.UnstartedDrivers, g.driver())
	}
}
