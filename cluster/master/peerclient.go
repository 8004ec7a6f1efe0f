package master

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"sync"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/web/uiproxy"
)

// maxSparkAddresses bounds the cache of sparkAddresses.
const maxSparkAddresses = 16384

// newPeerClient returns the client for the web UIs of peers. listeners are this master's, or nil. The client must not
// be used before the cluster port is served.
func (s *Server) newPeerClient(listeners ...net.Listener) *uiproxy.Client {
	var own []string
	for _, ln := range listeners {
		if ln != nil {
			own = append(own, ln.Addr().String())
		}
	}
	spark := &sparkAddresses{known: map[netip.AddrPort]bool{}, probe: s.probeSpark}
	return &uiproxy.Client{
		OwnHosts:  []string{s.cfg.PublicHost, s.cfg.AdvertiseHost},
		Masters:   func() []string { return slices.Concat(own, s.masterAddresses()) },
		RunsSpark: spark.contains, TLS: s.creds.PeerTLS, AddPageTokens: s.creds.AddPageTokens,
	}
}

// masterAddresses returns the ports that the masters advertise, under both their public and their cluster host.
func (s *Server) masterAddresses() (out []string) {
	for _, p := range s.node.Status().Peers {
		out = append(out, p.Address)
		for _, address := range []string{p.WebURL, p.RESTURL} {
			if u, err := url.Parse(address); err == nil && u.Host != "" {
				out = append(out, u.Host, net.JoinHostPort(uiproxy.BareHost(p.Address), u.Port()))
			}
		}
	}
	return out
}

// probeSpark reports whether a Spark process responds at an address.
func (s *Server) probeSpark(ctx context.Context, a netip.AddrPort) bool {
	to, result := sparkmsg.Address{Host: a.Addr().String(), Port: int32(a.Port())}, make(chan sparkrpc.ProbeResult, 1)
	if a.Addr().Is6() {
		to.Host = "[" + to.Host + "]"
	}
	s.rpc.Probe(to, sparkrpc.VerifierEndpoint, fetchTimeout, func(r sparkrpc.ProbeResult) { result <- r })
	select {
	case r := <-result:
		return r == sparkrpc.ProbeTrue || r == sparkrpc.ProbeFalse
	case <-ctx.Done():
		return false
	}
}

// sparkAddresses caches the successful probes, because a proxied page causes dozens of requests.
type sparkAddresses struct {
	probe func(context.Context, netip.AddrPort) bool

	mu    sync.Mutex
	known map[netip.AddrPort]bool
}

func (c *sparkAddresses) contains(ctx context.Context, a netip.AddrPort) bool {
	c.mu.Lock()
	known := c.known[a]
	c.mu.Unlock()
	if known || !c.probe(ctx, a) {
		return known
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.known) >= maxSparkAddresses {
		clear(c.known)
	}
	c.known[a] = true
	return true
}
