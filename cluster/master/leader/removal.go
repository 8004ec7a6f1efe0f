package leader

import (
	"raftmaster/cluster/internal/timers"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// removalNotifier makes sure that a driver learns when the master finishes its application.
//
// Spark's application client never reconnects by itself (B-116). A driver that misses ApplicationRemoved would wait for
// executors forever, so it is probed until it responds or is proven to be gone.
type removalNotifier struct {
	cfg    *Config
	view   func() stateView
	reach  *reachability
	clock  *termClock
	net    *messenger
	apps   *appTable
	claims *claimArbiter
	prober *prober

	pending map[sparkmsg.Address]*pendingRemovalNotice
	// driverGone holds the applications that are being finished because their driver is gone, and that need no notice.
	driverGone map[string]bool
}

// pendingRemovalNotice is a driver that may be running without knowing that its application has finished.
type pendingRemovalNotice struct {
	session
	expiry *timers.Timer
}

// suppress cancels the notice for an application that is about to finish because its driver is gone.
func (n *removalNotifier) suppress(appID string) { n.driverGone[appID] = true }

func (n *removalNotifier) unsuppress(appID string) { delete(n.driverGone, appID) }

func (n *removalNotifier) isTracking(addr sparkmsg.Address) bool { return n.pending[addr] != nil }

// notify sends ApplicationRemoved, and falls back to track if it may not have arrived.
func (n *removalNotifier) notify(ref fsm.DriverRef, state fsm.AppState) {
	if n.driverGone[ref.AppID] {
		n.unsuppress(ref.AppID)
		return
	}
	driver := n.apps.peerOf(ref)
	a := n.apps.sessions[ref.AppID]
	linkIsDown := a != nil && a.link == linkDown
	if linkIsDown || !n.net.connected(driver.addr) {
		n.track(ref)
		return
	}
	n.net.send(driver, &sparkmsg.ApplicationRemoved{Message: state.String()})
	n.net.requestReceipt(driver, receiptTimeout, func(_ bool, err error) {
		if err != nil {
			n.track(ref) // If the driver did read the message and exit, the first probe shows that.
		}
	})
}

// ensureNotified tracks the driver of an application that finished without unregistering. app may be nil.
func (n *removalNotifier) ensureNotified(app *fsm.Application) {
	if app == nil || !app.State.Finished() || app.State == fsm.AppFinished {
		return
	}
	if n.view().ApplicationAt(fromFSMAddress(app.Driver)) == nil {
		n.track(app.Ref())
	}
}

// track probes a driver and sends it MasterChanged, for as long as DEAD workers are retained. The acknowledgement names
// the application, and appRegistry.acknowledgedInactive responds with ApplicationRemoved. That message is never queued
// for the address, because a new driver there would take it for its own.
func (n *removalNotifier) track(ref fsm.DriverRef) {
	driver := n.apps.peerOf(ref)
	addr := driver.addr
	announce := func() { n.net.announce(driver) }
	// Without a connection, probe first: a queued message keeps a dial busy, and a new leader has many peers to dial.
	announceIfConnected := func() {
		if n.net.connected(addr) {
			announce()
		}
		n.claims.invite(driver)
	}
	if old := n.pending[addr]; old != nil && old.id == ref.AppID {
		announceIfConnected()
		return
	}
	n.stop(addr)
	stop := func() { n.stop(addr) }
	notice := &pendingRemovalNotice{
		session: session{peer: driver, id: ref.AppID},
		expiry:  n.clock.after(n.cfg.deadRetention(), stop),
	}
	n.pending[addr] = notice
	stillPending := func() bool { return n.pending[addr] == notice }
	n.prober.pacer.do(func() {
		if stillPending() {
			announceIfConnected()
			gone := func(sparkrpc.ProbeResult) { stop() }
			n.prober.run(&notice.session, probeLoop{needed: stillPending, alive: announce, gone: gone})
		}
	})
}

// stop ends the tracking of the driver at addr, if any.
func (n *removalNotifier) stop(addr sparkmsg.Address) {
	if notice := n.pending[addr]; notice != nil {
		notice.expiry.Stop()
		delete(n.pending, addr)
		n.reach.forget(addr)
	}
}
