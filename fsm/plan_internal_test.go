package fsm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// assignOneByOne is assign with one step at a time, as in Spark (Master.scala, scheduleExecutorsOnWorkers).
func (r *request) assignOneByOne(usable []*planWorker, spreadOut bool) {
	total := 0
	for _, w := range usable {
		total += w.coresFree
	}
	r.toAssign = min(r.toAssign, total)
	for free := usable; len(free) > 0; {
		var kept []*planWorker
		for _, w := range free {
			for r.canLaunch(w) {
				r.give(w, 1)
				if spreadOut {
					break
				}
			}
			if r.canLaunch(w) {
				kept = append(kept, w)
			}
		}
		free = kept
	}
}

// B-179: assigning identical rounds at once gives the same result as assigning them step by step.
func TestB179_BulkAssignmentEqualsStepwise(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for n := range 20_000 {
		gpus := make([]string, rnd.IntN(20))
		for i := range gpus {
			gpus[i] = fmt.Sprintf("%02d", i)
		}
		var together, single []*planWorker
		for range 1 + rnd.IntN(6) {
			w := planWorker{worker: &Worker{}, coreRoom: coreRoom{coresFree: rnd.IntN(40)}, memoryFree: rnd.IntN(40)}
			if len(gpus) > 0 {
				w.worker.Resources = []Resource{{Name: "gpu", Addresses: gpus[:1+rnd.IntN(len(gpus))]}}
			}
			a, b := w, w
			together, single = append(together, &a), append(single, &b)
		}
		r := request{
			perStep: 1 + rnd.IntN(3), multi: rnd.IntN(2) == 0, memoryMB: rnd.IntN(4), toAssign: rnd.IntN(120),
			maxNew: rnd.IntN(60),
		}
		if rnd.IntN(3) == 0 {
			r.resources = []ResourceAmount{{Name: "gpu", Amount: 1 + rnd.IntN(3)}}
		}
		q, spread := r, rnd.IntN(2) == 0
		r.assign(together, spread)
		q.assignOneByOne(single, spread)
		for i := range together {
			a, b := together[i], single[i]
			require.Equal(t, b.assignedCores, a.assignedCores,
				"case %d, worker %d of %d: %+v, spread out %t", n, i, len(together), q, spread)
			require.Equal(t, b.assignedExecutors, a.assignedExecutors,
				"case %d, worker %d of %d: %+v, spread out %t", n, i, len(together), q, spread)
		}
	}
}

// A worker can offer any number of cores. A pass that took one step per core would block the leader for seconds.
func TestPlanIsFastWithHugeCoreCounts(t *testing.T) {
	one := 1
	for name, cores := range map[string]*int{"growing executor": nil, "many executors": &one} {
		t.Run(name, func(t *testing.T) {
			m := NewMachine()
			meta := Meta{NowMillis: 1, Stamp: "20260101000000"}
			for i, cmd := range []Command{
				RegisterWorker{
					Meta: meta, ID: "a", Host: "a", Port: 1, Address: Address{Host: "a", Port: 1}, Cores: math.MaxInt32,
					MemoryMB: math.MaxInt32,
				},
				RegisterWorker{
					Meta: meta, ID: "b", Host: "b", Port: 1, Address: Address{Host: "b", Port: 1},
					Cores: math.MaxInt32 - 7, MemoryMB: math.MaxInt32,
				},
				RegisterApplication{Meta: meta, Name: "x", Driver: Address{Host: "d", Port: 1},
					DefaultCores:   UnlimitedCores,
					DefaultProfile: Profile{Cores: cores, MemoryMB: 1}},
			} {
				require.NoError(t, m.Apply(uint64(i+1), 1, cmd).Err)
			}
			for i := range 100 { // one step per core would take minutes
				require.NotEmpty(t, Plan(m.View(), PlanParams{SpreadOutApps: i%2 == 0}).Placements,
					"nothing was placed")
			}
		})
	}
}

// The executors on a worker are bounded however many cores it offers.
func TestExecutorsOfOneWorkerAreBounded(t *testing.T) {
	one := 1
	m := NewMachine()
	meta := Meta{NowMillis: 1, Stamp: "20260101000000"}
	index := uint64(0)
	apply := func(cmd Command) {
		index++
		require.NoError(t, m.Apply(index, 1, cmd).Err)
	}
	apply(RegisterWorker{
		Meta: meta, ID: "a", Host: "a", Port: 1, Address: Address{Host: "a", Port: 1}, Cores: math.MaxInt32,
		MemoryMB: math.MaxInt32,
	})
	apply(RegisterApplication{Meta: meta, Name: "x", Driver: Address{Host: "d", Port: 1}, DefaultCores: UnlimitedCores,
		DefaultProfile: Profile{Cores: &one, MemoryMB: 1}})
	for range 2 * MaxExecutorsPerWorker / MaxPlacements {
		if r := Plan(m.View(), PlanParams{}); len(r.Placements) > 0 {
			apply(PlaceExecutors{Meta: meta, Placements: r.Placements})
		}
	}
	w, _ := m.View().Worker("a")
	assert.GreaterOrEqual(t, w.ExecutorCount, MaxExecutorsPerWorker)
	assert.Less(t, w.ExecutorCount, MaxExecutorsPerWorker+MaxPlacements)
	r := Plan(m.View(), PlanParams{})
	assert.Empty(t, r.Placements)
	assert.False(t, r.More, "the planner asks for another pass")
}
