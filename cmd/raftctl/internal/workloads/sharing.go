package workloads

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func sharingCommand(env *ctl.Env) *cobra.Command {
	status := &cobra.Command{Use: "status", Short: "Show the setting, and each user's and application's share"}
	env.Bind(status, func(ctx context.Context, _ string) error {
		return ctl.Show(ctx, env, "/v1/sharing", func(t *ctl.Table, v adminapi.SharingResponse) {
			sharingTable(t, v.Sharing)
		})
	})
	cmd := ctl.ListGroup("sharing", "Show fair sharing between applications, or turn it on or off",
		status, sharingOnCommand(env), sharingOffCommand(env))
	status.Aliases = nil
	return cmd
}

func sharingOnCommand(env *ctl.Env) *cobra.Command {
	req := adminapi.SharingRequest{On: true}
	var overcommit string
	cmd := &cobra.Command{
		Use: "on", Short: "Divide the cluster fairly among users, and among each user's applications",
		Long: `Divide the cluster fairly among users, and among each user's applications.

A worker's cores can be booked several times, once by each application, and the operating system divides the
CPUs. When memory, GPUs or that limit run out, a job waits, and nothing is taken from the others. With --grace,
their executors are taken instead: they are parked, so that they start no task, and evicted when the grace
period ends. --dry-run needs only the right to read.

` + adminapi.EvictionWarning,
		Example: `  raftctl sharing on
  raftctl sharing on --overcommit 2
  raftctl sharing on --grace 15s --dry-run`,
	}
	env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, _ string) error {
		if cmd.Flag("grace").Changed {
			if _, err := adminapi.ParseGrace(req.Grace); err != nil {
				return ctl.ExitUsage.Errorf("%v", err)
			}
		}
		factor, err := adminapi.ParseOvercommit(overcommit)
		if err != nil {
			return ctl.ExitUsage.Errorf("%v", err)
		}
		req.Overcommit = factor
		return setSharing(ctx, env, f, req)
	})
	cmd.Flags().StringVar(&req.Grace, "grace", "",
		"allow evictions, this long after parking, or never (default: never; unchanged if sharing is already on)")
	cmd.Flags().StringVar(&overcommit, "overcommit", "",
		"book a worker's cores at most `N` times (default: unchanged, at first 4)")
	return cmd
}

func sharingOffCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "off", Short: "Serve applications in the order of their arrival, as Spark does",
		Long: `Serve applications in the order of their arrival, as Spark does.

Running executors stay, even on overcommitted cores. Parked ones still end with their grace period.`,
	}
	return env.BindChange(cmd, func(ctx context.Context, f ctl.ChangeFlags, _ string) error {
		return setSharing(ctx, env, f, adminapi.SharingRequest{})
	})
}

// setSharing does not prompt, since on and off undo each other.
func setSharing(ctx context.Context, env *ctl.Env, f ctl.ChangeFlags, req adminapi.SharingRequest) error {
	if f.DryRun && req.On {
		query := url.Values{"grace": {req.Grace}}
		if req.Overcommit != 0 {
			query.Set("overcommit", fmt.Sprint(req.Overcommit))
		}
		return ctl.Show(ctx, env, "/v1/sharing/dry-run?"+query.Encode(),
			func(t *ctl.Table, c adminapi.SharingDryRunResponse) {
				reclaimTable(t, c.Reclaims)
				t.Linef("Dry run: would %s; nothing was changed", sharingAction(c.SharingChange))
				warnOfEvictions(t, c.SharingSetting)
			})
	}
	return ctl.Change[adminapi.SharingChange]{
		Path: "/v1/sharing/set", Request: &req, DryRun: &req.DryRun, Lookup: "raftctl sharing status",
		Plan:   func(c adminapi.SharingChange) ctl.Plan { return ctl.Plan{Action: sharingAction(c), Harmless: true} },
		Result: sharingResult,
	}.Run(ctx, f)
}

func sharingAction(c adminapi.SharingChange) string {
	if c.Changed {
		return "turn fair sharing " + describeSharing(c.SharingSetting)
	}
	return "leave fair sharing " + describeSharing(c.SharingSetting)
}

func sharingResult(t *ctl.Table, c adminapi.SharingChange) {
	warnOfEvictions(t, c.SharingSetting)
	if !c.Changed {
		t.Linef("fair sharing is already %s", describeSharing(c.SharingSetting))
		return
	}
	t.Linef("fair sharing is %s", describeSharing(c.SharingSetting))
	if len(c.Reclaims) > 0 {
		reclaimTable(t, c.Reclaims)
	}
	if !c.On || c.GraceMillis == adminapi.GraceNever {
		noteParked(t, c.SharingSetting, c.ParkedExecutors)
	}
}

func warnOfEvictions(t *ctl.Table, s adminapi.SharingSetting) {
	if !s.On || s.GraceMillis == adminapi.GraceNever {
		return
	}
	for line := range strings.SplitSeq(adminapi.EvictionWarning, "\n") {
		t.Notef("%s", line)
	}
	t.Notef("raftctl sharing on --grace never turns evictions off.")
}

func describeSharing(s adminapi.SharingSetting) string {
	if !s.On {
		return "off"
	}
	text := fmt.Sprint("on, with an overcommit factor of ", max(s.Overcommit, 1)) // release 0.1.0 reports none
	if s.GraceMillis == adminapi.GraceNever {
		return text + " and without evictions"
	}
	return text + " and a grace period of " + s.Grace()
}

// noteParked says what becomes of the executors that were parked under an earlier setting.
func noteParked(t *ctl.Table, s adminapi.SharingSetting, parked int) {
	if parked > 0 {
		t.Notef("still parked: %s (grace period: %s)", ctl.Count(parked, "executor"), s.Grace())
	}
}

func reclaimTable(t *ctl.Table, reclaims []adminapi.Reclaim) {
	if len(reclaims) == 0 {
		t.Linef("No executor would be reclaimed now.")
		return
	}
	t.Row("RECLAIM", "APPLICATION", "EXECUTOR", "CORES", "MEMORY", "HOST", "FOR")
	for _, r := range reclaims {
		e := r.Executor
		t.Row(r.Step(), named(e.AppID, ctl.Clip(r.AppName, maxNameLength)), e.ID, e.Cores, ctl.Memory(e.MemoryMB),
			e.Where(), named(r.ForID, ctl.Clip(r.ForName, maxNameLength)))
	}
}

func sharingTable(t *ctl.Table, s adminapi.Sharing) {
	t.Linef("fair sharing is %s", describeSharing(s.SharingSetting))
	if s.Note != "" {
		t.Notef("%s", s.Note)
	}
	if len(s.Users) == 0 {
		t.Notef("no active applications")
		return
	}
	t.Row("USER", "APPLICATION", "NAME", "SHARE", "HOLDS", "EXECUTORS", "PARKED", "NOTE")
	parked := 0
	for _, u := range s.Users {
		parked += u.ParkedExecutors
		if len(u.Apps) > 1 {
			t.Row(u.Name, fmt.Sprintf("all %d", len(u.Apps)), "", describeShare(u.Share),
				coresAndMemory(u.Cores, u.MemoryMB), u.Executors, u.ParkedExecutors, "")
		}
		for _, a := range u.Apps {
			t.Row(u.Name, a.ID, ctl.Clip(a.Name, maxNameLength), describeShare(a.Share),
				coresAndMemory(a.Cores, a.MemoryMB), a.Executors, a.ParkedExecutors, optOutNote(a))
		}
	}
	if s.DriverCores > 0 {
		t.Notef("cluster-mode drivers hold %s, outside of any share", coresAndMemory(s.DriverCores, s.DriverMemoryMB))
	}
	if !s.On {
		noteParked(t, s.SharingSetting, parked)
		t.Notef("next: raftctl sharing on")
	}
}

func describeShare(s *adminapi.Share) string {
	if s == nil {
		return ""
	}
	return coresAndMemory(s.Cores, s.MemoryMB)
}

func coresAndMemory(cores, memoryMB int) string {
	return ctl.Count(cores, "core") + ", " + ctl.Memory(memoryMB)
}

func optOutNote(a adminapi.App) string {
	if a.NeverReclaim {
		return "opted out of reclaims"
	}
	return ""
}
