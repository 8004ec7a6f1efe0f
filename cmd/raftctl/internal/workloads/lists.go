package workloads

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// maxNameLength is the number of characters of an application's name that a list shows.
const maxNameLength = 32

// list is a table of workers, applications, executors or drivers.
type list struct {
	header []any
	rows   [][]any
	// total is the number of matching rows, including those beyond --limit.
	total int
}

func (l *list) add(cells ...any) { l.rows = append(l.rows, cells) }

func (l list) print(t *ctl.Table) {
	t.Row(l.header...)
	for _, row := range l.rows {
		t.Row(row...)
	}
}

// queryFlags describes the flags that become query parameters. The master validates their values.
var queryFlags = map[string]string{
	"state":  "only these comma-separated states",
	"user":   "only those of these comma-separated users",
	"host":   "only the workers on these comma-separated hosts",
	"app":    "only the executors of this application",
	"search": "only rows whose ID, name, user or host contains this text",
	"since":  "only those that started or ended since this time: " + ctl.TimeForms,
	"sort":   "sort by this field of the JSON output; prefix it with - for descending order",
	"limit":  "show at most this many rows",
}

// bindList makes cmd print a list of its name, with flags for the common query parameters and for filter. An
// argument selects one object for details, by way of the singular alias.
func bindList[L, D any](
	env *ctl.Env, cmd *cobra.Command, filter string, states []string, toList func(L, int64) list,
	details func(*ctl.Table, D),
) *cobra.Command {
	names := strings.Fields("state search since sort limit " + filter)
	for _, name := range names {
		cmd.Flags().String(name, "", queryFlags[name])
	}
	cmd.Flag("state").Usage += ": " + strings.ToLower(ctl.List(states))
	env.Bind(cmd, func(ctx context.Context, id string) error {
		query := url.Values{}
		for _, name := range names {
			if f := cmd.Flag(name); f.Changed {
				query.Set(strings.Replace(name, "search", "q", 1), f.Value.String())
			}
		}
		if query.Get("host") != "" {
			hosts := env.WorkerNames(ctx, strings.Split(query.Get("host"), ",")...)
			query.Set("host", strings.Join(hosts, ","))
		}
		if id != "" && cmd.Name() == "workers" {
			id = env.WorkerNames(ctx, id)[0]
		}
		if err := ctl.ResolveTimes(query); err != nil {
			return err
		}
		if id != "" && details != nil {
			if len(query) > 0 {
				return ctl.ExitUsage.Errorf("filters apply only to the list: omit them or %q", id)
			}
			return ctl.Show(ctx, env, "/v1/"+cmd.Aliases[0]+"?id="+url.QueryEscape(id), details)
		}
		if id != "" {
			query.Set(filter, id)
		}
		return ctl.Show(ctx, env, "/v1/"+cmd.Name()+"?"+query.Encode(), func(t *ctl.Table, v L) {
			l := toList(v, time.Now().UnixMilli())
			t.MaxWidth = env.Width
			l.print(t)
			if w, ok := any(v).(adminapi.WorkersResponse); ok && len(w.DrainedHosts) > 0 {
				t.Notef("draining or drained hosts: %s", ctl.List(ctl.Shorten(w.DrainedHosts)))
			}
			switch {
			case l.total == 0 && len(query) > 0:
				t.Notef("no %s match", cmd.Name())
			case l.total == 0:
				t.Notef("no %s", cmd.Name())
			case l.total > len(l.rows):
				t.Notef("%d of %d %s shown", len(l.rows), l.total, cmd.Name())
			}
		})
	})
	return ctl.AcceptList(cmd)
}

// describeCommand offers the lists and details under the verbs of kubectl.
func describeCommand(env *ctl.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "describe NAME", Aliases: []string{"get"},
		Short: "Show one application, driver or worker: describe [app|driver|worker] NAME",
	}
	cmd.AddCommand(appsCommand(env), driversCommand(env), workersCommand(env), executorsCommand(env))
	return env.Bind(cmd, func(ctx context.Context, name string) error {
		src, err := env.Source(ctx)
		if err != nil {
			return err
		}
		ref, err := src.Resolve(ctx, name)
		if err != nil {
			ref, err = src.Resolve(ctx, env.WorkerNames(ctx, name)[0])
		}
		if err != nil {
			return err
		}
		path := "/v1/" + ref.Kind + "?id=" + url.QueryEscape(ref.ID)
		switch ref.Kind {
		case adminapi.KindApp:
			return ctl.Show(ctx, env, path, appDetails)
		case adminapi.KindDriver:
			return ctl.Show(ctx, env, path, driverTable)
		case adminapi.KindWorker:
			return ctl.Show(ctx, env, path, workerDetails)
		}
		return fmt.Errorf("describe %s: unknown kind %q", name, ref.Kind)
	})
}

func workersCommand(env *ctl.Env) *cobra.Command {
	return bindList(env, &cobra.Command{
		Use: "workers [WORKER]", Aliases: []string{"worker"}, SuggestFor: []string{"nodes", "node"},
		Short: "List workers, or show one with its executors and failures",
		Example: `  raftctl workers --state dead,draining
  raftctl workers --sort -cores_used --limit 10
  raftctl worker w7.example.com`,
	}, "host", adminapi.WorkerTable.AllStates(), workerList, workerDetails)
}

// workerList returns the table of "raftctl workers". now is in Unix milliseconds.
func workerList(v adminapi.WorkersResponse, now int64) list {
	l := list{
		header: []any{"WORKER", "STATE", "CORES", "MEMORY", "EXECUTORS", "DRIVERS", "SPARK", "AGE", "HOST", "NOTE"},
		total:  v.Total,
	}
	for _, w := range v.Workers {
		cores := fmt.Sprint(w.CoresUsed, "/", w.Cores)
		if w.CoresOvercommitted > 0 {
			cores += fmt.Sprintf(" +%d overcommitted", w.CoresOvercommitted)
		}
		memory := ctl.Memory(w.MemoryUsedMB) + "/" + ctl.Memory(w.MemoryMB)
		spark := strings.TrimPrefix(release(w.SparkVersion, w.WireVersion), "Spark ")
		executors := withParked(w.Executors-w.ParkedExecutors, w.ParkedExecutors)
		age := ctl.Since(w.RegisteredMillis, now)
		l.add(w.ID, w.State, cores, memory, executors, w.Drivers, spark, age, w.Name(), workerNote(w))
	}
	return l
}

// withParked formats a number of executors that are not parked, and one of further ones that are: "2+1 parked".
func withParked(executors, parked int) string {
	if parked == 0 {
		return fmt.Sprint(executors)
	}
	return fmt.Sprintf("%d+%d parked", executors, parked)
}

func workerNote(w adminapi.Worker) string {
	if w.Draining {
		return ctl.Notes(drainState(w), w.Note)
	}
	return w.Note
}

// release returns the Spark version if it is known, or else the releases of the wire version.
func release(sparkVersion, wireVersion string) string {
	if sparkVersion != "" {
		return sparkVersion
	}
	return sparkmsg.ParseWireVersions(wireVersion).Releases()
}

func appsCommand(env *ctl.Env) *cobra.Command {
	return bindList(env, &cobra.Command{
		Use: "apps [APP]", Aliases: []string{"app", "applications"}, SuggestFor: []string{"jobs", "job", "list", "ls"},
		Short: "List applications, or show one with its executors",
		Example: `  raftctl apps --state waiting --user ann
  raftctl apps --state failed,killed --since 12h
  raftctl app etl`,
	}, "user", adminapi.AppTable.AllStates(), appList, appDetails)
}

// appList returns the table of "raftctl apps".
func appList(v adminapi.AppsResponse, now int64) list {
	l := list{
		header: []any{"APPLICATION", "NAME", "STATE", "USER", "CORES", "EXECUTORS", "AGE", "NOTE"},
		total:  v.Total,
	}
	const shareColumn = 5
	sharing := slices.ContainsFunc(v.Apps, func(a adminapi.App) bool { return a.Share != nil })
	if sharing {
		l.header = slices.Insert(l.header, shareColumn, "SHARE")
	}
	for _, a := range v.Apps {
		name := ctl.Clip(a.Name, maxNameLength)
		executors := withParked(a.Executors, a.ParkedExecutors)
		age := ctl.Since(a.StartMillis, now)
		row := []any{a.ID, name, a.State, a.SharingUser, appCores(a), executors, age, ctl.Notes(appNote(a), a.Note)}
		if sharing {
			row = slices.Insert(row, shareColumn, shareCores(a))
		}
		l.add(row...)
	}
	return l
}

func shareCores(a adminapi.App) any {
	if a.Share == nil {
		return ""
	}
	return a.Share.Cores
}

func appNote(a adminapi.App) string {
	if a.WhyWaiting != "" {
		return a.WhyWaiting
	}
	return a.EndReason
}

// appCores formats the cores of an application, and its limit if it has one: "2/4". One that has ended has none.
func appCores(a adminapi.App) string {
	if a.EndMillis > 0 {
		return "-"
	}
	if a.MaxCores > 0 {
		return fmt.Sprint(a.Cores, "/", a.MaxCores)
	}
	return fmt.Sprint(a.Cores)
}

func driversCommand(env *ctl.Env) *cobra.Command {
	return bindList(env, &cobra.Command{
		Use: "drivers [DRIVER]", Aliases: []string{"driver"}, Short: "List cluster-mode drivers, or show one",
		Example: `  raftctl drivers --state failed,error --since 1d
  raftctl driver driver-20240131093000-0007`,
	}, "user", adminapi.DriverTable.AllStates(), driverList, driverTable)
}

// driverList returns the table of "raftctl drivers".
func driverList(v adminapi.DriversResponse, now int64) list {
	l := list{
		header: []any{"DRIVER", "NAME", "USER", "STATE", "CORES", "MEMORY", "WORKER", "AGE", "NOTE"}, total: v.Total,
	}
	for _, d := range v.Drivers {
		age := ctl.Since(d.SubmittedMillis, now)
		l.add(d.ID, d.Name, d.User, d.State, d.Cores, ctl.Memory(d.MemoryMB), d.Worker, age, driverNote(d, now))
	}
	return l
}

func driverNote(d adminapi.Driver, now int64) string {
	var notes []string
	if d.LaunchUnconfirmed {
		notes = append(notes, "launch not confirmed yet")
	}
	if d.KillRequested && d.Active {
		notes = append(notes, "being killed")
	}
	if d.Supervise && d.Active {
		notes = append(notes, "supervised")
	}
	if d.Restarts > 0 {
		notes = append(notes, named("restarted "+ctl.Count(d.Restarts, "time"), ctl.FirstLine(d.RestartCause)))
	}
	if d.Attempt > 0 {
		notes = append(notes, fmt.Sprintf("relaunch %d of %s", d.Attempt, d.Predecessor))
	}
	if d.WhyWaiting != "" {
		notes = append(notes, d.WhyWaiting)
	} else if d.NotBeforeMillis > now {
		notes = append(notes, "backing off for "+ctl.Duration(d.NotBeforeMillis-now))
	}
	if d.Successor != "" {
		notes = append(notes, "relaunched as "+d.Successor)
	}
	notes = append(notes, ctl.FirstLine(d.Exception))
	return ctl.Notes(notes...)
}

func executorsCommand(env *ctl.Env) *cobra.Command {
	return bindList[adminapi.ExecutorsResponse, any](env, &cobra.Command{
		Use: "executors [APP]", Short: "List active executors",
		Example: `  raftctl executors etl
  raftctl executors --search w7.example.com`,
	}, "app", adminapi.ExecutorTable.AllStates(), executorList, nil)
}

func executorList(v adminapi.ExecutorsResponse, now int64) list {
	l := list{header: []any{"APPLICATION", "EXECUTOR", "STATE", "CORES", "MEMORY", "AGE", "WORKER"}, total: v.Total}
	for _, e := range v.Executors {
		worker := named(e.WorkerID, e.HostName)
		l.add(e.AppID, e.ID, e.State, e.Cores, ctl.Memory(e.MemoryMB), ctl.Since(e.StartMillis, now), worker)
	}
	return l
}
