package admin

import (
	"sync"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// forecast asks the planner what it would do with one state. A pass takes milliseconds in a large cluster, so it is
// made only once, and only if it is needed.
type forecast struct {
	view   fsm.View
	local  leader.Status
	params fsm.PlanParams
	// plan returns the outcome of a pass with the cluster's own setting for fair sharing.
	plan func() *outcome
}

// outcome is the result of a pass, indexed by application and driver.
type outcome struct {
	fsm.PlanResult
	placed map[placedKey]bool
	shares map[string]fsm.Share
}

// placedKey is a profile of an application, or a driver with the profile 0.
type placedKey struct {
	id      string
	profile int
}

func (b *Backend) newForecast(local leader.Status) *forecast {
	f := &forecast{view: b.view(), local: local, params: local.PlanParams(b.cfg.Scheduling, b.cfg.Now())}
	f.plan = sync.OnceValue(func() *outcome { return f.planWith(f.view.Sharing()) })
	return f
}

// planWith makes a pass with the given setting.
func (f *forecast) planWith(sharing fsm.Sharing) *outcome {
	params := f.params
	params.Sharing = &sharing
	out := &outcome{PlanResult: fsm.Plan(f.view, params), placed: map[placedKey]bool{}, shares: map[string]fsm.Share{}}
	for _, p := range out.Placements {
		out.placed[placedKey{p.AppID, p.ProfileID}] = true
	}
	for _, p := range out.Drivers {
		out.placed[placedKey{id: p.DriverID}] = true
	}
	for _, s := range out.Shares {
		out.shares[s.ID] = s
	}
	return out
}

// places reports whether the pass places a driver, or an executor of any profile of an application.
func (o *outcome) places(id string) bool {
	for key := range o.placed {
		if key.id == id {
			return true
		}
	}
	return false
}

// shareOf returns the share of an application, or nil if it has none.
func (f *forecast) shareOf(id string) *adminapi.Share {
	if !f.view.Sharing().On {
		return nil
	}
	s, ok := f.plan().shares[id]
	if !ok {
		return nil
	}
	return &adminapi.Share{Cores: s.Cores, MemoryMB: s.MemoryMB}
}
