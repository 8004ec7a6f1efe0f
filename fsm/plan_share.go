package fsm

import (
	"cmp"
	"slices"
)

// Outlook says what a pass can do about the share of an application or a waiting driver.
type Outlook uint8

// Outlooks. An application with several profiles has the highest of theirs.
const (
	// ShareHeld means that no further executor fits into the share.
	ShareHeld Outlook = iota
	// ShareStarting means that the pass launches something for it, or makes room.
	ShareStarting
	// ShareAwaitsGrace means that it needs the memory or a custom resource of an executor in its grace period.
	ShareAwaitsGrace
	// ShareBlocked means that it is below its share, but no reclaim that is allowed would make room.
	ShareBlocked
	// ShareDriverLimit means that nothing is reclaimed for the driver, because drivers would hold more than half of the
	// cluster.
	ShareDriverLimit
)

// Share is the part of the cluster to which an application is entitled. That of a waiting driver is its size.
type Share struct {
	ID string // of the application or driver
	// MemoryMB is an estimate if the executors have no fixed number of cores.
	Cores, MemoryMB int
	Outlook         Outlook
	// UntilMillis is when the grace period ends, for ShareAwaitsGrace.
	UntilMillis int64
}

// member is an application during a pass with sharing.
type member struct {
	app Application // a copy that reflects the launches and parks of the pass
	// ready means that the driver responds, so that it would learn of a reclaim.
	ready                bool
	tenants              []*tenant // indexed like app.Profiles
	share, shareMemoryMB int
}

// count adds cores and executors, which may be negative, to a profile of the application.
func (m *member) count(profile, cores, executors int) {
	m.app.Profiles = slices.Clone(m.app.Profiles)
	m.app.Profiles[profile].Executors += executors
	m.app.ExecutorCount += executors
	m.app.CoresGranted += cores
}

// tenant is what has a share: one profile of an application, or a waiting driver. All its processes have the same
// size, apart from their cores, so its share and what it holds are numbers of cores.
type tenant struct {
	member  *member // nil for a driver
	profile int     // position in member.app.Profiles
	driver  *Driver

	need     Demand  // of one process
	size     amounts // the same
	flexible bool    // spark.executor.cores is not set, so an executor has any number of cores

	demand, share int
	// cores and executors are what the tenant holds once the pass and the evictions that it waits for are carried out.
	cores, executors int
	awaited          int         // the part of cores that is not launched in this pass
	inService        []*Executor // newest first; nil until needed

	outlook     Outlook
	untilMillis int64
}

func (t *tenant) id() string {
	if t.driver != nil {
		return t.driver.ID
	}
	return t.member.app.ID
}

// missing returns the cores that the tenant lacks for its share and may take, or 0 if they make no executor.
func (t *tenant) missing() int {
	cores := t.share - t.cores
	if t.member != nil {
		ps := &t.member.app.Profiles[t.profile]
		if max(t.executors, ps.Executors) >= ps.Target {
			return 0
		}
		cores = min(cores, t.member.app.CoresLeft())
	}
	if cores < t.need.Cores {
		return 0
	}
	return cores
}

// starved reports whether the tenant holds at most half of its share.
func (t *tenant) starved() bool { return 2*t.cores <= t.share }

// sharePass is the part of a pass that serves applications by their shares.
type sharePass struct {
	*pass
	sharing  Sharing
	drivers  *driverPass
	capacity *capacity
	members  []member // in queue order
	byID     map[string]*member
	tenants  []*tenant // of the members
	waiting  []*tenant // the drivers for which executors may be reclaimed
}

// planShares serves applications up to their shares, reclaiming executors where necessary, and lends the rest in queue
// order.
func (p *pass) planShares(sharing Sharing, drivers *driverPass) {
	s := newSharePass(p, sharing, drivers)
	divideShares(s.capacity, s.tenants)
	s.serveShares()
	drivers.placeSurplus()
	for i := 0; i < len(s.members) && !p.result.More; i++ {
		if m := &s.members[i]; wantsExecutors(&m.app) {
			p.planApplication(&m.app)
		}
	}
	s.report()
}

// planEvictions deals with the executors that are still parked after sharing was turned off. Their memory must not keep
// applications from cores that are free.
func (p *pass) planEvictions(sharing Sharing, drivers *driverPass) {
	somebodyWaits := p.view.state().tables.pending.len() > 0 || len(drivers.unplaced) > 0
	if !somebodyWaits || len(freeWorkersWithParked(p.view)) == 0 {
		return
	}
	if len(p.result.Placements) > 0 {
		p.result.More = true // a share pass must start from a state that includes them
		return
	}
	s := newSharePass(p, sharing, drivers)
	for _, t := range s.tenants {
		t.share = t.demand
	}
	s.serveShares()
}

func newSharePass(p *pass, sharing Sharing, drivers *driverPass) *sharePass {
	totals := p.view.Totals()
	n := totals.AppsWaiting + totals.AppsRunning
	s := &sharePass{pass: p, sharing: sharing, drivers: drivers, members: make([]member, 0, n),
		byID: make(map[string]*member, n)}
	for a := range p.view.ActiveApplications {
		s.members = append(s.members, member{app: *a, ready: p.params.Ready == nil || p.params.Ready(a)})
		m := &s.members[len(s.members)-1]
		s.byID[a.ID] = m
		s.addTenants(m)
	}
	p.params.Ready = func(a *Application) bool { return s.byID[a.ID].ready }
	if p.fleet == nil {
		p.fleet = newFleet(p.view, p.params)
	}
	s.capacity = s.measureCapacity()
	for _, t := range s.tenants {
		t.size = s.capacity.ofDemand(t.need)
		t.demand = s.demandOf(t)
	}
	for _, d := range drivers.unplaced {
		need := d.Demand()
		s.waiting = append(s.waiting, &tenant{driver: d, need: need, size: s.capacity.ofDemand(need), share: d.Cores})
	}
	return s
}

func (s *sharePass) addTenants(m *member) {
	for i := range m.app.Profiles {
		ps := &m.app.Profiles[i]
		t := &tenant{member: m, profile: i, need: ps.Profile.Demand(), flexible: ps.Profile.Cores == nil,
			executors: ps.Executors}
		if len(m.app.Profiles) == 1 {
			t.cores = m.app.CoresGranted
		} else {
			for _, e := range s.executorsOf(t) {
				t.cores += e.Cores
			}
		}
		m.tenants = append(m.tenants, t)
		s.tenants = append(s.tenants, t)
	}
}

// executorsOf returns the executors that a tenant has in service, newest first. The newest hold the least data.
func (s *sharePass) executorsOf(t *tenant) []*Executor {
	if t.inService != nil {
		return t.inService
	}
	ps := &t.member.app.Profiles[t.profile]
	t.inService = make([]*Executor, 0, ps.Executors)
	s.view.ExecutorsOfApp(t.id(), func(e *Executor) bool {
		if e.InService() && e.ProfileID == ps.Profile.ID {
			t.inService = append(t.inService, e)
		}
		return true
	})
	slices.Reverse(t.inService)
	return t.inService
}

// ownerOf returns the tenant of an executor that is in service.
func (s *sharePass) ownerOf(e *Executor) *tenant {
	m := s.byID[e.AppID]
	i := slices.IndexFunc(m.app.Profiles, func(ps ProfileState) bool { return ps.Profile.ID == e.ProfileID })
	return m.tenants[i]
}

// measureCapacity returns what the workers have, less what the drivers that take precedence hold or wait for.
func (s *sharePass) measureCapacity() *capacity {
	workers := s.survey()
	c := &capacity{names: s.customResources()}
	c.total = c.ofTally(workers.total)
	for i, amount := range c.ofTally(s.drivers.preferred) {
		c.total[i] = max(c.total[i]-amount, 0)
	}
	totals := s.view.Totals()
	c.usualCores = max(divideUp(totals.Cores, max(totals.Workers.Alive, 1)), 1)
	for _, w := range workers.largest {
		c.mostCores = max(c.mostCores, w.Cores)
	}
	return c
}

// customResources returns the names of those that some tenant or waiting driver needs and could get.
func (s *sharePass) customResources() []string {
	var names []string
	collect := func(need Demand) {
		if len(need.Resources) > 0 && s.fitsIdle(&need) {
			for _, r := range need.Resources {
				names = append(names, r.Name)
			}
		}
	}
	for _, t := range s.tenants {
		collect(t.need)
	}
	for _, d := range s.drivers.unplaced {
		collect(d.Demand())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// demandOf returns the cores that a tenant would have if it were alone. That includes those that it holds beyond its
// target: dynamic allocation lowers the target at the end of every stage, but releases executors only once they have
// stayed idle.
func (s *sharePass) demandOf(t *tenant) int {
	if !s.fitsIdle(&t.need) {
		return 0
	}
	executorCores := t.need.Cores
	if t.flexible {
		executorCores = s.capacity.mostCores
	}
	wanted := min(t.member.app.Profiles[t.profile].Target*executorCores, t.member.app.RequestedCores)
	return max(wanted, t.cores)
}

// serveShares gives each tenant what it lacks for its share. Those that hold the least go first, so room that was made
// for one of them does not return to the application from which it was taken.
func (s *sharePass) serveShares() {
	var short []*tenant
	for _, t := range slices.Concat(s.waiting, s.tenants) {
		if t.missing() > 0 {
			short = append(short, t)
		}
	}
	if s.sharing.On { // otherwise the room will be given out in queue order
		slices.SortStableFunc(short, func(a, b *tenant) int { return cmp.Compare(a.cores, b.cores) })
	}
	r := newReclaimer(s)
	for _, t := range short {
		if s.result.More {
			return
		}
		if t.member != nil {
			s.serveFromFree(t, &t.member.app, s.mayLaunch(t))
		}
		r.serve(t)
		if t.member != nil && t.member.app.Avoids(s.params.NowMillis) != "" {
			afterBackOff := t.member.app
			afterBackOff.NotBeforeMillis = 0
			s.serveFromFree(t, &afterBackOff, false)
		}
		if t.outlook == ShareHeld && t.missing() > 0 {
			t.outlook = ShareBlocked
		}
	}
}

// mayLaunch reports whether the tenant can be given a process now. If not, nothing is reclaimed for it, but room that
// is free is kept for it: to lend that room would mean parking an executor there a moment later.
func (s *sharePass) mayLaunch(t *tenant) bool {
	if t.driver != nil {
		return true
	}
	a := &t.member.app
	return s.params.Hold(a, s.budgetOf(a)) == NotHeld
}

// serveFromFree gives the tenant free room on the workers that suit a, and launches executors there or only keeps it.
func (s *sharePass) serveFromFree(t *tenant, a *Application, launch bool) {
	if t.missing() == 0 {
		return
	}
	ap := s.newAppPass(a)
	ap.coresLeft = t.missing()
	ap.reserveOnly = !launch
	// Spreading a share over all workers would spend an executor's memory on each, which the others need.
	if t.flexible && t.share < min(t.demand, s.capacity.total[coresAt]) {
		ap.spreadOut = false
	}
	ps := t.member.app.Profiles[t.profile]
	ps.Executors = max(ps.Executors, t.executors)
	before := *ap
	s.serveProfile(ap, &ps)
	s.grant(t, before.coresLeft-ap.coresLeft, ap.held-before.held, launch)
}

// grant records that the pass has found room for processes of a tenant, and whether it has launched them.
func (s *sharePass) grant(t *tenant, cores, processes int, launched bool) {
	if processes == 0 {
		return
	}
	t.cores += cores
	t.executors += processes
	t.outlook = max(t.outlook, ShareStarting)
	if !launched {
		t.awaited += cores
	} else if t.member != nil {
		t.member.count(t.profile, cores, processes)
	}
}

func (s *sharePass) report() {
	s.result.Shares = make([]Share, 0, len(s.members)+len(s.waiting))
	for i := range s.members {
		m := &s.members[i]
		share := Share{ID: m.app.ID, Cores: m.share, MemoryMB: m.shareMemoryMB}
		for _, t := range m.tenants {
			share.Outlook = max(share.Outlook, t.outlook)
			share.UntilMillis = max(share.UntilMillis, t.untilMillis)
		}
		s.result.Shares = append(s.result.Shares, share)
	}
	for _, t := range s.waiting {
		s.result.Shares = append(s.result.Shares, Share{ID: t.driver.ID, Cores: t.need.Cores, MemoryMB: t.need.MemoryMB,
			Outlook: t.outlook, UntilMillis: t.untilMillis})
	}
	placed := map[string]bool{}
	for _, p := range s.result.Drivers {
		placed[p.DriverID] = true
	}
	for _, d := range s.drivers.surplus {
		if !placed[d.ID] {
			s.result.Shares = append(s.result.Shares,
				Share{ID: d.ID, Cores: d.Cores, MemoryMB: d.MemoryMB, Outlook: ShareDriverLimit})
		}
	}
}
