package ctl

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/transport/adminapi"
)

// ChangeFlags holds --yes and --dry-run.
type ChangeFlags struct {
	Yes, DryRun bool
	env         *Env
	interrupted <-chan struct{}
}

// ChangeFunc implements a command that changes something.
type ChangeFunc func(ctx context.Context, f ChangeFlags, arg string) error

// BindChange is Bind for a command that changes something. It adds --yes and --dry-run.
func (e *Env) BindChange(cmd *cobra.Command, run ChangeFunc) *cobra.Command {
	return e.BindChanges(cmd, func(ctx context.Context, f ChangeFlags, args []string) error {
		return run(ctx, f, first(args))
	})
}

// ChangesFunc implements a command that changes several objects.
type ChangesFunc func(ctx context.Context, f ChangeFlags, args []string) error

// BindChanges is BindChange for a command whose argument may be repeated, as in "drain WORKER...".
func (e *Env) BindChanges(cmd *cobra.Command, run ChangesFunc) *cobra.Command {
	f := ChangeFlags{env: e}
	e.bindAll(cmd, func(ctx context.Context, args []string) error {
		f.interrupted = ctx.Done()
		return run(ctx, f, args)
	})
	cmd.Flags().BoolVar(&f.Yes, "yes", false, "do not prompt for confirmation")
	AddDryRunFlag(cmd, &f.DryRun)
	return cmd
}

// AddDryRunFlag adds --dry-run to a command.
func AddDryRunFlag(cmd *cobra.Command, dryRun *bool) {
	cmd.Flags().BoolVar(dryRun, "dry-run", false, "run the checks and show the plan without changing anything")
}

// Plan describes a change before it is made.
type Plan struct {
	// Action completes "would ..." and, capitalized, is the question of the prompt: "kill driver X".
	Action string
	// Details, if not nil, and Warning are printed first.
	Details func(*Table)
	Warning string
	// Harmless skips the prompt, for changes that do nothing or are easy to undo.
	Harmless bool
	// JSON is the output of a dry run. If nil, an object with the Action is printed.
	JSON any
}

func (p Plan) preamble(t *Table) {
	if p.Details != nil {
		p.Details(t)
	}
	if p.Warning != "" {
		t.Notef("WARNING: %s", p.Warning)
	}
}

// PrintDryRun prints the result of a dry run.
func (e *Env) PrintDryRun(p Plan) error {
	if p.JSON == nil {
		p.JSON = map[string]any{"dry_run": true, "would": p.Action}
	}
	return e.Print(p.JSON, func(t *Table) {
		p.preamble(t)
		t.Linef("Dry run: would %s; nothing was changed", p.Action)
	})
}

// Do prints the plan for --dry-run. Otherwise it obtains confirmation and calls apply.
func (f ChangeFlags) Do(p Plan, apply func() error) error {
	if f.DryRun {
		return f.env.PrintDryRun(p)
	}
	if !f.Yes && !p.Harmless {
		question := Sprintf("%s%s?", strings.ToUpper(p.Action[:1]), p.Action[1:])
		if err := f.env.confirm(Render(p.preamble)+question, f.interrupted); err != nil {
			return err
		}
	}
	return apply()
}

func (e *Env) confirm(question string, interrupted <-chan struct{}) error {
	if !e.InTTY || !e.ErrTTY {
		fmt.Fprintln(e.Err, question)
		return ExitRefused.Errorf("confirmation required, but there is no terminal\n" +
			"next: pass --yes to proceed or --dry-run to preview")
	}
	fmt.Fprint(e.Err, question, " [y/N] ")
	// raftctl catches SIGINT, so Ctrl-C does not interrupt the read.
	confirmed := make(chan bool, 1)
	go func() {
		lines := bufio.NewScanner(e.In)
		lines.Scan() // a read error leaves the reply empty
		reply := strings.ToLower(strings.TrimSpace(lines.Text()))
		confirmed <- reply == "y" || reply == "yes"
	}()
	select {
	case <-interrupted:
		fmt.Fprintln(e.Err)
	case yes := <-confirmed:
		if yes {
			return nil
		}
	}
	return ExitRefused.Errorf("canceled; nothing was changed")
}

// Change is a POST to the leader with a response of type R. It is always sent as a dry run first, so that the prompt
// can describe its effect.
type Change[R any] struct {
	Path string
	// Request points to the request body, and DryRun to its field of that name.
	Request any
	DryRun  *bool
	// Peer, if not nil, points to a field that names a master. A host without a port is resolved to its address.
	Peer *string
	// Workers holds the user's names for the workers or hosts in Request. An ambiguous one vetoes the change.
	Workers []string
	// Lookup is the command that lists the affected objects. Errors recommend it.
	Lookup string
	// Wait extends the timeout of the real request.
	Wait time.Duration
	// Check, if not nil, can veto the change after the dry run.
	Check func() error
	// Plan describes the response to the dry run, and Result prints the final response.
	Plan   func(R) Plan
	Result func(*Table, R)
	// Await, if not nil, waits for the effect of the change and updates the response, which is printed in any case.
	Await func(*R) error
}

// Run performs the change.
func (c Change[R]) Run(ctx context.Context, f ChangeFlags) error {
	return RunAll(ctx, f, []Change[R]{c})
}

// RunAll performs one or more changes after a single prompt. None is made unless all pass their dry run, and none is
// awaited until all are made. If one fails, the results of the earlier ones are printed and the later ones are omitted.
func RunAll[R any](ctx context.Context, f ChangeFlags, changes []Change[R]) error {
	e := f.env
	leader, err := e.Leader(ctx)
	if err != nil {
		return err
	}
	var previews []R
	var plans []Plan
	for _, c := range changes {
		preview, err := c.preview(ctx, e, leader)
		if err != nil {
			return err
		}
		previews = append(previews, preview)
		plans = append(plans, c.Plan(preview))
	}
	plan := joinPlans(plans)
	plan.JSON = resultsJSON(previews, len(changes))
	return f.Do(plan, func() error { return applyAll(ctx, e, leader, changes) })
}

// preview sends the dry run.
func (c Change[R]) preview(ctx context.Context, e *Env, leader *Master) (r R, err error) {
	if c.Peer != nil {
		*c.Peer, err = e.ResolveMaster(ctx, *c.Peer, leader.Value.Quorum.Peers)
		if err != nil {
			return r, err
		}
	}
	for _, name := range c.Workers {
		if err := e.checkHostName(ctx, leader, name); err != nil {
			return r, err
		}
	}
	r, err = c.send(ctx, e, leader, true)
	if err == nil && c.Check != nil {
		err = c.Check()
	}
	return r, err
}

func (c Change[R]) send(ctx context.Context, e *Env, leader *Master, dryRun bool) (r R, err error) {
	client := e.Client
	if !dryRun {
		client = e.ClientWithTimeout(e.Timeout + c.Wait)
	}
	*c.DryRun = dryRun
	err = client.Post(ctx, leader.Endpoint, c.Path, c.Request, &r)
	return r, e.ChangeError(leader.Endpoint, err, dryRun, c.Lookup)
}

func applyAll[R any](ctx context.Context, e *Env, leader *Master, changes []Change[R]) error {
	var results []R
	var failure error
	for _, c := range changes {
		r, err := c.send(ctx, e, leader, false)
		if err != nil && len(results) == 0 {
			return err
		}
		if err != nil {
			failure = ExitUnhealthy.Errorf("stopped after %d of %d changes: %w", len(results), len(changes), err)
			break
		}
		results = append(results, r)
	}
	for i := range results {
		if failure == nil && changes[i].Await != nil {
			failure = changes[i].Await(&results[i])
		}
	}
	err := e.Print(resultsJSON(results, len(changes)), func(t *Table) {
		for i, r := range results {
			changes[i].Result(t, r)
		}
	})
	if err != nil {
		return err
	}
	return failure
}

// resultsJSON returns the JSON output for a number of requested changes: the result of one, or a list in an object.
func resultsJSON[R any](results []R, requested int) any {
	if requested == 1 {
		return results[0]
	}
	return map[string][]R{"results": results}
}

// joinPlans returns one plan for changes of the same kind, which have the same details and warning, if any.
func joinPlans(plans []Plan) Plan {
	joined := plans[0]
	actions := []string{joined.Action}
	for _, p := range plans[1:] {
		if !slices.Contains(actions, p.Action) {
			actions = append(actions, p.Action)
		}
		if !p.Harmless {
			joined.Harmless = false
			joined.Warning = p.Warning
		}
	}
	joined.Action = strings.Join(actions, " and ")
	return joined
}

// ChangeError is RequestError for a request that changes something. Without a response the outcome is unknown, and the
// error recommends the lookup command.
func (e *Env) ChangeError(endpoint string, err error, dryRun bool, lookup string) error {
	hint := ""
	if code := adminapi.ErrorCode(err); code == adminapi.CodeNotFound {
		hint = "list the IDs with " + lookup
	} else if err != nil && code == "" && !dryRun {
		hint = "the change may still be applied; check with " + lookup
	}
	return WithHint(e.RequestError(endpoint, err), hint)
}
