package debug

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	// maxHistoryPages bounds the requests for one history; a master keeps about 20 pages.
	maxHistoryPages = 100
	followInterval  = 500 * time.Millisecond
	// discoveryRounds is the number of intervals between checks for new members.
	discoveryRounds = 20
)

// eventsResult is the JSON output of "events".
type eventsResult struct {
	Events []adminapi.Event     `json:"events"`
	Errors []ctl.EndpointResult `json:"errors"`
}

func eventsCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "events", Short: "Show what happened in the cluster, and who did it",
		Long: `Show what happened in the cluster, and who did it. Times are local.

A failure names its job, the user and the diagnosis. Many events that are alike
take one line; --output json lists each of them.`,
		Example: "  raftctl events --failed --since 12h\n  raftctl events --since 02:00 --until 03:00\n" +
			"  raftctl events --subject billing-export --limit 20\n  raftctl events --kind operator,leader --follow",
	}
	flags := cmd.Flags()
	follow := flags.BoolP("follow", "f", false, "wait for new events; JSON output has one object per line")
	flags.String("kind", "", "only these `kinds`, such as worker, app, driver, executor, leader or operator")
	flags.String("subject", "", "only events that mention this `text`, such as an ID, a host, a job's name or a user")
	flags.String("actor", "", "only actions of this `name`")
	flags.String("since", "", "only events since this `time`: "+ctl.TimeForms)
	flags.String("until", "", "only events before this `time`")
	flags.Bool("failed", false, "only failures")
	limit := flags.IntP("limit", "n", 0, "only the last `n` lines, or events in JSON")
	env.Bind(cmd, func(ctx context.Context, _ string) error {
		if flags.Changed("limit") && *limit < 1 {
			return ctl.ExitUsage.Errorf("--limit must be a positive integer, not %d", *limit)
		}
		h := history{
			env: env, filter: url.Values{}, limit: *limit, cursors: map[string]uint64{}, newest: map[string]uint64{},
			lines: eventPrinter{hosts: adminapi.HostNames{}},
		}
		for _, name := range []string{"kind", "subject", "actor", "since", "until", "failed"} {
			if f := flags.Lookup(name); f.Changed {
				h.filter.Set(name, f.Value.String())
			}
		}
		if err := ctl.ResolveTimes(h.filter); err != nil {
			return err
		}
		if _, err := adminapi.SelectEvents(nil, h.filter, time.Now()); err != nil {
			return ctl.ExitUsage.Wrap(err)
		}
		members, err := env.MemberStatus(ctx)
		if err != nil {
			return err
		}
		env.WarnOfBalancer(ctx)
		if err := h.resolveSubject(ctx, members.Best()); err != nil {
			return err
		}
		if *follow {
			return h.follow(ctx, members)
		}
		return h.print(ctx, members)
	})
	return cmd
}

// history merges the events of all masters. They share most events, but each also has some of its own.
type history struct {
	env     *ctl.Env
	filter  url.Values
	limit   int               // of the lines that are printed at first; 0 for all
	cursors map[string]uint64 // the last Seq received, by endpoint
	newest  map[string]uint64 // the last Seq returned, by Event.Node
	lines   eventPrinter
	down    []string // the endpoints that failed last time
}

// resolveSubject replaces a host name that no event mentions with its IP addresses. The masters resolve the names
// of the workers that they list, so this is for a host that is long gone.
func (h *history) resolveSubject(ctx context.Context, m *ctl.Master) error {
	name := h.filter.Get("subject")
	if name == "" {
		return nil
	}
	found, err := readEvents(ctx, h.env, m.Endpoint, url.Values{"subject": {name}}, 0)
	if err != nil || len(found.Events) > 0 {
		return h.env.RequestError(m.Endpoint, err)
	}
	if addresses := h.env.HostAddresses(ctx, name); len(addresses) > 0 && addresses[0] != name {
		h.env.Notef("showing the events of %s, the address of %s", strings.Join(addresses, " or "), name)
		h.filter["subject"] = addresses
	}
	return nil
}

// next returns, in order of time, the events that no earlier call has returned.
func (h *history) next(
	ctx context.Context, endpoints []string,
) ([]adminapi.Event, []adminapi.Result[adminapi.EventsResponse]) {
	results := adminapi.Each(endpoints, func(endpoint string) (adminapi.EventsResponse, error) {
		return readEvents(ctx, h.env, endpoint, h.filter, h.cursors[endpoint])
	})
	events := []adminapi.Event{}
	clear(h.lines.hosts) // an address may have passed to another machine
	for _, r := range results {
		maps.Copy(h.lines.hosts, r.Value.HostNames)
		for _, e := range r.Value.Events {
			events = append(events, e)
			h.cursors[r.Endpoint] = e.Seq
		}
	}
	slices.SortStableFunc(events, func(a, b adminapi.Event) int { return cmp.Compare(a.Seq, b.Seq) })
	events = slices.DeleteFunc(events, func(e adminapi.Event) bool {
		last := h.newest[e.Node]
		h.newest[e.Node] = max(last, e.Seq)
		return e.Seq <= last
	})
	slices.SortStableFunc(events, func(a, b adminapi.Event) int { return cmp.Compare(a.TimeMillis, b.TimeMillis) })
	return events, results
}

// noteFailures reports each outage of a master once.
func (h *history) noteFailures(results []adminapi.Result[adminapi.EventsResponse]) {
	var down []string
	for _, r := range results {
		if r.Err == nil {
			continue
		}
		down = append(down, r.Endpoint)
		if !slices.Contains(h.down, r.Endpoint) {
			h.env.Notef("%s: %s; events that only this master has are missing", r.Endpoint, ctl.Reason(r.Err))
		}
	}
	h.down = down
}

// print prints the retained events. Without a leader they may be stale, and it then returns an error as well.
func (h *history) print(ctx context.Context, members ctl.ClusterStatus) error {
	_, leaderErr := h.env.FindLeader(ctx, members)
	events, results := h.next(ctx, members.Endpoints())
	if err := ctl.UnreachableError(h.env, results); err != nil {
		return err
	}
	h.noteFailures(results)
	err := h.env.Print(eventsResult{last(events, h.limit), ctl.Failures(results)}, func(t *ctl.Table) {
		if len(events) == 0 {
			t.Notef("no events match")
		}
		h.lines.print(t, events, h.limit)
	})
	if err != nil {
		return err
	}
	if err := members.Conflict(); err != nil {
		return err
	}
	return leaderErr
}

// follow prints the retained events and then new ones until ctx is canceled. It fails only if the output fails.
func (h *history) follow(ctx context.Context, members ctl.ClusterStatus) error {
	for round := 1; ctx.Err() == nil; round++ {
		if round%discoveryRounds == 0 {
			members, _ = h.env.MemberStatus(ctx) // noteFailures reports them
		}
		events, results := h.next(ctx, members.Endpoints())
		if err := h.printNew(events); err != nil {
			return err
		}
		h.limit = 0
		if wait.Sleep(ctx, followInterval) {
			h.noteFailures(results)
		}
	}
	return nil
}

// printNew prints the events of one round of follow.
func (h *history) printNew(events []adminapi.Event) error {
	if !h.env.JSON() {
		return h.env.Print(nil, func(t *ctl.Table) { h.lines.print(t, events, h.limit) })
	}
	for _, e := range last(events, h.limit) {
		if err := h.env.PrintItem(e, nil); err != nil {
			return err
		}
	}
	return nil
}

// readEvents returns the events of one master that match the filter and have a Seq above after.
func readEvents(
	ctx context.Context, env *ctl.Env, endpoint string, filter url.Values, after uint64,
) (adminapi.EventsResponse, error) {
	all := adminapi.EventsResponse{HostNames: adminapi.HostNames{}}
	for range maxHistoryPages {
		var page adminapi.EventsResponse
		path := fmt.Sprintf("/v1/events?after=%d&%s", after, filter.Encode())
		if err := env.Client.Get(ctx, endpoint, path, &page); err != nil {
			return all, err
		}
		if page.Node == "" {
			return all, adminapi.ErrNotMaster
		}
		if len(page.Events) == 0 {
			break
		}
		all.Events = append(all.Events, page.Events...)
		maps.Copy(all.HostNames, page.HostNames)
		after = page.Events[len(page.Events)-1].Seq
	}
	return all, nil
}
