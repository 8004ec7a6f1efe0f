package worker

import (
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/security/redact"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/web/workerui"
)

// maxCommandText limits the command that is kept for the web UI, in bytes.
const maxCommandText = 8 << 10

// builtinResources are the entries of a resource profile that are not custom resources.
var builtinResources = []string{"cores", "memory", "memoryOverhead", "offHeap", "pyspark.memory"}

// newAppInfo copies the parts of a description that the web UI shows, so that the large description can be freed. All
// executors of the application share the result, which is never modified.
func newAppInfo(d *sparkmsg.ApplicationDescription, r *redact.Redactor) *workerui.App {
	shown := func(s string) string { return strings.Clone(r.Text(s)) }
	app := &workerui.App{
		Name: shown(d.Name), User: shown(d.User), UIURL: shown(d.AppUIURL),
		MemoryPerExecutorMB: int(d.DefaultProfile.MemoryPerExecutorMB()), Command: commandText(&d.Command, r),
	}
	if d.MaxCores != nil {
		app.MaxCores = int(*d.MaxCores)
	}
	for _, r := range d.DefaultProfile.ExecutorResources {
		if !slices.Contains(builtinResources, r.ResourceName) {
			app.ResourcesPerExecutor = append(app.ResourcesPerExecutor,
				workerui.ResourceRequest{Name: r.ResourceName, Amount: int(r.Amount)})
		}
	}
	return app
}

// commandText formats a command like the toString of Spark's case class, with secrets redacted.
func commandText(cmd *sparkmsg.Command, r *redact.Redactor) string {
	var b strings.Builder
	list := func(name string, items []string) { b.WriteString("," + name + "(" + strings.Join(items, ", ") + ")") }
	b.WriteString("Command(" + r.Text(cmd.MainClass))
	list("List", r.Args(cmd.Arguments))
	env := make([]string, 0, len(cmd.Environment))
	for _, v := range cmd.Environment {
		env = append(env, v.Name+" -> "+r.Value(v.Name, v.Value))
	}
	list("Map", env)
	list("List", r.Args(cmd.ClassPathEntries))
	list("List", r.Args(cmd.LibraryPathEntries))
	list("List", r.Args(cmd.JavaOpts))
	b.WriteString(")")
	if b.Len() > maxCommandText {
		return strings.ToValidUTF8(b.String()[:maxCommandText], "") + "..."
	}
	return b.String()
}

// View returns a snapshot of the Core for the web UI.
func (c *Core) View() workerui.View {
	v := workerui.View{
		ID: c.cfg.ID, URL: "spark://" + c.cfg.Self.String(), Registered: c.master.connected(),
		Connected: c.master.connected(), Decommissioned: c.decommissioned,
		Cores: int(c.cfg.Cores), MemoryMB: int(c.cfg.MemoryMB), Resources: resourceViews(c.cfg.Resources),
		FinishedExecutors: slices.Clone(c.finishedExecutors), FinishedDrivers: slices.Clone(c.finishedDrivers),
		StartMillis: millis(c.started), LastHeartbeatMillis: millis(c.lastHeartbeat), Problems: c.problems(),
	}
	if c.master.known() {
		v.MasterURL, v.MasterWebURL = c.master.url(), c.master.webURL
	}
	used := map[string][]string{} // addresses by resource
	use := func(cores, memoryMB int, resources []workerui.Resource) {
		v.CoresUsed += cores
		v.MemoryUsedMB += memoryMB
		for _, r := range resources {
			used[r.Name] = append(used[r.Name], r.Addresses...)
		}
	}
	for _, e := range c.executors {
		v.Executors = append(v.Executors, e.view)
		use(e.view.Cores, e.view.MemoryMB, e.view.Resources)
	}
	for _, d := range c.drivers {
		v.Drivers = append(v.Drivers, d.Driver)
		use(d.Cores, d.MemoryMB, d.Resources)
	}
	for i, r := range v.Resources {
		slices.Sort(used[r.Name])
		v.Resources[i].UsedAddresses = used[r.Name]
	}
	return v
}

func (c *Core) problems() (out []string) {
	switch c.master.state {
	case linkLost:
		out = append(out, "Lost the connection to the master; waiting for a new one.")
	case linkNone:
		out = append(out, "Not registered with a master yet.")
	case linkConnected:
	}
	if len(c.reports) > 0 && !c.master.connected() {
		out = append(out, "Executor state updates are queued until a master is available.")
	}
	return out
}

func resourceViews(list []sparkmsg.ResourceInformation) []workerui.Resource {
	out := make([]workerui.Resource, 0, len(list))
	for _, r := range list {
		out = append(out, workerui.Resource{Name: r.Name, Addresses: slices.Clone(r.Addresses)})
	}
	return out
}

// millis converts t to Unix milliseconds, and the zero time to 0.
func millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}
