package ctl

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
)

const (
	// nameTimeout limits the lookup of a name that the cluster does not know. Most are misspelled.
	nameTimeout = time.Second
	// checkTimeout limits the lookup before a change. A resolver turns to its second server after 5 s.
	checkTimeout = 10 * time.Second
)

// addressesOf returns the IP addresses that this machine finds for a host name, or none.
func (e *Env) addressesOf(ctx context.Context, host string, timeout time.Duration) []string {
	if e.Resolver == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	addrs, _ := e.Resolver.Lookup(ctx, host) // without an answer, only the cluster can know the name
	var out []string
	if len(addrs) > 0 && !slices.ContainsFunc(addrs, netip.Addr.IsGlobalUnicast) { // only loopback
		out = interfacesOf(host)
	}
	for _, addr := range addrs {
		out = append(out, addr.String())
	}
	return out
}

// interfacesOf returns this machine's addresses other than loopback, if host is its name. Spark advertises one of them
// if that name leads to loopback, as on Debian (util/Utils.scala).
func interfacesOf(host string) (addresses []string) {
	own, _ := os.Hostname() // "" on failure, which matches nothing
	if !hosts.Matches(host, own) && !hosts.Matches(own, host) {
		return nil
	}
	all, _ := net.InterfaceAddrs() // on failure, the name only leads to loopback
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			addresses = append(addresses, n.IP.String())
		}
	}
	return addresses
}

// ResolveMaster returns the address of the only member on the host name, which may be short, or an alias of the
// member's IP address. Any other name, such as a node ID or an address, is returned unchanged.
func (e *Env) ResolveMaster(ctx context.Context, name string, peers []adminapi.Peer) (string, error) {
	isPeer := func(p adminapi.Peer) bool { return p.NodeID == name || p.Address == name }
	if name == "" || slices.ContainsFunc(peers, isPeer) {
		return name, nil
	}
	matches := membersOn(peers, name)
	if len(matches) == 0 {
		matches = membersOn(peers, e.addressesOf(ctx, name, nameTimeout)...)
	}
	switch len(matches) {
	case 0:
		return name, nil
	case 1:
		return matches[0], nil
	}
	return "", ExitUsage.Errorf("host %s has several masters: specify one of %s", name, List(matches))
}

// membersOn returns the addresses of the members on any of the named hosts.
func membersOn(peers []adminapi.Peer, names ...string) (addresses []string) {
	for _, p := range peers {
		host, _, err := net.SplitHostPort(p.Address)
		named := slices.ContainsFunc(names, func(name string) bool { return hosts.Matches(name, host) })
		if err == nil && p.Member && named {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}

// WorkerNames returns the names of workers or their hosts in a form that the leader knows. The masters know a host's
// name only from a reverse lookup, which many networks lack, so any other is looked up here, as ssh would. A name that
// leads to no worker or drained host is returned unchanged, for the request that follows to report.
func (e *Env) WorkerNames(ctx context.Context, names ...string) []string {
	if len(names) == 0 {
		return nil
	}
	leader, err := e.Leader(ctx)
	if err != nil {
		return names
	}
	out := slices.Clone(names)
	for i, name := range names {
		if e.unknownWorker(ctx, leader, name) {
			out[i] = e.workerAddress(ctx, leader, name)
		}
	}
	return out
}

// unknownWorker reports whether the leader answers that name matches no worker.
func (e *Env) unknownWorker(ctx context.Context, leader *Master, name string) bool {
	var ref adminapi.ResolveResponse
	err := e.Client.Get(ctx, leader.Endpoint, "/v1/resolve?kind=worker&id="+url.QueryEscape(name), &ref)
	return adminapi.ErrorCode(err) == adminapi.CodeNotFound
}

// countWorkers returns a response whose Total is the number of workers on host. It lists at most one of them.
func (e *Env) countWorkers(ctx context.Context, leader *Master, host string) (adminapi.WorkersResponse, error) {
	var v adminapi.WorkersResponse
	err := e.Client.Get(ctx, leader.Endpoint, "/v1/workers?limit=1&host="+url.QueryEscape(host), &v)
	return v, err
}

// checkHostName fails with ExitUsage if the leader and this machine together take name for several hosts that have a
// worker or a drain. Either may be out of date, and a following ssh would reach the one that this machine finds.
func (e *Env) checkHostName(ctx context.Context, leader *Master, name string) error {
	host, _, err := net.SplitHostPort(name)
	if err != nil {
		host = hosts.Bare(name)
	}
	onHost, err := e.countWorkers(ctx, leader, host)
	if err != nil {
		return e.RequestError(leader.Endpoint, err)
	}
	if onHost.Total == 0 && !e.unknownWorker(ctx, leader, name) { // an ID or a prefix
		return nil
	}
	own := e.addressesOf(ctx, host, checkTimeout)
	if len(own) == 0 || own[0] == host { // unknown here, or an address
		return nil
	}
	var matches []string
	for _, candidate := range append([]string{name}, own...) {
		req := adminapi.DrainRequest{Worker: candidate, DryRun: true} // nothing else finds a drained host by its name
		var found adminapi.WorkerChange
		err := e.Client.Post(ctx, leader.Endpoint, "/v1/drain", req, &found)
		if err != nil && adminapi.ErrorCode(err) != adminapi.CodeNotFound {
			return e.RequestError(leader.Endpoint, err)
		}
		if err == nil && !slices.Contains(matches, found.Host) {
			matches = append(matches, found.Host)
		}
	}
	if len(matches) > 1 {
		return ExitUsage.Errorf("%q has %d matches, so nothing was changed; specify a worker's ID or one of %s\n"+
			"next: compare the masters' DNS and hosts files with those of this machine, which finds %s",
			name, len(matches), List(matches), List(own))
	}
	return nil
}

// workerAddress replaces the host in HOST or HOST:PORT with an IP address that has a worker or is drained.
func (e *Env) workerAddress(ctx context.Context, leader *Master, name string) string {
	host, port, err := net.SplitHostPort(name)
	if err != nil {
		host = name
	}
	for _, ip := range e.addressesOf(ctx, host, nameTimeout) {
		v, err := e.countWorkers(ctx, leader, ip)
		drained := slices.ContainsFunc(v.DrainedHosts, func(h string) bool { return hosts.Matches(ip, h) })
		switch {
		case err != nil, v.Total == 0 && !drained:
			continue
		case port != "":
			return net.JoinHostPort(ip, port)
		}
		return ip
	}
	return name
}

// HostAddresses returns the IP addresses of the named host as this machine finds them, or none.
func (e *Env) HostAddresses(ctx context.Context, name string) []string {
	return e.addressesOf(ctx, name, nameTimeout)
}
