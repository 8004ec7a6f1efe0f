package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/resolve"
	"raftmaster/transport/web/masterui"
)

// resolveAs makes the shell's machine find these addresses for every name. It returns the number of lookups.
func (s *shell) resolveAs(addresses ...string) *atomic.Int32 {
	var lookups atomic.Int32
	s.term.Resolver = &resolve.Resolver{Query: func(context.Context, string, int) (found []netip.Addr, _ error) {
		lookups.Add(1)
		if len(addresses) == 0 {
			return nil, &net.DNSError{IsNotFound: true}
		}
		for _, address := range addresses {
			found = append(found, netip.MustParseAddr(address))
		}
		return found, nil
	}}
	return &lookups
}

// startNamedWorker starts a worker at 127.0.0.1, and waits until the leader has found its name in the hosts file.
func (c *realCluster) startNamedWorker() (w adminapi.Worker) {
	c.t.Helper()
	common := c.peerConfig()
	common.Host = "127.0.0.1"
	if _, err := net.LookupAddr(common.Host); err != nil {
		capability.Missing(c.t, "/etc/hosts must name %s: %v", common.Host, err)
	}
	peer := c.startWorkerWith(common)
	eventually.True(c.t, "the worker's name", func() bool {
		w = decode[adminapi.WorkerResponse](c.run("worker -o json", peer.ID()).ok()).Worker
		return w.HostName != ""
	})
	return w
}

func TestChangesCompareTheLeadersNameWithThisMachines(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, func(cfg *config.Config) { cfg.Deploy.DecommissionEnabled = true })
	named := c.startNamedWorker()
	other := c.startWorker().Address().Host
	name := named.HostName
	nameAndPort := fmt.Sprint(name, ":", named.Port)
	const noWorker = "192.0.2.1"
	changes := []string{"drain", "undrain", "decommission", "decommission --host", "compat clear"}

	for _, found := range [][]string{{other}, {noWorker, other}, {named.Host, other}} {
		c.resolveAs(found...)
		for _, change := range changes {
			c.run(change, name, "--yes").expect(ctl.ExitUsage, named.Host, other)
		}
		c.run("drain --wait", nameAndPort).expect(ctl.ExitUsage, named.Host, other)
		c.run("drain", named.ID, name).expect(ctl.ExitUsage, named.Host, other)
		c.run("worker", name).ok(named.ID)
	}
	c.resolveAs(named.Host, other)
	c.run("drain unknown-to-the-masters").expect(ctl.ExitUsage, named.Host, other)
	c.run("workers --state draining,decommissioned").ok("no workers match")

	for _, found := range [][]string{nil, {named.Host}, {noWorker}, {noWorker, named.Host}} {
		c.resolveAs(found...)
		for _, change := range changes {
			c.run(change, name, "--dry-run -o json").ok(named.ID)
			c.run(change, nameAndPort, "--dry-run -o json").ok(named.ID)
		}
	}

	lookups := c.resolveAs(other)
	prefix := named.ID[:len(named.ID)-1]
	for _, change := range changes {
		for _, worker := range []string{named.ID, prefix, named.Host, fmt.Sprint(named.Host, ":", named.Port)} {
			c.run(change, worker, "--dry-run -o json").ok(named.ID)
		}
		c.run(change, "worker-", "--yes").expect(ctl.ExitUsage, "2 matches")
	}
	assert.Zero(t, lookups.Load(), "lookups for IDs and addresses")
}

// The IDs of these workers start with worker-1970.
func TestHostNamedLikeTheStartOfEveryWorkerID(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, func(cfg *config.Config) { cfg.Deploy.DecommissionEnabled = true })
	other := c.startWorker()
	c.resolveAs("192.0.2.1")
	c.run("drain --dry-run worker-1").expect(ctl.ExitError, "no worker has")

	meant := c.startWorker()
	c.resolveAs(meant.Address().Host)
	for _, command := range []string{
		"worker", "describe", "workers --host", "drain --dry-run", "undrain --dry-run", "decommission --dry-run",
		"decommission --dry-run --host", "compat clear --dry-run", "events --subject",
	} {
		c.run(command, "worker-1", "-o", "json").ok(meant.ID()).lacks(other.ID())
	}
}

// The address that a worker advertises need not be the first of its host.
func TestEventsOfAHostWithSeveralAddresses(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	other := c.startWorker()
	meant := c.startWorker()
	c.resolveAs("192.0.2.1", meant.Address().Host)
	c.run("events --subject node1 -o json").ok(meant.ID()).lacks(other.ID())
}

// unnamedHosts is a master that knows its workers only by their IP addresses.
type unnamedHosts struct{ *fakeMaster }

func (m unnamedHosts) Resolve(name string, _ ...string) (adminapi.Ref, error) {
	for _, w := range m.cluster.Workers {
		if w.Host == name {
			return adminapi.Ref{Kind: adminapi.KindWorker, ID: w.ID}, nil
		}
	}
	return adminapi.Ref{}, adminapi.Errorf(adminapi.CodeNotFound, "no worker matches")
}

func (m unnamedHosts) Drain(_ context.Context, r adminapi.DrainRequest) (adminapi.WorkerChange, error) {
	if _, err := m.Resolve(r.Worker); err != nil {
		return adminapi.WorkerChange{}, err
	}
	return adminapi.WorkerChange{Host: r.Worker}, m.change(r.Worker, r.DryRun)
}

// interfaceAddress returns the first address of this machine that is neither loopback nor link-local.
func interfaceAddress(t *testing.T) string {
	t.Helper()
	addrs, err := net.InterfaceAddrs()
	require.NoError(t, err)
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	t.Skip("LEFT OUT: this machine has no address but loopback")
	return ""
}

// Debian's hosts file gives a machine's own name to 127.0.1.1, but its worker advertises the address of an interface.
func TestOwnNameOnLoopbackMeansTheInterfacesToo(t *testing.T) {
	t.Parallel()
	name, err := os.Hostname()
	require.NoError(t, err)
	own := interfaceAddress(t)
	c, s := newFakeCluster(t, func(m *fakeMaster, o *masterui.Options) {
		o.Details = unnamedHosts{m}
		o.Operations = unnamedHosts{m}
	})
	c[0].cluster.Workers = []adminapi.Worker{{ID: "local-worker", Host: own}}
	s.resolveAs("127.0.1.1")
	s.run("workers --host", name).ok("local-worker")
	s.run("events --subject", name).ok("showing the events of " + own)
	s.run("drain", name).ok()
	c[0].expectChanges(t, own)

	s.run("drain another-name").expect(ctl.ExitError, "no worker matches")
	s.resolveAs("127.0.1.1", "203.0.113.9")
	s.run("drain", name).expect(ctl.ExitError, "no worker matches")
	s.resolveAs()
	s.run("drain", name).expect(ctl.ExitError, "no worker matches")

	c[0].cluster.Workers = []adminapi.Worker{{Host: own}, {Host: "127.0.1.1"}}
	s.resolveAs("127.0.1.1")
	s.run("drain", name).expect(ctl.ExitUsage, own, "127.0.1.1")
	c[0].expectChanges(t)
}

// ssh would wait for the answer.
func TestSlowNameServerStillMakesANameAmbiguous(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t, withNamedHosts)
	c[0].cluster.Workers = []adminapi.Worker{{Host: "192.0.2.1", HostName: "worker-2"}, {Host: "192.0.2.2"}}
	s.term.Resolver = &resolve.Resolver{Query: func(context.Context, string, int) ([]netip.Addr, error) {
		time.Sleep(1500 * time.Millisecond)
		return []netip.Addr{netip.MustParseAddr("192.0.2.2")}, nil
	}}
	s.run("drain worker-2").expect(ctl.ExitUsage, "192.0.2.1, 192.0.2.2")
	c[0].expectChanges(t)
}

// namedHosts is a master that takes every name for the host 192.0.2.1. Only the name worker-2 leads to a worker.
type namedHosts struct{ *fakeMaster }

func withNamedHosts(m *fakeMaster, o *masterui.Options) {
	o.Details = namedHosts{m}
	o.Operations = namedHosts{m}
}

func (namedHosts) Resolve(name string, _ ...string) (adminapi.Ref, error) {
	if name == "worker-2" {
		return adminapi.Ref{Kind: adminapi.KindWorker, ID: "worker-20260102030405-192.0.2.1-7078"}, nil
	}
	return adminapi.Ref{}, adminapi.Errorf(adminapi.CodeNotFound, "no worker matches")
}

func (m namedHosts) Drain(_ context.Context, r adminapi.DrainRequest) (adminapi.WorkerChange, error) {
	host := r.Worker
	if net.ParseIP(host) == nil {
		host = "192.0.2.1"
	}
	return adminapi.WorkerChange{Host: host}, m.change(r, r.DryRun)
}

func TestDrainedHostWithoutAWorkerCanMakeANameAmbiguous(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t, withNamedHosts)
	c[0].cluster.DrainedHosts = []string{"192.0.2.1", "192.0.2.2"}
	s.resolveAs("192.0.2.2")
	s.run("undrain w1").expect(ctl.ExitUsage, "192.0.2.1, 192.0.2.2")
	c[0].expectChanges(t)
}

func TestHostNameThatIsAlsoAPrefixOfIDsIsCompared(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t, withNamedHosts)
	c[0].cluster.Workers = []adminapi.Worker{{Host: "192.0.2.1", HostName: "worker-2"}, {Host: "192.0.2.2"}}
	s.resolveAs("192.0.2.2")
	s.run("drain worker-2").expect(ctl.ExitUsage, "192.0.2.1, 192.0.2.2")
	c[0].expectChanges(t)
}
