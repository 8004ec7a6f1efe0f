package chaos

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

// Rules for the packets that a master receives from the other side of a partition.
const (
	ruleDrop        = "drop"
	ruleReset       = "reject with tcp reset"
	ruleUnreachable = "reject"
	// ruleDropRequests blocks only the connections that the other side has opened.
	ruleDropRequests = "tcp dport 7077 drop"
	// ruleDropLarge imitates a wrong MTU: heartbeats pass, entries do not.
	ruleDropLarge = "meta length > 1400 drop"
)

const (
	slowLinkMbits = 10
	// backlogJobs large submissions take about 3 s on a slow link, and a snapshot with ballastJobs about 1.5 s.
	backlogJobs = 8
	ballastJobs = 6
	// transferBytes is how much of a snapshot has arrived when its transfer is interrupted.
	transferBytes = 500 << 10
	drillID       = "chaos"
	crawlingSync  = 1200 * time.Millisecond
)

type masters = []*realspark.Master

// fault is an active fault.
type fault struct {
	// down are the masters that cannot be part of a majority. No other fault is applied to their processes or disks.
	down masters
	// No master on one side can rely on its link to a master on the other.
	sides [2]masters
	heal  func()
	name  string
}

// faultKind is a way to break the cluster.
type faultKind struct {
	name  string
	needs capabilities
	// opens restricts the kind to the start of an episode, because it needs a working cluster. It is healed last.
	opens bool
	// needsSpeed restricts the kind to the promised conditions, because it consists of steps that have time limits.
	needsSpeed bool
	// inject returns nil if the fault is not possible at the moment.
	inject func(*runner) *fault
}

var faultKinds = []faultKind{
	{name: "SIGKILL", inject: func(r *runner) *fault { return r.kill(r.target()) }},
	{name: "SIGKILL of all", opens: true, inject: func(r *runner) *fault { return r.kill(r.ranked()...) }},
	{name: "power loss", needs: canLosePower, inject: func(r *runner) *fault { return r.powerLoss(r.target()) }},
	{name: "power loss of all", needs: canLosePower, opens: true, inject: func(r *runner) *fault {
		return r.powerLoss(r.Masters()...)
	}},
	{name: "SIGTERM", inject: func(r *runner) *fault { return r.terminate(r.target()) }},
	{name: "SIGSTOP", inject: func(r *runner) *fault { return r.pause(r.target()) }},
	{name: "dropping partition", inject: (*runner).dropPartition},
	{name: "rejecting partition", needs: canFilter, inject: func(r *runner) *fault {
		rule := pick(r, ruleReset, ruleReset, ruleUnreachable)
		return r.partition(r.sides(), rule, rule)
	}},
	{name: "one-way partition", needs: canFilter, inject: func(r *runner) *fault {
		rule := pick(r, ruleDrop, ruleDropRequests)
		rules := pick(r, [2]string{rule, ""}, [2]string{"", rule})
		return r.partition(r.sides(), rules[0], rules[1])
	}},
	{name: "size-dependent partition", needs: canFilter, inject: func(r *runner) *fault {
		return r.partition(r.sides(), ruleDropLarge, ruleDropLarge)
	}},
	{name: "partition from the workers", needs: canFilter, inject: func(r *runner) *fault {
		return r.cutWorkers(r.target())
	}},
	{name: "slow link", needs: canThrottle, inject: func(r *runner) *fault { return r.throttle(r.target()) }},
	{name: "full disk", inject: func(r *runner) *fault { return r.fullDisk(r.target()) }},
	{name: "blocked log", inject: func(r *runner) *fault { return r.blockLog(r.target()) }},
	{name: "slow disk", inject: (*runner).slowDisk},
	{name: "membership change", opens: true, needsSpeed: true, inject: (*runner).replaceMember},
	{name: "lost disk", opens: true, needsSpeed: true, inject: (*runner).loseDisk},
	{name: "starts once without its disk", opens: true, needsSpeed: true, inject: (*runner).startWithoutDisk},
	{name: "backlog of large entries", opens: true, needsSpeed: true, inject: (*runner).backlog},
	{name: "snapshot in transfer", opens: true, needsSpeed: true, inject: (*runner).snapshotTransfer},
	{name: "mixed timeouts", opens: true, needsSpeed: true, inject: (*runner).mixedTimeouts},
}

func pick[T any](r *runner, choices ...T) T { return choices[r.rng.IntN(len(choices))] }

func names(list masters) string {
	var all []string
	for _, m := range list {
		all = append(all, m.Name())
	}
	return strings.Join(all, ",")
}

// ranked returns the masters that are not down in random order, except that the leader, if any, is first.
func (r *runner) ranked() masters {
	list := slices.Clone(r.Masters())
	r.rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	if leader, _, err := r.leader(); err == nil {
		i := slices.Index(list, leader)
		list[0], list[i] = list[i], list[0]
	}
	return slices.DeleteFunc(list, func(m *realspark.Master) bool { return isDown(r.active, m) })
}

// target returns a master that is not down: in two of three cases the leader.
func (r *runner) target() *realspark.Master {
	list := r.ranked()
	return list[pick(r, 0, 0, len(list)-1)]
}

func (r *runner) follower() *realspark.Master {
	list := r.ranked()
	return list[len(list)-1]
}

// sides returns the sides of a partition: a minority, and either all other masters or only some of them.
func (r *runner) sides() [2]masters {
	minority := masters{r.target()}
	others := r.allExcept(minority[0])
	r.rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	if r.rng.IntN(2) == 0 && len(others) > 2 {
		minority = append(minority, others[0])
		others = others[1:]
	}
	return [2]masters{minority, others[pick(r, 0, 0, 1):]}
}

func (r *runner) allExcept(m *realspark.Master) masters {
	return slices.Delete(slices.Clone(r.Masters()), m.Index(), m.Index()+1)
}

func (r *runner) kill(targets ...*realspark.Master) *fault {
	for _, m := range targets {
		m.Kill()
	}
	return r.stopped("SIGKILL", targets)
}

func (r *runner) terminate(m *realspark.Master) *fault {
	m.Stop()
	return r.stopped("SIGTERM", masters{m})
}

func (r *runner) stopped(cause string, targets masters) *fault {
	return &fault{name: cause + " " + names(targets), down: targets, heal: func() {
		for _, m := range targets {
			m.Start()
		}
	}}
}

// powerLoss ends masters without a packet that would tell the others, and discards all that they have not synced.
// Clients do see their connections end. Otherwise they would wait for a timeout, which would count against the masters.
func (r *runner) powerLoss(targets ...*realspark.Master) *fault {
	isTarget := func(m *realspark.Master) bool { return slices.Contains(targets, m) }
	survivors := slices.DeleteFunc(slices.Clone(r.Masters()), isTarget)
	silence := r.partition([2]masters{targets, survivors}, "", ruleDrop)
	r.requireRunning()
	// The signal comes first, so that no master acts on the result of a write to a file system that is shutting down.
	for _, m := range targets {
		r.must(m.Process().Signal(syscall.SIGKILL))
	}
	for _, m := range targets {
		r.must(r.volumes[m.Index()].cutPower())
	}
	for _, m := range targets {
		_, err := m.Process().Wait(settleLimit)
		r.must(err)
		r.must(r.volumes[m.Index()].remount())
	}
	stopped := r.stopped("power loss of", targets)
	return &fault{name: stopped.name, down: targets, heal: func() {
		silence.heal()
		stopped.heal()
	}}
}

func (r *runner) pause(m *realspark.Master) *fault {
	m.Pause()
	return &fault{name: "SIGSTOP " + m.Name(), down: masters{m}, heal: m.Resume}
}

// blockLog blocks the output of a master, which must still count toward a majority.
func (r *runner) blockLog(m *realspark.Master) *fault {
	pipe := m.Process().LogPipe
	r.must(pipe.Block())
	return &fault{name: "blocked log of " + m.Name(), heal: func() { r.must(pipe.Unblock()) }}
}

// filter applies a rule to the packets that a master receives from the given hosts, and returns its removal.
func (r *runner) filter(m *realspark.Master, sources []string, rule string) func() {
	r.filters++
	name := fmt.Sprint("fault", r.filters)
	r.must(r.network.Filter(m.Index(), name, sources, rule))
	return func() { r.must(r.network.Unfilter(m.Index(), name)) }
}

// partition applies one rule to each side. An empty rule lets everything pass.
func (r *runner) partition(sides [2]masters, rules ...string) *fault {
	var removals []func()
	for i, rule := range rules {
		var sources []string
		for _, m := range sides[1-i] {
			sources = append(sources, m.Host)
		}
		for _, m := range sides[i] {
			if rule != "" {
				removals = append(removals, r.filter(m, sources, rule))
			}
		}
	}
	name := fmt.Sprintf("partition %s (%s) from %s (%s)", names(sides[0]), rules[0], names(sides[1]), rules[1])
	return &fault{name: name, sides: sides, heal: func() {
		for _, remove := range removals {
			remove()
		}
	}}
}

func (r *runner) dropPartition() *fault {
	if !r.opts.capabilities.has(canFilter) {
		return r.drill(r.target(), adminapi.DrillPartition, adminapi.DrillFaultRequest{})
	}
	return r.partition(r.sides(), ruleDrop, ruleDrop)
}

// throttle slows a master's link. Queueing can then delay heartbeats, so a majority must not depend on this master.
func (r *runner) throttle(m *realspark.Master) *fault {
	r.must(r.network.Throttle(m.Index(), slowLinkMbits))
	return &fault{name: "slow link of " + m.Name(), down: masters{m}, heal: func() {
		r.must(r.network.Unthrottle(m.Index()))
	}}
}

func (r *runner) fullDisk(m *realspark.Master) *fault {
	// A master that is still starting would exit.
	r.await(promiseLiveness, "start of "+m.Name(), settleLimit, func() error { return m.GetOK("/healthz") })
	if !r.opts.capabilities.has(canMount) {
		return r.drill(m, adminapi.DrillFullDisk, adminapi.DrillFaultRequest{})
	}
	r.must(r.volumes[m.Index()].fill())
	return &fault{name: "full disk of " + m.Name(), down: masters{m}, heal: func() { r.remove(m, fillerName) }}
}

func (r *runner) slowDisk() *fault {
	m := r.target()
	if r.rng.IntN(2) == 0 && r.opts.capabilities.has(canDelaySyncs) {
		return r.slowSyncs(m, pick(r, crawlingSync, forever))
	}
	return r.drill(m, adminapi.DrillSlowDisk, adminapi.DrillFaultRequest{DelayMillis: pick[int64](r, 50, 700)})
}

// slowSyncs makes every sync of one master take the given time.
func (r *runner) slowSyncs(m *realspark.Master, delay time.Duration) *fault {
	disks.set(m.DataDir(), delay)
	return &fault{name: fmt.Sprintf("syncs of %v on %s", delay, m.Name()), down: masters{m}, heal: func() {
		disks.set(m.DataDir(), r.conditions.sync)
	}}
}

// drill injects a fault through a master's drill hooks. The master refuses that unless the tolerance is at least 1.
func (r *runner) drill(m *realspark.Master, kind string, request adminapi.DrillFaultRequest) *fault {
	request.Drill = drillID
	request.DurationMillis = adminapi.DrillMaxMillis
	post := func(kind string) error {
		lock := adminapi.DrillLockRequest{Drill: drillID, TTLMillis: adminapi.DrillMaxLockMillis}
		if err := r.post(m, "/v1/drill/lock", lock); err != nil {
			return err
		}
		return r.post(m, "/v1/drill/"+kind, request)
	}
	f := &fault{name: fmt.Sprintf("drill %s on %s", kind, m.Name()), down: masters{m}, heal: func() {
		r.await(promiseLiveness, "end of the drill", settleLimit, func() error { return post(adminapi.DrillEnd) })
	}}
	if err := post(kind); err != nil {
		r.logf("%s failed: %v", f.name, err)
		f.heal() // the request may have taken effect
		return nil
	}
	return f
}

// replaceMember removes a master from the cluster and wipes its disk. Healing adds it again as a new member.
func (r *runner) replaceMember() *fault {
	m := r.target()
	r.await(promiseLiveness, "removal of "+m.Name(), settleLimit, func() error {
		leader, status, err := r.leader()
		switch {
		case err != nil:
			return err
		case leader == m:
			err = r.post(m, "/v1/transfer-leadership", adminapi.TransferRequest{})
		case member(status, m).Member:
			err = r.post(leader, "/v1/peers/remove", adminapi.RemovePeerRequest{Peer: m.ListedAddress()})
		case status.CommitIndex == status.LastLogIndex:
			return nil
		}
		return errors.Join(errors.New("the removal is not committed"), err)
	})
	m.Kill()
	r.wipe(m)
	return &fault{name: "remove and wipe " + m.Name(), down: masters{m}, heal: func() {
		m.Start()
		r.await(promiseCatchUp, "addition of "+m.Name(), settleLimit, func() error { return r.addVoter(m) })
	}}
}

// loseDisk restarts a master without its data, so that the faults that follow meet the leader as it replaces that
// master. Healing only waits.
func (r *runner) loseDisk() *fault {
	m := r.target()
	m.Kill()
	r.wipe(m)
	m.Start()
	time.Sleep(time.Duration(r.rng.Int64N(int64(maxHold))))
	return &fault{name: "lost disk of " + m.Name(), down: masters{m}, heal: func() {
		r.await(promiseCatchUp, "replacement of "+m.Name(), settleLimit, func() error {
			own, err := m.Status()
			if err != nil {
				return err
			}
			if self := member(own, m); !self.Self || !self.Voter {
				return errors.New("it is not a voter")
			}
			return nil
		})
		// Until the others know of the promotion, they do not count this voter.
		r.requireLiveness()
		r.requireCatchUp(r.Masters()...)
	}}
}

// startWithoutDisk restarts a master with the default settings and on an empty directory, as if its volume were not
// mounted. It must not be replaced, so that healing only has to restart it on its volume.
func (r *runner) startWithoutDisk() *fault {
	m := r.target()
	m.Kill()
	m.Args = []string{"--data-dir", r.t.TempDir()}
	delete(m.Conf, keyAutoReplace)
	m.Start()
	r.await(promiseHonesty, "alarm about the empty "+m.Name(), settleLimit, func() error {
		_, status, err := r.leader()
		if err != nil {
			return err
		}
		if status.AlarmText(adminapi.AlarmPeerNoData) == "" {
			return fmt.Errorf("the leader's alarms are %v", status.Alarms)
		}
		return nil
	})
	return &fault{name: "start of " + m.Name() + " without its disk", down: masters{m}, heal: func() {
		m.Kill()
		m.Args = nil
		m.Conf[keyAutoReplace] = "true"
		m.Start()
	}}
}

// addVoter takes the next step to make m a voter. It returns nil once that is committed.
func (r *runner) addVoter(m *realspark.Master) error {
	own, err := m.Status()
	if err != nil {
		return err
	}
	leader, status, err := r.leader()
	switch {
	case err != nil:
		return fmt.Errorf("the addition is not committed: %w", err)
	case !member(status, m).Voter:
		request := adminapi.AddPeerRequest{NodeID: own.NodeID, Address: m.ListedAddress(), Voter: true}
		err = r.post(leader, "/v1/peers/add", request)
	case status.CommitIndex == status.LastLogIndex:
		return nil
	}
	return errors.Join(errors.New("the addition is not committed"), err)
}

// member returns the entry of m in a master's configuration, or the zero value.
func member(status adminapi.Status, m *realspark.Master) adminapi.Peer {
	for _, p := range status.Quorum.Peers {
		if p.Member && p.Address == m.ListedAddress() {
			return p
		}
	}
	return adminapi.Peer{}
}

// fallBehind kills a follower, writes at full speed until done returns nil, and restarts the follower behind a slow
// link.
func (r *runner) fallBehind(m *realspark.Master, done func() error) (slowLink *fault) {
	killed := r.begin(r.kill(m))
	// With slow disks or links, the writes would take a minute.
	conditions := r.conditions
	r.impose(conditions.withoutDelays())
	r.load.hurry.Store(true)
	r.await(promiseLiveness, "writes while "+m.Name()+" is down", settleLimit, done)
	r.load.hurry.Store(false)
	r.impose(conditions)
	slowLink = &fault{name: "catch-up of " + m.Name(), down: masters{m}, heal: func() {}}
	if r.opts.capabilities.has(canThrottle) {
		slowLink = r.throttle(m)
	}
	r.begin(slowLink)
	r.end(killed)
	return slowLink
}

// backlog makes a follower miss several megabytes. It must catch up although its link is slow.
func (r *runner) backlog() *fault {
	m, requested := r.follower(), false
	slowLink := r.fallBehind(m, func() error {
		if !requested {
			r.load.largeJobs.Store(backlogJobs)
			requested = true
		}
		return r.largeJobsDone()
	})
	r.requireCatchUp(m)
	return slowLink
}

func (r *runner) largeJobsDone() error {
	if n := r.load.largeJobs.Load(); n > 0 {
		return fmt.Errorf("%d large submissions are outstanding", n)
	}
	return nil
}

// logIsCompacted returns a check that the leader's log has lost the entry that was next when it was first called.
func (r *runner) logIsCompacted() func() error {
	var missed uint64
	return func() error {
		_, status, err := r.leader()
		if err != nil {
			return err
		}
		if missed == 0 {
			missed = status.LastLogIndex + 1
		}
		if status.LastLogIndex-status.LogEntries < missed {
			return fmt.Errorf("the leader's log still holds entry %d", missed)
		}
		return nil
	}
}

// snapshotTransfer makes a follower need a snapshot, and stops or cuts off one end in the middle of the transfer.
func (r *runner) snapshotTransfer() *fault {
	m := r.follower()
	slowLink := r.fallBehind(m, r.logIsCompacted())
	if !r.opts.capabilities.has(canThrottle) {
		r.requireCatchUp(m)
		return slowLink
	}
	before, err := r.network.Received(m.Index())
	r.must(err)
	r.await(promiseCatchUp, "transfer of a snapshot to "+m.Name(), settleLimit, func() error {
		now, err := r.network.Received(m.Index())
		if err == nil && now-before < transferBytes {
			err = fmt.Errorf("%d bytes have arrived", now-before)
		}
		return err
	})
	leader := r.ranked()[0]
	interruption := r.begin(pick(r,
		func() *fault { return r.kill(m) },
		func() *fault { return r.kill(leader) },
		func() *fault { return r.pause(leader) },
		func() *fault { return r.cutOff(leader, ruleDrop) },
	)())
	r.end(slowLink)
	return interruption
}

// cutOff partitions a master from all others, or pauses it if packets cannot be filtered.
func (r *runner) cutOff(m *realspark.Master, rule string) *fault {
	if !r.opts.capabilities.has(canFilter) {
		return r.pause(m)
	}
	return r.partition([2]masters{{m}, r.allExcept(m)}, rule, rule)
}

// mixedTimeouts cuts off a leader whose failover timeout is four times that of the others, as during a rolling change.
func (r *runner) mixedTimeouts() *fault {
	m := r.follower()
	m.Args = []string{"--failover-timeout", "2s"}
	r.restart(m)
	r.makeLeader(m)
	f := r.cutOff(m, pick(r, ruleDrop, ruleReset))
	reconnect := f.heal
	f.name += " with a timeout of 2s"
	f.heal = func() {
		reconnect()
		m.Args = nil
		r.restart(m)
	}
	return f
}

func (r *runner) restart(m *realspark.Master) { r.end(r.begin(r.kill(m))) }

func (r *runner) makeLeader(m *realspark.Master) {
	r.await(promiseLiveness, "transfer of leadership to "+m.Name(), settleLimit, func() error {
		leader, _, err := r.leader()
		if err != nil || leader == m {
			return err
		}
		return errors.Join(fmt.Errorf("%s leads", leader.Name()),
			r.post(leader, "/v1/transfer-leadership", adminapi.TransferRequest{To: m.ListedAddress()}))
	})
}

func isDown(active []*fault, m *realspark.Master) bool {
	return slices.ContainsFunc(active, func(f *fault) bool { return slices.Contains(f.down, m) })
}

// hasMajority reports whether more than half of the masters are up and all have working links to each other.
func hasMajority(all masters, active []*fault) bool {
	for set := range 1 << len(all) {
		var group masters
		for i, m := range all {
			if set>>i&1 == 1 && !isDown(active, m) {
				group = append(group, m)
			}
		}
		inGroup := func(m *realspark.Master) bool { return slices.Contains(group, m) }
		splits := func(f *fault) bool {
			return slices.ContainsFunc(f.sides[0], inGroup) && slices.ContainsFunc(f.sides[1], inGroup)
		}
		if len(group) > len(all)/2 && !slices.ContainsFunc(active, splits) {
			return true
		}
	}
	return false
}
