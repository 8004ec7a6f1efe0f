package worker

import (
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"raftmaster/cluster/internal/timers"
	"raftmaster/transport/limit"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/web/workerui"
)

// Names of Spark's RPC endpoints (B-212).
const (
	endpointMaster   = "Master"
	endpointWorker   = "Worker"
	endpointVerifier = "endpoint-verifier"
)

// stopNoticeTimeout is how long a master that does not respond can delay the stop of an idle worker.
const stopNoticeTimeout = time.Second

// Core is the worker's state machine. All its methods must be called from one goroutine.
type Core struct {
	cfg  CoreConfig
	deps Deps
	log  logger

	timers timers.Queue

	verifier  verifier
	migration migration
	refusals  limit.Throttle

	members        []sparkmsg.Address // of the cluster, as named by a master; at most maxMembers
	membersRefresh *timers.Timer

	master    masterLink
	retry     *timers.Timer // set while registering; there is at most one retry loop (B-022)
	attempts  int
	reconnect *timers.Timer // set while waiting for MasterChanged
	// delayRegistration is set after ReconnectDelay has expired, to give a master that is found time to send
	// MasterChanged.
	delayRegistration bool
	lookups           map[sparkmsg.Address]bool // masters with an unanswered CheckExistence
	heartbeatStarted  bool
	lastHeartbeat     time.Time

	phase          phase
	decommissioned bool
	announcingStop bool // the sparkmsg.StopNotice awaits its response

	executors         []*executor // unfinished, in launch order
	drivers           []*driver   // unfinished, in launch order
	apps              map[string]*application
	finishedExecutors []workerui.Executor // oldest first
	finishedDrivers   []workerui.Driver   // oldest first

	reports       map[executorKey]*reportQueue
	reportOrder   []executorKey   // keys of reports, oldest first
	driverReports []*driverReport // final driver states that may have to be resent

	started time.Time
}

// phase is the Core's place in its life.
type phase int

const (
	phaseRunning  phase = iota
	phaseStopping       // after Stop: launches are ignored, but the final states are still reported
	phaseFailed         // Deps.Exit has been called: all messages are ignored
)

// linkState is the worker's relation to the masters. The package comment has a diagram.
type linkState int

const (
	linkNone      linkState = iota // no master has been active yet
	linkConnected                  // the active master is connected
	linkLost                       // the connections to the last active master have closed
)

// masterLink describes the active master, or the last one. In linkNone, only state is set.
type masterLink struct {
	state linkState
	// addr is the address in the master's endpoint reference, from which its URL is formed (B-048).
	addr sparkmsg.Address
	// to is the address that messages are sent to, which may be an alias of addr.
	to sparkmsg.Address
	// reconnect is the address to register with again (B-044).
	reconnect sparkmsg.Address
	// endpoint is the name in the master's reference. A list of processes is addressed to it, which dates the list.
	endpoint string
	webURL   string
	conns    map[uint64]bool // connections that carried RegisteredWorker or MasterChanged
}

// known reports whether any master has been active.
func (l *masterLink) known() bool { return l.state != linkNone }

func (l *masterLink) connected() bool { return l.state == linkConnected }

func (l *masterLink) url() string { return "spark://" + l.addr.String() }

// NewCore returns a Core that is idle until Start.
func NewCore(cfg CoreConfig, deps Deps) *Core {
	c := &Core{
		cfg: cfg, deps: deps, log: logger{deps.Log}, lookups: map[sparkmsg.Address]bool{},
		apps: map[string]*application{}, reports: map[executorKey]*reportQueue{},
	}
	c.verifier = verifier{
		token:    sparkmsg.ChallengePrefix + rand.Text(),
		verified: map[uint64]bool{}, held: map[uint64]*heldMessages{},
	}
	for _, exit := range cfg.SavedExits {
		c.driverReports = append(c.driverReports, &driverReport{DriverExit: exit})
	}
	c.refusals.Now = c.now
	c.started = c.now()
	return c
}

func (c *Core) now() time.Time { return c.deps.Now() }

// stopping reports whether the worker is on its way out, after Stop or a failure.
func (c *Core) stopping() bool { return c.phase != phaseRunning }

// after runs fn on the Core's goroutine once d has passed.
func (c *Core) after(d time.Duration, fn func()) *timers.Timer {
	return c.timers.Add(c.now().Add(d), fn)
}

// NextDeadline returns when the next timer is due, or false if none is set.
func (c *Core) NextDeadline() (time.Time, bool) { return c.timers.Next() }

// Tick runs the timers that are due.
func (c *Core) Tick() { c.timers.Run(c.now()) }

// Start begins registering with all masters.
func (c *Core) Start() {
	c.register()
	c.scheduleCleanup()
}

// Stop kills all processes and ignores further launches. Use Pending to wait for the result.
func (c *Core) Stop() {
	if c.phase == phaseStopping {
		return
	}
	if c.phase == phaseRunning { // A failed Core stays failed.
		c.phase = phaseStopping
		c.announceStop()
	}
	c.retry.Stop()
	c.reconnect.Stop()
	for _, e := range c.executors {
		e.process.Kill()
	}
	for _, d := range c.drivers {
		d.process.Kill()
	}
}

// announceStop lets the master tell this stop from a crash.
func (c *Core) announceStop() {
	if !c.master.connected() {
		return
	}
	c.announcingStop = true
	notice := &sparkmsg.RequestDriverStatus{DriverID: sparkmsg.StopNotice}
	c.deps.Network.Ask(c.master.to, endpointMaster, notice, stopNoticeTimeout, func(_ sparkmsg.Message, err error) {
		c.announcingStop = false
		if err != nil {
			c.log.Debug("failed to announce the stop", "error", err)
		}
	})
}

// Pending returns the number of unfinished processes and of reports that no master has acknowledged.
func (c *Core) Pending() (processes, reports int) {
	return len(c.executors) + len(c.drivers), len(c.reports) + len(reportsBefore(reportDelivered, c.driverReports))
}

// without returns a copy of list without item, so that a loop over list is not disturbed.
func without[T comparable](list []T, item T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(other T) bool { return other == item })
}

func (c *Core) exit(err error) {
	if c.phase != phaseFailed {
		c.phase = phaseFailed
		c.deps.Exit(err)
	}
}

// send sends a one-way message to the active master, or drops it if there is no connection.
func (c *Core) send(msg sparkmsg.Message) {
	if c.master.connected() {
		c.deps.Network.Send(c.master.to, endpointMaster, msg)
	}
}

func (c *Core) selfRef() sparkmsg.EndpointRef {
	addr := c.cfg.Self
	return sparkmsg.EndpointRef{Name: endpointWorker, Address: &addr}
}

// OneWay handles a one-way message. from is the sender field of the message, which proves nothing.
func (c *Core) OneWay(conn Conn, from *sparkmsg.Address, msg sparkmsg.Message) {
	if c.phase == phaseFailed {
		return
	}
	log := c.log
	c.log = logger{log.With("remote", conn.RemoteAddr())}
	if c.admit(conn, from, msg) {
		c.handle(conn, from, msg)
	}
	c.log = log
}

// handle handles a message from a master, which need not be the active one. from is not nil.
func (c *Core) handle(conn Conn, from *sparkmsg.Address, msg sparkmsg.Message) {
	switch m := msg.(type) {
	case *sparkmsg.RegisteredWorker:
		c.registeredWorker(conn, from, m)
	case *sparkmsg.RegisterWorkerFailed:
		c.registerWorkerFailed(from, m)
	case *sparkmsg.MasterInStandby:
		c.log.Debug("master is in standby", "master", addrString(from)) // retries continue (B-021)
	case *sparkmsg.MasterChanged:
		c.masterChanged(conn, from, m)
	case *sparkmsg.ReconnectWorker:
		c.reconnectWorker(from, m)
	case *sparkmsg.LaunchExecutor:
		c.launchExecutor(conn, from, m)
	case *sparkmsg.KillExecutor:
		c.killExecutor(conn, from, m)
	case *sparkmsg.LaunchDriver:
		if c.authorize(conn, from, m) {
			c.launchDriver(m)
		}
	case *sparkmsg.KillDriver:
		if c.authorize(conn, from, m) {
			c.killDriver(m)
		}
	case *sparkmsg.ApplicationFinished:
		if c.authorize(conn, from, m) {
			c.applicationFinished(m.ID)
		}
	case *sparkmsg.DecommissionWorker:
		if c.authorize(conn, from, m) {
			c.decommission()
		}
	default:
		// as in Spark (B-002)
		c.log.Warn("Unsupported message", "message", fmt.Sprintf("%T", msg), "from", addrString(from))
	}
}

// authorize reports whether a message comes from the active master, and logs it if not.
func (c *Core) authorize(conn Conn, from *sparkmsg.Address, msg sparkmsg.Message) bool {
	var reason string
	switch {
	case !c.master.known():
		reason = "not registered with any master"
	case *from != c.master.addr:
		reason = "the active master is " + c.master.addr.String()
	case !c.master.conns[conn.ID()]:
		reason = "no RegisteredWorker or MasterChanged on this connection"
	default:
		return true
	}
	c.log.Warn("rejected message from inactive master", "message", msg.MessageName(), "from", addrString(from),
		"reason", reason)
	if c.master.connected() && *from == c.master.addr {
		c.register() // the master responds on the connection that it uses now
	}
	return false
}

// Closed handles a closed connection (B-041). attached reports whether another connection to the peer remains.
func (c *Core) Closed(connID uint64, attached bool) {
	c.forgetConn(connID)
	if c.migration.heldBy == connID {
		c.migration.heldBy = 0
	}
	if !c.master.conns[connID] {
		return
	}
	delete(c.master.conns, connID)
	if !c.master.connected() || len(c.master.conns) > 0 || c.stopping() {
		return
	}
	if attached {
		// The remaining connection is not authorized yet. Registering makes the master send RegisteredWorker on it.
		c.register()
		return
	}
	// This is part of every restart of the leader. retryTick warns if no other takes over.
	c.log.Info("Connection to master failed! Waiting for master to reconnect...", "master", c.master.url())
	c.master.state = linkLost
	c.pauseReports()
	if len(c.executors)+len(c.drivers) == 0 || c.cfg.ReconnectDelay <= 0 {
		c.register()
		return
	}
	if c.reconnect == nil {
		c.log.Info("waiting for a new master before registering again",
			"timeout", c.cfg.ReconnectDelay, "executors", len(c.executors), "drivers", len(c.drivers))
		c.reconnect = c.after(c.cfg.ReconnectDelay, func() {
			c.delayRegistration = true
			c.register()
		})
	}
}

func addrString(a *sparkmsg.Address) string {
	if a == nil {
		return "unknown"
	}
	return a.String()
}
