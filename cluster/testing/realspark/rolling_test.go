package realspark

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/ops/drill"
	"raftmaster/cluster/testing/tier"
)

var (
	drillSeedFlag   = flag.Uint("drill-seed", 0, "seed of the random drills; 0: a random one, which is printed")
	drillResultFlag = flag.String("drill-results", "",
		"directory for the report of the random drills; by default none is written")
)

// Rounds in the tiers full and long.
const (
	ciRestartRounds, longRestartRounds = 3, 20
	ciDrills, longDrills               = 5, 100
)

func rounds(ci, long int) int {
	if tier.Includes(tier.Long) {
		return long
	}
	return ci
}

// quorumSampler polls the status of all masters until it is stopped.
type quorumSampler struct {
	stop            chan struct{}
	done            sync.WaitGroup
	samples, fewest atomic.Int64 // successful status requests; fewest masters that responded in one round
	mu              sync.Mutex
	problems        []string
}

func sampleQuorum(c *Cluster) *quorumSampler {
	s := &quorumSampler{stop: make(chan struct{})}
	s.fewest.Store(int64(len(c.masters)))
	s.done.Go(func() {
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-s.stop:
				return
			case <-tick.C:
			}
			s.sample(c)
		}
	})
	return s
}

// sample checks that a majority responds and that each master has all voters in its configuration.
func (s *quorumSampler) sample(c *Cluster) {
	answered := int64(0)
	for _, m := range c.masters {
		st, err := m.Status()
		if err != nil {
			continue
		}
		answered++
		s.samples.Add(1)
		// A starting master reports no voters until it has replayed its log.
		if v := st.Quorum.Voters; v != len(c.masters) && v != 0 {
			s.recordProblem(fmt.Sprintf("%s has %d voters in term %d", m.Name(), v, st.Term))
		}
	}
	if answered < s.fewest.Load() {
		s.fewest.Store(answered)
	}
	if answered < int64(len(c.masters)/2+1) {
		s.recordProblem(fmt.Sprintf("only %d masters responded", answered))
	}
}

func (s *quorumSampler) recordProblem(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.problems) < 20 {
		s.problems = append(s.problems, text)
	}
}

// end stops the sampling and reports.
func (s *quorumSampler) end(t *testing.T) {
	t.Helper()
	close(s.stop)
	s.done.Wait()
	t.Logf("%d samples; at least %d masters responded in each round", s.samples.Load(), s.fewest.Load())
	assert.Empty(t, s.problems)
	assert.NotZero(t, s.samples.Load(), "no master was sampled")
}

// Repeated rolling restarts under a running job lose no executor and never change the number of voters (R06).
func TestRollingRestartTwentyRounds_R06(t *testing.T) {
	needSeveralMasters(t)
	forNewest(t, func(t *testing.T, spark Spark) {
		c, _ := newCluster(t, spark, nil)
		workers := c.StartWorkers(2, WorkerOptions{})
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		s := sampleQuorum(c)
		began, count := time.Now(), rounds(ciRestartRounds, longRestartRounds)
		for round := range count {
			a.Begin(6, 0.5)
			for _, m := range c.masters {
				assert.Zero(t, m.Stop(), "round %d: exit code of %s", round+1, m.Name())
				m.Start()
				waitFollowing(t, c, m)
			}
			waitAttached(t, c.WaitLeader())
			a.End(6)
		}
		t.Logf("%d rounds, %d restarts in %v", count, count*len(c.masters), time.Since(began).Round(time.Second))
		s.end(t)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkUndisturbed(t, a, 2, workers...)
		waitCoresUsed(t, c, 0)
	})
}

// supervise restarts masters that exit, as systemd does, until end is called. The test must not start or stop masters
// meanwhile.
func supervise(t *testing.T, c *Cluster) (end func()) {
	t.Helper()
	stop := make(chan struct{})
	var done sync.WaitGroup
	done.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(100 * time.Millisecond):
			}
			for _, m := range c.masters {
				if m.Running() {
					continue
				}
				if err := m.startRaft(); err != nil {
					t.Errorf("restart %s: %v", m.Name(), err)
					return
				}
			}
		}
	})
	return func() { close(stop); done.Wait() }
}

// The invariants hold after each of a series of random drills with real executors.
func TestRandomDrills(t *testing.T) {
	needSeveralMasters(t)
	selectTest(t)
	spark := install(t, newestRelease())
	seed := uint32(*drillSeedFlag)
	if seed == 0 {
		seed = rand.Uint32()
	}
	count := rounds(ciDrills, longDrills)
	t.Logf("%d random drills with seed %d (flag -drill-seed)", count, seed)
	c := NewCluster(t, Options{
		Kind: KindRaft, Workers: defaultWorkers(t), Spark: spark, MasterArgs: []string{"--enable-drills"},
	})
	c.StartMasters()
	workers := c.StartWorkers(2, WorkerOptions{})
	a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1}).WaitStarted()
	waitExecutors(t, a, 2, 0)
	end := supervise(t, c)
	defer end()

	var r drill.Report
	code, err := c.RaftctlWithin(time.Duration(count)*2*time.Minute, &r, "drill", "all", "--random", "--seed",
		fmt.Sprint(seed), "--repeat", fmt.Sprint(count), "--duration", "2s",
		"--between", "200ms", "--no-history", "--test-app-host", c.ClientHost(0), "--yes")
	require.NoError(t, err, "raftctl exited with %d", code)
	if *drillResultFlag != "" {
		writeDrills(t, r)
	}
	for _, p := range r.Percentiles {
		t.Logf("%-16s %-20s n=%-3d min %5d  median %5d  p95 %5d  max %5d ms",
			p.Kind, p.Step, p.Count, p.Min, p.Median, p.P95, p.Max)
	}
	for _, d := range r.Rounds {
		if d.Outcome != drill.Passed {
			b, _ := json.MarshalIndent(d, "", " ")
			t.Errorf("round %d of seed %d: %s", d.Number, seed, b)
		}
	}
	assert.Zero(t, code, "exit code of raftctl")
	assert.Equal(t, drill.Passed, r.Outcome, "problems %q, preflight %+v", r.Problems, r.Preflight)
	assert.Len(t, r.Rounds, count)
	assert.Equal(t, uint64(seed), r.Seed)
	a.Run(4, 0.1)
	a.Finish()
	waitCompleted(t, c, a.ID, "FINISHED")
	checkUndisturbed(t, a, 2, workers...)
}

// writeDrills saves the report without its timelines.
func writeDrills(t *testing.T, r drill.Report) {
	t.Helper()
	for i := range r.Rounds {
		r.Rounds[i].Timeline, r.Rounds[i].TestApps = nil, nil
	}
	b, err := json.Marshal(r)
	require.NoError(t, err)
	name := fmt.Sprintf("%s-drills-%d.json", time.UnixMilli(r.StartedMillis).UTC().Format("2006-01-02T150405Z"), r.Seed)
	require.NoError(t, os.WriteFile(filepath.Join(*drillResultFlag, name), append(b, '\n'), 0o644))
}
