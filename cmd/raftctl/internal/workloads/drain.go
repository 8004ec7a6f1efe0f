package workloads

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const workersLookup = "raftctl workers"

func drainCommand(env *ctl.Env) *cobra.Command {
	req := adminapi.DrainRequest{On: true}
	var w waitFlags
	cmd := &cobra.Command{
		Use: "drain WORKER...", Short: "Stop placing new work on a worker's host; running work continues",
		SuggestFor: []string{"cordon"},
		Example: `  raftctl drain w1 w2
  raftctl drain w7.example.com --wait --wait-timeout 2h && ssh w7.example.com reboot`,
		Long: `Stop placing new work on a worker's host; running work continues. The drain applies to all workers of
that host, also after they restart, and lasts until undrain. raftctl workers lists the drained hosts.

A parked executor counts as work, because its application may still read its data.`,
	}
	env.BindChanges(cmd, drain(env, &req, &w, "drain", "undrain"))
	w.addFlags(cmd, "wait until the host runs no executor or driver, and so is safe to stop")
	cmd.Flags().BoolVar(&req.IdleOnly, "idle-only", false, "refuse if the host runs an executor or driver")
	return cmd
}

func undrainCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "undrain WORKER...", Short: "Resume placing work on a drained host", SuggestFor: []string{"uncordon"},
		Example: "  raftctl undrain w7.example.com",
	}
	env.BindChanges(cmd, drain(env, &adminapi.DrainRequest{}, &waitFlags{}, "undrain", "drain"))
	cmd.Flags().Bool("idle-only", false, "ignored; accepted for symmetry with drain")
	return cmd
}

// drain returns the implementation of drain or undrain. Neither prompts, since each undoes the other.
func drain(env *ctl.Env, template *adminapi.DrainRequest, w *waitFlags, verb, undo string) ctl.ChangesFunc {
	return func(ctx context.Context, f ctl.ChangeFlags, workers []string) error {
		if err := w.validate(); w.wait && err != nil {
			return err
		}
		waitCtx, cancel := w.withTimeout(ctx)
		defer cancel()
		var changes []ctl.Change[adminapi.WorkerChange]
		printed := map[string]bool{} // by host, which several of the workers may have in common
		for i, worker := range env.WorkerNames(ctx, workers...) {
			req := *template
			req.Worker = worker
			changes = append(changes, ctl.Change[adminapi.WorkerChange]{
				Path: "/v1/drain", Request: &req, DryRun: &req.DryRun, Lookup: workersLookup,
				Workers: []string{workers[i]},
				Plan: func(c adminapi.WorkerChange) ctl.Plan {
					return ctl.Plan{Action: verb + " host " + describeHost(c), Harmless: true}
				},
				Await: func(c *adminapi.WorkerChange) error { return w.awaitIdle(waitCtx, env, c) },
				Result: func(t *ctl.Table, c adminapi.WorkerChange) {
					if printed[c.Host] {
						return
					}
					printed[c.Host] = true
					state := "undrained"
					if req.On {
						state = drainState(c.Workers...)
					}
					drainTable(t, c, state)
					if c.Changed > 0 {
						t.Notef("undo: raftctl %s %s", undo, adminapi.ShellQuote(c.Host))
					}
				},
			})
		}
		return ctl.RunAll(ctx, f, changes)
	}
}

// describeHost returns the host of a drain, with its name if that is known.
func describeHost(c adminapi.WorkerChange) string {
	if len(c.Workers) == 0 {
		return c.Host
	}
	return named(c.Host, c.Workers[0].HostName)
}

// drainTable prints the state of a host and of each of its workers.
func drainTable(t *ctl.Table, c adminapi.WorkerChange, state string) {
	if c.Changed == 0 {
		t.Linef("host %s is already %s", describeHost(c), state)
	} else {
		t.Linef("host %s is %s", describeHost(c), state)
	}
	for _, w := range c.Workers {
		switch {
		case w.State == "DECOMMISSIONED":
			t.Linef("%s is DECOMMISSIONED and never receives new work", w.ID)
		case state == "drained":
			t.Linef("%s is drained and safe to stop", describeWorkers(w))
		default:
			t.Linef("%s is %s", describeWorkers(w), state)
		}
	}
}

func busy(w adminapi.Worker) bool { return w.Executors+w.Drivers > 0 }

// drainState describes workers of a drained host by whether they still have work.
func drainState(workers ...adminapi.Worker) string {
	if slices.ContainsFunc(workers, busy) {
		return "draining"
	}
	return "drained"
}

// awaitIdle implements --wait. It updates c.Workers from whichever master leads until none of them is busy.
func (w *waitFlags) awaitIdle(ctx context.Context, env *ctl.Env, c *adminapi.WorkerChange) error {
	shown, problem := "", ""
	for w.wait && slices.ContainsFunc(c.Workers, busy) {
		progress := ctl.Notes(ctl.Sprintf("waiting for %s", describeWorkers(c.Workers...)), problem)
		if summary := ctl.FirstLine(progress); summary != shown {
			env.Notef("%v", errors.New(progress)) // as an error, the text keeps its line breaks
			shown = summary
		}
		if !wait.Sleep(ctx, w.poll) {
			return ctl.CodeOf(ctx.Err()).Errorf("stopped waiting: host %s is still draining, and not safe to stop\n"+
				"next: raftctl executors --search %[2]s, or raftctl undrain %[2]s", c.Host, adminapi.ShellQuote(c.Host))
		}
		v, err := searchWorkers(ctx, env, c.Host)
		if err != nil {
			problem = err.Error()
			continue
		}
		problem = ""
		if v.Stale() {
			continue
		}
		if !slices.Contains(v.DrainedHosts, strings.ToLower(c.Host)) {
			return ctl.ExitError.Errorf("stopped waiting: host %s has been undrained", c.Host)
		}
		elsewhere := func(w adminapi.Worker) bool { return !strings.EqualFold(w.Host, c.Host) }
		c.Workers = slices.DeleteFunc(v.Workers, elsewhere)
	}
	return nil
}

// searchWorkers returns the leader's list of the workers that mention text.
func searchWorkers(ctx context.Context, env *ctl.Env, text string) (v adminapi.WorkersResponse, err error) {
	leader, err := env.Leader(ctx)
	if err != nil {
		return v, err
	}
	err = env.Client.Get(ctx, leader.Endpoint, "/v1/workers?q="+url.QueryEscape(text), &v)
	return v, err
}

// describeWorkers names workers and totals their work.
func describeWorkers(workers ...adminapi.Worker) string {
	var ids []string
	var executors, parked, drivers int
	for _, w := range workers {
		ids = append(ids, w.ID)
		executors += w.Executors
		parked += w.ParkedExecutors
		drivers += w.Drivers
	}
	work := adminapi.CountExecutors(executors, parked) + ", " + ctl.Count(drivers, "driver")
	return named(ctl.List(ctl.Shorten(ids)), work)
}
