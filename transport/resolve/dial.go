package resolve

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

// nextAddressDelay is how long an address has before the next one is dialed too, as in net.Dialer.
const nextAddressDelay = 300 * time.Millisecond

// DialFunc is the type of net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// DialContext is like net.Dialer.DialContext. A refusal in its error is from an address that the name has now: if the
// last known one fails, which says nothing about the host, it waits for the lookup and returns the error of that.
func (r *Resolver) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return r.Dialer(net.Dialer{})(ctx, network, address)
}

// DialExisting is like DialContext, but fails if the name server responds in time that the name does not exist. It is
// for a caller that cannot check who answers: the address of a deleted host may have been given to another.
func (r *Resolver) DialExisting(ctx context.Context, network, address string) (net.Conn, error) {
	return r.dialPatiently(ctx, target{network: network, mustExist: true}, address)
}

// Dialer returns a function like DialContext that connects with dialer, whose timeout does not include the lookup.
func (r *Resolver) Dialer(dialer net.Dialer) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		return r.dialPatiently(ctx, target{dialer: dialer, network: network}, address)
	}
}

func (r *Resolver) dialPatiently(ctx context.Context, t target, address string) (net.Conn, error) {
	c, unconfirmed, err := r.dial(ctx, t, address, r.patience())
	if err == nil || unconfirmed == nil {
		return c, err
	}
	addrs, lookupErr := unconfirmed.wait(ctx)
	if lookupErr != nil {
		return nil, fmt.Errorf("%w (last known address: %s)", t.failure(lookupErr), err.Error())
	}
	_, t.port, _ = net.SplitHostPort(address) // dial has checked it
	return t.connect(ctx, addrs)
}

// DialBriefly opens a TCP connection for a caller that is in a hurry and tries again. It hardly waits for a lookup if
// the name has a last known address, and then returns the outcome at that one, with current set to false. The caller
// must check who has answered there.
func (r *Resolver) DialBriefly(ctx context.Context, address string) (c net.Conn, current bool, err error) {
	c, unconfirmed, err := r.dial(ctx, target{network: "tcp"}, address, briefPatience)
	return c, unconfirmed == nil, err
}

// dial connects to the addresses that Resolver.addresses returns, and also returns its unconfirmed lookup.
func (r *Resolver) dial(ctx context.Context, t target, address string, limit time.Duration,
) (net.Conn, *lookup, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, t.failure(err)
	}
	t.port = port
	addrs, unconfirmed, err := r.addresses(ctx, host, limit)
	if err != nil {
		return nil, nil, t.failure(err)
	}
	if t.mustExist && unconfirmed != nil && unconfirmed.notFound() {
		return nil, nil, t.failure(unconfirmed.err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if unconfirmed != nil {
		go func() { // the old address of a host that has moved may drop packets
			now, err := unconfirmed.wait(ctx)
			if err == nil && !slices.Contains(now, addrs[0]) {
				cancel()
			}
		}()
	}
	c, err := t.connect(ctx, addrs)
	return c, unconfirmed, err
}

// Listen is like net.Listen for TCP.
func (r *Resolver) Listen(ctx context.Context, address string) (net.Listener, error) {
	if host, port, err := net.SplitHostPort(address); err == nil && host != "" {
		addrs, err := r.Lookup(ctx, host)
		if err != nil {
			return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
		}
		preferred := max(0, slices.IndexFunc(addrs, netip.Addr.Is4))
		address = net.JoinHostPort(addrs[preferred].String(), port)
	}
	return new(net.ListenConfig).Listen(ctx, "tcp", address)
}

// target is everything about a dial but the host.
type target struct {
	dialer        net.Dialer
	network, port string
	mustExist     bool // see DialExisting
}

func (t target) failure(err error) error { return &net.OpError{Op: "dial", Net: t.network, Err: err} }

// connect returns a connection to one of addrs, or the error of the first. It prefers them in order, but does not let
// one that drops packets hold up the others.
func (t target) connect(ctx context.Context, addrs []netip.Addr) (net.Conn, error) {
	first := net.JoinHostPort(addrs[0].String(), t.port)
	if len(addrs) == 1 {
		return t.dialer.DialContext(ctx, t.network, first)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	firstFailed := make(chan struct{})
	fallback := make(chan net.Conn, 1)
	go func() {
		select {
		case <-firstFailed:
		case <-time.After(nextAddressDelay):
		case <-ctx.Done():
			fallback <- nil
			return
		}
		c, err := t.connect(ctx, addrs[1:])
		if err == nil {
			cancel()
		}
		fallback <- c
	}()
	c, err := t.dialer.DialContext(ctx, t.network, first)
	if err == nil {
		cancel()
		if surplus := <-fallback; surplus != nil {
			_ = surplus.Close() // nothing was written
		}
		return c, nil
	}
	close(firstFailed)
	if c := <-fallback; c != nil {
		return c, nil
	}
	return nil, err
}
