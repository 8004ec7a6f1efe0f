package fsm

import (
	"fmt"
	"strings"
)

// Spark sends ApplicationFinished to every worker (B-113), but only the hosts that ran an executor of the application
// have anything to clean up (B-214). The state therefore records those hosts. It records hosts and not workers, because
// the shuffle service may belong to another worker of the host, or to one that has been restarted with a new id.
//
// The hosts have a table of their own, so that adding one does not hash the others again. An application whose hosts
// are not all in the table has HostsUnknown and none at all; its end is announced to every worker.

// hostsRetainedMillis is how long a completed application keeps its hosts at least, so that a new leader can repeat the
// notification. It exceeds the time for which a leader does that.
const hostsRetainedMillis = 2 * 60_000

// appHost records that a host was given an executor of an application.
type appHost struct {
	AppID string `codec:",omitempty"`
	Host  string `codec:",omitempty"` // of the worker's RPC address, in lower case
}

func appHostKey(appID, host string) tableKey { return pairKey(appID, strings.ToLower(host)) }

// WorkersToNotify returns the workers, including DEAD ones, that get ApplicationFinished for an application.
func (v View) WorkersToNotify(a *Application) []WorkerRef { return v.state().tables.workersToNotify(a) }

func (t *tables) workersToNotify(a *Application) []WorkerRef {
	var refs []WorkerRef
	if a.HostsUnknown {
		for _, w := range t.workers.collect(anyKey) {
			refs = append(refs, w.Ref())
		}
		return refs
	}
	for _, h := range t.appHosts.collect(pairKey(a.ID, "")) {
		for _, w := range t.workersOnHost(h.Host) {
			refs = append(refs, w.Ref())
		}
	}
	return refs
}

// workersOnHost returns the workers of a host, including DEAD ones, without the edits of the current command.
func (t *tables) workersOnHost(host string) []*Worker {
	var workers []*Worker
	for _, id := range t.workerByHost.collect(hostKey(host, "")) {
		w, _ := t.workers.get(idKey(id))
		workers = append(workers, w)
	}
	return workers
}

// recordHost adds a host to those of an application, which must be an edited copy.
func (t *tx) recordHost(a *Application, host string) {
	if a.HostsUnknown {
		return
	}
	if _, known := t.tables.appHosts.get(appHostKey(a.ID, host)); known {
		return
	}
	if a.HostCount >= maxAppHosts || t.excessHistory(a.Source, hostsFraction) > 0 {
		t.forgetHosts(a.ID)
		return
	}
	t.putAppHost(a.ID, host)
	a.HostCount++
}

func (t *tx) putAppHost(appID, host string) {
	key := appHostKey(appID, host)
	h := appHost{AppID: string(key[:len(appID)]), Host: string(key[len(appID)+1:])} // shares the memory of the key
	t.digest.add(t.sums.sum(kindAppHost, h))
	t.chargeAppHost(h, 1)
	t.tables.appHosts.set(key, h)
}

// forgetHosts deletes the hosts of an application and marks them as unknown.
func (t *tx) forgetHosts(appID string) {
	for _, h := range t.tables.appHosts.collect(pairKey(appID, "")) {
		t.digest.subtract(t.sums.sum(kindAppHost, h))
		t.chargeAppHost(h, -1)
		t.tables.appHosts.del(appHostKey(h.AppID, h.Host))
	}
	a := t.editApp(appID)
	a.HostCount = 0
	a.HostsUnknown = true
}

// expireHosts forgets the hosts of the applications that finished more than hostsRetainedMillis ago. On a large cluster
// they would otherwise displace the history that operators read.
func (t *tx) expireHosts() {
	g := t.editGlobals()
	t.tables.completed.latest().Ascend(numberKey(g.HostsExpired+1), func(_ tableKey, id string) bool {
		a := t.app(id)
		if t.meta.NowMillis-a.EndMillis <= hostsRetainedMillis {
			return false
		}
		t.forgetHosts(id)
		g.HostsExpired = a.CompletedSeq
		return true
	})
}

// hosts verifies that the table of hosts matches the applications.
func (c *checker) hosts() error {
	err := visit(&c.t.appHosts, func(h appHost) error {
		if a, ok := c.v.Application(h.AppID); !ok || a.HostsUnknown {
			return fmt.Errorf("host %s is recorded for %s, which is no application with known hosts", h.Host, h.AppID)
		}
		c.app(h.AppID).hosts++
		return nil
	})
	if err != nil {
		return err
	}
	return visit(&c.t.apps, func(a *Application) error {
		if n := c.app(a.ID).hosts; n != a.HostCount {
			return fmt.Errorf("application %s has %d hosts, want %d", a.ID, n, a.HostCount)
		}
		return nil
	})
}
