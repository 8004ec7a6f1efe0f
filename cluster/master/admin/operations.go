package admin

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// requireCommits fails fast if this master is not the leader or cannot commit entries. Otherwise the state that is read
// afterwards includes every acknowledged write.
func (b *Backend) requireCommits() error {
	st, err := b.requireLeader()
	switch {
	case err != nil:
		return err
	case st.Stalled:
		return refused("cannot make changes: %s", st.StalledReason())
	case !st.Serving():
		return notLeaderError(nil)
	}
	return nil
}

// operationError converts an error of the leader service to an API error. It returns nil for nil.
func (b *Backend) operationError(operation string, err error) error {
	var notLeader *leader.NotLeaderError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &notLeader):
		return notLeaderError(b.Brief().Leader)
	case errors.Is(err, leader.ErrDecommissionDisabled), errors.Is(err, fsm.ErrTooLarge):
		return refused("%v", err)
	case errors.Is(err, leader.ErrUnknownOutcome):
		return adminapi.Errorf(adminapi.CodeTimeout, "%s: %v", operation, err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return adminapi.Errorf(adminapi.CodeTimeout,
			"%s: not committed in time; it may still take effect, so check before retrying", operation)
	}
	return adminapi.Errorf(adminapi.CodeInternal, "%s: %v", operation, err)
}

// Kill implements masterui.Operations.
func (b *Backend) Kill(ctx context.Context, req adminapi.KillRequest) (adminapi.KillResult, error) {
	out := adminapi.KillResult{Kind: req.Kind, DryRun: req.DryRun}
	kill := b.killApp
	if req.Kind == adminapi.KindDriver {
		kill = b.killDriver
	} else if req.Kind != adminapi.KindApp {
		return out, badRequest(`kind must be "app" or "driver"`)
	}
	if req.ID == "" {
		return out, badRequest("id is required")
	}
	if err := b.requireCommits(); err != nil {
		return out, err
	}
	err := kill(ctx, req.ID, &out)
	return out, err
}

func (b *Backend) killApp(ctx context.Context, id string, out *adminapi.KillResult) error {
	a, ok := b.view().Application(id)
	if !ok {
		return notFound("no application has the ID %q", id)
	}
	out.ID = a.ID
	out.Name = a.Name
	out.State = a.State.String()
	if a.State.Finished() {
		out.Already = true
		out.Message = "application " + id + " is already " + out.State
		return nil
	}
	out.Executors = a.ExecutorCount
	out.Cores = a.CoresGranted
	if out.DryRun {
		return nil
	}
	found, err := b.cfg.Leader.KillApplication(ctx, id)
	out.Done = found
	out.Already = !found
	out.Message = "application " + id + " was killed"
	if !found {
		out.Message = "application " + id + " finished before it could be killed"
	}
	return b.operationError("kill application "+id, err)
}

func (b *Backend) killDriver(ctx context.Context, id string, out *adminapi.KillResult) error {
	d, ok := b.view().Driver(id)
	if !ok {
		d, ok = b.view().CurrentDriver(id)
	}
	if !ok {
		return notFound("no driver has the ID %q", id)
	}
	out.ID = d.ID
	out.Name = d.Name
	out.State = d.State.String()
	if d.State.Finished() && d.Successor == "" {
		out.Already = true
		out.Message = "driver " + d.ID + " is already " + out.State
		return nil
	}
	out.Cores = d.Cores
	if out.DryRun {
		return nil
	}
	result, err := b.cfg.Leader.KillDriver(ctx, id)
	out.Message = result.Message
	out.Already = !result.Success
	after, ok := b.view().CurrentDriver(d.ID)
	out.Done = result.Success && ok && after.State.Finished()
	return b.operationError("kill driver "+id, err)
}

// Decommission implements masterui.Operations.
func (b *Backend) Decommission(ctx context.Context, req adminapi.DecommissionRequest) (adminapi.WorkerChange, error) {
	out := adminapi.WorkerChange{DryRun: req.DryRun}
	if (req.Worker == "") == (len(req.Hosts) == 0) {
		return out, badRequest("exactly one of worker and hosts is required")
	}
	if err := b.requireCommits(); err != nil {
		return out, err
	}
	if !b.cfg.DecommissionEnabled {
		return out, refused("%v", leader.ErrDecommissionDisabled)
	}
	var workers []*fsm.Worker
	view := b.view()
	if req.Worker != "" {
		w, err := b.findLiveWorker(view, req.Worker)
		if err != nil {
			return out, err
		}
		workers = append(workers, w)
	}
	for _, name := range req.Hosts {
		host, err := b.findHost(view, name)
		if adminapi.ErrorCode(err) == adminapi.CodeNotFound {
			continue // as in Spark, the list may include hosts without a worker
		}
		if err != nil {
			return out, err
		}
		view.WorkersByHost(host, func(w *fsm.Worker) bool {
			if !slices.Contains(workers, w) {
				workers = append(workers, w)
			}
			return true
		})
	}
	if len(workers) == 0 {
		return out, notFound("no live worker is on %s", strings.Join(req.Hosts, ", "))
	}
	var ids []string
	for _, w := range workers {
		ids = append(ids, w.ID)
		if w.State == fsm.WorkerAlive {
			out.Changed++
		}
	}
	if !req.DryRun {
		result, err := b.cfg.Leader.DecommissionWorkers(ctx, ids)
		if err != nil {
			return out, b.operationError("decommission workers", err)
		}
		if result.Matched == 0 {
			return out, notFound("the workers are no longer live; nothing was changed")
		}
		out.Changed = len(result.Changed)
	}
	out.Workers = b.currentWorkers(workers...)
	return out, nil
}

// Drain implements masterui.Operations.
func (b *Backend) Drain(ctx context.Context, req adminapi.DrainRequest) (adminapi.WorkerChange, error) {
	out := adminapi.WorkerChange{DryRun: req.DryRun}
	if req.Worker == "" || (req.IdleOnly && !req.On) {
		return out, badRequest("worker is required, and idle_only requires on")
	}
	if err := b.requireCommits(); err != nil {
		return out, err
	}
	view := b.view()
	host, err := b.findHost(view, req.Worker)
	if err != nil {
		return out, err
	}
	out.Host = host
	if view.Drained(host) != req.On {
		out.Changed = 1
	}
	busy := false
	if !req.DryRun {
		result, err := b.cfg.Leader.DrainHost(ctx, host, req.On, req.IdleOnly)
		if err != nil {
			return out, b.operationError("drain host "+host, err)
		}
		busy = result.Busy
		out.Changed = 0
		if result.Changed {
			out.Changed = 1
		}
	}
	var workers []*fsm.Worker
	var executors, parked, drivers int
	b.view().WorkersByHost(host, func(w *fsm.Worker) bool {
		workers = append(workers, w)
		executors += w.ExecutorCount
		parked += w.ParkedCount
		drivers += w.DriverCount
		return true
	})
	out.Workers = b.currentWorkers(workers...)
	if req.DryRun {
		busy = req.IdleOnly && executors+drivers > 0
	}
	if busy {
		return out, refused("host %s is not idle: it runs %s and %s; nothing was changed", host,
			adminapi.CountExecutors(executors, parked), english.Plural(drivers, "driver", ""))
	}
	return out, nil
}

// currentWorkers returns the latest state of the given workers. One that has been removed since is shown as it was.
func (b *Backend) currentWorkers(workers ...*fsm.Worker) []adminapi.Worker {
	view := b.view()
	local := b.local()
	out := make([]adminapi.Worker, len(workers))
	for i, w := range workers {
		if latest, ok := view.Worker(w.ID); ok {
			w = latest
		}
		out[i] = b.workerInfo(w, &local)
	}
	return out
}

// ClearCompleted implements masterui.Operations.
func (b *Backend) ClearCompleted(ctx context.Context, req adminapi.ClearRequest) (adminapi.ClearResult, error) {
	t := b.view().Totals()
	out := adminapi.ClearResult{Apps: t.AppsCompleted, Drivers: t.DriversCompleted, DryRun: req.DryRun}
	if err := b.requireCommits(); err != nil || req.DryRun {
		return out, err
	}
	return out, b.operationError("clear completed applications and drivers", b.cfg.Leader.ClearCompleted(ctx))
}

// ClearExclusions implements masterui.Operations. A worker that no longer exists can be given by its ID.
func (b *Backend) ClearExclusions(
	ctx context.Context, req adminapi.ClearExclusionsRequest,
) (adminapi.ClearExclusionsResult, error) {
	out := adminapi.ClearExclusionsResult{WorkerID: req.Worker, DryRun: req.DryRun}
	if req.Worker == "" {
		return out, badRequest("worker is required")
	}
	if err := b.requireCommits(); err != nil {
		return out, err
	}
	view := b.view()
	w, findErr := b.findWorker(view, req.Worker)
	if findErr == nil {
		out.WorkerID = w.ID
	}
	out.Pairs = slices.DeleteFunc(b.exclusions(b.readLocal()), func(e adminapi.Exclusion) bool {
		otherApp := req.AppID != "" && e.AppID != req.AppID
		return e.WorkerID != out.WorkerID || otherApp
	})
	if findErr != nil && len(out.Pairs) == 0 {
		return out, findErr
	}
	if _, ok := view.Application(req.AppID); !ok && req.AppID != "" {
		return out, notFound("no application has the ID %q", req.AppID)
	}
	if req.DryRun || len(out.Pairs) == 0 {
		return out, nil
	}
	_, err := b.cfg.Leader.ClearExclusions(ctx, out.WorkerID, req.AppID)
	b.discardReading() // it holds the driver exclusions
	return out, b.operationError("clear exclusions of worker "+out.WorkerID, err)
}

func (b *Backend) findLiveWorker(view fsm.View, name string) (*fsm.Worker, error) {
	w, err := b.findWorker(view, name)
	if err == nil && !w.Live() {
		return nil, refused("worker %s is %s", w.ID, w.State)
	}
	return w, err
}
