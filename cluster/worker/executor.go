package worker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/worker/launcher"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/web/workerui"
)

// executorKey identifies an executor in messages.
type executorKey struct {
	app string
	id  int32
}

func (k executorKey) String() string { return fmt.Sprintf("%s/%d", k.app, k.id) }

// executor is one unfinished instance of an executor.
type executor struct {
	key       executorKey
	desc      sparkmsg.ExecutorDescription
	resources []sparkmsg.ResourceInformation
	view      workerui.Executor
	process   Process
	killed    bool
}

// application is an application that has or had executors on this worker.
type application struct {
	live      int       // unfinished executors
	idleSince time.Time // when the last executor finished
	finished  bool      // ApplicationFinished was received
	info      *workerui.App
}

func (e *executor) setState(state sparkmsg.ExecutorState) {
	e.desc.State, e.view.State = state, state.String()
}

// instances returns the unfinished instances of an executor. There are several only if a master reused the ID.
func (c *Core) instances(key executorKey) (out []*executor) {
	for _, e := range c.executors {
		if e.key == key {
			out = append(out, e)
		}
	}
	return out
}

// launchExecutor handles LaunchExecutor (B-047, B-121).
func (c *Core) launchExecutor(conn Conn, from *sparkmsg.Address, m *sparkmsg.LaunchExecutor) {
	key := executorKey{m.AppID, m.ExecID}
	if !c.master.known() || m.MasterURL != c.master.url() || *from != c.master.addr {
		// Do not report a failure: the active master may have another executor with the same ID.
		c.log.Warn("Invalid Master ("+m.MasterURL+") attempted to launch executor.",
			"executor", key, "from", addrString(from), "active", c.master.url())
		return
	}
	if !c.authorize(conn, from, m) {
		return
	}
	if c.stopping() {
		c.log.Info("ignoring launch during shutdown", "executor", key)
		return
	}
	if err := c.checkExecutorLaunch(m); err != nil {
		c.log.Warn("rejected executor launch", "executor", key, "error", err)
		if len(c.instances(key)) == 0 {
			// Report the failure so that the master releases the resources (G-34).
			c.report(key, sparkmsg.ExecutorFailed, err.Error(), nil)
		}
		return
	}
	if len(c.instances(key)) > 0 {
		c.log.Warn("launching a second executor with the same ID", "executor", key)
	}
	c.log.Info(fmt.Sprintf("Asked to launch executor %s for %s", key, m.AppDesc.Name))
	app := c.apps[m.AppID]
	if app == nil {
		app = &application{info: newAppInfo(m.AppDesc, c.cfg.Redactor)}
		c.apps[m.AppID] = app
	}
	app.live++
	e := &executor{
		key: key, resources: m.Resources,
		desc: sparkmsg.ExecutorDescription{
			AppID: m.AppID, ExecID: m.ExecID, RPID: m.RPID, Cores: m.Cores, MemoryMB: m.Memory,
		},
		view: workerui.Executor{
			ID: int(m.ExecID), AppID: m.AppID, Cores: int(m.Cores), MemoryMB: int(m.Memory),
			Resources: resourceViews(m.Resources), StartMillis: millis(c.now()), App: *app.info,
		},
	}
	e.setState(sparkmsg.ExecutorLaunching)
	c.executors = append(c.executors, e)
	e.process = c.deps.Processes.StartExecutor(launcher.ExecutorSpec{
		AppID: m.AppID, ExecutorID: m.ExecID, ResourceProfileID: m.RPID, Cores: m.Cores,
		MemoryMB: m.Memory, Command: m.AppDesc.Command, Resources: m.Resources,
	}, func(pid int) { c.executorStarted(e, pid) }, func(end ExecutorEnd) { c.executorEnded(e, end) })
}

func (c *Core) checkExecutorLaunch(m *sparkmsg.LaunchExecutor) error {
	switch {
	case c.decommissioned:
		return fmt.Errorf("worker %s is decommissioned", c.cfg.ID)
	case m.AppDesc == nil:
		return errors.New("missing application description")
	case m.Cores < 1 || m.Memory < 0 || m.ExecID < 0:
		return fmt.Errorf("invalid executor %d with %d cores and %d MiB", m.ExecID, m.Cores, m.Memory)
	}
	return checkLaunch(m.AppID, &m.AppDesc.Command)
}

// checkLaunch checks that a command was decoded completely and that an application or driver ID is safe to use as a
// directory name.
func checkLaunch(id string, cmd *sparkmsg.Command) error {
	if len(cmd.Unread) > 0 {
		return fmt.Errorf("cannot decode the command's %s", strings.Join(cmd.Unread, ", "))
	}
	if id == "" || id[0] == '.' || len(id) > 255 || strings.ContainsAny(id, "/\x00") {
		return fmt.Errorf("ID %.300q is not a valid directory name", id)
	}
	return nil
}

func (c *Core) executorStarted(e *executor, pid int) {
	e.view.PID = pid
	if e.killed || c.stopping() {
		return // it is about to exit
	}
	e.setState(sparkmsg.ExecutorRunning)
	c.report(e.key, sparkmsg.ExecutorRunning, "", nil)
}

// executorEnded records the exit of an instance and reports it, unless another instance has the same ID.
func (c *Core) executorEnded(e *executor, end ExecutorEnd) {
	if c.stopping() && end.State != sparkmsg.ExecutorExited {
		end.State, end.Message = sparkmsg.ExecutorFailed, "Worker shutting down"
	}
	end.Message = c.cfg.Redactor.Text(end.Message)
	e.setState(end.State)
	e.view.Message = end.Message
	e.view.EndMillis = millis(c.now())
	e.view.PID = 0
	line := fmt.Sprintf("Executor %s finished with state %s", e.key, end.State)
	if end.Message != "" {
		line += " message " + end.Message
	}
	if end.ExitStatus != nil {
		line += fmt.Sprintf(" exitStatus %d", *end.ExitStatus)
		e.view.ExitCode = new(int(*end.ExitStatus))
	}
	c.log.Info(line)
	c.executors = without(c.executors, e)
	c.finishedExecutors = trim(append(c.finishedExecutors, e.view), c.cfg.RetainedExecutors)
	if len(c.instances(e.key)) == 0 {
		c.report(e.key, end.State, end.Message, end.ExitStatus)
	} else {
		c.log.Warn("not reporting executor exit, another instance has the same ID", "executor", e.key)
	}
	if app := c.apps[e.key.app]; app != nil {
		app.live--
		app.idleSince = c.now()
		c.forgetApplication(e.key.app)
	}
}

// killExecutor handles KillExecutor (B-126).
func (c *Core) killExecutor(conn Conn, from *sparkmsg.Address, m *sparkmsg.KillExecutor) {
	key := executorKey{m.AppID, m.ExecID}
	if !c.master.known() || m.MasterURL != c.master.url() {
		c.log.Warn("Invalid Master ("+m.MasterURL+") attempted to kill executor "+key.String(),
			"from", addrString(from), "active", c.master.url())
		return
	}
	if !c.authorize(conn, from, m) {
		return
	}
	all := c.instances(key)
	if len(all) == 0 {
		c.log.Info("Asked to kill unknown executor " + key.String())
		return
	}
	for _, e := range all {
		c.log.Info("Asked to kill executor " + key.String())
		e.killed = true
		e.process.Kill()
	}
}

// applicationFinished handles ApplicationFinished.
func (c *Core) applicationFinished(id string) {
	if app := c.apps[id]; app != nil {
		app.finished = true
		c.forgetApplication(id)
	}
}

// forgetApplication cleans up an application if it is finished and has no executors left.
func (c *Core) forgetApplication(id string) {
	app := c.apps[id]
	if app.live > 0 || !app.finished {
		return
	}
	c.log.Info("Cleaning up local directories for application " + id)
	delete(c.apps, id)
	c.deps.Processes.ForgetApplication(id)
}

// trim drops the oldest tenth of a list that exceeds limit, as Spark does.
func trim[T any](list []T, limit int) []T {
	if limit <= 0 {
		return nil
	}
	if len(list) <= limit {
		return list
	}
	return slices.Clone(list[len(list)-limit+max(limit/10, 1)-1:])
}

// scheduleCleanup cleans the work directory periodically.
func (c *Core) scheduleCleanup() {
	if c.cfg.CleanupInterval <= 0 {
		return
	}
	c.after(c.cfg.CleanupInterval, func() {
		c.deps.Processes.CleanWorkDir()
		c.forgetIdleApplications()
		c.scheduleCleanup()
	})
}

// forgetIdleApplications cleans up applications that have had no executors for AppDataTTL. ApplicationFinished can be
// lost while the worker or the master is down, and the protocol has no way to list applications. If such an application
// is still running, its next executor merely fetches its files again.
func (c *Core) forgetIdleApplications() {
	for id, app := range c.apps {
		if app.live == 0 && c.now().Sub(app.idleSince) >= c.cfg.AppDataTTL {
			c.log.Info("treating idle application as finished", "app_id", id, "idle_since", app.idleSince)
			app.finished = true
			c.forgetApplication(id)
		}
	}
}
