package workloads

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func whyWaitingCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "why-waiting APP|DRIVER", Short: "Explain why an application or driver is waiting",
		Example: "  raftctl why-waiting etl",
	}
	return env.Bind(cmd, func(ctx context.Context, id string) error {
		return ctl.Show(ctx, env, "/v1/why-waiting?id="+url.QueryEscape(id), whyTable)
	})
}

func whyTable(t *ctl.Table, v adminapi.WhyResponse) {
	if v.Kind == adminapi.KindDriver {
		t.Row("Driver", named(v.ID, v.Name))
	} else {
		t.Row("Application", named(v.ID, v.Name))
		t.Field("Cores", "%d of %s", v.CoresGranted, limit(v.MaxCores))
	}
	if v.Share != nil {
		t.Row("Share", describeShare(v.Share))
	}
	if v.RequestedID != v.ID {
		t.Row("Relaunch of", v.RequestedID)
	}
	t.Row("State", v.SubjectState)
	if v.QueuePosition > 0 {
		t.Field("Queue", "position %d", v.QueuePosition)
	}
	t.Row("Limit", v.Limit)
	t.Row("Reason", v.Text)
	if x := v.Exits; x != nil {
		t.Field("Last exit", "executor %d on %s", x.Last.ID, x.Last.WorkerID)
		t.Row("Cause", ctl.Notes(x.Cause, x.LogError))
		v.Profiles = nil // their limits change with every exit, and are not the cause
	}
	if e := v.Unreached; e != nil {
		t.Field("Log", "raftctl logs %s --executor %d", adminapi.ShellQuote(v.ID), e.ID)
		v.Profiles = nil // their limits are not the cause
	}
	t.Row("Next", v.Next)
	if d := v.Driver; d != nil {
		t.Row("Requests", d.Size)
		t.Row("Workers", byLimit(d.Workers))
	}
	if v.Largest != nil {
		t.Row("Best worker", v.Largest)
	}
	if v.Free != nil {
		t.Row("Most free", v.Free)
	}
	if len(v.Holders) > 0 {
		t.Row()
		t.Row("HELD BY", "NAME", "HOLDS")
	}
	for _, h := range v.Holders {
		holds := h.String()
		if h.Unlimited {
			holds += " (no core limit)"
		}
		t.Row(h.ID, h.Name, holds)
	}
	if len(v.Profiles) > 0 {
		t.Row()
		t.Row("PROFILE", "EXECUTORS", "TARGET", "PER EXECUTOR", "LIMIT", "WORKERS BY LIMIT")
	}
	for _, p := range v.Profiles {
		t.Row(p.ID, p.Executors, limit(p.Target), p.Size, p.Limit, byLimit(p.Workers))
	}
}

// byLimit formats the number of workers for each limit: "cores: 1, memory: 2".
func byLimit(workers map[string]int) string {
	var counts []string
	for _, limit := range slices.Sorted(maps.Keys(workers)) {
		counts = append(counts, fmt.Sprint(limit, ": ", workers[limit]))
	}
	return ctl.List(counts)
}

// named formats an ID with its optional description: "app-1 (Pi)".
func named(id, description string) string {
	if description == "" {
		return id
	}
	return id + " (" + description + ")"
}

func resources(cores, memoryMB int, custom []adminapi.ResourceRequest) string {
	return adminapi.Size{Cores: cores, MemoryMB: memoryMB, Resources: custom}.String()
}

func limit(n int64) string {
	if n == adminapi.Unlimited {
		return "unlimited"
	}
	return fmt.Sprint(n)
}
