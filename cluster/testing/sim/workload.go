package sim

import (
	"fmt"
	"slices"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// gpu is the name of the simulation's custom resource.
const gpu = "gpu"

// gpusNeeded draws the number of GPUs for an executor or driver.
func (s *Sim) gpusNeeded() int {
	if !s.chance(s.opt.Load.GPU) {
		return 0
	}
	return 1 + s.rng.IntN(2)
}

// workload is the resources that the processes on a worker use.
type workload struct {
	cores, memoryMB int
	gpus            []string // sorted
}

// workloadOf sums up a worker's processes. Unless includeKilled is set, it omits those for which a master has sent a
// kill. They may be slow to exit (G-55), or the kill was lost with its connection and is repeated after the worker's
// next state report.
func (c *checker) workloadOf(w *worker, includeKilled bool) (load workload) {
	add := func(cores, memoryMB int32, resources []sparkmsg.ResourceInformation) {
		load.cores += int(cores)
		load.memoryMB += int(memoryMB)
		for _, r := range resources {
			load.gpus = append(load.gpus, r.Addresses...)
		}
	}
	for _, e := range w.Executors {
		key := executorKey(e.AppID, e.ExecID)
		cores := e.Cores
		if c.reclaims.parked[key] {
			cores = 0
		}
		if includeKilled || !c.killSent[key] {
			add(cores, e.MemoryMB, e.Resources)
		}
	}
	for _, d := range w.Drivers {
		if includeKilled || !c.drivers.killSent[d.DriverID] {
			add(d.DriverDesc.Cores, d.DriverDesc.Mem, d.Resources)
		}
	}
	slices.Sort(load.gpus)
	return load
}

// workerCapacity checks that a worker has the resources for its processes, and that no two share a GPU.
func (c *checker) workerCapacity(w *worker) {
	load := c.workloadOf(w, false)
	if load.cores > c.reclaims.factor*w.cores || load.memoryMB > w.memoryMB {
		c.s.fail("%s is overcommitted: %d of %d cores, %d of %d MiB",
			w.name, load.cores, w.cores, load.memoryMB, w.memoryMB)
	}
	for i, address := range load.gpus {
		if i > 0 && load.gpus[i-1] == address {
			c.s.fail("GPU %s of %s is assigned twice", address, w.name)
		}
		if !slices.Contains(w.gpus, address) {
			c.s.fail("GPU %s of %s is assigned but does not exist", address, w.name)
		}
	}
}

// workloadMatches compares a worker's real resource usage with its record in the state.
func (c *checker) workloadMatches(w *worker, record *fsm.Worker) error {
	want := workload{cores: record.CoresUsed, memoryMB: record.MemoryUsedMB}
	for _, r := range record.ResourcesUsed {
		want.gpus = append(want.gpus, r.Addresses...)
	}
	slices.Sort(want.gpus)
	got := c.workloadOf(w, true)
	if got.cores != want.cores || got.memoryMB != want.memoryMB || !slices.Equal(got.gpus, want.gpus) {
		return fmt.Errorf("%s uses %+v, but the state has %+v", w.name, got, want)
	}
	return nil
}

// hasRoom reports whether a worker accepts new work and has the given resources free.
func hasRoom(w *fsm.Worker, cores, memoryMB int, resources []fsm.ResourceAmount) bool {
	free := map[string]int{}
	for _, r := range w.Resources {
		free[r.Name] += len(r.Addresses)
	}
	for _, r := range w.ResourcesUsed {
		free[r.Name] -= len(r.Addresses)
	}
	acceptsWork := w.State == fsm.WorkerAlive && !w.Draining
	largeEnough := w.CoresFree() >= cores && w.MemoryFreeMB() >= memoryMB
	exceeds := func(r fsm.ResourceAmount) bool { return free[r.Name] < r.Amount }
	return acceptsWork && largeEnough && !slices.ContainsFunc(resources, exceeds)
}

// releasesMatch reports whether the state allows work of the given wire versions and release on w.
func releasesMatch(w *fsm.Worker, versions sparkmsg.WireVersionSet, release string) bool {
	return !versions.Intersect(sparkmsg.WireVersionSet(w.WireVersions)).IsEmpty() &&
		(release == "" || w.Release == "" || release == w.Release)
}
