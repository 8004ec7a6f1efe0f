package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// obstacle is a reason why a worker cannot run an executor or driver now. Permanent reasons come first, so a higher
// value means that the worker is closer to fitting. The highest value among all workers is reported as the limit.
type obstacle int

const (
	wrongRelease obstacle = iota
	decommissioned
	excluded
	tooSmall
	drained
	faulty
	heldByDrivers
	reconciling
	lacksCores
	lacksMemory
	lacksResources
	noObstacle
)

// obstacles gives the API code of each obstacle and the phrase that follows a number of workers.
var obstacles = [...]struct{ limit, phrase string }{
	wrongRelease:   {adminapi.LimitRelease, "on another Spark release"},
	decommissioned: {adminapi.LimitDecommission, "decommissioned"},
	excluded:       {adminapi.LimitIncompatible, "excluded after failed launches"},
	tooSmall:       {adminapi.LimitTooLarge, "too small"},
	heldByDrivers:  {adminapi.LimitDrivers, "occupied by cluster-mode drivers"},
	drained:        {adminapi.LimitDrain, "drained by an operator"},
	faulty:         {adminapi.LimitWorkerFault, "unable to start processes (see raftctl workers)"},
	reconciling:    {adminapi.LimitReconcile, "not ready for work yet (see raftctl workers)"},
	lacksCores:     {adminapi.LimitCores, "without enough free cores"},
	lacksMemory:    {adminapi.LimitMemory, "without enough free memory"},
	lacksResources: {adminapi.LimitResources, "without enough free custom resources"},
}

// candidates are the live workers, prepared once for checking many requests against them.
type candidates struct {
	*forecast
	list []candidate
	// classes holds one worker per combination of release and wire versions. Compatibility is checked once per class.
	classes []*fsm.Worker
	// explained holds the results of explain. Many waiting applications and drivers make the same request.
	explained map[string]adminapi.WhyRequest
}

// candidate stands for all workers that no request can tell apart, which are most of a large cluster.
type candidate struct {
	*fsm.Worker
	workers  int
	class    int      // index into candidates.classes
	obstacle obstacle // applies to every request
	// idle is the worker's size, spare the part that its drivers leave, and free what a newcomer could get.
	idle, spare, free adminapi.Size
}

func newCandidates(f *forecast) *candidates {
	view := f.view
	booking := view.Booking(view.Sharing())
	out := &candidates{forecast: f, explained: map[string]adminapi.WhyRequest{}}
	excluded := map[string]bool{}
	alike := map[[8]int]int{}
	for a := range view.ActiveApplications {
		for _, id := range a.ExcludedWorkers {
			excluded[id] = true
		}
	}
	for w := range view.Workers {
		if !w.Live() {
			continue
		}
		class := slices.IndexFunc(out.classes, func(o *fsm.Worker) bool {
			return o.WireVersions == w.WireVersions && o.Release == w.Release
		})
		if class < 0 {
			class = len(out.classes)
			out.classes = append(out.classes, w)
		}
		c := candidate{Worker: w, workers: 1, class: class, obstacle: f.obstacleOf(w)}
		hasExclusions := excluded[w.ID] || len(f.local.DriverExclusions[w.ID]) > 0
		if len(w.Resources) == 0 && w.DriverCount == 0 && w.Fault == nil && !hasExclusions {
			key := [8]int{
				class, int(c.obstacle), w.Cores, w.CoresUsed, booking.Offer(w), w.MemoryMB, w.MemoryUsedMB,
				w.ExecutorCount,
			}
			if i, ok := alike[key]; ok {
				out.list[i].workers++
				continue
			}
			alike[key] = len(out.list)
		}
		c.measure(view, booking)
		out.list = append(out.list, c)
	}
	return out
}

// obstacleOf returns the obstacle that keeps a live worker from running anything.
func (f *forecast) obstacleOf(w *fsm.Worker) obstacle {
	switch {
	case f.params.Offers(w):
		return noObstacle
	case w.State == fsm.WorkerDecommissioned:
		return decommissioned
	case w.Draining:
		return drained
	case w.Fault != nil:
		return faulty
	}
	return reconciling
}

// measure sets the sizes.
func (c *candidate) measure(view fsm.View, booking fsm.Booking) {
	size := func(cores, memoryMB int, addresses func(name string) int) adminapi.Size {
		s := adminapi.Size{Cores: max(cores, 0), MemoryMB: max(memoryMB, 0), Resources: []adminapi.ResourceRequest{}}
		for _, r := range c.Resources {
			s.Resources = append(s.Resources, adminapi.ResourceRequest{Name: r.Name, Amount: int64(addresses(r.Name))})
		}
		return s
	}
	c.idle = size(c.Cores, c.MemoryMB, c.AllAddresses)
	c.free = size(booking.Offer(c.Worker), c.MemoryFreeMB(), c.FreeAddresses)
	c.spare = c.idle
	if c.DriverCount > 0 {
		view.DriversOnWorker(c.ID, func(d *fsm.Driver) bool {
			c.spare = plus(c.spare, d.Demand(), -1)
			return true
		})
		c.spare.Cores = booking.Beside(c.Worker, c.Cores-c.spare.Cores)
	}
}

// plus returns s with n times d added.
func plus(s adminapi.Size, d fsm.Demand, n int) adminapi.Size {
	s.Cores += n * d.Cores
	s.MemoryMB += n * d.MemoryMB
	s.Resources = append([]adminapi.ResourceRequest{}, s.Resources...)
	for _, r := range d.Resources {
		s.Resources = append(s.Resources, adminapi.ResourceRequest{Name: r.Name, Amount: int64(n * r.Amount)})
	}
	return s
}

// pendingRequest is an executor or a driver that needs a worker.
type pendingRequest struct {
	fsm.Demand
	role       string // "executor" or "driver", as in the names of Spark's settings
	coresKey   string // the setting that decides Cores
	release    string
	compatible []bool   // indexed like candidates.classes
	excluded   []string // sorted worker IDs
	// needsHealthy is set if the request may not be the test of a faulty worker.
	needsHealthy bool
}

func (c *candidates) executorRequest(a *fsm.Application, p *fsm.Profile) *pendingRequest {
	compatible := make([]bool, len(c.classes))
	for i, w := range c.classes {
		compatible[i] = c.params.Compatible(a, w)
	}
	release := leader.ReleaseName(a.Release, a.WireVersions)
	r := &pendingRequest{
		Demand: c.view.Sharing().Demand(p), role: "executor", coresKey: "spark.executor.cores", release: release,
		compatible: compatible, excluded: a.ExcludedWorkers,
	}
	if p.Cores == nil {
		r.coresKey = "spark.task.cpus"
	}
	return r
}

func (c *candidates) driverRequest(d *fsm.Driver) *pendingRequest {
	r := &pendingRequest{
		Demand: d.Demand(), role: "driver", coresKey: "spark.driver.cores",
		release: leader.ReleaseName(d.Release, d.WireVersions),
	}
	for _, w := range c.classes {
		r.compatible = append(r.compatible, leader.DriverCompatible(d, w))
	}
	for id, masks := range c.local.DriverExclusions {
		if slices.Contains(masks, d.WireVersions) {
			r.excluded = append(r.excluded, id)
		}
	}
	slices.Sort(r.excluded)
	return r
}

func (r *pendingRequest) size() adminapi.Size { return plus(adminapi.Size{}, r.Demand, 1) }

// String describes the request, for example "one executor with 2 cores, 1 GiB, 1 gpu".
func (r *pendingRequest) String() string { return fmt.Sprintf("one %s with %s", r.role, r.size()) }

// explained returns the request in API form with the given limit.
func (r *pendingRequest) explained(limit, format string, args ...any) adminapi.WhyRequest {
	return adminapi.WhyRequest{
		Size: r.size(), Workers: map[string]int{}, Limit: limit, Text: fmt.Sprintf(format, args...),
	}
}

func (r *pendingRequest) short(s *adminapi.Size) fsm.Shortage {
	return r.Short(s.Cores, s.MemoryMB, s.Amount)
}

// obstacleTo returns the first obstacle that keeps the worker from running r now.
func (c *candidate) obstacleTo(r *pendingRequest) obstacle {
	if !r.compatible[c.class] {
		return wrongRelease
	}
	general := c.generalObstacle(r)
	if _, found := slices.BinarySearch(r.excluded, c.ID); found {
		return min(excluded, general)
	}
	shortage := r.short(&c.free)
	switch {
	case shortage == fsm.Enough:
		return general
	case r.short(&c.idle) != fsm.Enough:
		return min(tooSmall, general)
	case r.short(&c.spare) != fsm.Enough:
		return min(heldByDrivers, general)
	default:
		return min(lacksCores+obstacle(shortage-fsm.ShortOfCores), general)
	}
}

// generalObstacle returns the obstacle that does not depend on the size of r.
func (c *candidate) generalObstacle(r *pendingRequest) obstacle {
	if r.needsHealthy && c.Fault != nil {
		return min(faulty, c.obstacle)
	}
	return c.obstacle
}

// closest returns the idle and the free size that come closest to r among the workers that could run it but for their
// capacity. The idle size is that of a worker that is large enough, if there is one.
func (c *candidates) closest(r *pendingRequest) (idle, free *adminapi.Size) {
	// The score is the covered part of each need. Size decides between equal scores.
	score := func(s *adminapi.Size) float64 {
		covered := func(have, need int) float64 { return min(1, float64(have)/float64(max(need, 1))) }
		sum := covered(s.Cores, r.Cores) + covered(s.MemoryMB, r.MemoryMB) + float64(s.Cores+s.MemoryMB)/1e15
		for _, need := range r.Resources {
			sum += covered(s.Amount(need.Name), need.Amount)
		}
		return sum
	}
	for i := range c.list {
		w := &c.list[i]
		if w.obstacleTo(r) < tooSmall {
			continue
		}
		if idle == nil || score(&w.idle) > score(idle) {
			idle = &w.idle
		}
		if w.generalObstacle(r) > faulty && (free == nil || score(&w.free) > score(free)) {
			free = &w.free
		}
	}
	return idle, free
}

// explain counts the workers by obstacle and describes the result.
func (c *candidates) explain(r *pendingRequest) adminapi.WhyRequest {
	key := fmt.Sprint(*r)
	out, ok := c.explained[key]
	if !ok {
		out = c.count(r)
		c.explained[key] = out
	}
	return out
}

func (c *candidates) count(r *pendingRequest) adminapi.WhyRequest {
	out := r.explained(adminapi.LimitNoWorker, "no worker is ALIVE")
	var counts [noObstacle + 1]int
	for i := range c.list {
		counts[c.list[i].obstacleTo(r)] += c.list[i].workers
	}
	var parts []string
	for i, o := range obstacles {
		if counts[i] > 0 {
			out.Workers[o.limit] = counts[i]
			out.Limit = o.limit
			out.Unsatisfiable = obstacle(i) <= tooSmall
			parts = slices.Insert(parts, 0, fmt.Sprintf("%d %s", counts[i], o.phrase))
		}
	}
	n := counts[noObstacle]
	switch {
	case n > 0:
		out.Workers[adminapi.LimitNone] = n
		out.Limit = adminapi.LimitNone
		out.Unsatisfiable = false
		out.Text = fmt.Sprintf("%s can run %s", english.Plural(n, "worker", ""), r)
	case out.Limit == adminapi.LimitRelease:
		var releases []string
		for _, w := range c.classes {
			releases = append(releases, leader.ReleaseName(w.Release, w.WireVersions))
		}
		slices.Sort(releases)
		out.Text = fmt.Sprintf("no worker has %s; the workers have %s",
			r.release, strings.Join(slices.Compact(releases), ", "))
	case out.Limit == adminapi.LimitTooLarge:
		idle, _ := c.closest(r)
		out.Text = fmt.Sprintf("%s fits no worker, even an idle one; the best has %s", r, idle)
	case len(parts) > 0:
		out.Text = fmt.Sprintf("no worker can run %s: %s", r, strings.Join(parts, ", "))
	}
	return out
}

// Fit implements masterui.Details.
func (b *Backend) Fit(cores, memoryMB int) adminapi.Fit {
	f := b.newForecast(b.local())
	var out adminapi.Fit
	out.Executors, out.Workers = fsm.Fit(f.view, f.params, cores, memoryMB)
	out.Text = fmt.Sprintf("%s would start now, on %s.",
		english.Plural(out.Executors, "executor", ""), english.Plural(out.Workers, "worker", ""))
	if out.Executors == 0 {
		c := newCandidates(f)
		r := c.executorRequest(&fsm.Application{}, &fsm.Profile{Cores: &cores, MemoryMB: memoryMB})
		why := c.explain(r)
		out.Text = "No executor would start now: " + why.Text + "."
		if f.view.Sharing().On && lacksCapacity(why.Limit) {
			out.Text += " This counts only what is free; fair sharing may make room."
		}
	}
	return out
}
