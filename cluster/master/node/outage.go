package node

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// restartGrace is how long a master may be absent without a warning after an orderly stop, or when this one starts.
	restartGrace = 10 * time.Second
	// reminderInterval is the period of the warning while a master is down.
	reminderInterval = 5 * time.Minute
)

// outageLog logs which members are down and what follows from that. Only stallMonitor.check uses it.
type outageLog struct {
	*env
	cluster *clusterState

	silent   map[raft.ServerID]stopwatch
	down     map[raft.ServerID]bool // named in a warning
	warnedAt time.Time
	// restarting holds the members that have announced a stop, until a report of their next process arrives.
	restarting map[raft.ServerID]bool
}

func newOutageLog(e *env, cluster *clusterState) outageLog {
	return outageLog{
		env: e, cluster: cluster, silent: make(map[raft.ServerID]stopwatch), restarting: make(map[raft.ServerID]bool),
	}
}

func (o *outageLog) check(now time.Time, a *assessment) {
	members := o.cluster.members()
	if !members.has(o.nodeID) || o.left.Load() {
		return
	}
	tolerance := (len(members.voters()) - 1) / 2
	remind := now.Sub(o.warnedAt) >= reminderInterval
	warn := false
	absent := make(map[raft.ServerID]bool)
	var down, reasons, back []string
	for _, s := range members.without(o.nodeID) {
		address := o.cluster.addressOf(s)
		_, heard := a.reports[string(s.ID)]
		watch := o.silent[s.ID]
		silentFor := watch.observe(now, !heard)
		o.silent[s.ID] = watch
		p := o.cluster.peers.get(address)
		announced := p.hello.BootID == p.goodbyeBoot // both are empty if it has not been connected yet
		if announced || heard {
			o.restarting[s.ID] = announced
		}
		if heard {
			if o.down[s.ID] {
				back = append(back, address)
			}
			continue
		}
		absent[s.ID] = true
		down = append(down, address)
		reasons = append(reasons, p.absenceReason())
		if s.Suffrage == raft.Voter {
			tolerance--
		}
		if silentFor >= o.gracePeriod(s.ID) && (remind || !o.down[s.ID]) {
			warn = true
		}
	}
	maps.DeleteFunc(o.down, func(id raft.ServerID, _ bool) bool { return !absent[id] })
	for _, address := range back {
		o.log.Info("master is back", "master", address, "consequence", consequence(tolerance))
	}
	if warn {
		o.down = absent
		o.warnedAt = now
		o.log.Warn("master is down", "master", strings.Join(down, ","), "consequence", consequence(tolerance),
			"reason", strings.Join(reasons, "; "))
	}
}

// gracePeriod returns how long a peer may be silent without a warning.
func (o *outageLog) gracePeriod(id raft.ServerID) time.Duration {
	if o.restarting[id] {
		return restartGrace
	}
	return syncWindow
}

// consequence describes a tolerance, which is negative without a majority.
func consequence(tolerance int) string {
	switch {
	case tolerance < 0:
		return "quorum lost: running jobs continue, but nothing new starts until a majority of masters is back"
	case tolerance == 0:
		return "one more failure stops scheduling"
	}
	return fmt.Sprintf("the cluster tolerates the loss of %d more of its masters", tolerance)
}
