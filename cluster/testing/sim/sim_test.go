package sim

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/race"
)

var (
	seedsFlag    = flag.Int("seeds", 0, "number of seeds to run (default 400, or 40 with -short or -race)")
	seedFlag     = flag.Uint64("seed", 0, "first seed")
	scenarioFlag = flag.String("scenario", "", "run only this scenario instead of cycling through all")
	mixFlag      = flag.Bool("mix", false, "add a second scenario and more faults; a few seeds are known to fail")
	allFlag      = flag.Bool("all", false, "report every failed seed instead of the first three")
	linesFlag    = flag.Int("lines", 60, "lines of trace to print for a failure; -1 prints all")
)

// optionsOf returns the options for a seed, honoring -scenario and -mix.
func optionsOf(seed uint64) Options {
	opt := OptionsFor(seed)
	if *scenarioFlag != "" {
		opt = ScenarioOptions(*scenarioFlag, seed)
	}
	if *mixFlag {
		opt.Mix(seed)
	}
	return opt
}

// TestSimulation runs many seeds in parallel.
func TestSimulation(t *testing.T) {
	n := *seedsFlag
	if n == 0 {
		n = 400
		if testing.Short() {
			n = 40
		} else if race.Enabled {
			t.Log("LEFT OUT under -race: most seeds, because each runs in one goroutine")
			n = 40
		}
	}
	start := time.Now()
	var next atomic.Uint64
	var mu sync.Mutex
	var failed []uint64
	var events, commands int
	var longest time.Duration
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for {
				i := next.Add(1) - 1
				if i >= uint64(n) {
					return
				}
				seed := *seedFlag + i
				r := NewSim(seed, optionsOf(seed), false).Run()
				mu.Lock()
				events += r.Events
				commands += r.Commands
				longest = max(longest, r.Settled)
				if r.Err != nil {
					failed = append(failed, seed)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	took := time.Since(start)
	t.Logf("%d seeds in %v (%.0f per minute): %d events, %d commands, longest time to settle %v",
		n, took.Round(time.Millisecond), float64(n)/took.Minutes(), events, commands, longest)
	for i, seed := range failed {
		if i == 3 && !*allFlag {
			t.Errorf("and %d more: %v", len(failed)-i, failed[i:])
			break
		}
		reportSeed(t, seed)
	}
}

// reportSeed runs a failed seed again with tracing and reports it.
func reportSeed(t *testing.T, seed uint64) {
	t.Helper()
	opt := optionsOf(seed)
	r := NewSim(seed, opt, true).Run()
	flags := fmt.Sprintf("-seed %d -scenario %s", seed, opt.Scenario)
	if *mixFlag {
		flags += " -mix"
	}
	t.Errorf("seed %d (%s): %v\noptions: %+v\nlast events:\n%s\n"+
		"to reproduce: go test ./cluster/testing/sim -run TestSimulation -seeds 1 %s -lines -1",
		seed, opt.Scenario, r.Err, opt, tail(r.Trace, *linesFlag), flags)
}

func tail(text string, n int) string {
	lines := strings.Split(text, "\n")
	if n >= 0 && len(lines) > n {
		lines = lines[len(lines)-n:]
	}
	return strings.Join(lines, "\n")
}

// A failure can be reproduced only if the seed determines the whole run.
func TestRunsAreDeterministic(t *testing.T) {
	t.Parallel()
	for seed := range uint64(len(Scenarios)) {
		opt := OptionsFor(seed)
		a, b := NewSim(seed, opt, true).Run(), NewSim(seed, opt, true).Run()
		assert.Equal(t, a.Events, b.Events, "seed %d (%s): events of two runs", seed, opt.Scenario)
		if a.Trace != b.Trace {
			t.Errorf("seed %d (%s) is not deterministic:\n%s", seed, opt.Scenario, firstDifference(a.Trace, b.Trace))
		}
	}
}

// The addresses in a message differ between processes, and must not decide where its line is cut.
func TestDescribeIgnoresAddresses(t *testing.T) {
	for padding := range 220 {
		text := strings.Repeat("-", padding)
		if diff := cmp.Diff(describe(text+"0xc000123456"+text), describe(text+"0x7f0000abcdef"+text)); diff != "" {
			t.Fatalf("descriptions differ after %d characters:\n%s", padding, diff)
		}
	}
}

func firstDifference(a, b string) string {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	for i := range min(len(x), len(y)) {
		if x[i] != y[i] {
			return fmt.Sprintf("line %d:\n%s\n%s", i, x[i], y[i])
		}
	}
	return "the traces differ only in length"
}
