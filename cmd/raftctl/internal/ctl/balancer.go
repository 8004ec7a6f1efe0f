package ctl

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"raftmaster/transport/adminapi"
)

// balancerProbes is enough requests for a random choice to repeat itself. It makes whole rounds over three or five
// masters, so that the probes do not send every retry of a command to the same standby.
const balancerProbes = 15

var errBalancer = errors.New("is a load balancer")

// indirectEndpoints returns the endpoints that may be load balancers: those that are not the web URL of exactly one
// master. listed is the number of configured endpoints. With one for each voter, they are taken to be the masters.
func (s ClusterStatus) indirectEndpoints(listed int) (endpoints []string) {
	for _, m := range s {
		if m.Err != nil || listed >= m.Value.Quorum.Voters {
			continue
		}
		shares := func(p adminapi.Peer) bool { return !p.Self && p.WebURL == m.Endpoint }
		if m.Endpoint != m.Value.WebURL || slices.ContainsFunc(m.Value.Quorum.Peers, shares) {
			endpoints = append(endpoints, m.Endpoint)
		}
	}
	return endpoints
}

// CheckNoBalancer returns an error if an endpoint of the latest status query spreads requests over several masters.
// That takes several requests, so it is for commands that have failed, or that would not notice the wrong master.
func (e *Env) CheckNoBalancer(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	for _, endpoint := range e.indirect {
		turns := e.responders(ctx, endpoint)
		masters := Distinct(turns)
		// A balancer that follows the leader also changes masters, at a failover, but does not change back.
		if len(turns) > len(masters) {
			return ExitRefused.Errorf("%s %w: it answers as %s, and raftctl cannot choose the master\n"+
				"next: list the masters themselves in --endpoints, or have the balancer check /leader, so that it "+
				"leads only to the leader", endpoint, errBalancer, List(masters))
		}
	}
	return nil
}

// responders returns the addresses of the masters that take turns to respond at one endpoint. It probes each endpoint
// once, so that a watch adds no load to a cluster in trouble.
func (e *Env) responders(ctx context.Context, endpoint string) []string {
	addresses, probed := e.probed[endpoint]
	if probed {
		return addresses
	}
	for range balancerProbes {
		st, err := e.Client.Status(ctx, endpoint)
		if err != nil {
			continue // a balancer may also lead to a master that is down
		}
		addresses = append(addresses, st.Address)
	}
	if e.probed == nil {
		e.probed = map[string][]string{}
	}
	e.probed[endpoint] = slices.Compact(addresses)
	return e.probed[endpoint]
}

// WarnOfBalancer prints the error of CheckNoBalancer as a warning, for a command whose result is still of use.
func (e *Env) WarnOfBalancer(ctx context.Context) {
	if err := e.CheckNoBalancer(ctx); err != nil {
		e.Notef("WARNING: %v", err)
		e.indirect = nil // or the command's error would repeat the warning
	}
}

// ExplainBalancer adds the error of CheckNoBalancer to one that a balancer can cause. The original text and exit code
// stay, because the cluster may have a fault as well.
func (e *Env) ExplainBalancer(ctx context.Context, err error) error {
	code := CodeOf(err)
	if code != ExitNoLeader && code != ExitUnhealthy || errors.Is(err, errBalancer) {
		return err
	}
	if balancer := e.CheckNoBalancer(ctx); balancer != nil {
		return code.Wrap(fmt.Errorf("%w\n%w", err, balancer))
	}
	return err
}
