package canary

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/client/app"
)

// dumpTimeout limits a thread dump. A healthy executor responds within half a second.
const dumpTimeout = 20 * time.Second

var stepNames = map[app.Step]string{ //nolint:exhaustive // stepName names the later steps
	app.StepGranted:      StepGranted,
	app.StepLaunching:    StepLaunching,
	app.StepRunning:      StepRunning,
	app.StepConfigAsked:  StepConfig,
	app.StepRegistered:   StepDriver,
	app.StepBlockManager: StepBlockManager,
	app.StepLaunched:     StepLaunched,
}

// stepName names an executor's step. Everything after its launch counts as the thread dump.
func stepName(step app.Step) string {
	if name, ok := stepNames[step]; ok {
		return name
	}
	return StepThreadDump
}

// lastStep returns the last completed step of a trial that has an executor.
func (t *trial) lastStep() string { return t.result.Steps[len(t.result.Steps)-1].Name }

// advance updates an open trial from the state of its executor.
func (g *group) advance(ctx context.Context, t *trial, e *app.Executor) {
	before := len(t.result.Steps)
	g.recordSteps(t, e, time.Time{})
	if len(t.result.Steps) > before {
		g.progress(t.worker.ID, "%s", t.lastStep())
	}
	if !e.Ended.IsZero() {
		g.fail(ctx, t, e, describeExit(e))
		return
	}
	if t.dumping { // requestDump finishes the trial
		return
	}
	switch {
	case e.Reached(app.StepLaunched):
		t.dumping = true
		g.requestDump(ctx, t)
	case time.Since(t.granted) > g.cfg.StepTimeout:
		next := stepName(e.Next())
		g.fail(ctx, t, e, fmt.Sprintf("timed out after %s waiting for step %s", g.cfg.StepTimeout, next))
	}
}

func describeExit(e *app.Executor) string {
	text := "executor is " + e.State.String()
	if e.Failure != nil && e.Failure.Reason != "" {
		text = "executor failed: " + e.Failure.Reason
	}
	if e.ExitStatus != nil {
		if status := fmt.Sprintf("exit status %d", *e.ExitStatus); !strings.Contains(text, status) {
			text += " (" + status + ")"
		}
	}
	return text
}

// requestDump requests a thread dump, which is the last step of a trial.
func (g *group) requestDump(ctx context.Context, t *trial) {
	g.background(func() func() {
		dumpCtx, cancel := context.WithTimeout(ctx, dumpTimeout)
		defer cancel()
		dump, err := g.app.ThreadDump(dumpCtx, t.execID)
		if err == nil && dump.Threads == 0 {
			err = errors.New("no threads in response")
		}
		received := time.Now()
		return func() {
			if t.done() || ctx.Err() != nil {
				return
			}
			e, _ := g.app.Executor(t.execID)
			if err != nil {
				t.result.Failed = StepThreadDump
				g.fail(ctx, t, &e, "get thread dump: "+err.Error())
				return
			}
			g.recordSteps(t, &e, received)
			g.finish(t, OK, "")
		}
	})
}

// fail fails a trial and fetches its executor's standard error.
func (g *group) fail(ctx context.Context, t *trial, e *app.Executor, reason string) {
	if t.result.Failed == "" {
		t.result.Failed = stepName(e.Next())
	}
	g.surplus[t.execID] = e.Ended.IsZero()
	g.finish(t, Failed, reason)
	g.background(func() func() {
		text := g.web.stderr(context.WithoutCancel(ctx), t.worker, t.result.AppID, t.result.ExecutorID)
		return func() { t.result.Stderr = text }
	})
}

// recordSteps stores the completed steps in chronological order. dumped is zero until the thread dump has arrived.
func (g *group) recordSteps(t *trial, e *app.Executor, dumped time.Time) {
	steps := []Step{{Name: StepRegistered, AtMillis: g.registeredMillis}}
	add := func(name string, at time.Time) {
		// A grant can arrive before the registration has been timed.
		steps = append(steps, Step{Name: name, AtMillis: max(at.Sub(g.start).Milliseconds(), g.registeredMillis)})
	}
	for step := app.StepGranted; step <= app.StepLaunched; step++ {
		if e.Reached(step) {
			add(stepName(step), e.Times[step])
		}
	}
	if !dumped.IsZero() {
		add(StepThreadDump, dumped)
	}
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.AtMillis, b.AtMillis) })
	var previous int64
	for i := range steps {
		steps[i].Millis = steps[i].AtMillis - previous
		previous = steps[i].AtMillis
	}
	t.result.Steps = steps
	t.result.TotalMillis = previous
}
