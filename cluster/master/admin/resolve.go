package admin

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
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
	case !strings.HasPrefix(id, r.name):
		return
	}
	if rank > r.rank {
		r.rank = rank
		r.found = nil
	}
	if rank == r.rank {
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
			r.offer(kind, d.ID, d.Origin == r.name, !d.State.Finished()) // the origin's entry may have been deleted
		}
	case adminapi.KindWorker:
		host, port, err := net.SplitHostPort(r.name)
		if err != nil {
			host = strings.Trim(r.name, "[]")
		}
		// Spark keeps IPv6 addresses in brackets.
		isHost := func(h string) bool { return strings.EqualFold(strings.Trim(h, "[]"), host) }
		for w := range view.Workers {
			onHost := isHost(w.Host) || isHost(w.Address.Host)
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
	return resolve(b.view(), name, kinds...)
}

func resolve(view fsm.View, name string, kinds ...string) (adminapi.Ref, error) {
	r := resolver{name: name}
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

func findWorker(view fsm.View, name string) (*fsm.Worker, error) {
	ref, err := resolve(view, name, adminapi.KindWorker)
	if err != nil {
		return nil, err
	}
	w, _ := view.Worker(ref.ID) // resolve has found it in the same view
	return w, nil
}
