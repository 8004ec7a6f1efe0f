package chaos

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/tier"
)

var (
	seed     = flag.Uint64("seed", 0, "seed of the faults and conditions (default fixed, or random in tier long)")
	duration = flag.Duration("duration", 0, "minimum duration of each cluster's run (default 20s to 20m, by tier)")
	faults   = flag.Int("faults", 0, "minimum number of faults in each cluster (default 8, or 250 in tier long)")
	kinds    = flag.String("kinds", "", "inject only these comma-separated kinds of faults")
	timeline = flag.Bool("timeline", false, "print the timeline of a successful run too")
)

const (
	// defaultSeed gives every condition, and the slow disks and links to the cluster whose faults take less time.
	defaultSeed = 4398
	longFaults  = 250
)

// TestChaos runs a cluster of three masters and one of five at the same time. The first has fair sharing on, and
// its standbys forward.
func TestChaos(t *testing.T) {
	defaults := plan{seed: defaultSeed, duration: 20 * time.Second, faults: 8}
	if tier.Includes(tier.CI) {
		defaults.duration = 40 * time.Second
	}
	if tier.Includes(tier.Long) {
		defaults = plan{seed: rand.Uint64N(1e9) + 1, duration: 20 * time.Minute, faults: longFaults}
	}
	for _, masters := range []int{3, 5} {
		t.Run(fmt.Sprint(masters, "masters"), func(t *testing.T) {
			if masters == 3 {
				tier.Need(t, tier.CI)
			}
			t.Parallel()
			p := plan{
				Options: Options{Masters: masters, Programs: programs(t), capabilities: available, forward: masters == 3},
				seed:    cmp.Or(*seed, defaults.seed), duration: cmp.Or(*duration, defaults.duration),
				faults: cmp.Or(*faults, defaults.faults), reversed: masters == 5, sharing: masters == 3,
				kinds: strings.FieldsFunc(*kinds, func(r rune) bool { return r == ',' }),
			}
			p.conditions = forced
			if forced == nil {
				p.conditions = drawConditions(p.seed, masters)
			}
			t.Logf("seed %d, conditions of the phases: %v", p.seed, p.conditions)
			t.Logf("repeat with: go test ./cluster/testing/chaos -v -timeout 0 -tier ci "+
				"-run %s -seed %d -duration %v -faults %d", t.Name(), p.seed, p.duration, p.faults)
			r := newRunner(t, p)
			if v := r.run(); v != nil {
				t.Errorf("with %v: %v", r.conditions, v)
			} else if *timeline {
				t.Logf("timeline:\n%s", strings.Join(r.timeline, "\n"))
			}
		})
	}
}

// plantedBugs holds a bug for each promise, and the faults that reveal it.
var plantedBugs = []struct {
	name    string
	promise promise
	kinds   []string
	patch   realspark.Patch
}{
	{"a write needs every master", promiseLiveness, []string{"SIGKILL"}, patch(
		"cluster/master/node", `func \(n \*Node\) Propose\(.*\{`,
		`$0
		for _, p := range n.Status().Peers {
			if p.Member && !p.Connected {
				return
			}
		}`,
	)},
	{"snapshots are not sent", promiseCatchUp, []string{"membership change"}, patch(
		"transport/raftnet", `func \(t \*Transport\) InstallSnapshot\([^{]*\{`,
		`$0
		if true {
			return raft.ErrTransportShutdown
		}`,
	)},
	{"a standby reports the status of drivers", promiseConsistency, []string{"dropping partition"}, patch(
		"cluster/master/gateway", `func \(b \*Backend\) Status\([^{]*\{`,
		`$0
		if d, ok := b.cfg.Node.View().Driver(id); ok && !b.cfg.Service.Ready() {
			return rest.DriverStatus{Found: true, State: d.State.String()}, nil
		}`,
	)},
	{"health always succeeds", promiseHonesty, []string{"SIGKILL"}, patch(
		"cmd/raftctl/internal/masters", `func checkHealth\([^{]*\{`,
		`$0
		if true {
			return env.Print(healthResult{Masters: []masterHealth{{Health: adminapi.Health{Tolerance: 1}}}}, nil)
		}`,
	)},
	{"a supervised driver is restarted after success", promiseAtMostOnce, []string{"SIGKILL"}, patch(
		"cluster/worker/runner", `case exit\.Code == 0:`, `case exit.Code == 0 && !plan.Supervise:`,
	)},
}

func TestPlantedBugsAreFound(t *testing.T) {
	tier.Need(t, tier.Long)
	for _, bug := range plantedBugs {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			bin, err := build(t.TempDir(), bug.patch)
			require.NoError(t, err)
			options := Options{Masters: 3, Programs: bin, capabilities: available}
			v := newRunner(t, plan{Options: options, seed: 1, faults: 30, kinds: bug.kinds}).run()
			require.NotNil(t, v, "no violation, want one of %s", bug.promise)
			t.Logf("violation of %s: %v", v.promise, v.err)
			assert.Equal(t, bug.promise, v.promise)
		})
	}
}

// A change of the product must not leave the long run with a patch that no longer applies.
func TestPatchesApply(t *testing.T) {
	all := append([]realspark.Patch{}, frequentSnapshots...)
	for _, bug := range plantedBugs {
		all = append(all, bug.patch)
	}
	_, err := realspark.ApplyPatches(all)
	assert.NoError(t, err)
	_, err = realspark.ApplyPatches([]realspark.Patch{patch("fsm", "no such text", "")})
	assert.Error(t, err, "a patch without a match was applied")
}
