package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

const (
	maxHolders = 5
	// minMemoryMB is the least heap with which Spark starts (memory/UnifiedMemoryManager.scala).
	minMemoryMB = 450
)

// advise adds what the workers offer, what holds their capacity, and the settings to change.
func (d *diagnosis) advise(workers *candidates) {
	r := d.request
	d.Largest, d.Free = workers.closest(r)
	if d.Limit == adminapi.LimitTooLarge {
		if settings := r.settingsFor(d.Largest); settings != "" {
			d.Next = "Waiting will not help: submit it with " + settings + ", or add a larger worker."
		}
		return
	}
	d.Holders = holders(workers.view, d.ID, d.Limit, r)
	if len(d.Holders) > 0 && d.Limit != adminapi.LimitDrivers {
		d.Next += fmt.Sprintf(" %s (%s) holds the most: %s.", d.Holders[0].ID, d.Holders[0].Name, d.Holders[0].Size)
	}
	if settings := r.settingsFor(d.Free); settings != "" {
		d.Next += " With " + settings + " it would start now."
	}
}

// settingsFor returns the settings that shrink r to fit into s, or "" if nothing useful fits.
func (r *pendingRequest) settingsFor(s *adminapi.Size) string {
	var settings []string
	possible := true
	lower := func(setting string, need, have, least int) {
		if have < need {
			settings = append(settings, setting)
			possible = possible && have >= least
		}
	}
	lower(fmt.Sprintf("%s=%d", r.coresKey, s.Cores), r.Cores, s.Cores, 1)
	lower(fmt.Sprintf("spark.%s.memory=%s", r.role, memoryValue(s.MemoryMB)), r.MemoryMB, s.MemoryMB, minMemoryMB)
	for _, x := range r.Resources {
		have := s.Amount(x.Name)
		lower(fmt.Sprintf("spark.%s.resource.%s.amount=%d", r.role, x.Name, have), x.Amount, have, 1)
	}
	if !possible {
		return ""
	}
	return strings.Join(settings, " and ")
}

// memoryValue formats MiB as Spark's settings take them.
func memoryValue(memoryMB int) string {
	if memoryMB%1024 == 0 {
		return fmt.Sprint(memoryMB/1024, "g")
	}
	return fmt.Sprint(memoryMB, "m")
}

// holders returns the applications and drivers, other than self, that hold the most of what limit names.
func holders(view fsm.View, self, limit string, r *pendingRequest) []adminapi.Holder {
	out := []adminapi.Holder{}
	for a := range view.ActiveApplications {
		if a.ID == self || limit == adminapi.LimitDrivers {
			continue
		}
		h := adminapi.Holder{
			Kind: adminapi.KindApp, ID: a.ID, Name: a.Name, Unlimited: a.RequestedCores == fsm.UnlimitedCores,
			Size: heldBy(view, a),
		}
		out = append(out, h)
	}
	for d := range view.Drivers {
		if d.State == fsm.DriverStateRunning {
			size := plus(adminapi.Size{}, d.Demand(), 1)
			out = append(out, adminapi.Holder{Kind: adminapi.KindDriver, ID: d.ID, Name: d.Name, Size: size})
		}
	}
	held := func(h adminapi.Holder) (n int) {
		switch limit {
		case adminapi.LimitMemory:
			return h.MemoryMB
		case adminapi.LimitResources:
			for _, x := range r.Resources {
				n += h.Amount(x.Name)
			}
			return n
		}
		return h.Cores
	}
	out = slices.DeleteFunc(out, func(h adminapi.Holder) bool { return held(h) == 0 })
	slices.SortStableFunc(out, func(x, y adminapi.Holder) int { return cmp.Compare(held(y), held(x)) })
	return out[:min(len(out), maxHolders)]
}
