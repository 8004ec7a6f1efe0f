package fsm

import (
	"bytes"
	"fmt"
	"slices"
)

// drivers verifies each driver and its index entries, and adds running drivers to their workers' usage.
func (c *checker) drivers() error {
	numbers := make(map[uint64]string)
	return visit(&c.t.drivers, func(d *Driver) error {
		c.totals.countDriver(d, 1)
		if other, twice := numbers[d.Number]; twice {
			return fmt.Errorf("drivers %s and %s share number %d", other, d.ID, d.Number)
		}
		numbers[d.Number] = d.ID
		if d.Number >= c.v.state().globals.NextDriverNumber {
			return fmt.Errorf("driver %s has a number beyond the counter", d.ID)
		}
		if !d.State.Finished() && !bytes.Equal(payloadSum(d.Payload), d.PayloadSum) {
			return fmt.Errorf("driver %s: payload checksum mismatch", d.ID)
		}
		if d.Cores < 0 || d.MemoryMB < 0 {
			return fmt.Errorf("driver %s has %d cores and %d MB", d.ID, d.Cores, d.MemoryMB)
		}
		if err := c.driverChain(d); err != nil {
			return err
		}
		switch d.State {
		case DriverStateFinished, DriverStateRelaunching, DriverStateUnknown, DriverStateKilled, DriverStateFailed,
			DriverStateError:
			return c.completedDriver(d)
		case DriverStateRunning:
			return c.runningDriver(d)
		case DriverStateSubmitted:
			return c.waitingDriver(d)
		}
		return fmt.Errorf("driver %s is %s", d.ID, d.State)
	})
}

// driverChain verifies that a relaunched driver has a known, newer successor that refers back to it.
func (c *checker) driverChain(d *Driver) error {
	if (d.State == DriverStateRelaunching) != (d.Successor != "") {
		return fmt.Errorf("driver %s is %s with successor %q", d.ID, d.State, d.Successor)
	}
	if (d.Predecessor == "") != (d.Origin == "") || d.Origin == d.ID {
		return fmt.Errorf("driver %s has predecessor %q and origin %q", d.ID, d.Predecessor, d.Origin)
	}
	if d.Successor == "" {
		return nil
	}
	next, ok := c.v.Driver(d.Successor)
	if !ok || next.Predecessor != d.ID || next.Number <= d.Number {
		return fmt.Errorf("driver %s has invalid successor %q", d.ID, d.Successor)
	}
	return nil
}

func (c *checker) completedDriver(d *Driver) error {
	if d.CompletedSeq == 0 || d.CompletedSeq > c.v.state().globals.CompletedDrivers {
		return fmt.Errorf("driver %s has invalid completion number %d", d.ID, d.CompletedSeq)
	}
	if d.Payload != nil {
		return fmt.Errorf("driver %s is %s, but has its payload", d.ID, d.State)
	}
	return checkIndex("completed drivers", &c.t.driverCompleted, numberKey(d.CompletedSeq), d.ID)
}

func (c *checker) waitingDriver(d *Driver) error {
	if d.WorkerID != "" || len(d.Resources) > 0 || d.KillRequested || d.Delivered || d.CompletedSeq != 0 {
		return fmt.Errorf("driver %s is waiting, but has worker %q, resources %v, kill requested %t, delivered %t",
			d.ID, d.WorkerID,
			d.Resources, d.KillRequested, d.Delivered)
	}
	if err := checkIndex("queue of drivers", &c.t.driverQueue, numberKey(d.Number), d.ID); err != nil {
		return err
	}
	return c.activeDriver(d)
}

func (c *checker) activeDriver(d *Driver) error {
	return checkIndex("unfinished drivers", &c.t.driverActive, numberKey(d.Number), d.ID)
}

func (c *checker) runningDriver(d *Driver) error {
	w, ok := c.v.Worker(d.WorkerID)
	if !ok || !w.Live() {
		return fmt.Errorf("driver %s is on worker %q, which is not live", d.ID, d.WorkerID)
	}
	if d.CompletedSeq != 0 {
		return fmt.Errorf("driver %s is RUNNING with completion number %d", d.ID, d.CompletedSeq)
	}
	satisfies := func(r Resource, need ResourceAmount) bool {
		return r.Name == need.Name && len(r.Addresses) == need.Amount
	}
	if !slices.EqualFunc(d.Resources, d.ResourceReqs, satisfies) {
		return fmt.Errorf("driver %s has resources %v, want %v", d.ID, d.Resources, d.ResourceReqs)
	}
	h := c.worker(d.WorkerID)
	h.cores += d.Cores
	h.memoryMB += d.MemoryMB
	h.drivers++
	if err := h.take(w.ID, d.Resources); err != nil {
		return err
	}
	if err := c.activeDriver(d); err != nil {
		return err
	}
	return checkIndex("drivers by worker", &c.t.driversByWorker, pairKey(d.WorkerID, d.ID), d.ID)
}
