package sim

import (
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	// responseTimeout is how long a running master may take to respond. It is far longer than any commit.
	responseTimeout = 30 * time.Second
	// minAppOutage is how long an application must have been unreachable before the master may remove it. It is less
	// than appTimeout because the last contact precedes the outage.
	minAppOutage = appTimeout - 60*time.Second
	// minStopOutage is the same for the stop of its executors.
	minStopOutage = offlineTimeout - 60*time.Second
	// outageGap is how long a peer may need to reconnect. Outages that are closer together count as one.
	outageGap = 20 * time.Second
)

// checker observes the simulation and fails it when a safety property is violated.
type checker struct {
	s        *Sim
	drivers  *driverHistory
	cleanups cleanups
	reclaims reclaims
	absences absences
	digests  []fsm.Digest // by log index - 1
	asks     []*openAsk
	outages  map[*process]*outage
	hungUp   map[*process]bool // peers whose side has closed a connection to a master during an outage

	appIDs     map[string]bool
	appFailed  map[string]bool // applications that exceeded the executor retry limit
	lastExecID map[string]int

	launchSent, launchArrived, killSent map[fsm.ExecutorKey]bool
	untoldStops                         []fsm.ExecutorKey          // of which the applications have yet to learn
	crashLoopLaunches                   map[string][]time.Duration // by application ID

	cleared bool // an operator may have cleared completed applications and drivers
	settled bool // the cluster has settled and must stay so
}

// openAsk is a request to which a master must respond.
type openAsk struct {
	m         *masterNode
	since     time.Duration
	request   any
	completed bool
}

// outage is the latest period in which a peer and at least one master could not communicate.
type outage struct {
	from, to time.Duration
	longest  time.Duration // of all periods so far
}

func newChecker(s *Sim) *checker {
	c := &checker{
		s:                 s,
		drivers:           newDriverHistory(),
		cleanups:          cleanups{hosts: map[appOnHost]bool{}, reset: map[*process]bool{}},
		reclaims:          reclaims{parked: map[fsm.ExecutorKey]bool{}, told: map[fsm.ExecutorKey]bool{}},
		absences:          newAbsences(),
		outages:           map[*process]*outage{},
		hungUp:            map[*process]bool{},
		appIDs:            map[string]bool{},
		appFailed:         map[string]bool{},
		lastExecID:        map[string]int{},
		launchSent:        map[fsm.ExecutorKey]bool{},
		launchArrived:     map[fsm.ExecutorKey]bool{},
		killSent:          map[fsm.ExecutorKey]bool{},
		crashLoopLaunches: map[string][]time.Duration{},
	}
	c.watchAsks()
	c.watchDuplicateDrivers()
	return c
}

// applied checks the invariants when an entry is first applied, and compares digests when other masters apply it.
func (c *checker) applied(m *masterNode, index uint64, cmd fsm.Command, r fsm.Result) {
	view := m.machine.View()
	if int(index) <= len(c.digests) {
		if view.Digest() != c.digests[index-1] {
			c.s.fail("%s has a different digest at index %d, after %T", m.name, index, cmd)
		}
		return
	}
	if c.s.trace != nil {
		m.tracef("applies %d %s -> %+v %v", index, describe(cmd), r.Value, r.Err)
	}
	c.digests = append(c.digests, view.Digest())
	if err := fsm.Check(view); err != nil {
		c.s.fail("index %d, %T: %v", index, cmd, err)
	}
	c.driversApplied(index, cmd, r, view)
	c.cleanupsApplied(r, view)
	c.reclaimsApplied(cmd, r, view)
	switch result := r.Value.(type) {
	case fsm.ExecutorChangedResult:
		changed := cmd.(fsm.ExecutorChanged)
		if result.AppFailed {
			c.appFailed[changed.AppID] = true
		}
		if result.Known && isStop(changed.Message) {
			c.stopApplied(fsm.ExecutorKey{AppID: changed.AppID, ExecID: changed.ExecID})
		}
	case fsm.RegisterApplicationResult:
		if result.Outcome != fsm.AppRepeated && c.appIDs[result.AppID] {
			c.s.fail("application ID %s was assigned twice", result.AppID)
		}
		c.appIDs[result.AppID] = true
	case fsm.PlaceResult:
		for _, p := range result.Placed {
			if last, ok := c.lastExecID[p.Key.AppID]; ok && p.Key.ExecID <= last {
				c.s.fail("executor ID %v was assigned after %d", p.Key, last)
			}
			c.lastExecID[p.Key.AppID] = p.Key.ExecID
		}
	}
}

// committed checks that nothing is removed from a settled cluster.
func (c *checker) committed(cmd fsm.Command) {
	removes := false
	switch cmd := cmd.(type) {
	case fsm.RemoveWorker, fsm.FinishApplication, fsm.ExcludeWorker:
		removes = true
	case fsm.ReconcileWorker:
		removes = len(cmd.Missing)+len(cmd.UnstartedDrivers) > 0
	}
	if c.settled && removes {
		c.s.fail("committed in a settled cluster: %s", describe(cmd))
	}
}

// sent checks a message that a master writes from an outbox.
func (c *checker) sent(m *masterNode, to sparkmsg.Address, msg sparkmsg.Message) {
	if c.s.trace != nil {
		m.tracef("sends to %v: %s", to, describe(msg))
	}
	c.requireLease(m, msg)
	switch msg := msg.(type) {
	case *sparkmsg.LaunchExecutor:
		key := executorKey(msg.AppID, msg.ExecID)
		if c.launchSent[key] {
			c.s.fail("%s sends the launch of executor %v again", m.name, key)
		}
		c.launchSent[key] = true
		c.absences.sentIn[key] = c.s.raft.term
	case *sparkmsg.KillExecutor:
		c.killSent[executorKey(msg.AppID, msg.ExecID)] = true
	case *sparkmsg.ApplicationFinished:
		c.finishedSent(m, to, msg.ID)
	case *sparkmsg.LaunchDriver:
		c.driverLaunchSent(m, msg.DriverID)
	case *sparkmsg.KillDriver:
		c.drivers.killSent[msg.DriverID] = true
	}
}

// droppedWithTerm records a message that was still queued when a core learned of the end of its term. If the master
// leads again by then, it can commit a placement that counted on a dropped kill. The kill is repeated after the
// worker's next report, like one that was lost with its connection.
func (c *checker) droppedWithTerm(m *masterNode, msg sparkmsg.Message) {
	if kill, ok := msg.(*sparkmsg.KillExecutor); ok && c.s.raft.leader == m {
		c.killSent[executorKey(kill.AppID, kill.ExecID)] = true
	}
}

// sentDirect checks a message that bypasses the outboxes.
func (c *checker) sentDirect(m *masterNode, msg sparkmsg.Message) {
	m.tracef("sends directly: %s", msg.MessageName())
	if _, standby := msg.(*sparkmsg.MasterInStandby); !standby {
		c.requireLease(m, msg)
	}
}

func (c *checker) requireLease(m *masterNode, msg sparkmsg.Message) {
	if !c.s.raft.leaseValid(m) {
		c.s.fail("%s sends %s without the lease: %s", m.name, msg.MessageName(), describe(msg))
	}
}

// executorLaunchArrived checks that no launch reaches a worker twice.
func (c *checker) executorLaunchArrived(w *worker, key fsm.ExecutorKey) {
	if c.launchArrived[key] {
		c.s.fail("%s receives a duplicate launch of executor %v", w.name, key)
	}
	c.launchArrived[key] = true
	if a := c.s.appByID(key.AppID); a != nil && a.crashLoop {
		c.crashLoopLaunched(key.AppID)
	}
}

// crashLoopLaunched checks that the master backs off from an application whose executors all fail (G-44).
func (c *checker) crashLoopLaunched(appID string) {
	const (
		// After three failures, rounds of at most 8 executors follow pauses that double from 1 s to 60 s.
		maxPerMinute = 3 + 8*7
		// Ten failures remove the application, or thirty if all are on one worker, at the latest when the executors
		// that were running have failed too.
		maxTotal = 30 + 2*8
	)
	launches := append(c.crashLoopLaunches[appID], c.s.now)
	c.crashLoopLaunches[appID] = launches
	if n := len(launches); n > maxPerMinute && c.s.now-launches[n-1-maxPerMinute] <= time.Minute {
		c.s.fail("crash loop of %s: more than %d launches within a minute", appID, maxPerMinute)
	}
	// In other scenarios, lost workers and masters cause further launches.
	if len(launches) > maxTotal && c.s.opt.Scenario == "crashloop" && !c.s.opt.UnlimitedRetries {
		c.s.fail("crash loop of %s: %d launches exceed the retry limit", appID, len(launches))
	}
}

// workerExited checks that a worker exits only after an outage that outlasts its registration attempts (B-023).
func (c *checker) workerExited(w *worker, reason string) {
	if c.longestOutage(w.process) <= 5*time.Minute {
		c.s.fail("%s exited: %s", w.name, reason)
	}
}

// appReceived checks a message before an application handles it.
func (c *checker) appReceived(a *application, msg sparkmsg.Message) {
	switch msg := msg.(type) {
	case *sparkmsg.RegisteredApplication:
		if a.ID != "" && a.ID != msg.AppID {
			c.s.fail("%s has ID %s and receives a second ID %s", a.name, a.ID, msg.AppID)
		}
	case *sparkmsg.ExecutorAdded:
		if slices.Contains(a.executorIDs, msg.ID) {
			c.s.fail("%s receives ExecutorAdded twice for executor %d", a.name, msg.ID)
		}
	case *sparkmsg.ExecutorUpdated:
		c.updateReceived(a, msg)
		c.stopReceived(a, msg)
	case *sparkmsg.ApplicationRemoved:
		if !c.mayRemove(a) {
			c.s.fail("application %q of the running %s was removed: %s", a.ID, a.name, msg.Message)
		}
	}
}

// targetsRefused checks that the master may have removed an application whose RequestExecutors it refuses.
func (c *checker) targetsRefused(a *application) {
	if !c.mayRemove(a) {
		c.s.fail("the master does not know application %s of the running %s", a.ID, a.name)
	}
}

// mayRemove reports whether the master has a reason to remove the application of a running process.
func (c *checker) mayRemove(a *application) bool {
	ended := a.Unregistered || a.killedByOperator || c.appFailed[a.ID]
	seemedGone := a.wasUndialable || c.hungUp[a.process] || c.longestOutage(a.process) >= minAppOutage
	return ended || seemedGone
}

// unreachable records that a peer is cut off for d from now.
func (c *checker) unreachable(p *peer, d time.Duration) {
	now := c.s.now
	o := c.outages[p.process]
	if o == nil || now > o.to+outageGap {
		o = &outage{from: now, longest: c.longestOutage(p.process)}
		c.outages[p.process] = o
	}
	o.to = max(o.to, now+d)
	o.longest = max(o.longest, o.to-o.from)
}

// closedByPeer records a FIN or a reset from p's side. If p cannot respond afterwards, it looks like a killed process.
func (c *checker) closedByPeer(p *process) {
	if o := c.outages[p]; o != nil && c.s.now <= o.to {
		c.hungUp[p] = true
	}
}

func (c *checker) longestOutage(p *process) time.Duration {
	if o := c.outages[p]; o != nil {
		return o.longest
	}
	return 0
}

// askArrived records a request to which a master must respond.
func (c *checker) askArrived(m *masterNode, request any) *openAsk {
	if c.s.trace != nil {
		m.tracef("is asked %s", describe(request))
	}
	a := &openAsk{m: m, since: c.s.now, request: request}
	c.asks = append(c.asks, a)
	return a
}

func (c *checker) askCompleted(a *openAsk) {
	if a.completed {
		c.s.fail("%s responded twice to %s", a.m.name, describe(a.request))
	}
	a.completed = true
}

// watchAsks periodically checks that no running master has dropped a request. The sender would wait for its timeout,
// and a worker would eventually exit (B-128).
func (c *checker) watchAsks() {
	c.asks = slices.DeleteFunc(c.asks, func(a *openAsk) bool { return a.completed || !a.m.up })
	for _, a := range c.asks {
		if a.m.paused {
			a.since = c.s.now
		} else if waited := c.s.now - a.since; waited > responseTimeout {
			c.s.fail("%s has not responded to %s for %v", a.m.name, describe(a.request), waited)
		}
	}
	c.s.after(5*time.Second, c.watchAsks)
}
