package leader

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	// registrationTimeout is how long a driver waits to be registered: three attempts of 20 s (StandaloneAppClient).
	registrationTimeout = 60 * time.Second
	// clockTolerance allows for clock skew and network delay when deciding that a driver must have given up.
	clockTolerance = 5 * time.Second
)

// registrationBuffer holds the application registrations that no leader has handled yet (ADR 0017).
//
// A driver registers at 0, 20 and 40 s and gives up at 60 s (B-106), so it would fail after an outage of 45 s although
// the masters are back. Its connections stay open, though, so a standby can register it once elected (S22, G-03).
type registrationBuffer struct {
	log    *logger
	clock  Clock
	budget *budgetTracker

	entries   map[sparkmsg.Address]*bufferedRegistration // by driver address
	nextSweep time.Time
}

func newRegistrationBuffer(log *logger, clock Clock, budget *budgetTracker) *registrationBuffer {
	return &registrationBuffer{
		log: log, clock: clock, budget: budget, entries: map[sparkmsg.Address]*bufferedRegistration{},
	}
}

type bufferedRegistration struct {
	appRegistration // without desc, which resumeRegistration decodes again
	since           time.Time
}

// add buffers a registration. It replaces an earlier one for the same address, unless that came on another connection
// that is still open.
func (b *registrationBuffer) add(reg *appRegistration) {
	if reg.src.relayed() { // The master that has relayed it buffers it.
		return
	}
	addr := reg.driver.addr
	old := b.entries[addr]
	if old != nil && !sameConn(old.src.conn, reg.src.conn) && !old.src.conn.IsClosed() {
		return
	}
	b.remove(addr)
	held, err := b.budget.reserve(reg.src.conn.RemoteHost(), requestBytes+cap(reg.payload))
	if err != nil {
		b.log.refused(reg.src.conn, "RegisterApplication", err.Error())
		return
	}
	entry := &bufferedRegistration{appRegistration: *reg, since: b.clock.Now()}
	entry.desc = nil
	entry.buffered = true
	entry.held = held
	b.entries[addr] = entry
}

func (b *registrationBuffer) remove(addr sparkmsg.Address) {
	if entry := b.entries[addr]; entry != nil {
		delete(b.entries, addr)
		entry.held.release()
	}
}

// entryOf returns the registration that arrived on the message's connection, or that is for the address to which the
// connection is attached, or nil.
func (b *registrationBuffer) entryOf(src source) *bufferedRegistration {
	addr := src.address()
	if addr == nil {
		addr = src.from
	}
	if addr == nil {
		return nil
	}
	entry := b.entries[*addr]
	if entry == nil || entry.src.conn.IsClosed() {
		return nil
	}
	if !sameConn(entry.src.conn, src.conn) && !src.isAt(*addr) {
		return nil
	}
	return entry
}

// expire drops the registrations whose drivers have given up. It scans at most once a second.
func (b *registrationBuffer) expire(now time.Time) {
	if now.Before(b.nextSweep) {
		return
	}
	b.nextSweep = now.Add(time.Second)
	for addr, entry := range b.entries {
		if now.Sub(entry.since) >= registrationTimeout || entry.src.conn.IsClosed() {
			b.remove(addr)
		}
	}
}

// fromNewDriver reports whether the registration cannot come from the driver of holder, the application at the same
// address: that driver has not confirmed its ID, and would repeat its description byte for byte.
func (e *bufferedRegistration) fromNewDriver(holder *fsm.Application) bool {
	return !holder.Confirmed && !e.repeats(holder)
}

// sorted returns the entries by address, which is the fixed order that the simulator needs.
func (b *registrationBuffer) sorted() []*bufferedRegistration {
	return slices.SortedFunc(maps.Values(b.entries), func(x, y *bufferedRegistration) int {
		return cmp.Compare(x.driver.addr.String(), y.driver.addr.String())
	})
}
