package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"raftmaster/cluster/ops/load"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

// Scale is the result of the commands scale, secure, finish and queue.
type Scale struct {
	Workers   int          `json:"workers"`
	Apps      int          `json:"apps"`
	Executors int          `json:"executors"`
	Figures   []ScaleFact  `json:"figures"`
	Load      *load.Report `json:"load"`
}

// ScaleFact is one measurement.
type ScaleFact struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
	Floor float64 `json:"floor,omitempty"` // lower limit; 0 if there is none
	Note  string  `json:"note,omitempty"`
}

const (
	catchUpPoll  = 5 * time.Millisecond
	listInterval = 200 * time.Millisecond // listing 10,000 workers costs the leader noticeable CPU time
)

// scaleRun is the state of the commands scale and secure.
type scaleRun struct {
	ctx    context.Context
	c      *realspark.Cluster
	out    *Scale
	leader *realspark.Master // after the previous phase
	plans  histogram         // planning times before the churn phase
}

// scale fills a cluster, replaces executors, holds the cluster steady and restarts a follower.
func scale(ctx context.Context, o options, r *Report) error {
	r.Scale = Scale{Workers: o.workers, Apps: o.apps, Executors: o.apps * o.executors}
	return withCluster(o, realspark.Options{Kind: realspark.KindRaft}, func(c *realspark.Cluster) (err error) {
		c.StartMasters()
		s := &scaleRun{ctx: ctx, out: &r.Scale, c: c}
		r.Scale.Load, err = runLoad(ctx, c, load.Config{
			Workers:     o.workers,
			Apps:        o.apps,
			Executors:   o.executors,
			Phases:      []load.Phase{load.PhaseWorkers, load.PhaseApps, load.PhaseChurn, load.PhaseHold},
			Window:      512,
			AppWindow:   16,
			ChurnWindow: 1,
			Duration:    o.duration,
			Timeout:     10 * time.Minute,
			After:       s.after,
		})
		return err
	})
}

func (s *scaleRun) add(name string, value float64, unit, note string) {
	s.out.Figures = append(s.out.Figures, ScaleFact{Name: name, Value: value, Unit: unit, Note: note})
}

// after takes the measurements that belong to the end of a phase.
func (s *scaleRun) after(p load.Phase) error {
	leader := s.c.WaitLeader()
	if s.leader != nil && s.leader != leader { // the load tolerates that in PhaseHold, which is measured here
		return fmt.Errorf("the leader changed in the phase %s; repeat the run on an idle machine", p)
	}
	s.leader = leader
	_, text, err := leader.Get("/metrics")
	if err != nil {
		return err
	}
	switch p { //nolint:exhaustive // the other phases have no figures on the leader
	case load.PhaseWorkers:
		return s.awaitUsableWorkers(leader)
	case load.PhaseApps:
		s.plans = readHistogram(text, "raftmaster_plan_duration_seconds")
	case load.PhaseChurn:
		now := readHistogram(text, "raftmaster_plan_duration_seconds")
		if n := now.count - s.plans.count; n > 0 {
			s.add("planning pass after one event, mean", 1000*(now.sum-s.plans.sum)/n, "ms",
				fmt.Sprintf("%.0f passes, 99 %% within %.3g ms", n, 1000*now.quantile(s.plans, 0.99)))
		}
	case load.PhaseHold:
		usage, err := usageOf(leader.Process().PID())
		if err != nil {
			return err
		}
		s.add("leader's peak resident memory", usage.PeakMB, "MiB", "")
		size, err := dirSize(leader.DataDir())
		if err != nil {
			return err
		}
		s.add("leader's data directory", float64(size)/(1<<20), "MiB", "")
		if err := s.snapshots(); err != nil {
			return err
		}
		return s.restartFollower(leader)
	}
	return nil
}

// awaitUsableWorkers measures the time from the last registration until every worker can get work.
func (s *scaleRun) awaitUsableWorkers(leader *realspark.Master) error {
	began := time.Now()
	err := awaitWorkers(s.ctx, leader, listInterval, func(w adminapi.Worker) bool { return w.Note == "" })
	if err == nil {
		s.add("last registration until all workers are usable", time.Since(began).Seconds(), "s", "")
	}
	return err
}

// snapshots summarizes the snapshots that all masters have taken so far.
func (s *scaleRun) snapshots() error {
	var count, taken, written float64
	for _, m := range s.c.Masters() {
		_, text, err := m.Get("/metrics")
		if err != nil {
			return err
		}
		count += value(text, "raftmaster_raft_fsm_snapshot_count")
		taken += value(text, "raftmaster_raft_fsm_snapshot_sum")
		written += value(text, "raftmaster_raft_snapshot_persist_sum")
	}
	if count == 0 {
		logf("no snapshot was taken: too few entries")
		return nil
	}
	s.add("snapshot: pause of Apply, mean",
		taken/count, "ms", fmt.Sprintf("%.0f snapshots on three masters", count))
	s.add("snapshot: writing, mean", written/count, "ms", "concurrent with Apply")
	return nil
}

// restartFollower stops a follower gracefully and measures how long it takes to start and catch up.
func (s *scaleRun) restartFollower(leader *realspark.Master) error {
	follower := s.c.Standbys(leader)[0]
	follower.Stop()
	want, err := leader.Status()
	if err != nil {
		return err
	}
	began := time.Now()
	follower.Start()
	err = poll(s.ctx, catchUpPoll, "the restarted follower to catch up", func() error {
		got, err := follower.Status()
		if err != nil {
			return err
		}
		if got.AppliedIndex < want.AppliedIndex {
			return fmt.Errorf("it has applied entry %d of %d", got.AppliedIndex, want.AppliedIndex)
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.add("follower restart until caught up", time.Since(began).Seconds(), "s", "")
	return nil
}

func (r *Report) printScale(w io.Writer) {
	s := r.Scale
	if s.Load != nil {
		fmt.Fprintf(w, "%d workers, %d applications, %d executors on one leader of three masters\n\n",
			s.Workers, s.Apps, s.Executors)
	}
	fmt.Fprintln(w, "METRIC\tVALUE\tUNIT\tFLOOR\tNOTE")
	for _, f := range s.all() {
		floor := "-"
		if f.Floor > 0 {
			floor = fmt.Sprintf("%.3g", f.Floor)
			if f.Value < f.Floor {
				floor += " MISSED"
			}
		}
		fmt.Fprintf(w, "%s\t%.3g\t%s\t%s\t%s\n", f.Name, f.Value, f.Unit, floor, f.Note)
	}
}

// all returns the figures followed by the results of the load itself.
func (s *Scale) all() []ScaleFact {
	list := s.Figures
	if s.Load == nil {
		return list
	}
	for _, r := range s.Load.Results {
		note := fmt.Sprintf("%d in %.1f s", r.Count, r.Seconds)
		if r.LatencyMS != nil {
			note += fmt.Sprintf("; latency median %.1f ms, 99 %% %.1f ms, worst %.1f ms",
				r.LatencyMS.P50, r.LatencyMS.P99, r.LatencyMS.Max)
		}
		if r.Master != nil {
			note += fmt.Sprintf("; leader: %.1f s of CPU, %.0f MB resident", r.Master.CPUSeconds, r.Master.RSSMB)
		}
		list = append(list, ScaleFact{Name: r.Name, Value: r.PerSecond, Unit: "1/s", Note: note})
		if r.Name == "steady heartbeats" && r.Master != nil {
			list = append(list, ScaleFact{
				Name:  "steady heartbeats: leader's share of one core",
				Value: 100 * r.Master.CPUSeconds / r.Seconds,
				Unit:  "%",
			})
		}
	}
	return list
}

// histogram is a Prometheus histogram: cumulative counts by upper bound.
type histogram struct {
	bounds, counts []float64
	sum, count     float64
}

func readHistogram(text, name string) histogram {
	h := histogram{sum: value(text, name+"_sum"), count: value(text, name+"_count")}
	for line := range strings.Lines(text) {
		rest, ok := strings.CutPrefix(line, name+`_bucket{le="`)
		if !ok {
			continue
		}
		bound, count, ok := strings.Cut(strings.TrimSpace(rest), `"} `)
		b, err := strconv.ParseFloat(bound, 64)
		c, err2 := strconv.ParseFloat(count, 64)
		if ok && err == nil && err2 == nil {
			h.bounds = append(h.bounds, b)
			h.counts = append(h.counts, c)
		}
	}
	return h
}

// quantile returns the upper bound of the bucket that holds quantile q of the observations made since before.
func (h histogram) quantile(before histogram, q float64) float64 {
	for i, b := range h.bounds {
		have := h.counts[i]
		if i < len(before.counts) {
			have -= before.counts[i]
		}
		if have >= q*(h.count-before.count) {
			return b
		}
	}
	return 0
}

// value returns the value of a metric without labels, or 0 if it is absent.
func value(text, name string) float64 {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(rest), 64)
			if err == nil {
				return v
			}
		}
	}
	return 0
}
