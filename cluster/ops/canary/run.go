package canary

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"raftmaster/cluster/client/submit"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// run is the state that all groups share.
type run struct {
	cfg    Config
	web    webClient
	view   *clusterView
	trials []*trial

	mu          sync.Mutex
	finished    int // trials with an outcome
	apps        []App
	stopErrors  []string // from applications that did not confirm their shutdown
	registerErr error
}

// trial is the check of one worker.
type trial struct {
	worker  *adminapi.Worker
	result  Worker
	granted time.Time // zero until the worker has an executor
	execID  int32
	dumping bool
}

func (t *trial) done() bool    { return t.result.Outcome != "" }
func (t *trial) waiting() bool { return !t.done() && t.granted.IsZero() }

// Run checks the selected workers. If it returns no Report, it has registered nothing; the error is then an
// *InvalidError, wraps adminapi.ErrNoLeader, or reports a failed request.
//
// An application cannot choose its workers. For each Spark release, Run registers one application and requests one
// single-core executor per worker; a master that spreads executors out then covers all of them. An executor that lands
// elsewhere is kept for the moment, to take up room there, and another is requested. This continues until every worker
// has had one, the master grants nothing for Config.Settle, or it has granted about four times as many executors as
// there are workers, which happens with spark.deploy.spreadOut=false.
//
// Even if ctx is canceled, each application stops its executors and unregisters, and Run verifies with the leader and
// the workers that nothing remains. With the default timeouts, this cleanup takes at most 45 s.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	if err := cfg.prepare(); err != nil {
		return nil, err
	}
	start := time.Now()
	web := newWebClient(&cfg)
	view, err := web.view(ctx)
	if err != nil {
		return nil, err
	}
	if len(cfg.Masters) == 0 {
		cfg.Masters = view.masters
	}
	if len(cfg.Masters) == 0 {
		return nil, &InvalidError{"master addresses", "the leader reports none; set --masters"}
	}
	workers, err := view.selectWorkers(cfg.Workers, cfg.Skip)
	if err != nil {
		return nil, err
	}
	r := &run{cfg: cfg, web: web, view: view, apps: []App{}}
	for _, w := range workers {
		r.trials = append(r.trials, &trial{worker: w, result: Worker{ID: w.ID, Address: address(w), Steps: []Step{}}})
	}
	r.resolveReleases(ctx)
	r.runGroups(ctx)
	report := r.report(context.WithoutCancel(ctx))
	report.Millis = time.Since(start).Milliseconds()
	if ctx.Err() != nil {
		return report, ctx.Err()
	}
	return report, r.registerErr
}

// releaseByWireVersion maps an unambiguous wire version to a release that uses it.
var releaseByWireVersion = map[string]string{
	"A": "3.3.0", "B": "3.5.0", "C": "4.0.0", "E": "4.3.0", "F": "3.3.0-scala2.13", "G": "3.5.0-scala2.13",
}

// resolveReleases determines the Spark release of each worker, as far as possible.
func (r *run) resolveReleases(ctx context.Context) {
	r.web.readReleases(ctx, r.trials)
	withScala := map[string]string{}
	masters := submit.Sources{RPC: r.cfg.Masters, Timeout: r.cfg.AskTimeout, Auth: r.cfg.Auth}
	for _, t := range r.trials {
		w := t.worker
		// Spark's pages do not show the Scala version. It is the same for all workers as for their master.
		if number := w.SparkVersion; r.view.isSpark && number != "" {
			if withScala[number] == "" {
				withScala[number] = masters.WithScala(ctx, number)
			}
			w.SparkVersion = withScala[number]
		}
		if w.SparkVersion == "" {
			w.SparkVersion = r.cfg.SparkVersion
		}
		if w.SparkVersion == "" {
			w.SparkVersion = releaseByWireVersion[w.WireVersion]
		}
		t.result.Release = w.SparkVersion
	}
}

// runGroups runs one application per release line, in parallel.
func (r *run) runGroups(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	groups := map[string]*group{}
	for _, t := range r.trials {
		if reason := whyUnavailable(t.worker, r.cfg.MemoryMB); reason != "" {
			r.finish(t, Skipped, reason)
			continue
		}
		line := releaseLine(t.result.Release)
		if groups[line] == nil {
			groups[line] = newGroup(r, t.result.Release)
		}
		groups[line].trials[t.worker.ID] = t
	}
	var wg sync.WaitGroup
	for _, g := range groups {
		wg.Go(func() { g.check(ctx) })
	}
	wg.Wait()
}

// releaseLine returns the same key for releases whose executors can serve one application. 4.3.0 and 4.3.1 are one
// line; 3.5.9 and 3.5.9-scala2.13 are two.
func releaseLine(release string) string {
	major, rest, _ := strings.Cut(release, ".")
	minor, _, _ := strings.Cut(rest, ".")
	version, _ := sparkmsg.WireVersionForRelease(release)
	return major + "." + minor + " " + version.String()
}

// finish sets the outcome of a trial. The reason is empty for OK.
func (r *run) finish(t *trial, outcome Outcome, reason string) {
	t.result.Outcome = outcome
	t.result.Reason = reason
	r.locked(func() { r.finished++ })
	switch outcome {
	case OK:
		r.progress(t.worker.ID, "ok after %d ms", t.result.TotalMillis)
	case Failed:
		r.progress(t.worker.ID, "failed: %s", reason)
	case Skipped:
		r.progress(t.worker.ID, "not reached: %s", reason)
	}
}

func (r *run) locked(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn()
}

func (r *run) progress(workerID, format string, args ...any) {
	if r.cfg.Progress != nil {
		text := fmt.Sprintf(format, args...)
		r.locked(func() {
			r.cfg.Progress(Progress{WorkerID: workerID, Text: text, Done: r.finished, Total: len(r.trials)})
		})
	}
}

// report summarizes the trials and checks for leftovers.
func (r *run) report(ctx context.Context) *Report {
	report := &Report{Leader: r.view.leaderURL, Apps: r.apps}
	counts := make(map[Outcome]int)
	var used []*adminapi.Worker
	for _, t := range r.trials {
		report.Workers = append(report.Workers, t.result)
		counts[t.result.Outcome]++
		if !t.granted.IsZero() {
			used = append(used, t.worker)
		}
	}
	report.OK = counts[OK]
	report.Failed = counts[Failed]
	report.Skipped = counts[Skipped]

	var appIDs []string
	for _, app := range r.apps {
		appIDs = append(appIDs, app.ID)
	}
	if len(appIDs) > 0 {
		r.progress("", "verifying cleanup")
		if left := r.web.awaitCleanup(ctx, appIDs, used, r.cfg.leftoverWait); len(left) > 0 {
			report.Leftovers = strings.Join(append(r.stopErrors, left...), "; ")
		}
	}
	report.Clean = report.Leftovers == ""
	return report
}
