// Package hosts classifies host names and addresses as loopback, wildcard or remote. Only FirstRemoteHost resolves
// names.
package hosts

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Bracketed returns host as Spark writes it in RPC addresses, IDs and URLs: an IPv6 address has brackets, so that a
// port can be appended (RpcAddress.scala). They are optional in the argument.
func Bracketed(host string) string {
	host = Bare(host)
	if ip, err := netip.ParseAddr(host); err == nil && ip.Is6() {
		return "[" + host + "]"
	}
	return host
}

// Bare returns host without the brackets of an IPv6 address, as package net and certificates need it.
func Bare(host string) string { return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]") }

// Loopback reports whether host, a name or address without a port, denotes loopback. IPv6 brackets are optional.
func Loopback(host string) bool {
	h := strings.ToLower(Bare(host))
	if h == "localhost" || strings.HasSuffix(h, ".localhost") || h == "localhost.localdomain" {
		return true
	}
	ip := net.ParseIP(h)
	return ip != nil && ip.IsLoopback()
}

// Matches reports whether a person who writes name means host: they are equal, or name is the first label of host.
// Case and the notation of an IPv6 address do not matter. An empty name matches nothing.
func Matches(name, host string) bool {
	name = Bare(name)
	host = Bare(host)
	if name == "" {
		return false
	}
	if ip := net.ParseIP(host); ip != nil {
		return ip.Equal(net.ParseIP(name))
	}
	label, _, _ := strings.Cut(host, ".")
	return strings.EqualFold(name, host) || strings.EqualFold(name, label)
}

// Wildcard reports whether host is an unspecified address, which can be bound but not dialed.
func Wildcard(host string) bool {
	ip := net.ParseIP(Bare(host))
	return ip != nil && ip.IsUnspecified()
}

// Local reports whether addr is loopback or belongs to an interface of this machine.
func Local(addr netip.Addr) bool {
	if addr.IsLoopback() {
		return true
	}
	own, _ := net.InterfaceAddrs() // on failure only loopback is local
	return slices.ContainsFunc(own, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(addr.AsSlice())
	})
}
