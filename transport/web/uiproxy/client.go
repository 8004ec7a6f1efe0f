package uiproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"raftmaster/transport/hosts"
	"raftmaster/transport/resolve"
	"raftmaster/transport/web/logmask"
)

const (
	dialTimeout   = 5 * time.Second
	headerTimeout = 30 * time.Second
	// maxHeader limits a response header.
	maxHeader = 64 << 10
	// masterHeader marks every request to a peer. Masters reject such requests, which also covers their addresses that
	// the sender does not know.
	masterHeader = "X-Raftmaster-To-Peer"
)

var (
	// ErrForbiddenPeer means that a request was not sent because its destination is not a peer's. The errors that wrap
	// it give the rule and the next step.
	ErrForbiddenPeer = errors.New("address is not allowed for a worker or application")
	// ErrFromMaster is a master's response if FromMaster is true.
	ErrFromMaster = errors.New("this is a master's port, but a worker or application has registered it as its web UI")

	errReserved = fmt.Errorf("%w: it is a master's port, or a link-local, multicast or cloud metadata address; "+
		"have the process advertise another one", ErrForbiddenPeer)
	errNoSpark = fmt.Errorf("%w: the process has not registered from there, and does not answer Spark's RPC there; "+
		"check that it runs, and that the masters can reach its RPC port", ErrForbiddenPeer)
	errLoopback = fmt.Errorf("%w: a master reaches its own loopback only for a Spark process that has registered "+
		"from the same machine and answers there; check that it runs, or have it advertise the IP address of a "+
		"network interface (SPARK_LOCAL_IP, SPARK_LOCAL_HOSTNAME)", ErrForbiddenPeer)
)

// FromMaster reports whether a master sent the request to the address that a peer has registered.
func FromMaster(r *http.Request) bool { return r.Header.Get(masterHeader) != "" }

// Peer is a worker or an application.
type Peer struct {
	// URL is its registered web UI. Requests use only the scheme and the port, and for HTTPS the name in the
	// certificate.
	URL string
	// Host and Port are its RPC address.
	Host string
	Port int
	// Source is the IP address from which it registered, if known.
	Source string
}

// base returns the URL at which the master reaches the peer's web UI, and the host of the registered URL.
func (p Peer) base() (base *url.URL, publicHost string, err error) {
	u, err := url.Parse(p.URL)
	if err != nil || u.Host == "" || u.User != nil || portOf(u) == "" || p.Host == "" {
		return nil, "", errors.New("no usable web UI address is registered")
	}
	return &url.URL{Scheme: u.Scheme, Host: net.JoinHostPort(hosts.Bare(p.Host), portOf(u))}, u.Hostname(), nil
}

// registeredHere reports whether Source is this machine's. A link-local address is unique only on its link.
func (p Peer) registeredHere() bool {
	source, err := netip.ParseAddr(p.Source)
	return err == nil && !source.IsLinkLocalUnicast() && hosts.Local(source)
}

// portOf returns the port of an HTTP or HTTPS URL, or "" for another scheme.
func portOf(u *url.URL) string {
	usual, ok := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	if !ok {
		return ""
	}
	if port := u.Port(); port != "" {
		return port
	}
	return usual
}

// Client sends a master's requests to the web UIs of its peers. All functions but Mask are required, and must be
// safe for concurrent use.
type Client struct {
	// OnLoopback means that this master's RPC port listens on loopback alone.
	OnLoopback bool
	// Masters returns the listening addresses of all masters, as HOST:PORT. A wildcard stands for this machine.
	Masters func() []string
	// RunsSpark reports whether a Spark process other than a master answers RPC requests at an address.
	RunsSpark func(context.Context, netip.AddrPort) bool
	// TLS returns a new configuration that verifies the given host and offers this master's client certificates.
	TLS func(host string) *tls.Config
	// AddPageTokens adds this master's tokens for the web UI at audience, as HOST:PORT, to a request's header.
	AddPageTokens func(header http.Header, audience string) error
	// Mask returns the secrets to hide in logs and proxied pages.
	Mask func() logmask.Mask
}

// Get requests a path from a peer with this master's credentials. It does not follow redirects.
func (c *Client) Get(ctx context.Context, peer Peer, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	// A driver of Spark 4.3 can log a NullPointerException if it compresses a response while its web UI is starting.
	req.Header.Set("Accept-Encoding", "identity")
	return c.send(req, peer, true)
}

// ProbeDriver returns the status of a request without a token, or 0 if this master has no token for JWSFilter anyway.
// The status is 403 while a driver behind that filter serves its start-up page. Later, Jetty redirects the path ahead
// of the filter.
func (c *Client) ProbeDriver(ctx context.Context, peer Peer) (int, error) {
	tokens := http.Header{}
	if err := c.AddPageTokens(tokens, peer.Host); err != nil {
		return 0, fmt.Errorf("sign page token: %w", err)
	}
	if tokens.Get("Authorization") == "" {
		return 0, nil
	}
	unsigned := *c
	unsigned.AddPageTokens = func(http.Header, string) error { return nil }
	resp, err := unsigned.Get(ctx, peer, "/api")
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	return resp.StatusCode, nil
}

// send directs req, which it modifies, to the peer. Every request dials, so the address is checked every time.
func (c *Client) send(req *http.Request, peer Peer, withCredentials bool) (*http.Response, error) {
	base, publicHost, err := peer.base()
	if err != nil {
		return nil, err
	}
	req.URL.Scheme = base.Scheme
	req.URL.Host = base.Host
	req.Host = ""
	req.Header.Set(masterHeader, "true")
	if withCredentials {
		if err := c.AddPageTokens(req.Header, base.Host); err != nil {
			return nil, fmt.Errorf("sign page token: %w", err)
		}
	}
	dialer := net.Dialer{Timeout: dialTimeout,
		ControlContext: func(ctx context.Context, _, address string, _ syscall.RawConn) error {
			return c.check(ctx, peer, address)
		}}
	transport := &http.Transport{
		DialContext: resolve.Dialer{Base: dialer}.DialContext, DisableKeepAlives: true,
		MaxResponseHeaderBytes: maxHeader, ResponseHeaderTimeout: headerTimeout, TLSHandshakeTimeout: dialTimeout,
	}
	if base.Scheme == "https" {
		// The certificate names the host that browsers use, which is SPARK_PUBLIC_DNS if that is set. Jetty requires
		// the same name in the Host header.
		cfg := c.TLS(publicHost)
		req.Host = net.JoinHostPort(publicHost, base.Port())
		if !withCredentials {
			cfg.Certificates = nil
		}
		transport.TLSClientConfig = cfg
	}
	return transport.RoundTrip(req)
}

// check fails with ErrForbiddenPeer unless a resolved address is on the peer's own machine and is not a master's. A
// peer can name any host, so the machine is its own only if it registered from there or a Spark process other than a
// master runs there. If other machines can register, loopback needs both: their peers can name the RPC port of a local
// process, or come through a relay on this machine.
func (c *Client) check(ctx context.Context, peer Peer, address string) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	ip := to.Addr().Unmap().WithZone("")
	switch ip { // A connection to an unspecified address reaches loopback.
	case netip.IPv4Unspecified():
		ip = netip.MustParseAddr("127.0.0.1")
	case netip.IPv6Unspecified():
		ip = netip.IPv6Loopback()
	}
	if !allowedIP(ip) || c.isMaster(ctx, ip, to.Port()) {
		return errReserved
	}
	if ip.IsLoopback() && !c.OnLoopback {
		if !peer.registeredHere() || !c.runsPeer(ctx, ip, peer) {
			return errLoopback
		}
		return nil
	}
	if ip.String() != peer.Source && !c.runsPeer(ctx, ip, peer) {
		return errNoSpark
	}
	return nil
}

// runsPeer reports whether a Spark process other than a master answers on the peer's RPC port at ip.
func (c *Client) runsPeer(ctx context.Context, ip netip.Addr, peer Peer) bool {
	rpc := netip.AddrPortFrom(ip, uint16(peer.Port))
	return !c.isMaster(ctx, ip, rpc.Port()) && c.RunsSpark(ctx, rpc)
}

func (c *Client) isMaster(ctx context.Context, ip netip.Addr, port uint16) bool {
	return slices.ContainsFunc(c.Masters(), func(master string) bool {
		host, masterPort, _ := net.SplitHostPort(master)
		if masterPort != strconv.Itoa(int(port)) {
			return false
		}
		if hosts.Wildcard(host) {
			return hosts.Local(ip)
		}
		// A master whose name does not resolve still rejects the request; see masterHeader.
		ips, _ := resolve.Default.Lookup(ctx, host)
		return slices.Contains(ips, ip)
	})
}

// metadataAddresses are the cloud metadata services that are not link-local: AWS over IPv6, and Alibaba Cloud.
var metadataAddresses = []netip.Addr{netip.MustParseAddr("fd00:ec2::254"), netip.MustParseAddr("100.100.100.200")}

func allowedIP(ip netip.Addr) bool {
	return ip.IsLoopback() || ip.IsGlobalUnicast() && !slices.Contains(metadataAddresses, ip)
}

// BareHost returns host in lower case, without port, brackets and trailing dot.
func BareHost(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(hosts.Bare(host), "."))
}
