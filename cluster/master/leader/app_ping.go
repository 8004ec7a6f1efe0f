package leader

import (
	"math"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// This file tells a paused driver from one whose machine has vanished (ADR 0006). Neither responds to a ping, but the
// kernel of the first keeps acknowledging TCP, so its connection stays open.
//
// A paused driver reads and accepts nothing. Each message would fill its receive buffer, and each probe its queue of
// connections, after which it would look as if it had vanished. So it is sent nothing until it responds to that ping.

const (
	// pingInterval is how often an idle driver is pinged, unless Config.AppTimeout is short, and how long it has to
	// respond. Applications send no heartbeats.
	pingInterval = 15 * time.Second
	// pingTimeout lets a ping last as long as its connection.
	pingTimeout = time.Duration(math.MaxInt64 / 2)
)

// pendingPing is a ping that has had no response.
type pendingPing struct {
	// onClaimant is set if the ping is on a connection that only names the driver.
	onClaimant bool
	// paused is set while the ping is overdue and its connection is open.
	paused bool
}

// checkPing pings an idle driver, and draws the conclusions if it does not respond.
func (m *appMonitor) checkPing(a *appSession, now time.Time) {
	interval := m.cfg.pingInterval()
	if now.Sub(a.pingedAt) < interval {
		return
	}
	if a.ping == nil {
		if now.Sub(a.lastSeen) > interval {
			m.ping(a, now)
		}
		return
	}

	a.markUnresponsive()
	// A proxy may accept a connection and then fail to reach the driver, so a young handshake proves nothing.
	open := a.ping.onClaimant || m.net.connected(a.addr) || m.net.handshaking(a.addr) >= interval
	if !open {
		a.ping.paused = false
		m.probe(a)
		return
	}
	if !a.paused() {
		m.log.Warn("driver is silent but its connection is still open, keeping the application",
			"app_id", a.id, "driver", a.addr)
	}
	a.markPaused(now)
}

// ping asks whether a driver still has its AppClient endpoint.
func (m *appMonitor) ping(a *appSession, now time.Time) {
	claimant := m.claimantToPing(a)
	p := &pendingPing{onClaimant: claimant != nil}
	a.ping = p
	a.pingedAt = now
	done := func(resp sparkmsg.Message, err error) {
		if a.ping == p && !a.ended() {
			m.pingEnded(a, resp, err)
		}
	}
	if p.onClaimant {
		m.net.pingOn(claimant, a.peer, pingTimeout, done)
	} else {
		m.net.ping(a.peer, pingTimeout, done)
	}
}

// claimantToPing returns, for a driver without an attached connection, one that names it and comes from the IP address
// that registered it, or nil. A paused driver that cannot be dialed has no other after a failover.
func (m *appMonitor) claimantToPing(a *appSession) Conn {
	app := m.view().ActiveApplication(a.id)
	if app == nil || m.net.connected(a.addr) {
		return nil
	}
	for _, conn := range m.net.claimants(a.addr) {
		if conn.RemoteHost() == app.Source {
			return conn
		}
	}
	return nil
}

func (m *appMonitor) pingEnded(a *appSession, resp sparkmsg.Message, err error) {
	onClaimant := a.ping.onClaimant
	a.ping = nil
	exists, ok := resp.(*sparkmsg.Boolean)
	switch {
	case err != nil || !ok || onClaimant: // The response of a claimant proves nothing.
		a.markUnresponsive()
		m.probe(a)
	case !exists.Value:
		a.markUnresponsive()
		if conn := m.net.connection(a.addr); conn != nil && !conn.Dialed() {
			m.finishDriverGone(a, "its driver has stopped the application client")
		} else { // A dial may have reached another process at the name's last known address. A probe checks that.
			m.probe(a)
		}
	case a.attached(): // Otherwise only its acknowledgement of MasterChanged shows that it is the same driver.
		a.lastSeen = m.clock.now()
		if a.link != linkUp {
			m.announcer.awaitApp(a)
		}
	}
}
