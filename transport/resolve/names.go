package resolve

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"raftmaster/transport/hosts"
)

const (
	// nameLifetime is how long an answer is used before it is requested again, also if there was no name.
	nameLifetime = 10 * time.Minute
	// nameRetry takes its place if no name server answered.
	nameRetry = time.Minute
	// maxNameLookups limits the reverse lookups that run at a time.
	maxNameLookups = 8
)

// Names finds the names of IP addresses in the background, so that no method waits for a name server. Whoever controls
// an address can choose its name, so the names are for people and prove nothing. The zero value is ready to use. It is
// safe for concurrent use.
type Names struct {
	// Query looks up the names of an address. Nil means the system's resolver.
	Query func(ctx context.Context, addr netip.Addr) ([]string, error)

	mu    sync.RWMutex
	known map[string]hostName
	busy  bool // lookups are in progress
}

type hostName struct {
	name    string
	version int64
	expires time.Time
}

// Of returns the last known name of an IP address that was passed to Update with at least that version, or "".
func (n *Names) Of(host string, version int64) string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if n.known[host].version < version {
		return ""
	}
	return n.known[host].name
}

// Update starts to look up the IP addresses among all whose names are missing or old, and forgets all others. Each has
// a version, which rises when the address may have passed to another machine, and so discards its name. Update does
// nothing while earlier lookups are in progress, so call it periodically. No lookup starts after ctx has ended.
func (n *Names) Update(ctx context.Context, all map[string]int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.busy {
		return
	}
	now := time.Now()
	kept := make(map[string]hostName, len(n.known))
	due := map[string]netip.Addr{}
	for host, version := range all {
		addr, err := netip.ParseAddr(hosts.Bare(host))
		if err != nil {
			continue
		}
		kept[host] = n.known[host]
		if kept[host].version < version {
			kept[host] = hostName{version: version}
		}
		if !now.Before(kept[host].expires) {
			due[host] = addr
		}
	}
	n.known = kept
	if len(due) > 0 {
		n.busy = true
		go n.lookUpAll(ctx, due)
	}
}

func (n *Names) lookUpAll(ctx context.Context, due map[string]netip.Addr) {
	var lookups errgroup.Group
	lookups.SetLimit(maxNameLookups)
	for host, addr := range due {
		lookups.Go(func() error {
			if ctx.Err() == nil {
				n.lookUp(ctx, host, addr)
			}
			return nil
		})
	}
	_ = lookups.Wait() // none returns an error
	n.mu.Lock()
	defer n.mu.Unlock()
	n.busy = false
}

func (n *Names) lookUp(ctx context.Context, host string, addr netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	query := n.Query
	if query == nil {
		query = systemNames
	}
	names, err := query(ctx, addr)
	cause, isDNS := errors.AsType[*net.DNSError](err)
	unnamed := isDNS && cause.IsNotFound
	name := ""
	if len(names) > 0 {
		name = strings.TrimSuffix(names[0], ".")
	} else if unnamed {
		name = ownName(addr)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	last := n.known[host]
	if name == "" && !unnamed {
		n.known[host] = hostName{last.name, last.version, time.Now().Add(nameRetry)}
		return
	}
	n.known[host] = hostName{name, last.version, time.Now().Add(nameLifetime)}
}

// ownName returns this machine's name if addr is that of one of its network interfaces, or else "". Debian's hosts file
// gives that name to 127.0.1.1 instead.
func ownName(addr netip.Addr) string {
	if addr.IsLoopback() || !hosts.Local(addr) {
		return ""
	}
	name, _ := os.Hostname() // "" on failure
	return name
}

// systemNames asks the system's resolver. Queries for loopback addresses stay on this machine (RFC 6303).
func systemNames(ctx context.Context, addr netip.Addr) ([]string, error) {
	system := net.DefaultResolver
	if addr.IsLoopback() {
		system = &net.Resolver{PreferGo: true, Dial: dialLocalServer}
	}
	return system.LookupAddr(ctx, addr.String())
}

func dialLocalServer(ctx context.Context, network, server string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(server)
	if err != nil || !hosts.Loopback(host) {
		return nil, errServerSkipped
	}
	return new(net.Dialer).DialContext(ctx, network, server)
}
