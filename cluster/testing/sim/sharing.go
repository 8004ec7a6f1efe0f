package sim

import (
	"fmt"
	"strings"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// withSharing turns fair sharing on, and has an operator change the setting now and then.
func (o *Options) withSharing() {
	o.Sharing = fsm.Sharing{On: true, GraceMillis: 5000}
	o.Faults.SetSharing = 60 * time.Second
	o.Load.Greedy = 0.7
	if o.Workers%2 == 0 {
		o.FinalizeAt = o.Active / 2
	}
}

// startProtocolVersion gives a new cluster the current protocol version, or arranges the end of its upgrade.
func (s *Sim) startProtocolVersion() {
	raise := fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion}
	if s.opt.FinalizeAt == 0 {
		s.raft.commit([]fsm.Command{raise}, 0)
		return
	}
	s.after(s.opt.FinalizeAt, func() {
		if m := s.raft.leader; m != nil {
			s.raft.propose(m, raise)
		}
	})
}

func (s *Sim) operatorSetSharing() {
	grace, _ := pick(s, []int64{0, 5000, 10_000, fsm.GraceNever})
	sharing := fsm.Sharing{On: s.chance(0.8), GraceMillis: grace}
	if s.check.reclaims.finalized {
		sharing.Overcommit = s.rng.IntN(4)
	}
	s.operate(fmt.Sprintf("set sharing to %+v", sharing), func(core *leader.Core, done func(error)) {
		core.SetSharing(sharing, func(_ bool, err error) { done(err) })
	})
}

// reclaims is what the checker knows about fair sharing.
type reclaims struct {
	parked map[fsm.ExecutorKey]bool // ever
	told   map[fsm.ExecutorKey]bool // the application has received DECOMMISSIONED
	// factor is the highest overcommit factor so far. Executors stay when it falls.
	factor    int
	finalized bool
}

func (c *checker) reclaimsApplied(cmd fsm.Command, r fsm.Result, view fsm.View) {
	c.reclaims.factor = max(c.reclaims.factor, view.Sharing().Factor(view.ProtocolVersion()))
	c.reclaims.finalized = view.ProtocolVersion() == fsm.CurrentProtocolVersion
	if _, ok := cmd.(fsm.ReclaimExecutors); !ok {
		return
	}
	for _, effect := range r.Effects {
		if u, ok := effect.(fsm.ExecutorUpdated); ok {
			c.reclaims.parked[fsm.ExecutorKey{AppID: u.Driver.AppID, ExecID: u.ExecID}] = true
		}
	}
}

// updateReceived checks that a reclaim does not make an application count failed tasks, or drop the shuffle files of a
// whole host.
func (c *checker) updateReceived(a *application, msg *sparkmsg.ExecutorUpdated) {
	key := executorKey(a.ID, msg.ID)
	evicted := msg.Message != nil && strings.HasPrefix(*msg.Message, "evicted")
	if evicted && !c.reclaims.told[key] {
		c.s.fail("executor %v is evicted, but its application has not been told that it is parked", key)
	}
	if msg.State != sparkmsg.ExecutorDecommissioned {
		return
	}
	c.reclaims.told[key] = true
	if msg.WorkerHost == nil {
		return
	}
	for _, w := range c.s.workers {
		if w.addr.Host == *msg.WorkerHost && (w.Decommissioned || w.decommissionRequested) {
			return
		}
	}
	c.s.fail("%s is told that host %s is decommissioned, which it is not", a.name, *msg.WorkerHost)
}

// parksEnded checks that no executor is still parked, unless its grace period never ends and its application knows.
func (c *checker) parksEnded(view fsm.View) error {
	if n := view.Totals().ExecutorsParked; n > 0 && view.Sharing().GraceMillis != fsm.GraceNever {
		return fmt.Errorf("%d executors are still parked", n)
	}
	var err error
	for a := range view.ActiveApplications {
		view.ExecutorsOfApp(a.ID, func(e *fsm.Executor) bool {
			if e.State == fsm.ExecutorParked && !c.reclaims.told[e.Key()] {
				err = fmt.Errorf("executor %v is parked, but its application has not been told", e.Key())
			}
			return err == nil
		})
	}
	return err
}
