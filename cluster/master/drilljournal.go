package master

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

const (
	// maxHistory is the minimum number of entries that the history retains.
	maxHistory = 16384
	// maxSubjects and maxEntryDetail bound the ids and the bytes of text in one entry.
	maxSubjects    = 1024
	maxEntryDetail = 256
)

// drillHistory summarizes recently applied commands, so that a drill can explain the differences it finds. The zero
// value is ready to use.
type drillHistory struct {
	mu       sync.Mutex
	from, to uint64 // entries covers the indexes in (from, to]
	entries  []adminapi.DrillEntry
}

// add records applied commands. It runs on the FSM goroutine.
func (j *drillHistory) add(batch []fsm.Applied) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, a := range batch {
		if a.Index <= j.to {
			j.from, j.entries = a.Index-1, nil
		}
		j.to = a.Index
		if e, ok := drillEntry(a); ok {
			j.entries = append(j.entries, e)
		}
	}
	if n := len(j.entries); n > 2*maxHistory {
		cut := n - maxHistory
		j.from = j.entries[cut-1].Index
		j.entries = slices.Clone(j.entries[cut:])
	}
}

// reset empties the history after a snapshot has replaced the entries up to index.
func (j *drillHistory) reset(index uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.from, j.to, j.entries = index, index, nil
}

// DrillLog implements masterui.Drills.
func (d *drills) DrillLog(after uint64, limit int) adminapi.DrillLog {
	j := &d.history
	j.mu.Lock()
	defer j.mu.Unlock()
	log := adminapi.DrillLog{From: max(j.from, after), To: max(j.to, after)}
	for _, e := range j.entries {
		if e.Index <= after {
			continue
		}
		if len(log.Entries) == limit {
			log.To = log.Entries[limit-1].Index
			break
		}
		log.Entries = append(log.Entries, e)
	}
	return log
}

// drillEntry summarizes a command. It returns false for frequent commands that change nothing a drill compares.
func drillEntry(a fsm.Applied) (adminapi.DrillEntry, bool) {
	switch a.Cmd.(type) {
	case fsm.LaunchReceipts, fsm.CheckDigest, fsm.ConfirmApplication, fsm.SetRelease, fsm.StageRestore:
		return adminapi.DrillEntry{}, false
	}
	cause, detail, subjects := describeCommand(a.Cmd, a.Result.Value)
	if a.Result.Err != nil {
		detail, subjects = "refused: "+a.Result.Err.Error(), nil
	}
	// The copy keeps the command's own slice intact and encodes an empty list as [].
	subjects = append([]string{}, subjects[:min(len(subjects), maxSubjects)]...)
	return adminapi.DrillEntry{
		Index: a.Index, Term: a.Term, TimeMillis: a.Cmd.Header().NowMillis, Command: fsm.TypeOf(a.Cmd).String(),
		Cause: cause, Reason: drillReason(a.Cmd),
		Subjects: slices.DeleteFunc(subjects, func(id string) bool { return id == "" }),
		Detail:   strings.ToValidUTF8(detail[:min(len(detail), maxEntryDetail)], "?"),
	}, true
}

var drillReasons = map[fsm.ReasonCode]string{
	fsm.ReasonDisconnected: adminapi.DrillReasonDisconnected,
	fsm.ReasonTimeout:      adminapi.DrillReasonTimeout,
}

func drillReason(cmd fsm.Command) string {
	switch c := cmd.(type) {
	case fsm.RemoveWorker:
		return drillReasons[c.Code]
	case fsm.FinishApplication:
		return drillReasons[c.Code]
	case fsm.ExecutorChanged:
		if c.State == fsm.ExecutorFailed || c.State == fsm.ExecutorExited {
			return adminapi.DrillReasonExecutorFailed
		}
	}
	return ""
}

// describeCommand returns the originator of a command, a description, and the ids of the affected workers,
// applications, executors and drivers. Some of the ids may be empty.
func describeCommand(cmd fsm.Command, result any) (cause, detail string, ids []string) {
	const (
		worker   = adminapi.DrillCauseWorker
		app      = adminapi.DrillCauseApp
		operator = adminapi.DrillCauseOperator
		master   = adminapi.DrillCauseMaster
	)
	executor := func(appID string, id int) string { return fsm.ExecutorKey{AppID: appID, ExecID: id}.String() }
	switch c := cmd.(type) {
	case fsm.RegisterWorker:
		r, _ := result.(fsm.RegisterWorkerResult)
		return worker, r.Outcome.String(), []string{r.HolderID, c.ID}
	case fsm.RemoveWorker:
		return master, c.Reason, []string{c.ID}
	case fsm.ReapWorkers:
		return master, "deleted", c.IDs
	case fsm.ReconcileWorker:
		ids = append(ids, c.WorkerID)
		for _, key := range c.Missing {
			ids = append(ids, key.String())
		}
		detail = fmt.Sprintf("%d executors and %d drivers are missing on worker %s",
			len(c.Missing), len(c.UnstartedDrivers), c.WorkerID)
		return master, detail, append(ids, c.UnstartedDrivers...)
	case fsm.DecommissionWorkers:
		return operator, "decommissioned", c.IDs
	case fsm.DrainHost:
		r, _ := result.(fsm.DrainResult)
		return operator, fmt.Sprintf("draining %s: %t", c.Host, c.On), r.Workers
	case fsm.LeaderElected:
		return master, c.Reason, []string{c.NodeID}
	case fsm.RegisterApplication:
		r, _ := result.(fsm.RegisterApplicationResult)
		return app, c.Name, []string{r.AppID, r.OldAppID}
	case fsm.FinishApplication:
		cause = map[fsm.AppState]string{fsm.AppFinished: app, fsm.AppKilled: operator}[c.State]
		return cmp.Or(cause, master), c.State.String() + ": " + c.Reason, []string{c.AppID}
	case fsm.PlaceExecutors:
		return master, fmt.Sprintf("%d placements", len(c.Placements)), nil
	case fsm.ExecutorChanged:
		detail = c.State.String()
		if c.Message != nil {
			detail += ": " + *c.Message
		}
		return worker, detail, []string{executor(c.AppID, c.ExecID)}
	case fsm.SetTargets:
		return app, "", []string{c.AppID}
	case fsm.KillExecutors:
		for _, id := range c.IDs {
			ids = append(ids, executor(c.AppID, id))
		}
		return app, "", ids
	case fsm.ExcludeWorker:
		return master, c.Reason, []string{executor(c.AppID, c.ExecID)}
	case fsm.SubmitDriver:
		r, _ := result.(fsm.SubmitDriverResult)
		return operator, c.MainClass, []string{r.ID}
	case fsm.RequestKillDriver:
		return operator, "", []string{c.DriverID}
	case fsm.DriverChanged:
		return worker, c.State.String() + ": " + c.Exception, []string{c.DriverID}
	case fsm.PlaceDrivers:
		for _, p := range c.Placements {
			ids = append(ids, p.DriverID)
		}
		return master, "placed", ids
	case fsm.KillAllDrivers, fsm.ClearCompleted, fsm.CommitRestore:
		return operator, "", nil
	}
	return master, "", nil
}

// DrillState implements masterui.Drills. It omits finished applications and drivers, which cannot change.
func (d *drills) DrillState() adminapi.DrillState {
	view := d.s.State()
	st := adminapi.DrillState{StateIndex: view.Index(), StateDigest: view.Digest().String()}
	st.NextApp, st.NextDriver = view.Counters()
	for w := range view.Workers {
		st.Workers = append(st.Workers, adminapi.DrillWorker{
			ID: w.ID, Address: w.HostPort(), State: w.State.String(), Cores: w.Cores, CoresUsed: w.CoresUsed,
			MemoryMB: w.MemoryMB, MemoryUsedMB: w.MemoryUsedMB, Decommissioned: w.Decommissioned, Draining: w.Draining,
		})
	}
	for a := range view.ActiveApplications {
		app := adminapi.DrillApp{
			ID: a.ID, Number: a.Number, Name: a.Name, State: a.State.String(), Driver: a.Driver.String(),
			Cores: a.CoresGranted, MaxCores: orUnlimited(a.RequestedCores),
			Executors: a.ExecutorCount, NextExecutor: a.NextExecutorID,
		}
		for _, p := range a.Profiles {
			app.Targets = append(app.Targets,
				adminapi.DrillTarget{Profile: p.Profile.ID, Target: orUnlimited(p.Target)})
		}
		st.Apps = append(st.Apps, app)
		view.ExecutorsOfApp(a.ID, func(e *fsm.Executor) bool {
			st.Executors = append(st.Executors, adminapi.DrillExecutor{
				AppID: e.AppID, ID: e.ID, WorkerID: e.WorkerID, State: e.State.String(),
				Cores: e.Cores, MemoryMB: e.MemoryMB, LaunchedMillis: e.LaunchedAtMillis,
			})
			return true
		})
	}
	for d := range view.Drivers {
		st.Drivers = append(st.Drivers, adminapi.DrillDriver{
			ID: d.ID, Number: d.Number, State: d.State.String(), WorkerID: d.WorkerID, Cores: d.Cores,
			MemoryMB: d.MemoryMB, Supervise: d.Supervise, KillRequested: d.KillRequested,
		})
	}
	return st
}

func orUnlimited(n int) int64 {
	if n >= fsm.UnlimitedCores {
		return adminapi.Unlimited
	}
	return int64(n)
}
