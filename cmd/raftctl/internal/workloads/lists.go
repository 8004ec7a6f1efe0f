package workloads

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// maxNameLength is the number of characters of an application's name that a list shows.
const maxNameLength = 32

// List is a table of workers, applications, executors or drivers. The list commands print it, and top sorts and
// filters it.
type List struct {
	Header []any
	Rows   [][]any
	// Total is the number of matching rows, including those beyond --limit.
	Total int
}

// Number is a cell that is shown as Text and sorted by Value.
type Number struct {
	Value int
	Text  string
}

// String returns the text.
func (n Number) String() string { return n.Text }

func age(then, now int64) Number { return Number{int(now - then), ctl.Since(then, now)} }
func memory(mb int) Number       { return Number{mb, ctl.Memory(mb)} }

func (l List) print(t *ctl.Table) {
	t.Row(l.Header...)
	for _, row := range l.Rows {
		t.Row(row...)
	}
}

// queryFlags describes the flags that become query parameters. The master validates their values.
var queryFlags = map[string]string{
	"state":  "only these comma-separated states",
	"user":   "only the applications of these comma-separated users",
	"host":   "only the workers on these comma-separated hosts",
	"app":    "only the executors of this application",
	"search": "only rows whose ID, name, user or host contains this text",
	"since":  "only those that started or ended since this time: a duration such as 90m or 7d, or RFC 3339",
	"sort":   "sort by this field of the JSON output; prefix it with - for descending order",
	"limit":  "show at most this many rows",
}

// bindList makes cmd print a list of its name, with flags for the common query parameters and for filter, if any. An
// argument selects one object for details, by way of the singular alias.
func bindList[L, D any](
	env *ctl.Env, cmd *cobra.Command, filter string, states []string, list func(L, int64) List,
	details func(*ctl.Table, D),
) *cobra.Command {
	names := strings.Fields("state search since sort limit " + filter)
	for _, name := range names {
		cmd.Flags().String(name, "", queryFlags[name])
	}
	cmd.Flag("state").Usage += ": " + strings.ToLower(ctl.List(states))
	return env.Bind(cmd, func(ctx context.Context, id string) error {
		query := url.Values{}
		for _, name := range names {
			if f := cmd.Flag(name); f.Changed {
				query.Set(strings.Replace(name, "search", "q", 1), f.Value.String())
			}
		}
		switch {
		case id == "":
		case details == nil:
			query.Set(filter, id)
		case len(query) > 0:
			return ctl.ExitUsage.Errorf("filters apply only to the list: omit them or %q", id)
		default:
			return ctl.Show(ctx, env, "/v1/"+cmd.Aliases[0]+"?id="+url.QueryEscape(id), details)
		}
		return ctl.Show(ctx, env, "/v1/"+cmd.Name()+"?"+query.Encode(), func(t *ctl.Table, v L) {
			l := list(v, time.Now().UnixMilli())
			t.MaxWidth = env.Width
			l.print(t)
			if w, ok := any(v).(adminapi.WorkersResponse); ok && len(w.DrainedHosts) > 0 {
				t.Notef("draining or drained hosts: %s", ctl.List(ctl.Shorten(w.DrainedHosts)))
			}
			if l.Total == 0 {
				t.Notef("no %s%s", cmd.Name(), ctl.If(len(query) > 0, " match"))
			} else if l.Total > len(l.Rows) {
				t.Notef("%d of %d %s shown", len(l.Rows), l.Total, cmd.Name())
			}
		})
	})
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
		switch path := "/v1/" + ref.Kind + "?id=" + url.QueryEscape(ref.ID); ref.Kind {
		case adminapi.KindApp:
			return ctl.Show(ctx, env, path, appDetails)
		case adminapi.KindDriver:
			return ctl.Show(ctx, env, path, driverTable)
		case adminapi.KindWorker:
			return ctl.Show(ctx, env, path, workerDetails)
		}
		return err
	})
}

func workersCommand(env *ctl.Env) *cobra.Command {
	return bindList(env, &cobra.Command{
		Use: "workers [WORKER]", Aliases: []string{"worker"}, SuggestFor: []string{"nodes", "node"},
		Short: "List workers, or show one with its executors and failures",
		Example: `  raftctl workers --state dead,draining
  raftctl workers --sort -cores_used --limit 10
  raftctl worker w7.example.com`,
	}, "host", adminapi.WorkerTable.AllStates(), Workers, workerDetails)
}

// Workers returns the table of "raftctl workers". now is in Unix milliseconds.
func Workers(v adminapi.WorkersResponse, now int64) List {
	return List{
		[]any{"WORKER", "STATE", "CORES", "MEMORY", "EXECUTORS", "DRIVERS", "SPARK", "AGE", "NOTE"},
		ctl.Map(v.Workers, func(w adminapi.Worker) []any {
			return []any{
				w.ID, w.State, Number{w.CoresUsed, fmt.Sprint(w.CoresUsed, "/", w.Cores)},
				Number{w.MemoryUsedMB, ctl.Memory(w.MemoryUsedMB) + "/" + ctl.Memory(w.MemoryMB)},
				w.Executors, w.Drivers, strings.TrimPrefix(release(w.SparkVersion, w.WireVersion), "Spark "),
				age(w.RegisteredMillis, now), workerNote(w),
			}
		}),
		v.Total,
	}
}

func workerNote(w adminapi.Worker) string {
	return ctl.Notes(ctl.If(w.Draining, drainState(w)), w.Note)
}

// release returns the Spark version if it is known, or else the releases of the wire version.
func release(sparkVersion, wireVersion string) string {
	return cmp.Or(sparkVersion, sparkmsg.ParseWireVersions(wireVersion).Releases())
}

func appsCommand(env *ctl.Env) *cobra.Command {
	return bindList(env, &cobra.Command{
		Use: "apps [APP]", Aliases: []string{"app", "applications"}, SuggestFor: []string{"jobs", "job", "list", "ls"},
		Short: "List applications, or show one with its executors",
		Example: `  raftctl apps --state waiting --user ann
  raftctl apps --state failed,killed --since 12h
  raftctl app etl`,
	}, "user", adminapi.AppTable.AllStates(), Apps, appDetails)
}

// Apps returns the table of "raftctl apps".
func Apps(v adminapi.AppsResponse, now int64) List {
	return List{
		[]any{"APPLICATION", "NAME", "STATE", "USER", "CORES", "EXECUTORS", "AGE", "NOTE"},
		ctl.Map(v.Apps, func(a adminapi.App) []any {
			return []any{
				a.ID, ctl.Clip(a.Name, maxNameLength), a.State, a.User, Number{a.Cores, appCores(a)}, a.Executors,
				age(a.StartMillis, now), cmp.Or(a.WhyWaiting, a.EndReason),
			}
		}),
		v.Total,
	}
}

// appCores formats the cores of an application, and its limit if it has one: "2/4". One that has ended has none.
func appCores(a adminapi.App) string {
	if a.EndMillis > 0 {
		return "-"
	}
	return fmt.Sprint(a.Cores) + ctl.If(a.MaxCores > 0, fmt.Sprint("/", a.MaxCores))
}

func driversCommand(env *ctl.Env) *cobra.Command {
	return bindList(env, &cobra.Command{
		Use: "drivers [DRIVER]", Aliases: []string{"driver"}, Short: "List cluster-mode drivers, or show one",
		Example: `  raftctl drivers --state failed,error --since 1d
  raftctl driver driver-20240131093000-0007`,
	}, "", adminapi.DriverTable.AllStates(), Drivers, driverTable)
}

// Drivers returns the table of "raftctl drivers".
func Drivers(v adminapi.DriversResponse, now int64) List {
	return List{
		[]any{"DRIVER", "CLASS", "STATE", "CORES", "MEMORY", "WORKER", "AGE", "NOTE"},
		ctl.Map(v.Drivers, func(d adminapi.Driver) []any {
			return []any{
				d.ID, d.MainClass[strings.LastIndex(d.MainClass, ".")+1:], d.State, d.Cores, memory(d.MemoryMB),
				d.Worker, age(d.SubmittedMillis, now), driverNote(d, now),
			}
		}),
		v.Total,
	}
}

func driverNote(d adminapi.Driver, now int64) string {
	return ctl.Notes(
		ctl.If(d.LaunchUnconfirmed, "launch not confirmed yet"),
		ctl.If(d.KillRequested && d.Active, "being killed"),
		ctl.If(d.Supervise && d.Active, "supervised"),
		ctl.If(d.Attempt > 0, fmt.Sprintf("relaunch %d of %s", d.Attempt, d.Predecessor)),
		cmp.Or(d.WhyWaiting, ctl.If(d.NotBeforeMillis > now, "backing off for "+ctl.Duration(d.NotBeforeMillis-now))),
		ctl.If(d.Successor != "", "relaunched as "+d.Successor),
		d.Exception,
	)
}

func executorsCommand(env *ctl.Env) *cobra.Command {
	return bindList[adminapi.ExecutorsResponse, any](env, &cobra.Command{
		Use: "executors [APP]", Short: "List active executors",
		Example: `  raftctl executors etl
  raftctl executors --search w7.example.com`,
	}, "app", adminapi.ExecutorTable.AllStates(), executors, nil)
}

func executors(v adminapi.ExecutorsResponse, now int64) List {
	return List{
		[]any{"APPLICATION", "EXECUTOR", "STATE", "CORES", "MEMORY", "AGE", "WORKER"},
		ctl.Map(v.Executors, func(e adminapi.Executor) []any {
			return []any{e.AppID, e.ID, e.State, e.Cores, memory(e.MemoryMB), age(e.StartMillis, now), e.WorkerID}
		}),
		v.Total,
	}
}
