package limit

import (
	"context"
	"net"
	"slices"

	"raftmaster/transport/resolve"
	"raftmaster/transport/wait"
)

// RemoteIP returns the remote IP address of c without port or zone, IPv4-mapped addresses in IPv4 form. For a
// connection that is not TCP it returns the whole remote address.
func RemoteIP(c net.Conn) string {
	if tcp, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		return tcp.IP.String()
	}
	return c.RemoteAddr().String()
}

// Resolve looks up host names or IP literals concurrently and returns their addresses for Config.Exempt. A host that
// does not resolve before ctx is done is left out, so its connections are limited like any others.
func Resolve(ctx context.Context, hosts []string) []string {
	return slices.Concat(wait.Map(hosts, func(host string) (found []string) {
		ips, _ := resolve.Default.Lookup(ctx, host)
		for _, ip := range ips {
			found = append(found, ip.String())
		}
		return found
	})...)
}
