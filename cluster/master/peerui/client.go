package peerui

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"raftmaster/cluster/master/node"
	"raftmaster/transport/hosts"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/web/logmask"
	"raftmaster/transport/web/uiproxy"
)

// maxSparkAddresses bounds the cache of sparkAddresses.
const maxSparkAddresses = 16384

// Prober is the part of sparkrpc.Endpoint that checks whether a Spark process is alive at an address.
type Prober interface {
	Probe(to sparkmsg.Address, endpoint string, timeout time.Duration, done func(sparkrpc.ProbeResult))
}

// Credentials secure the requests to peers; see the fields TLS and AddPageTokens of uiproxy.Client.
type Credentials interface {
	PeerTLS(host string) *tls.Config
	AddPageTokens(header http.Header, audience string) error
}

// ClientConfig holds the dependencies of the client. All are required.
type ClientConfig struct {
	// OnLoopback is as in uiproxy.Client. OwnAddresses are the "host:port" of this master's listeners.
	OnLoopback   bool
	OwnAddresses []string
	// NodeStatus tells the addresses of the other masters.
	NodeStatus  func() node.Status
	RPC         Prober
	Credentials Credentials
	// Mask returns the secrets to hide in logs and proxied pages.
	Mask func() logmask.Mask
}

// NewClient returns the client for the web UIs of peers.
func NewClient(cfg ClientConfig) *uiproxy.Client {
	spark := &sparkAddresses{rpc: cfg.RPC, known: map[netip.AddrPort]bool{}}
	return &uiproxy.Client{
		OnLoopback: cfg.OnLoopback,
		Masters: func() []string {
			return slices.Concat(cfg.OwnAddresses, masterAddresses(cfg.NodeStatus().Peers))
		},
		RunsSpark:     spark.contains,
		TLS:           cfg.Credentials.PeerTLS,
		AddPageTokens: cfg.Credentials.AddPageTokens,
		Mask:          cfg.Mask,
	}
}

// masterAddresses returns the ports that the masters advertise, under both their public and their cluster host.
func masterAddresses(masters []node.Peer) []string {
	var out []string
	for _, p := range masters {
		out = append(out, p.Address)
		for _, address := range []string{p.WebURL, p.RESTURL} {
			if u, err := url.Parse(address); err == nil && u.Host != "" {
				out = append(out, u.Host, net.JoinHostPort(uiproxy.BareHost(p.Address), u.Port()))
			}
		}
	}
	return out
}

// sparkAddresses caches the successful probes, because a proxied page causes dozens of requests.
type sparkAddresses struct {
	rpc Prober

	mu    sync.Mutex
	known map[netip.AddrPort]bool
}

// contains reports whether a Spark process other than a master responds at an address, or has done so before.
func (c *sparkAddresses) contains(ctx context.Context, a netip.AddrPort) bool {
	c.mu.Lock()
	known := c.known[a]
	c.mu.Unlock()
	if known {
		return true
	}
	if !c.probe(ctx, a) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.known) >= maxSparkAddresses {
		clear(c.known)
	}
	c.known[a] = true
	return true
}

func (c *sparkAddresses) probe(ctx context.Context, a netip.AddrPort) bool {
	to := sparkmsg.Address{Host: hosts.Bracketed(a.Addr().String()), Port: int32(a.Port())}
	result := make(chan sparkrpc.ProbeResult, 1)
	c.rpc.Probe(to, "Master", fetchTimeout, func(r sparkrpc.ProbeResult) { result <- r })
	select {
	case r := <-result:
		return r == sparkrpc.ProbeFalse // A master also answers at addresses that it does not know, such as a relay's.
	case <-ctx.Done():
		return false
	}
}
