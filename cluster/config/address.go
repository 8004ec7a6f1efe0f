package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/transport/hosts"
	"raftmaster/transport/resolve"
	"raftmaster/transport/spark/frame"
)

// Address is an entry of the cluster list as the operator wrote it. The host is resolved at each dial, so that a master
// that has moved is found again.
type Address struct {
	Host string
	Port int
}

// String returns host:port, with brackets around an IPv6 host.
func (a Address) String() string { return net.JoinHostPort(hosts.Bare(a.Host), strconv.Itoa(a.Port)) }

// RPC returns the address in the form that Spark's RPC layer uses.
func (a Address) RPC() frame.Address {
	return frame.Address{Host: hosts.Bracketed(a.Host), Port: int32(a.Port)}
}

// RPCAddresses converts each address as Address.RPC does.
func RPCAddresses(addresses []Address) []frame.Address {
	var converted []frame.Address
	for _, a := range addresses {
		converted = append(converted, a.RPC())
	}
	return converted
}

// SparkURL returns spark://a:7077,b:7077.
func SparkURL[A fmt.Stringer](masters ...A) string {
	parts := make([]string, len(masters))
	for i, a := range masters {
		parts[i] = a.String()
	}
	return "spark://" + strings.Join(parts, ",")
}

// ParseCluster parses spark://a:7077,b:7077. As in Spark, each entry may have the prefix or omit it.
func ParseCluster(list string) ([]Address, error) {
	var out []Address
	for i, entry := range strings.Split(list, ",") {
		entry = strings.TrimPrefix(strings.TrimSpace(entry), "spark://")
		host, portText, err := net.SplitHostPort(entry)
		port, ok := portNumber.parse(portText)
		var problem string
		switch {
		case strings.Contains(entry, "://"):
			problem = "the scheme must be spark://"
		case err != nil:
			problem = "must be host:port"
		case !ok || port == 0:
			problem = "the port must be from 1 to 65535"
		case checkHost("", host) != nil:
			problem = "the host must be a host name or address"
		default:
			out = append(out, Address{Host: host, Port: port})
			continue
		}
		return nil, fmt.Errorf("cluster list %q: entry %q (number %d): %s", list, entry, i+1, problem)
	}
	return out, nil
}

// addressList is a list of masters that prints as its URL.
type addressList []Address

func (a addressList) String() string { return SparkURL(a...) }

// bindCluster returns the field for a list of masters. An empty value counts as no list.
func bindCluster(dst *[]Address) field {
	set := func(_, value string) error {
		if value == "" {
			return nil
		}
		var err error
		*dst, err = ParseCluster(value)
		return err
	}
	return field{ptr: (*addressList)(dst), set: set}
}

// checkHost rejects a host that is empty, contains spaces, has a port or is a URL. IPv6 brackets are optional.
func checkHost(name, host string) error {
	bare := hosts.Bare(host)
	hasPort := strings.Contains(bare, ":") && net.ParseIP(bare) == nil
	if bare == "" || hasPort || strings.ContainsAny(bare, " \t\r\n/@,%\"'<>") {
		return invalid(name, strconv.Quote(host), "a host name or address without a port")
	}
	return nil
}

// localHost returns the host that this machine advertises by default: SPARK_LOCAL_HOSTNAME, SPARK_LOCAL_IP or the
// machine's address. A machine without a network uses loopback, as Spark does, unless it needs the network.
func (l *loader) localHost(peers []Address) (string, error) {
	for _, host := range []string{l.env(envLocalHost), l.env(envLocalIP)} {
		if host != "" && !hosts.Wildcard(host) {
			return host, nil
		}
	}
	host, err := l.LocalHost()
	if errors.Is(err, ErrNoAddress) && !l.needsNetwork(peers) {
		l.warn("this machine has only loopback addresses, so other machines cannot connect: set --host")
		return loopback, nil
	}
	return host, err
}

// needsNetwork reports whether this process should fail rather than listen on loopback. It should if a peer is on
// another machine. So should a systemd service: it may have started before the network, and will be restarted. A
// service that lists a peer as localhost or by a loopback address is treated like any other process.
func (l *loader) needsNetwork(peers []Address) bool {
	onLoopback := func(a Address) bool { return hosts.Loopback(a.Host) }
	if l.env(envStateDir) != "" && !slices.ContainsFunc(peers, onLoopback) {
		return true
	}
	elsewhere := func(a Address) bool { return !slices.ContainsFunc(l.Resolve(a.Host), hosts.Local) }
	return slices.ContainsFunc(peers, elsewhere)
}

// checkNetworkIsUp keeps a process that needs the network from binding to loopback during boot. Until the machine has
// an IPv4 address, systemd-resolved resolves the machine's own name to 127.0.0.2, which no other machine can reach.
// If host is such a name, the error wraps ErrNoAddress.
func (l *loader) checkNetworkIsUp(host string, peers []Address) error {
	if host == "" || hosts.Loopback(host) || net.ParseIP(hosts.Bare(host)) != nil {
		return nil
	}
	if own, err := l.LocalHost(); err == nil && !strings.Contains(own, ":") {
		return nil
	}
	if ips := l.Resolve(host); len(ips) > 0 && ips[0].IsLoopback() && l.needsNetwork(peers) {
		return fmt.Errorf("%w: %s resolves to %s; wait for the network, or set --host", ErrNoAddress, host, ips[0])
	}
	return nil
}

// ownEntry returns the host of the only entry of the cluster list that leads to a master that listens on bind and port.
// An empty or wildcard bind stands for every address of this machine. The error wraps ErrNoAddress if the entry may be
// found once all names resolve and all interfaces are up.
func (l *loader) ownEntry(list []Address, bind string, port int) (string, error) {
	anywhere := bind == "" || hosts.Wildcard(bind)
	own := hosts.Local
	var found, others, unresolved []string
	if !anywhere {
		bound := l.Resolve(bind)
		own = func(ip netip.Addr) bool { return slices.Contains(bound, ip) }
		if len(bound) == 0 {
			unresolved = append(unresolved, bind)
		}
	}
	for _, a := range list {
		if a.Port != port {
			continue
		}
		ips := l.Resolve(a.Host)
		if slices.ContainsFunc(ips, own) {
			found = append(found, a.Host)
			continue
		}
		others = append(others, a.Host)
		if len(ips) == 0 {
			unresolved = append(unresolved, a.Host)
		}
	}
	const help = "set --advertise-host and --port to match one entry"
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1 || len(others) == 0:
	case len(unresolved) > 0:
		return "", fmt.Errorf("%w in the cluster list: cannot resolve %s; wait for the name server, or %s",
			ErrNoAddress, strings.Join(unresolved, ", "), help)
	case anywhere:
		return "", fmt.Errorf("%w in the cluster list: no interface has the address of %s; wait for the network, or %s",
			ErrNoAddress, strings.Join(others, ", "), help)
	}
	return "", fmt.Errorf("cluster list %s has %d entries for port %d of this machine: %s",
		SparkURL(list...), len(found), port, help)
}

const (
	loopback = "127.0.0.1"
	// resolveTimeout bounds the delay that one name adds to the start. It allows for a slow name server.
	resolveTimeout = 6 * time.Second
)

// ErrNoAddress reports that the address to advertise could not be found. It may be temporary during boot.
var ErrNoAddress = errors.New("cannot find the address of this machine")

// lookupHost returns the addresses of a host, IPv4 first as in the JVM. It returns none if the lookup fails.
func lookupHost(host string) []netip.Addr {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	ips, _ := resolve.Default.Lookup(ctx, host)
	slices.SortStableFunc(ips, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return ips
}

// machineAddress chooses as Spark does (util/Utils.scala): the address of the host name or, if that is loopback, the
// first global address of an interface, preferably IPv4.
func machineAddress() (string, error) {
	name, _ := os.Hostname() // an empty name does not resolve
	if ips := lookupHost(name); len(ips) > 0 && ips[0].IsGlobalUnicast() && hosts.Local(ips[0]) {
		return ips[0].String(), nil
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return "", fmt.Errorf("%w: list the interfaces: %w; set --host", ErrNoAddress, err)
	}
	v6 := ""
	for _, a := range addrs {
		n, ok := a.(*net.IPNet)
		if !ok || !n.IP.IsGlobalUnicast() {
			continue
		}
		if n.IP.To4() != nil {
			return n.IP.String(), nil
		}
		if v6 == "" {
			v6 = n.IP.String()
		}
	}
	if v6 == "" {
		return "", fmt.Errorf("%w: it has only loopback addresses; set --host", ErrNoAddress)
	}
	return v6, nil
}
