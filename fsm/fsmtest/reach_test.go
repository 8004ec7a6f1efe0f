package fsmtest_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/fsm"
	"raftmaster/fsm/fsmtest"
)

// The property tests cover only the situations that the generators reach.
func TestGeneratorsReachEverything(t *testing.T) {
	seen := map[string]int{}
	count := func(name string, happened bool) {
		if happened {
			seen[name]++
		}
	}
	for run := range 600 {
		m := fsm.NewMachine()
		for i := range 80 {
			before := m.View()
			cmd := fsmtest.Command(before).Example(run*1000 + i)
			r := m.Apply(uint64(i+1), 1, cmd)
			v := m.View()
			switch value := r.Value.(type) {
			case fsm.KillDriverResult:
				count("waiting driver killed", value.Known && value.Waiting)
				count("running driver asked to end", value.Known && !value.Waiting)
				if c := cmd.(fsm.RequestKillDriver); value.Known {
					count("killed by a predecessor's id", value.ID != c.DriverID)
				}
			case fsm.ReconcileResult:
				for _, id := range value.EndedDrivers {
					d, _ := v.Driver(id)
					count("unstarted driver back in the queue", d != nil && d.State == fsm.DriverStateSubmitted)
				}
				count("unknown driver killed", len(value.KilledDrivers) > 0)
			case fsm.PlaceDriversResult:
				count("driver dropped", len(value.Dropped) > 0)
			case fsm.DrainResult:
				count("drained", value.Changed)
				count("busy", value.Busy)
			case fsm.DriverChangedResult:
				count("driver's end accepted", value.Known)
				count("driver's outcome unknown", value.Known && cmd.(fsm.DriverChanged).State == fsm.DriverStateUnknown)
				count("driver's end ignored", !value.Known)
			case fsm.ExecutorChangedResult:
				count("application failed", value.AppFailed)
			case int:
				_, cleared := cmd.(fsm.ClearExclusions)
				count("exclusion cleared", cleared && value > 0)
			}
			for _, effect := range r.Effects {
				launch, ok := effect.(fsm.LaunchDriver)
				count("driver launched", ok)
				count("driver launched with a GPU", len(launch.Resources) > 0)
				count("driver launched beside executors", ok && v.Totals().ExecutorsRunning > 0)
			}
			count("executor parked", v.Totals().ExecutorsParked > 0)
			for _, e := range r.Events {
				count("executor evicted", e.Message == "evicted")
			}
			_, removed := cmd.(fsm.RemoveWorker)
			count("driver relaunched", removed && v.Totals().DriversWaiting > before.Totals().DriversWaiting)
			v.ActiveApplications(func(a *fsm.Application) bool {
				count("quick failure", a.LoopFailures > 0)
				return true
			})
		}
	}
	for _, name := range []string{"waiting driver killed", "running driver asked to end",
		"killed by a predecessor's id",
		"unstarted driver back in the queue", "driver's outcome unknown",
		"unknown driver killed", "driver dropped",
		"drained", "busy", "driver's end accepted", "driver's end ignored", "application failed", "exclusion cleared",
		"driver launched", "executor parked", "executor evicted",
		"driver launched with a GPU", "driver launched beside executors", "driver relaunched", "quick failure"} {
		assert.NotZero(t, seen[name], "never reached: %s", name)
	}
	t.Log(seen)
}
