package drills

import (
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

// history summarizes recently applied commands, so that a drill can explain the differences it finds. The zero
// value is ready to use.
type history struct {
	mu       sync.Mutex
	from, to uint64 // entries covers the indexes in (from, to]
	entries  []adminapi.DrillEntry
}

// add records applied commands. It runs on the FSM goroutine.
func (h *history) add(batch []fsm.Applied) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range batch {
		if a.Index <= h.to {
			h.from = a.Index - 1
			h.entries = nil
		}
		h.to = a.Index
		if e, ok := drillEntry(a); ok {
			h.entries = append(h.entries, e)
		}
	}
	if n := len(h.entries); n > 2*maxHistory {
		cut := n - maxHistory
		h.from = h.entries[cut-1].Index
		h.entries = slices.Clone(h.entries[cut:])
	}
}

// reset empties the history after a snapshot has replaced the entries up to index.
func (h *history) reset(index uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.from = index
	h.to = index
	h.entries = nil
}

// DrillLog implements masterui.Drills.
func (b *Backend) DrillLog(after uint64, limit int) adminapi.DrillLog {
	return b.cfg.Hooks.history.read(after, limit)
}

// read returns up to limit entries with an index above after.
func (h *history) read(after uint64, limit int) adminapi.DrillLog {
	h.mu.Lock()
	defer h.mu.Unlock()
	log := adminapi.DrillLog{From: max(h.from, after), To: max(h.to, after)}
	for _, e := range h.entries {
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
		detail = "refused: " + a.Result.Err.Error()
		subjects = nil
	}
	// The copy keeps the command's own slice intact and encodes an empty list as [].
	subjects = append([]string{}, subjects[:min(len(subjects), maxSubjects)]...)
	return adminapi.DrillEntry{
		Index:      a.Index,
		Term:       a.Term,
		TimeMillis: a.Cmd.Header().NowMillis,
		Command:    fsm.TypeOf(a.Cmd).String(),
		Cause:      cause,
		Reason:     drillReason(a.Cmd),
		Subjects:   slices.DeleteFunc(subjects, func(id string) bool { return id == "" }),
		Detail:     strings.ToValidUTF8(detail[:min(len(detail), maxEntryDetail)], "?"),
	}, true
}

var drillReasons = map[fsm.ReasonCode]string{
	fsm.ReasonDisconnected: adminapi.DrillReasonDisconnected,
	fsm.ReasonStopped:      adminapi.DrillReasonDisconnected,
	fsm.ReasonTimeout:      adminapi.DrillReasonTimeout,
	fsm.ReasonOther:        "",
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
		return finishCause(c.State), c.State.String() + ": " + c.Reason, []string{c.AppID}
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
	case fsm.ReclaimExecutors:
		for _, r := range slices.Concat(c.Park, c.Evict) {
			ids = append(ids, r.Executor.String())
		}
		return master, fmt.Sprintf("%d parked, %d evicted", len(c.Park), len(c.Evict)), ids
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
	case fsm.KillAllDrivers, fsm.ClearCompleted, fsm.CommitRestore, fsm.SetSharing:
		return operator, "", nil
	}
	return master, "", nil
}

// finishCause returns who has ended an application in the given state.
func finishCause(state fsm.AppState) string {
	switch state {
	case fsm.AppFinished:
		return adminapi.DrillCauseApp
	case fsm.AppKilled:
		return adminapi.DrillCauseOperator
	case fsm.AppWaiting, fsm.AppRunning, fsm.AppFailed, fsm.AppUnknown:
	}
	return adminapi.DrillCauseMaster
}
