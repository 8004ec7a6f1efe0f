package worker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

const (
	// duplicateStateDelay postpones WorkerLatestState after a duplicate registration. A recovering Spark master must
	// receive the response to its MasterChanged first, or it kills the executors in the list.
	duplicateStateDelay = 2 * time.Second
	// registrationDelay gives a newly found master time to send MasterChanged. Registering with a recovering Spark
	// master would get the executors killed.
	registrationDelay = 2 * time.Second
)

// ErrRegistration is returned by Run if a master rejects the worker or none accepts it in time.
var ErrRegistration = errors.New("worker registration failed")

// register starts registering with all masters, unless that is already in progress (B-022).
func (c *Core) register() {
	if c.stopping() {
		return
	}
	c.reconnect.Stop()
	c.reconnect = nil
	if c.retry != nil {
		c.log.Info("Not spawning another attempt to register with the master, since there is an attempt " +
			"scheduled already.")
		return
	}
	c.attempts = 0
	c.retry = c.after(c.cfg.RetryShort, c.retryTick)
	c.tryMasters()
}

// retryTick makes the next registration attempt (B-023). Spark's worker retries only its last master; this one retries
// all, because that master may never return.
func (c *Core) retryTick() {
	if c.migration.holding() {
		c.retry = c.after(c.cfg.RetryShort, c.retryTick)
		return
	}
	c.retry = nil
	c.attempts++
	if c.attempts > c.cfg.MaxTries {
		c.log.Error("All masters are unresponsive! Giving up.")
		c.exit(fmt.Errorf("%w: all masters are unresponsive", ErrRegistration))
		return
	}
	delay := c.cfg.RetryShort
	if c.attempts >= c.cfg.ShortTries {
		delay = c.cfg.RetryLong
	}
	log := c.log.Warn
	if c.attempts == 1 { // the masters may be starting too
		log = c.log.Info
	}
	log(fmt.Sprintf("Retrying connection to master (attempt # %d)", c.attempts))
	c.retry = c.after(delay, c.retryTick)
	c.tryMasters()
}

// tryMasters makes one attempt to register with each candidate, in parallel.
func (c *Core) tryMasters() {
	for _, master := range c.registrationCandidates() {
		c.tryMaster(master)
	}
}

// tryMaster checks that a master endpoint exists and then registers, like Spark's RpcEnv.setupEndpointRef.
func (c *Core) tryMaster(master sparkmsg.Address) {
	if c.lookups[master] {
		return
	}
	c.lookups[master] = true
	c.log.Info("Connecting to master " + master.String() + "...")
	c.deps.Network.Ask(master, endpointVerifier, &sparkmsg.CheckExistence{Name: endpointMaster}, c.cfg.AskTimeout,
		func(response sparkmsg.Message, err error) {
			delete(c.lookups, master)
			if err != nil || !isTrue(response) {
				c.logConnectFailure(master, err)
				return
			}
			if c.delayRegistration {
				c.after(registrationDelay, func() { c.registerAt(master) })
				return
			}
			c.registerAt(master)
		})
}

func isTrue(response sparkmsg.Message) bool {
	b, ok := response.(*sparkmsg.Boolean)
	return ok && b.Value
}

// logConnectFailure logs a failed CheckExistence. err is nil if the peer responded but is not a master.
func (c *Core) logConnectFailure(master sparkmsg.Address, err error) {
	failed := "Failed to connect to master " + master.String()
	// One master is down, which the others report, or all are starting.
	expected := c.master.connected() || (errors.Is(err, sparkrpc.ErrDropped) && c.attempts <= 1)
	switch {
	case err == nil:
		c.log.Warn(failed, "error", "the Spark process at this address is not a master")
	case sparkauth.IsMismatch(err):
		c.log.Warn(failed, "error", err)
	case expected:
		c.log.Info(failed, "error", err)
	case errors.Is(err, sparkrpc.ErrConnClosed) && !c.master.known():
		// After a successful registration the port is known to be right, so the hint would mislead.
		c.log.Warn(failed, "error", err, "hint",
			"use the master's RPC port (7077 by default), not its web UI or REST port")
	default:
		c.log.Warn(failed, "error", err)
	}
}

// registerAt sends RegisterWorker, unless another master has accepted the worker meanwhile or a migration holds it.
func (c *Core) registerAt(master sparkmsg.Address) {
	if c.retry == nil || c.migration.holding() {
		return
	}
	c.deps.Network.Send(master, endpointMaster, &sparkmsg.RegisterWorker{
		ID: c.cfg.ID, Host: c.cfg.Self.Host, Port: c.cfg.Self.Port, Worker: c.selfRef(), Cores: c.cfg.Cores,
		Memory: c.cfg.MemoryMB, WorkerWebUIURL: c.cfg.WebUIURL, MasterAddress: master, Resources: c.cfg.Resources,
	})
}

// checkMasterRef reports whether the endpoint reference in a message is the sender's own.
func (c *Core) checkMasterRef(msg sparkmsg.Message, from *sparkmsg.Address, ref sparkmsg.EndpointRef) bool {
	if ref.Address != nil && *from == *ref.Address {
		return true
	}
	c.log.Warn("ignoring message whose master address differs from its sender",
		"message", msg.MessageName(), "from", addrString(from), "master", addrString(ref.Address))
	return false
}

// registeredWorker handles RegisteredWorker (B-019).
func (c *Core) registeredWorker(conn Conn, from *sparkmsg.Address, m *sparkmsg.RegisteredWorker) {
	if c.stopping() || !c.checkMasterRef(m, from, m.Master) {
		return
	}
	if c.retry == nil && c.master.connected() && *m.Master.Address != c.master.addr {
		c.log.Warn("ignoring late RegisteredWorker from inactive master",
			"from", addrString(from), "active", c.master.url())
		return
	}
	c.changeMaster(conn, m.Master, m.MasterWebUIURL)
	// A master copies the address from a registration, which may be forged, and the worker trusts what it dials.
	if c.cfg.PreferConfiguredMaster && slices.Contains(c.knownMasters(), m.MasterAddress) {
		c.master.reconnect = m.MasterAddress
	}
	// Scripts take the rest of this line as the URL, so it has no fields.
	logger{c.deps.Log}.Info("Successfully registered with master " + c.master.url())
	if m.Duplicate {
		c.log.Info("Duplicate registration at master " + c.master.url())
	}
	c.resendReports()
	if m.Duplicate && len(c.executors)+len(c.drivers) > 0 {
		master := c.master.addr
		c.after(duplicateStateDelay, func() {
			if c.master.connected() && c.master.addr == master {
				c.sendState(c.latestState())
			}
		})
		return
	}
	c.sendState(c.latestState())
}

// registerWorkerFailed handles RegisterWorkerFailed (B-020).
func (c *Core) registerWorkerFailed(from *sparkmsg.Address, m *sparkmsg.RegisterWorkerFailed) {
	if c.retry == nil { // not registering
		return
	}
	c.log.Error("Worker registration failed: "+m.Message, "master", addrString(from))
	c.exit(fmt.Errorf("%w: %s", ErrRegistration, m.Message))
}

// masterChanged handles MasterChanged (B-168).
func (c *Core) masterChanged(conn Conn, from *sparkmsg.Address, m *sparkmsg.MasterChanged) {
	if c.stopping() || !c.checkMasterRef(m, from, m.Master) {
		return
	}
	c.log.Info("Master has changed, new master is at spark://" + m.Master.Address.String())
	c.changeMaster(conn, m.Master, m.MasterWebUIURL)
	c.resendReports()
	c.sendState(c.schedulerState())
}

// reconnectWorker handles ReconnectWorker (B-046).
func (c *Core) reconnectWorker(from *sparkmsg.Address, m *sparkmsg.ReconnectWorker) {
	c.log.Info("Master with url " + m.MasterURL + " requested this worker to reconnect.")
	if c.master.connected() && *from != c.master.addr {
		c.log.Warn("ignoring ReconnectWorker from inactive master", "from", addrString(from), "active", c.master.url())
		return
	}
	c.register()
}

// changeMaster makes a master the active one and stops registering.
func (c *Core) changeMaster(conn Conn, ref sparkmsg.EndpointRef, webURL string) {
	l := &c.master
	if !l.known() || l.addr != *ref.Address {
		l.conns = map[uint64]bool{}
	}
	l.state = linkConnected
	l.addr = *ref.Address
	l.to = l.addr
	l.reconnect = l.addr
	l.endpoint = ref.Name
	l.webURL = webURL
	l.conns[conn.ID()] = true
	conn.SetTrusted()
	conn.Attach(l.addr) // The leader accepts messages only on the connection that it uses itself.
	if to, ok := conn.PeerAddress(); ok {
		l.to = to // reuse the connection, which may have been dialed under an alias
	}
	c.watchMembers()
	c.retry.Stop()
	c.retry = nil
	c.reconnect.Stop()
	c.reconnect = nil
	c.delayRegistration = false
	c.migration = migration{}
	c.startHeartbeat()
}

// startHeartbeat starts the heartbeat timer. There is only one, however often the worker registers (B-019, G-39).
func (c *Core) startHeartbeat() {
	if c.heartbeatStarted {
		return
	}
	c.heartbeatStarted = true
	var next func()
	next = func() {
		if c.stopping() {
			return
		}
		if c.master.connected() {
			c.lastHeartbeat = c.now()
			c.send(&sparkmsg.Heartbeat{WorkerID: c.cfg.ID, Worker: c.selfRef()})
			c.confirmDriverReports()
		}
		c.after(c.cfg.Heartbeat, next)
	}
	c.after(0, next)
}

// resendReports sends the unacknowledged reports. A new master must receive them before the list of processes.
func (c *Core) resendReports() {
	c.resumeReports()
	c.sendDriverReports(reportsBefore(reportCommitted, c.driverReports)...)
}

// sendState sends a list of the running processes, followed by WorkerDecommissioning if that applies. A new master does
// not know about the decommissioning (G-29), and the list makes a recovering Spark master mark the worker ALIVE.
func (c *Core) sendState(list sparkmsg.Message) {
	if c.master.connected() {
		c.deps.Network.Send(c.master.to, c.master.endpoint, list)
	}
	if c.decommissioned {
		c.send(&sparkmsg.WorkerDecommissioning{ID: c.cfg.ID, WorkerRef: c.selfRef()})
	}
}

// latestState builds the message that follows a registration (B-019).
func (c *Core) latestState() *sparkmsg.WorkerLatestState {
	m := &sparkmsg.WorkerLatestState{ID: c.cfg.ID}
	for _, e := range c.executors {
		m.Executors = append(m.Executors, e.desc)
	}
	for _, d := range c.drivers {
		m.DriverIDs = append(m.DriverIDs, d.ID)
	}
	return m
}

// schedulerState builds the response to MasterChanged (B-168).
func (c *Core) schedulerState() *sparkmsg.WorkerSchedulerStateResponse {
	m := &sparkmsg.WorkerSchedulerStateResponse{ID: c.cfg.ID}
	for _, e := range c.executors {
		m.ExecResponses = append(m.ExecResponses,
			sparkmsg.WorkerExecutorStateResponse{Desc: e.desc, Resources: e.resources})
	}
	for _, d := range c.drivers {
		m.DriverResponses = append(m.DriverResponses,
			sparkmsg.WorkerDriverStateResponse{DriverID: d.ID, Resources: d.resources})
	}
	return m
}

// decommission makes the worker reject new executors and reports whether its state changed. Running executors are
// notified by their drivers.
func (c *Core) decommission() bool {
	switch {
	case c.decommissioned:
		c.log.Info("Worker was already decommissioned, decommissioning it again has no effect.", "worker_id", c.cfg.ID)
	case !c.cfg.DecommissionEnabled:
		c.log.Warn("Receive decommission request, but decommission feature is disabled.")
	default:
		c.decommissioned = true
		c.log.Info("Decommission worker " + c.cfg.ID + ".")
		return true
	}
	return false
}

// DecommissionSignal decommissions the worker on its own initiative and notifies the master.
func (c *Core) DecommissionSignal() {
	if c.decommission() {
		c.send(&sparkmsg.WorkerDecommissioning{ID: c.cfg.ID, WorkerRef: c.selfRef()})
	}
}
