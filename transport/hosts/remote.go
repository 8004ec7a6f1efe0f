package hosts

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// Lookup resolves a host name, like net.DefaultResolver.LookupNetIP.
type Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

// lookupTimeout bounds a call of FirstRemoteHost.
const lookupTimeout = 2 * time.Second

// OnLoopback reports whether a listener is bound to loopback. Checking the host name is not enough, as systems
// such as Debian map the machine's own name to 127.0.1.1 in /etc/hosts.
func OnLoopback(bound net.Addr) bool {
	at, ok := bound.(*net.TCPAddr)
	return ok && at.IP.IsLoopback()
}

// FirstRemoteHost returns the first host that resolves to an address other than loopback or a wildcard, or "" if there
// is none. It skips hosts that do not resolve, because the name server may not be up yet.
func FirstRemoteHost(ctx context.Context, lookup Lookup, others []string) string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, host := range others {
		bare := Bare(host)
		ips := []netip.Addr{}
		if ip, err := netip.ParseAddr(bare); err == nil {
			ips = append(ips, ip)
		} else if found, err := lookup(ctx, "ip", bare); err == nil {
			ips = found
		}
		for _, ip := range ips {
			ip = ip.Unmap()
			if !ip.IsLoopback() && !ip.IsUnspecified() {
				return host
			}
		}
	}
	return ""
}
