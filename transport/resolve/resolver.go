package resolve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"raftmaster/transport/hosts"
)

const (
	// lookupTimeout exceeds the 20 s that the system's resolver takes by default to try two servers twice.
	lookupTimeout = 30 * time.Second
	// nextServerDelay is how long a name server has before the next one is asked too.
	nextServerDelay = 200 * time.Millisecond
	// maxServers is the number of name servers that resolv.conf can list.
	maxServers = 3
	// patience is how long after the start of a lookup the last known addresses are used. It leaves time to ask every
	// server.
	patience = maxServers * nextServerDelay
	// briefPatience takes its place for slowPeriod after a name server has been slow, so that a new leader does not wait
	// for each of its workers. A name server that works answers within it.
	briefPatience = 50 * time.Millisecond
	slowPeriod    = 10 * time.Second
	// maxNames limits the names that are remembered, because peers can choose them.
	maxNames = 1 << 15
)

var errServerSkipped = errors.New("name server skipped")

// Default is the Resolver that the parts of a process share.
var Default = new(Resolver)

// Resolver looks up names and remembers the answers. The zero value is ready to use. It is safe for concurrent use.
// An IPv6 address may have brackets.
type Resolver struct {
	// Query looks up a name without asking the first skip name servers. Nil means the system's resolver.
	Query func(ctx context.Context, host string, skip int) ([]netip.Addr, error)

	mu      sync.Mutex
	known   map[string][]netip.Addr
	deleted map[string]bool // the known names that, according to the last answer, do not exist
	pending map[string]*lookup
	slowAt  time.Time // when a lookup last exceeded patience
}

// lookup is one lookup of a name. addrs and err are valid once done is closed.
type lookup struct {
	host    string
	started time.Time
	deleted bool // Resolver.deleted at the start
	done    chan struct{}
	addrs   []netip.Addr
	err     error
}

// wait returns the result of the lookup, or a *net.DNSError if ctx is done first.
func (l *lookup) wait(ctx context.Context) ([]netip.Addr, error) {
	select {
	case <-l.done:
		return l.addrs, l.err
	case <-ctx.Done():
		return nil, &net.DNSError{Name: l.host, Err: "no answer in time", IsTimeout: true, UnwrapErr: ctx.Err()}
	}
}

// notFound reports whether the last answer is that the name does not exist: that of this lookup if it has one, or else
// an earlier one.
func (l *lookup) notFound() bool {
	select {
	case <-l.done:
		return isNotFound(l.err) || l.err != nil && l.deleted
	default:
		return l.deleted
	}
}

func isNotFound(err error) bool {
	cause, ok := errors.AsType[*net.DNSError](err)
	return ok && cause.IsNotFound
}

// Lookup returns the addresses of a host name or IP address: the current ones or, failing that, the last known ones.
func (r *Resolver) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	addrs, _, err := r.addresses(ctx, host, r.patience())
	return slices.Clone(addrs), err
}

// Confirm returns an error unless host has the IP address ip now. It never uses the last known addresses.
func (r *Resolver) Confirm(ctx context.Context, host, ip string) error {
	if _, err := netip.ParseAddr(hosts.Bare(host)); err == nil {
		return nil
	}
	l, _ := r.start(host)
	addrs, err := l.wait(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(addrs, func(addr netip.Addr) bool { return addr.String() == ip }) {
		return fmt.Errorf("%s no longer has the address %s", host, ip)
	}
	return nil
}

// Check returns an error if the system's resolver does not find host before ctx is done. Other programs, and this one
// after a restart, then have trouble with that name. A Resolver hides that from its other callers.
func (r *Resolver) Check(ctx context.Context, host string) error {
	if _, err := netip.ParseAddr(hosts.Bare(host)); err == nil {
		return nil
	}
	_, err := r.query(ctx, host, 0)
	return err
}

// patience returns how long to wait for a lookup before the last known addresses are used.
func (r *Resolver) patience() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.slowAt) < slowPeriod {
		return briefPatience
	}
	return patience
}

func (r *Resolver) noteSlow() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.slowAt = time.Now()
}

// Suggest sets the last known address of a host name, unless it has one. ip is where a connection of that host came
// from, which is only a guess: a router may have translated it.
func (r *Resolver) Suggest(host, ip string) {
	addr, err := netip.ParseAddr(ip)
	if err != nil || hosts.Bare(host) == ip {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[host] == nil {
		r.rememberLocked(host, []netip.Addr{addr})
	}
}

// addresses starts a lookup and returns its result. If it fails or exceeds limit, and there are addresses from earlier,
// it returns those, together with the lookup that has not confirmed them.
func (r *Resolver) addresses(ctx context.Context, host string, limit time.Duration,
) (addrs []netip.Addr, unconfirmed *lookup, err error) {
	if addr, err := netip.ParseAddr(hosts.Bare(host)); err == nil {
		return []netip.Addr{addr.Unmap()}, nil, nil
	}
	l, known := r.start(host)
	if known == nil {
		addrs, err = l.wait(ctx)
		return addrs, nil, err
	}
	ctx, cancel := context.WithDeadline(ctx, l.started.Add(limit))
	defer cancel()
	addrs, err = l.wait(ctx)
	if err != nil {
		return known, l, nil
	}
	return addrs, nil, nil
}

// start returns the lookup of host that is in progress, or a new one, and the last known addresses.
func (r *Resolver) start(host string) (*lookup, []netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.pending[host]
	if l == nil {
		l = &lookup{host: host, started: time.Now(), deleted: r.deleted[host], done: make(chan struct{})}
		if r.pending == nil {
			r.pending = make(map[string]*lookup)
		}
		r.pending[host] = l
		go r.run(l)
	}
	return l, r.known[host]
}

func (r *Resolver) run(l *lookup) {
	defer close(l.done)
	l.addrs, l.err = r.askServers(l.host)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.pending, l.host)
	if l.err == nil {
		r.rememberLocked(l.host, l.addrs)
	} else if isNotFound(l.err) && r.known[l.host] != nil {
		r.deleted[l.host] = true
	}
}

func (r *Resolver) rememberLocked(host string, addrs []netip.Addr) {
	if r.known == nil {
		r.known = make(map[string][]netip.Addr)
		r.deleted = make(map[string]bool)
	}
	delete(r.known, host)
	delete(r.deleted, host)
	for other := range r.known {
		if len(r.known) < maxNames {
			break
		}
		delete(r.known, other)
		delete(r.deleted, other)
	}
	r.known[host] = addrs
}

// askServers returns the result of the system's resolver, unless a later name server finds the name first.
func (r *Resolver) askServers(host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	type result struct {
		addrs []netip.Addr
		err   error
	}
	results := make(chan result, maxServers)
	for skip := range maxServers {
		timer := time.AfterFunc(time.Duration(skip)*nextServerDelay, func() {
			addrs, err := r.query(ctx, host, skip)
			if err == nil || skip == 0 {
				results <- result{addrs, err}
			}
		})
		defer timer.Stop()
	}
	first := <-results
	return first.addrs, first.err
}

func (r *Resolver) query(ctx context.Context, host string, skip int) ([]netip.Addr, error) {
	slow := time.AfterFunc(patience, r.noteSlow)
	defer slow.Stop()
	if r.Query != nil {
		return r.Query(ctx, host, skip)
	}
	system := net.DefaultResolver
	if skip > 0 {
		system = &net.Resolver{PreferGo: true, Dial: skipServers(skip, system.Dial)}
	}
	addrs, err := system.LookupNetIP(ctx, "ip", host)
	for i, addr := range addrs {
		addrs[i] = addr.Unmap()
	}
	return addrs, err
}

// skipServers returns a net.Resolver.Dial that fails for the first count servers, so that the resolver moves on to the
// next at once. For the others it calls dial, which may be nil.
func skipServers(count int, dial DialFunc) DialFunc {
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	var mu sync.Mutex
	skipped := make(map[string]bool)
	return func(ctx context.Context, network, server string) (net.Conn, error) {
		mu.Lock()
		if len(skipped) < count {
			skipped[server] = true
		}
		skip := skipped[server]
		mu.Unlock()
		if skip {
			return nil, errServerSkipped
		}
		return dial(ctx, network, server)
	}
}
