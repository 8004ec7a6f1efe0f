package sim

import (
	"fmt"
	"slices"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// stoppedMessage is the leader's message for the executors of an offline driver.
const stoppedMessage = "stopped because its driver was unreachable"

func isStop(message *string) bool { return message != nil && *message == stoppedMessage }

// stopApplied checks that only a driver that has been unreachable loses its executors.
func (c *checker) stopApplied(key fsm.ExecutorKey) {
	a := c.s.appByID(key.AppID)
	if a == nil || !a.up {
		return
	}
	if !a.Unregistered && !a.wasUndialable && c.longestOutage(a.process) < minStopOutage {
		c.s.fail("%s has lost executor %v, although it was reachable", a.name, key)
	}
	c.untoldStops = append(c.untoldStops, key)
}

func (c *checker) stopReceived(a *application, msg *sparkmsg.ExecutorUpdated) {
	if isStop(msg.Message) {
		told := executorKey(a.ID, msg.ID)
		c.untoldStops = slices.DeleteFunc(c.untoldStops, func(key fsm.ExecutorKey) bool { return key == told })
	}
}

// stopsLearned checks that the drivers that have returned know which executors they have lost.
func (c *checker) stopsLearned(fsm.View) error {
	for _, key := range c.untoldStops {
		if a := c.s.appByID(key.AppID); a.up {
			return fmt.Errorf("%s does not know that executor %v was stopped", a.name, key)
		}
	}
	return nil
}
