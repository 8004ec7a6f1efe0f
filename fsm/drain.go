package fsm

import (
	"fmt"
	"slices"
	"strings"
)

// A drain belongs to a host and not to a worker process, because maintenance restarts the process under a new id and
// often on a new port. Worker.Draining mirrors the table of drained hosts for the planner.

// drainedHost is the record of one drain. It is immutable.
type drainedHost struct {
	Host string `codec:",omitempty"` // in lower case
}

func drainKey(host string) tableKey { return idKey(strings.ToLower(host)) }

func (t *tables) isDrained(host string) bool {
	_, ok := t.drained.get(drainKey(host))
	return ok
}

// Drained reports whether a host is drained. Case is ignored.
func (v View) Drained(host string) bool { return v.state().tables.isDrained(host) }

// DrainedHosts returns the drained hosts, sorted and in lower case.
func (v View) DrainedHosts() []string {
	hosts := []string{}
	v.state().tables.drained.scan(anyKey, func(d *drainedHost) bool {
		hosts = append(hosts, d.Host)
		return true
	})
	return hosts
}

func (t *tx) drainHost(c DrainHost) (any, error) {
	if err := checkID("host", c.Host); err != nil {
		return nil, invalid(c, "%w", err)
	}
	workers := t.tables.workersOnHost(c.Host)
	busy := slices.ContainsFunc(workers, func(w *Worker) bool { return w.ExecutorCount+w.DriverCount > 0 })
	switch {
	case c.On && c.IdleOnly && busy:
		return DrainResult{Busy: true}, nil
	case t.tables.isDrained(c.Host) == c.On:
		return DrainResult{}, nil
	case c.On && t.tables.drained.latest().Len() >= MaxDrainedHosts:
		return nil, fmt.Errorf("%w: %d hosts are drained; undrain those that no longer exist", ErrTooLarge,
			MaxDrainedHosts)
	}
	t.setDrained(c.Host, c.On)
	result := DrainResult{Changed: true}
	for _, w := range workers {
		t.editWorker(w.ID).Draining = c.On
		result.Workers = append(result.Workers, w.ID)
	}
	return result, nil
}

// setDrained adds a host that is not in the table, or deletes one that is.
func (t *tx) setDrained(host string, on bool) {
	d := &drainedHost{Host: strings.ToLower(host)}
	if sum := t.sums.sum(kindDrainedHost, d); on {
		t.digest.add(sum)
		t.tables.drained.set(drainKey(host), d)
	} else {
		t.digest.subtract(sum)
		t.tables.drained.del(drainKey(host))
	}
}
