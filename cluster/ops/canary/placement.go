package canary

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"raftmaster/cluster/client/app"
)

// assign returns the trial that an executor serves, or nil. The first executor on a worker serves that worker's trial;
// all others are surplus.
func (g *group) assign(e *app.Executor) *trial {
	if _, surplus := g.surplus[e.ID]; surplus || e.WorkerID == "" {
		return nil
	}
	t := g.trials[e.WorkerID]
	if t != nil && t.waiting() {
		t.execID = e.ID
		t.granted = time.Now()
		t.result.AppID = g.app.ID()
		t.result.ExecutorID = strconv.Itoa(int(e.ID))
		g.progress(e.WorkerID, "executor %d granted", e.ID)
	}
	if t == nil || t.granted.IsZero() || t.execID != e.ID {
		g.surplus[e.ID] = true
		return nil
	}
	return t
}

// rebalance requests one more executor for each waiting trial. Surplus executors stay while trials are waiting, so that
// the master has less room on their workers. They are killed after that, and at once on a worker that has failed.
func (g *group) rebalance(ctx context.Context, executors []app.Executor) {
	waiting := g.count((*trial).waiting)
	target := waiting
	var kill []int32
	for i := range executors {
		e := &executors[i]
		running, surplus := g.surplus[e.ID]
		if !e.Ended.IsZero() || surplus && !running {
			continue
		}
		if surplus && (waiting == 0 || g.hasFailed(e.WorkerID)) {
			kill = append(kill, e.ID)
		} else {
			target++
		}
	}
	// A failed request is repeated by the next update.
	if target != g.target {
		if err := g.app.RequestExecutors(ctx, int32(target)); err == nil {
			g.target = target
			g.lastGrant = time.Now()
		} else if ctx.Err() == nil {
			g.cfg.Log.Warn("failed to request executors", "error", err)
		}
	}
	if len(kill) > 0 {
		if err := g.app.KillExecutors(ctx, kill); err == nil {
			for _, id := range kill {
				g.surplus[id] = false
			}
		} else if ctx.Err() == nil {
			g.cfg.Log.Warn("failed to kill executors", "error", err)
		}
	}
}

func (g *group) hasFailed(workerID string) bool {
	t := g.trials[workerID]
	return t != nil && t.result.Outcome == Failed
}

// blameFailingWorker describes a worker that attracts all executors because they fail there at once, which frees its
// cores again. It returns "" if there is none.
func (g *group) blameFailingWorker(executors []app.Executor) string {
	// A failed worker normally gets its own executor, and one replacement before the target is lowered.
	const normal = 2
	launches := map[string]int{}
	for i := range executors {
		id := executors[i].WorkerID
		launches[id]++
		if launches[id] > normal && g.hasFailed(id) {
			return fmt.Sprintf("the master keeps placing executors on %s, where they fail; "+
				"repair, drain or stop that worker and try again", g.trials[id].result.Address)
		}
	}
	return ""
}

func (g *group) skipWaiting(reason string) {
	for _, t := range g.trials {
		if t.waiting() {
			g.finish(t, Skipped, reason)
		}
	}
}

// skipUngranted skips the waiting trials when the master has stopped granting executors. It reads the cluster again to
// find the most specific reason for each. blame is the result of blameFailingWorker.
func (g *group) skipUngranted(ctx context.Context, blame string) {
	noGrant := fmt.Sprintf("the master granted no executor within %s", g.cfg.Settle)
	view, err := g.web.view(ctx)
	if err != nil {
		if blame != "" {
			g.skipWaiting(blame)
		} else {
			g.skipWaiting(noGrant)
		}
		return
	}
	for _, t := range g.trials {
		if !t.waiting() {
			continue
		}
		w, err := view.find(t.worker.ID)
		if err != nil {
			g.finish(t, Skipped, "worker has left the cluster")
			continue
		}
		w.SparkVersion = t.result.Release
		unavailable := whyUnavailable(w, g.cfg.MemoryMB)
		switch {
		case unavailable != "":
			g.finish(t, Skipped, unavailable)
		case blame != "":
			g.finish(t, Skipped, blame)
		case w.Note != "":
			g.finish(t, Skipped, noGrant+": "+w.Note)
		default:
			g.finish(t, Skipped, noGrant+": earlier applications may be waiting for the same cores; see raftctl apps")
		}
	}
}
