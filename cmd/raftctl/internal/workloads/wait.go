package workloads

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cluster/client/submit"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/logcause"
)

// waitFlags holds the flags of the commands that can wait for a driver or a drain.
type waitFlags struct {
	wait          bool
	timeout, poll time.Duration
}

const driverWaitUsage = "wait for the driver to finish; exit with 0 for FINISHED, 1 for FAILED, ERROR or UNKNOWN, " +
	"4 for KILLED or RELAUNCHING, or with the exit status of a Python script"

func (w *waitFlags) addFlags(cmd *cobra.Command, usage string) {
	fs := cmd.Flags()
	fs.BoolVar(&w.wait, "wait", false, usage)
	fs.DurationVar(&w.timeout, "wait-timeout", 0, "with --wait, exit with 124 after this time (default: no limit)")
	fs.DurationVar(&w.poll, "poll", time.Second, "polling interval for --wait")
}

func (w *waitFlags) validate() error {
	if w.timeout < 0 || w.poll <= 0 {
		return ctl.ExitUsage.Errorf("--poll must be positive and --wait-timeout must not be negative")
	}
	return nil
}

// withTimeout applies --wait-timeout to ctx.
func (w *waitFlags) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if w.timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, w.timeout)
}

// await waits for a driver to finish, following relaunches and reporting each state change. It returns the last known
// status, and an error unless the driver reached FINISHED.
func (w *waitFlags) await(ctx context.Context, c submit.Client, g *gateway, id string) (submit.Status, error) {
	start := time.Now()
	ctx, cancel := w.withTimeout(ctx)
	defer cancel()
	s, err := submit.Wait(ctx, c, id, submit.WaitOptions{
		Poll: w.poll, Successor: g.successor,
		OnChange: func(s submit.Status) {
			g.env.Notef("%6s  %s %s", ctl.Duration(time.Since(start).Milliseconds()), s.ID, describeState(s))
		},
		OnError: func(err error) { g.env.Notef("still waiting for %s: %v", id, err) },
	})
	if e, ok := errors.AsType[*submit.RelaunchedError](err); ok {
		return s, ctl.ExitUnhealthy.Errorf("driver %s was relaunched under an unknown ID: %w\n"+
			"next: find the ID in raftctl drivers or the master's web UI, then run: %s",
			e.ID, e.Cause, g.waitCommand("NEW-ID"))
	}
	switch {
	case err == nil:
		return s, finalStateError(s)
	case errors.Is(err, submit.ErrNotFound):
		return s, unknownDriver(id)
	case ctx.Err() != nil:
		return s, ctl.CodeOf(ctx.Err()).Errorf("stopped waiting after %v; driver %s has not finished\n"+
			"next: %s, or raftctl kill driver %s",
			time.Since(start).Round(time.Second), id, g.waitCommand(id), adminapi.ShellQuote(id))
	}
	return s, gatewayError(err)
}

// waitCommand returns the command that waits for a driver through the same gateway. It lists all masters, because the
// leader may change.
func (g *gateway) waitCommand(id string) string {
	if g.kind == gatewayAdmin {
		return "raftctl driver-status " + adminapi.ShellQuote(id) + " --wait"
	}
	return fmt.Sprintf("raftctl driver-status --gateway %s --masters %s %s --wait",
		g.kind, adminapi.ShellQuote(g.masters), adminapi.ShellQuote(id))
}

func finalStateError(s submit.Status) error {
	if s.State == submit.StateFinished {
		return nil
	}
	code := ctl.ExitError
	if s.State == submit.StateKilled || s.State == submit.StateRelaunching {
		code = ctl.ExitUnhealthy
	}
	cause := ctl.FirstLine(failureOf(s))
	hint := finalStateHint(s)
	if status := logcause.DescribedStatus(cause); status != 0 {
		code = ctl.ExitCode(status)
		hint = "read its output with raftctl logs " + adminapi.ShellQuote(s.ID) + " --stdout"
	}
	return ctl.WithHint(code.Errorf("driver %s is %s", s.ID, named(s.State, cause)), hint)
}

func finalStateHint(s submit.Status) string {
	neverRan := s.State == submit.StateError && s.Message != ""
	switch {
	case s.State == submit.StateKilled, neverRan:
		return ""
	case s.State == submit.StateRelaunching:
		return "find its new ID in raftctl drivers"
	case s.State == submit.StateUnknown:
		return "it may have succeeded; check its output before you submit it again"
	}
	return "read its stderr (stdout for Python) with raftctl logs " + adminapi.ShellQuote(s.ID) +
		", or in the web UI of its worker"
}

// adminDrivers implements the part of submit.Client that waiting needs on top of the admin API.
type adminDrivers struct {
	submit.Client // nil; the other methods are never called
	env           *ctl.Env
	client        *adminapi.Client
}

// Close implements submit.Client.
func (adminDrivers) Close() {}

// Status implements submit.Client.
func (a adminDrivers) Status(ctx context.Context, id string) (submit.Status, error) {
	endpoint, _, err := a.client.FindLeader(ctx)
	if err != nil {
		return submit.Status{}, err
	}
	var v adminapi.DriverResponse
	err = a.client.Get(ctx, endpoint, driverPath(id), &v)
	if adminapi.ErrorCode(err) == adminapi.CodeNotFound {
		return submit.Status{ID: id}, nil
	}
	d := v.Driver
	if d.Successor != "" && d.State == submit.StateRelaunching {
		d.Exception = "Relaunched as " + d.Successor + "." // the form that submit.SuccessorOf parses
	}
	return submit.Status{
		ID:            d.ID,
		Found:         err == nil,
		State:         d.State,
		WorkerID:      d.WorkerID,
		WorkerAddress: d.Worker,
		Message:       d.Exception,
		Master:        endpoint,
	}, a.env.RequestError(endpoint, err)
}

// successor returns the new ID of a relaunched driver. Spark's gateways and the RPC protocol do not report it, so it
// queries the admin API at the endpoints, or else at the web UIs that the cluster ports advertise. A NoSuccessorError
// means that retrying is pointless.
func (g *gateway) successor(ctx context.Context, id string) (string, error) {
	client := g.env.Client
	if g.webURLs == nil {
		// The operator has not named these URLs, so they do not get the token.
		client = &adminapi.Client{Timeout: client.Timeout, HTTP: client.HTTP}
		if g.kind == submit.GatewayRPC {
			client.Endpoints = submit.DiscoverWebUIs(ctx, g.hostPorts)
		}
		if len(client.Endpoints) == 0 {
			return "", &submit.NoSuccessorError{Text: "the gateway does not report it; pass the masters' web UIs in " +
				"--endpoints"}
		}
	}
	s, err := adminDrivers{env: g.env, client: client}.Status(ctx, id)
	if err != nil {
		if sparkErr := sparkSuccessorError(ctx, client, id); sparkErr != nil {
			return "", sparkErr
		}
		return "", err
	}
	if !s.Found {
		return "", &submit.NoSuccessorError{Text: "the driver is unknown at " + ctl.List(client.Endpoints)}
	}
	return submit.SuccessorOf(s), nil
}

// sparkDriver is a driver in the /json/ of a master (deploy/JsonProtocol.scala).
type sparkDriver struct {
	ID, MainClass string
	Cores, Memory int
	// StartTime is in Unix milliseconds. A relaunch gets a new one.
	StartTime int64 `json:",string"`
}

// sparkSuccessorError returns an error that lists the likely successors if a Spark master knows the driver, and nil
// otherwise.
func sparkSuccessorError(ctx context.Context, client *adminapi.Client, id string) error {
	type state struct {
		Status                          string
		ActiveDrivers, CompletedDrivers []sparkDriver
	}
	for _, r := range adminapi.GetAll[state](ctx, client, "/json/") {
		completed := r.Value.CompletedDrivers
		i := slices.IndexFunc(completed, func(d sparkDriver) bool { return d.ID == id })
		if i < 0 || r.Value.Status == adminapi.StateStandby { // only raftmaster's standbys list drivers
			continue
		}
		old := completed[i]
		var candidates []string
		for _, d := range append(r.Value.ActiveDrivers, completed...) {
			isAlike := d.MainClass == old.MainClass && d.Cores == old.Cores && d.Memory == old.Memory
			if d.ID != id && isAlike && d.StartTime >= old.StartTime {
				candidates = append(candidates, d.ID)
			}
		}
		return &submit.NoSuccessorError{Text: "Spark's master does not report it; later drivers with the same " +
			"class and size: " + ctl.List(candidates)}
	}
	return nil
}
