package masterui

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"raftmaster/transport/hosts"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/uiproxy"
)

// A reverse proxy on this machine makes every caller look local. Common proxies are recognized by the headers that they
// add, or by their address. Any other is indistinguishable from a local caller, hence the advice to set a token.
var (
	// sidecarAddrs are those from which Istio's sidecar forwards inbound connections. It adds nothing to plain TCP.
	sidecarAddrs = []netip.Addr{netip.MustParseAddr("127.0.0.6"), netip.MustParseAddr("::6")}
	// proxyHeaders are in the canonical form of net/http.
	proxyHeaders = strings.Fields(`Forwarded Via X-Real-Ip X-Client-Ip X-Cluster-Client-Ip Client-Ip True-Client-Ip
		X-Remote-Addr X-Remote-Ip X-Host X-Request-Start X-Scheme Proxy-Connection Max-Forwards X-Varnish Cdn-Loop
		Fastly-Client-Ip Fly-Client-Ip X-Appengine-User-Ip X-Amzn-Trace-Id X-Cloud-Trace-Context`)
	proxyPrefixes = []string{"X-Forwarded", "X-Original", "X-Envoy-", "X-Proxy", "X-Azure-", "Cf-"}
)

// checkLocal returns an error unless the request comes directly from a process on this machine.
func (h *Handler) checkLocal(r *http.Request) error {
	var reason string
	sign := forwardedBy(r)
	switch {
	case sign != "":
		reason = "this request came through a proxy (" + sign + ")"
	case !hosts.Local(remoteAddr(r)):
		reason = "this request comes from another machine"
	case !h.isOwnHost(uiproxy.BareHost(r.Host)): // defeats DNS rebinding
		reason = "the Host header names neither loopback nor this master"
	default:
		return nil
	}
	return forbidden("no admin token is configured, and " + reason +
		"; " + tokenAdvice + ", or run raftctl beside the master " + h.ownHost() + ", in its container if it has one")
}

// isOwnHost reports whether host, a result of uiproxy.BareHost, names loopback or this master.
func (h *Handler) isOwnHost(host string) bool {
	if host == "" {
		return false
	}
	return hosts.Loopback(host) || host == uiproxy.BareHost(h.ownHost())
}

// forwardedBy returns the evidence that a proxy forwarded the request, or "". An empty header counts too.
func forwardedBy(r *http.Request) string {
	if fromSidecar(r) {
		return "a sidecar at " + remoteAddr(r).String()
	}
	for name := range r.Header {
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		if slices.Contains(proxyHeaders, name) || slices.ContainsFunc(proxyPrefixes, hasPrefix) {
			return name
		}
	}
	if !r.ProtoAtLeast(1, 1) {
		return r.Proto // nginx uses HTTP/1.0 for upstream requests by default; current clients do not
	}
	return ""
}

func fromSidecar(r *http.Request) bool { return slices.Contains(sidecarAddrs, remoteAddr(r).Unmap()) }

// remoteAddr returns the address of the connection. An unparsable one yields the zero Addr, which matches nothing.
func remoteAddr(r *http.Request) netip.Addr {
	addr, _ := netip.ParseAddr(uibase.RemoteIP(r))
	return addr
}

// ownHost returns the host:port of this master's web URL.
func (h *Handler) ownHost() string { return hostOf(h.opts.State.Brief().WebURL) }

// hostOf returns the host:port of a URL, or "" if it is invalid.
func hostOf(rawURL string) string {
	u, err := url.Parse(rawURL)
	if err != nil {
		return ""
	}
	return u.Host
}
