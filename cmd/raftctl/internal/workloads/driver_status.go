package workloads

import (
	"cmp"
	"context"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cluster/client/submit"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func driverStatusCommand(env *ctl.Env) *cobra.Command {
	g := &gateway{env: env}
	var w waitFlags
	cmd := &cobra.Command{
		Use: "driver-status DRIVER", Short: "Show a driver, or wait for it to finish",
		Example: "  raftctl driver-status driver-20240131093000-0007 --wait --wait-timeout 1h",
	}
	env.Bind(cmd, func(ctx context.Context, id string) error {
		err := cmp.Or(g.validate(), w.validate())
		var c submit.Client = adminDrivers{env: env, client: env.Client}
		switch {
		case err != nil:
		case g.kind != gatewayAdmin:
			c, err = g.connect(ctx, false)
		case !w.wait:
			return ctl.Show(ctx, env, driverPath(id), driverTable)
		default:
			// Waiting outlasts outages, so detect wrong endpoints and an ambiguous prefix first.
			g.webURLs = env.Client.Endpoints
			if id, err = env.Resolve(ctx, adminapi.KindDriver, id); ctl.CodeOf(err) == ctl.ExitNoLeader {
				err = nil
			}
		}
		if err != nil {
			return err
		}
		defer c.Close()
		var s submit.Status
		if w.wait {
			s, err = w.await(ctx, c, g, id)
		} else if s, err = c.Status(ctx, id); err != nil {
			return gatewayError(err)
		} else if !s.Found {
			err = unknownDriver(id)
		}
		if s.ID == "" {
			return err
		}
		return cmp.Or(env.Print(s, func(t *ctl.Table) { gatewayDriverTable(t, s) }), err)
	})
	g.addFlags(cmd, gatewayAdmin)
	w.addFlags(cmd, driverWaitUsage)
	return cmd
}

func driverPath(id string) string { return "/v1/driver?id=" + url.QueryEscape(id) }

func driverTable(t *ctl.Table, v adminapi.DriverResponse) {
	d := v.Driver
	t.Row("Driver", d.ID)
	t.Row("State", d.State)
	t.Row("Worker", named(d.WorkerID, d.Worker))
	t.Row("Main class", d.MainClass)
	t.Row("Jar", d.JarURL)
	t.Row("Requests", resources(d.Cores, d.MemoryMB, d.Requests))
	t.Row("Supervised", d.Supervise)
	t.Row("Submitted", ctl.TimeAndAge(d.SubmittedMillis))
	t.Row("Launched", ctl.TimeAndAge(d.LaunchedMillis))
	t.Row("Finished", ctl.TimeAndAge(d.EndedMillis))
	t.Row("Release", release(d.SparkVersion, d.WireVersion))
	t.Row("Note", driverNote(d, time.Now().UnixMilli()))
	t.Notef("next: raftctl %s %s", cmp.Or(ctl.If(d.Waiting, "why-waiting"), "logs"), d.ID)
}

// gatewayDriverTable prints the few fields that a gateway reports.
func gatewayDriverTable(t *ctl.Table, s submit.Status) {
	t.Row("Driver", s.ID)
	t.Row("State", s.State)
	t.Row("Worker", named(s.WorkerID, s.WorkerAddress))
	t.Row("Note", s.Message)
	t.Notef("answered by %s", s.Master)
}

func describeState(s submit.Status) string {
	return s.State + ctl.If(s.WorkerID != "", " on "+s.WorkerID)
}
