package sim

import (
	"fmt"
	"slices"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// cleanups tracks which workers must learn that an application has finished (B-113, B-214). It derives the hosts from
// the launches, and not from the state's own record.
type cleanups struct {
	hosts map[appOnHost]bool // was given an executor
	owed  []cleanup          // has not received ApplicationFinished
	// reset holds the processes that have lost a connection, and with it perhaps a message. As in Spark, a leader does
	// not send ApplicationFinished again on the next connection.
	reset map[*process]bool
}

type appOnHost struct{ appID, host string }

type cleanup struct {
	appID  string
	worker *worker
}

// cleanupsApplied records the launches of a command, and the workers that must clean up after it.
func (c *checker) cleanupsApplied(r fsm.Result, view fsm.View) {
	for _, effect := range r.Effects {
		switch e := effect.(type) {
		case fsm.LaunchExecutor:
			c.cleanups.hosts[appOnHost{e.AppID, e.Worker.Address.Host}] = true
		case fsm.ApplicationFinished:
			for w := range view.Workers {
				if !c.cleanups.hosts[appOnHost{e.AppID, w.Address.Host}] {
					continue
				}
				if !slices.Contains(e.Workers, w.Ref()) {
					c.s.fail("worker %s is left out of the notification that %s has finished", w.ID, e.AppID)
				}
				c.cleanups.owed = append(c.cleanups.owed, cleanup{e.AppID, c.s.workerByID(w.ID)})
			}
		}
	}
}

// finishedSent checks that ApplicationFinished goes to no host that has nothing to clean up.
func (c *checker) finishedSent(m *masterNode, to sparkmsg.Address, appID string) {
	if !c.cleanups.hosts[appOnHost{appID, to.Host}] {
		c.s.fail("%s notifies %v of the end of %s, which had no executor on that host", m.name, to, appID)
	}
}

func (c *checker) finishedArrived(w *worker, appID string) {
	c.cleanups.owed = slices.DeleteFunc(c.cleanups.owed, func(o cleanup) bool { return o == cleanup{appID, w} })
}

// workersNotified checks that every worker that must clean up has been told, whatever happened to the masters, unless
// its own network failed or an operator cleared the application before the next leader could repeat the message.
func (c *checker) workersNotified(view fsm.View) error {
	for _, o := range c.cleanups.owed {
		w := o.worker
		_, retained := view.Application(o.appID)
		disturbed := c.outages[w.process] != nil || c.cleanups.reset[w.process] || w.wasUndialable
		if w.up && retained && !disturbed {
			return fmt.Errorf("%s has not been told that %s has finished", w.name, o.appID)
		}
	}
	return nil
}
