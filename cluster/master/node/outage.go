package node

import (
	"cmp"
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
	silent   map[raft.ServerID]stopwatch
	down     map[raft.ServerID]bool // named in a warning
	warnedAt time.Time
}

func (o *outageLog) check(n *Node, now time.Time, a *assessment) {
	members := n.members()
	if !members.has(n.nodeID) || n.left.Load() {
		return
	}
	voters, due := len(members.voters()), false
	tolerance := (voters - 1) / 2
	absent := make(map[raft.ServerID]bool)
	var down, reasons, back []string
	for _, s := range members.without(n.nodeID) {
		_, heard := a.reports[string(s.ID)]
		p, watch, grace := n.peers.get(n.addressOf(s)), o.silent[s.ID], syncWindow
		if p.hello.BootID == p.goodbyeBoot { // both are empty if it has not been connected yet
			grace = restartGrace
		}
		overdue := watch.observe(now, !heard) >= grace
		o.silent[s.ID] = watch
		if !heard {
			absent[s.ID], down = true, append(down, n.addressOf(s))
			reasons = append(reasons, cmp.Or(p.problem(), "no response"))
			tolerance -= int(oneIf(s.Suffrage == raft.Voter))
			due = due || overdue && (!o.down[s.ID] || now.Sub(o.warnedAt) >= reminderInterval)
		} else if o.down[s.ID] {
			back = append(back, n.addressOf(s))
		}
	}
	maps.DeleteFunc(o.down, func(id raft.ServerID, _ bool) bool { return !absent[id] })
	for _, address := range back {
		n.log.Info("master is back", "master", address, "consequence", consequence(tolerance))
	}
	if due {
		o.down, o.warnedAt = absent, now
		n.log.Warn("master is down", "master", strings.Join(down, ","), "consequence", consequence(tolerance),
			"reason", strings.Join(reasons, "; "))
	}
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
