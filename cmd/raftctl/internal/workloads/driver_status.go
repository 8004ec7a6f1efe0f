package workloads

import (
	"context"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cluster/client/submit"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

func driverStatusCommand(env *ctl.Env) *cobra.Command {
	g := &gateway{env: env}
	var w waitFlags
	cmd := &cobra.Command{
		Use: "driver-status DRIVER", Short: "Show a driver, or wait for it to finish",
		Example: "  raftctl driver-status driver-20240131093000-0007 --wait --wait-timeout 1h",
	}
	env.Bind(cmd, func(ctx context.Context, id string) error {
		if err := g.validate(); err != nil {
			return err
		}
		if err := w.validate(); err != nil {
			return err
		}
		switch {
		case g.kind != gatewayAdmin:
			c, err := g.connect(ctx, false)
			if err != nil {
				return err
			}
			defer c.Close()
			return showDriver(ctx, c, g, &w, id)
		case w.wait:
			// Waiting outlasts outages, so detect wrong endpoints and an ambiguous prefix first.
			id, err := env.Resolve(ctx, adminapi.KindDriver, id)
			if err != nil && ctl.CodeOf(err) != ctl.ExitNoLeader {
				return err
			}
			env.WarnOfBalancer(ctx)
			g.webURLs = env.Client.Endpoints
			return showDriver(ctx, adminDrivers{env: env, client: env.Client}, g, &w, id)
		default:
			return ctl.Show(ctx, env, driverPath(id), driverTable)
		}
	})
	g.addFlags(cmd, gatewayAdmin)
	w.addFlags(cmd, driverWaitUsage)
	return cmd
}

// showDriver prints the status that c reports for a driver; with --wait, its last one.
func showDriver(ctx context.Context, c submit.Client, g *gateway, w *waitFlags, id string) error {
	var s submit.Status
	var outcome error
	if w.wait {
		s, outcome = w.await(ctx, c, g, id)
	} else {
		var err error
		s, err = c.Status(ctx, id)
		if err != nil {
			return gatewayError(err)
		}
		if !s.Found {
			outcome = unknownDriver(id)
		}
	}
	if s.ID == "" {
		return outcome
	}
	if err := g.env.Print(s, func(t *ctl.Table) { gatewayDriverTable(t, s) }); err != nil {
		return err
	}
	return outcome
}

func driverPath(id string) string { return "/v1/driver?id=" + url.QueryEscape(id) }

func driverTable(t *ctl.Table, v adminapi.DriverResponse) {
	d := v.Driver
	t.Row("Driver", d.ID)
	t.Row("Name", d.Name)
	t.Row("User", d.User)
	t.Row("State", d.State)
	t.Row("Worker", named(d.WorkerID, d.Worker))
	if sparkmsg.IsSparkSubmit(d.MainClass) {
		t.Row("Script", d.JarURL)
	} else {
		t.Row("Main class", d.MainClass)
		t.Row("Jar", d.JarURL)
	}
	t.Row("Requests", resources(d.Cores, d.MemoryMB, d.Requests))
	t.Row("Supervised", d.Supervise)
	t.Row("Submitted", ctl.TimeAndAge(d.SubmittedMillis))
	t.Row("Launched", ctl.TimeAndAge(d.LaunchedMillis))
	t.Row("Finished", ctl.TimeAndAge(d.EndedMillis))
	t.Row("Release", release(d.SparkVersion, d.WireVersion))
	t.Row("Note", driverNote(d, time.Now().UnixMilli()))
	printTraceback(t, d.RestartCause)
	printTraceback(t, d.Exception)
	switch {
	case d.Waiting:
		t.Notef("next: raftctl why-waiting %s", adminapi.ShellQuote(d.ID))
	case sparkmsg.IsSparkSubmit(d.MainClass):
		t.Notef("next: raftctl logs %s --stdout", adminapi.ShellQuote(d.ID))
	default:
		t.Notef("next: raftctl logs %s", adminapi.ShellQuote(d.ID))
	}
}

// printTraceback prints what follows the first line of a failure's description.
func printTraceback(t *ctl.Table, failure string) {
	_, traceback, _ := strings.Cut(failure, "\n")
	for line := range strings.Lines(traceback) {
		t.Linef("%s", strings.TrimSuffix(line, "\n"))
	}
}

// failureOf returns a gateway's message without the words that Spark's protocols wrap around a failure.
func failureOf(s submit.Status) string {
	text := strings.TrimPrefix(s.Message, "Exception from the cluster:\n")
	return strings.TrimPrefix(text, "java.lang.Exception: ")
}

// gatewayDriverTable prints the few fields that a gateway reports.
func gatewayDriverTable(t *ctl.Table, s submit.Status) {
	t.Row("Driver", s.ID)
	t.Row("State", s.State)
	t.Row("Worker", named(s.WorkerID, s.WorkerAddress))
	t.Row("Note", ctl.FirstLine(failureOf(s)))
	printTraceback(t, failureOf(s))
	t.Notef("answered by %s", s.Master)
}

func describeState(s submit.Status) string {
	if s.WorkerID == "" {
		return s.State
	}
	return s.State + " on " + s.WorkerID
}
