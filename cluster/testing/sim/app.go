package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// application is the process of a Spark application. It changes its executor targets and kills executors at random.
type application struct {
	*peer
	*synthetic.App
	profiles         []*profile // the default profile and one more
	executorIDs      []int32    // from ExecutorAdded
	requesting       bool       // RequestExecutors is outstanding
	crashLoop        bool       // all its executors fail right after they start
	killedByOperator bool       // with unknown outcome
}

// profile is a resource profile with its executor target.
type profile struct {
	sparkmsg.ProfileTotal
	set, acknowledged bool
}

// newApp starts an application. If addr is nil, it gets a new address.
func (s *Sim) newApp(addr *sparkmsg.Address) {
	name := fmt.Sprintf("app%d", len(s.apps))
	if addr == nil {
		addr = new(s.newAddress(name))
	}
	a := &application{peer: s.newPeer(name, synthetic.AppEndpoint, *addr), crashLoop: s.chance(s.opt.Load.CrashLoop)}
	dynamic := s.chance(0.5)
	cores := 0
	if dynamic || s.chance(0.7) {
		cores = 1 + s.rng.IntN(2)
	}
	a.profiles = []*profile{
		newProfile(0, 512*(1+s.rng.IntN(4)), cores, s.gpusNeeded()),
		newProfile(1, 1024, 1, min(s.gpusNeeded(), 1)),
	}
	desc := &sparkmsg.ApplicationDescription{
		Name:           name,
		User:           "spark",
		AppUIURL:       a.webURL(),
		Command:        sparkmsg.Command{MainClass: "Executor"},
		DefaultProfile: a.profiles[0].Profile,
		MaxCores:       new(1 + s.rng.Int32N(8)),
	}
	if s.chance(s.opt.Load.Greedy) {
		*desc.MaxCores = fsm.UnlimitedCores
		desc.User, _ = pick(s, []string{"ann", "bob"})
	}
	if s.opt.Load.Small {
		dynamic = false
		a.profiles[0] = newProfile(0, 512, 1, 0)
		desc.DefaultProfile = a.profiles[0].Profile
		*desc.MaxCores = 1 + s.rng.Int32N(2)
	}
	if dynamic {
		desc.InitialExecutorLimit = new(int32)
		a.repeat(s.opt.Load.Target, a.changeTargets)
	}
	if err := desc.Bind(a.version); err != nil {
		s.fail("encode the description of %s: %v", name, err)
	}
	a.App = synthetic.NewApp(a, synthetic.AppConfig{Addr: *addr, Masters: s.masterAddresses(), Description: desc})
	a.onMessage = a.receive
	s.apps = append(s.apps, a)
	a.tracef("starts at %v: Spark %s, dynamic %v, at most %d cores", a.addr, a.release, dynamic, *desc.MaxCores)
	a.inbox.blockChance = s.opt.Faults.BlockApp
	a.inbox.post(a.Register)
	a.repeat(s.opt.Load.KillExecutors, a.killSomeExecutors)
	a.repeat(s.opt.Load.Unregister, a.finish)
	a.resendTargets()
}

// newProfile returns a profile without a target. An amount of 0 leaves that resource unspecified.
func newProfile(id int32, memoryMB, cores, gpus int) *profile {
	p := &profile{}
	p.Profile.ID = id
	p.Profile.ExecutorResources = slices.DeleteFunc([]sparkmsg.ExecutorResourceRequest{
		{ResourceName: "memory", Amount: int64(memoryMB)},
		{ResourceName: "cores", Amount: int64(cores)},
		{ResourceName: gpu, Amount: int64(gpus)},
	}, func(r sparkmsg.ExecutorResourceRequest) bool { return r.Amount == 0 })
	return p
}

// receive passes a message to the checker and then to the model.
func (a *application) receive(conn synthetic.Conn, msg sparkmsg.Message) error {
	a.s.check.appReceived(a, msg)
	if added, ok := msg.(*sparkmsg.ExecutorAdded); ok && a.ID != "" {
		a.executorIDs = append(a.executorIDs, added.ID)
	}
	return a.Handle(conn, msg)
}

// Exit implements synthetic.Env.
func (a *application) Exit(reason string) {
	a.peer.Exit(reason)
	a.s.stopExecutorsOf(a)
}

// repeat calls fn at random times while the application is registered, until the faults are healed.
func (a *application) repeat(mean time.Duration, fn func()) {
	if mean == 0 {
		return
	}
	a.after(a.s.exponential(mean), func() {
		if a.s.healed {
			return
		}
		if a.ID != "" && !a.Unregistered {
			fn()
		}
		a.repeat(mean, fn)
	})
}

func (a *application) changeTargets() {
	setTarget := func(p *profile, total int32) {
		p.Total = total
		p.set = true
		p.acknowledged = false
		a.sendTargets()
	}
	setTarget(a.profiles[0], a.s.rng.Int32N(5))
	if a.s.chance(0.2) {
		setTarget(a.profiles[1], a.s.rng.Int32N(3))
	}
}

// resendTargets retries unacknowledged targets periodically, as Spark's dynamic allocation does.
func (a *application) resendTargets() {
	a.sendTargets()
	a.after(3*time.Second, a.resendTargets)
}

func (a *application) sendTargets() {
	var targets []sparkmsg.ProfileTotal
	for _, p := range a.profiles {
		if p.set && !p.acknowledged {
			targets = append(targets, p.ProfileTotal)
		}
	}
	if len(targets) == 0 || a.requesting || a.Unregistered {
		return
	}
	a.requesting = true
	a.RequestExecutors(targets, func(accepted bool, err error) {
		a.requesting = false
		switch {
		case err != nil:
			a.tracef("RequestExecutors failed: %v", err)
		case !accepted:
			a.s.check.targetsRefused(a)
		default:
			for _, sent := range targets {
				p := a.profiles[sent.Profile.ID]
				p.acknowledged = p.Total == sent.Total
			}
		}
	})
}

func (a *application) killSomeExecutors() {
	var ids []string
	for range 1 + a.s.rng.IntN(2) {
		if id, ok := pick(a.s, a.executorIDs); ok {
			ids = append(ids, strconv.Itoa(int(id)))
		}
	}
	if len(ids) > 0 {
		a.KillExecutors(ids, func(accepted bool, err error) { a.tracef("KillExecutors: %v, %v", accepted, err) })
	}
}

// finish unregisters the application and exits a little later.
func (a *application) finish() {
	a.tracef("unregisters")
	a.Unregister()
	a.endpoint = "" // Spark stops the endpoint in the same step (B-118).
	a.after(a.s.between(10*time.Millisecond, 2*time.Second), func() { a.Exit("finished") })
}

// stopExecutorsOf models that running executors exit with status 0 when their connection to the application closes.
func (s *Sim) stopExecutorsOf(a *application) {
	for _, w := range s.workers {
		w.after(s.between(50*time.Millisecond, 3*time.Second), func() {
			for _, e := range slices.Clone(w.Executors) {
				if e.AppID == a.ID && e.State == sparkmsg.ExecutorRunning {
					w.EndExecutor(e, sparkmsg.ExecutorExited, 0)
				}
			}
		})
	}
}

// appByID returns the process that was given an application ID, or nil.
func (s *Sim) appByID(id string) *application {
	for _, a := range s.apps {
		if a.ID == id {
			return a
		}
	}
	return nil
}
