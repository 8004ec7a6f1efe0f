package sparkrpc

import (
	"math"
	"slices"
	"time"

	"raftmaster/transport/spark/frame"
)

// maxHostLength is the longest DNS name.
const maxHostLength = 255

func (e *Endpoint) isPeerAddress(addr frame.Address) bool {
	return addr.Host != "" && addr.Port > 0 && addr.Port <= math.MaxUint16 && addr != e.cfg.Self
}

// Attach makes the connection carry the messages to addr, and releases the one that did so before. The caller must have
// reason to trust that the connection leads to that peer. Attach does nothing if the connection is closed, relayed or
// already attached, or if addr is not a valid address of another process.
func (c *Conn) Attach(addr frame.Address) {
	e := c.e
	e.mu.Lock()
	defer e.mu.Unlock()
	attachable := c.peer == nil && !c.relayed && !c.closed.Load()
	if !attachable || e.closed || !e.isPeerAddress(addr) {
		return
	}
	p := e.peerLocked(addr)
	if old := p.activeConn(); old != nil {
		old.releaseLocked()
	}
	p.addConn(c)
	e.advanceLocked(p)
}

// Release undoes the attachment of the connection and leaves it open. Further messages to the peer cause a dial.
func (c *Conn) Release() {
	c.e.mu.Lock()
	defer c.e.mu.Unlock()
	if p := c.peer; p != nil && !c.detached {
		c.releaseLocked()
		c.e.advanceLocked(p)
	}
}

func (c *Conn) releaseLocked() {
	p := c.peer
	p.removeConn(c)
	c.peer = nil
	if p.receipt.Uses(c.id) || p.writer == c {
		c.e.invalidateReceiptLocked(p)
	}
	if p.writer == c {
		// The connection may be stuck in a write. An error here means that it is already closed.
		_ = c.sock.SetWriteDeadline(time.Now().Add(handoverTimeout))
	}
}

// Connection returns the open connection that is attached to the peer, or nil.
func (e *Endpoint) Connection(addr frame.Address) *Conn {
	e.mu.Lock()
	defer e.mu.Unlock()
	if p := e.peers[addr]; p != nil {
		return p.activeConn()
	}
	return nil
}

// Attached reports whether an open connection is attached to the peer.
func (e *Endpoint) Attached(addr frame.Address) bool { return e.Connection(addr) != nil }

// ClaimedAddress returns the address that the connection is attached to or else the first sender that its frames have
// named, or zero. It proves nothing.
func (c *Conn) ClaimedAddress() frame.Address {
	c.e.mu.Lock()
	defer c.e.mu.Unlock()
	if c.peer != nil {
		return c.peer.addr
	}
	return c.claimed
}

// Claimants returns the connections whose frames name addr as their sender, oldest first. They are the only way to
// reach a peer that cannot be dialed, but any of them may be an impostor.
func (e *Endpoint) Claimants(addr frame.Address) []*Conn {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.claimants[addr])
}

// noteClaim records the first valid sender that a frame names. It runs on the reader goroutine.
func (c *Conn) noteClaim(addr frame.Address) {
	e := c.e
	if c.claimed.Host != "" || !e.isPeerAddress(addr) || len(addr.Host) > maxHostLength {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	c.claimed = addr
	if c.relayed { // It does not lead to the peer, which is about to be probed.
		e.recordWireVersionLocked(addr, c.WireVersions().Lowest())
		return
	}
	e.claimants[addr] = append(e.claimants[addr], c)
}

func (e *Endpoint) dropClaimLocked(c *Conn) {
	if rest := slices.DeleteFunc(e.claimants[c.claimed], func(other *Conn) bool { return other == c }); len(rest) > 0 {
		e.claimants[c.claimed] = rest
	} else {
		delete(e.claimants, c.claimed)
	}
}
