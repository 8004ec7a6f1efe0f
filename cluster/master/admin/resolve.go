package admin

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/resolve"
)

// How well a name matches an object, from worst to best.
const (
	matchesPrefix = iota + 1
	matchesEndedName
	matchesName
	matchesID
)

// maxCandidates limits the IDs in the error for an ambiguous name.
const maxCandidates = 10

// resolver collects the objects that match a name best.
type resolver struct {
	name  string
	names *resolve.Names
	rank  int
	found []adminapi.Ref
}

// offer considers an object. named means that the name is its name or address.
func (r *resolver) offer(kind, id string, named, active bool) {
	rank := matchesPrefix
	switch {
	case id == r.name:
		rank = matchesID
	case named && active:
		rank = matchesName
	case named:
		rank = matchesEndedName
	case !strings.HasPrefix(id, r.name), adminapi.WorkerHostName.MatchString(r.name):
		return
	}
	if rank > r.rank {
		r.rank = rank
		r.found = nil
	}
	// A driver and its application have the same name, which then means the kind that was offered first.
	shadowed := named && len(r.found) > 0 && r.found[0].Kind != kind
	if rank == r.rank && !shadowed {
		r.found = append(r.found, adminapi.Ref{Kind: kind, ID: id})
	}
}

func (r *resolver) offerAll(view fsm.View, kind string) {
	switch kind {
	case adminapi.KindApp:
		for a := range concat(view.CompletedApplications, view.ActiveApplications) {
			r.offer(kind, a.ID, a.Name == r.name, !a.State.Finished())
		}
	case adminapi.KindDriver:
		for d := range concat(view.CompletedDrivers, view.Drivers) {
			// The origin's entry may have been deleted. A relaunched driver has passed its name on.
			named := d.Origin == r.name || d.Name == r.name && d.Successor == ""
			r.offer(kind, d.ID, named, !d.State.Finished())
		}
	case adminapi.KindWorker:
		host, port, err := net.SplitHostPort(r.name)
		if err != nil {
			host = r.name
		}
		named := hostsNamed(view, r.names, host)
		for w := range view.Workers {
			onHost := named[w.Host] || named[w.Address.Host]
			onPort := port == "" || port == strconv.Itoa(w.Port) || port == strconv.Itoa(w.Address.Port)
			r.offer(kind, w.ID, onHost && onPort, w.Live())
		}
	}
}

// concat joins two iteration methods of fsm.View.
func concat[T any](first, second func(func(T) bool)) func(func(T) bool) {
	return slices.Values(slices.AppendSeq(slices.Collect(first), second))
}

// Resolve implements masterui.Details.
func (b *Backend) Resolve(name string, kinds ...string) (adminapi.Ref, error) {
	return b.resolve(b.view(), name, kinds...)
}

func (b *Backend) resolve(view fsm.View, name string, kinds ...string) (adminapi.Ref, error) {
	r := resolver{name: name, names: &b.names}
	noun := strings.Replace(strings.Join(kinds, " or "), adminapi.KindApp, "application", 1)
	if name == "" {
		return adminapi.Ref{}, badRequest("the ID or name of the %s is required", noun)
	}
	for _, kind := range kinds {
		r.offerAll(view, kind)
	}
	switch len(r.found) {
	case 0:
		return adminapi.Ref{}, notFound("no %s matches %q; it may no longer be retained", noun, name)
	case 1:
		return r.found[0], nil
	}
	var ids []string
	for _, ref := range r.found[max(0, len(r.found)-maxCandidates):] {
		ids = append(ids, ref.ID)
	}
	slices.Reverse(ids) // newest first
	if len(r.found) > maxCandidates {
		ids = append(ids, "...")
	}
	return adminapi.Ref{}, badRequest("%q has %d matches; specify one of %s",
		name, len(r.found), strings.Join(ids, ", "))
}

func (b *Backend) findWorker(view fsm.View, name string) (*fsm.Worker, error) {
	ref, err := b.resolve(view, name, adminapi.KindWorker)
	if err != nil {
		return nil, err
	}
	w, _ := view.Worker(ref.ID) // resolve has found it in the same view
	return w, nil
}

// hostsNamed returns the hosts to which name refers, as workers advertise them, which is usually by their IP address.
func hostsNamed(view fsm.View, names *resolve.Names, name string) map[string]bool {
	named := map[string]bool{}
	for host, registered := range knownHosts(view) {
		if hosts.Matches(name, host) || hosts.Matches(name, names.Of(host, registered)) {
			named[host] = true
		}
	}
	return named
}

// updateNames starts the lookups for the hosts that have a worker or are drained.
func (b *Backend) updateNames(ctx context.Context) { b.names.Update(ctx, knownHosts(b.view())) }

// HostAddresses implements masterui.Details.
func (b *Backend) HostAddresses(name string) []string {
	return slices.Sorted(maps.Keys(hostsNamed(b.view(), &b.names, name)))
}

// HostName implements masterui.Details.
func (b *Backend) HostName(address string) string {
	var registered int64
	b.view().WorkersByHost(address, func(w *fsm.Worker) bool {
		registered = max(registered, w.RegisteredAtMillis)
		return true
	})
	return b.names.Of(address, registered)
}

// knownHosts maps each host that has a worker or a drain to the time at which its newest worker registered, or to 0.
// That is the version of its name, because a new worker may run on another machine.
func knownHosts(view fsm.View) map[string]int64 {
	all := map[string]int64{}
	for _, host := range view.DrainedHosts() {
		all[host] = 0
	}
	for w := range view.Workers {
		all[w.Host] = max(all[w.Host], w.RegisteredAtMillis)
		all[w.Address.Host] = max(all[w.Address.Host], w.RegisteredAtMillis)
	}
	return all
}

// findHost returns the host that a worker ID, its prefix, a host:port or a host name refers to. The host must be
// drained or have a worker, which may be DEAD, so that a misspelled name is an error.
func (b *Backend) findHost(view fsm.View, name string) (string, error) {
	host, _, err := net.SplitHostPort(name)
	if err != nil {
		host = name
	}
	known := view.DrainedHosts()
	for w := range view.Workers {
		known = append(known, w.Address.Host)
	}
	named := hostsNamed(view, &b.names, host)
	var found []string
	for _, h := range known {
		if strings.EqualFold(hosts.Bare(h), hosts.Bare(host)) { // Spark keeps IPv6 in brackets
			return h, nil
		}
		if named[h] {
			found = append(found, strings.ToLower(h))
		}
	}
	found = slices.Compact(slices.Sorted(slices.Values(found)))
	if len(found) == 1 {
		return found[0], nil
	}
	if len(found) > 1 {
		return "", badRequest("%q has %d matches; specify one of %s",
			name, len(found), strings.Join(found[:min(len(found), maxCandidates)], ", "))
	}
	w, err := b.findWorker(view, name)
	if adminapi.ErrorCode(err) == adminapi.CodeNotFound {
		err = notFound("no worker has the ID, address or host %q, and no such host is drained", name)
	}
	if err != nil {
		return "", err
	}
	return w.Address.Host, nil
}
