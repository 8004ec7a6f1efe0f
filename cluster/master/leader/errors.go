package leader

import "errors"

// ErrUnknownOutcome is returned if this master loses leadership or stops while a request is being committed. The next
// leader's state shows whether the request took effect.
var ErrUnknownOutcome = errors.New("leadership lost before the request was committed; it may still take effect")

// ErrDecommissionDisabled is returned by DecommissionWorkers unless spark.decommission.enabled is set. Without the
// setting a worker ignores the request and keeps running, while the master would stop using it (B-069, S33).
var ErrDecommissionDisabled = errors.New(
	"workers cannot be decommissioned: spark.decommission.enabled is not true on this master")

// NotLeaderError is returned by a master that is not the leader.
type NotLeaderError struct {
	// Leader is the leader's URL, "spark://host:port", or "" if no leader is known.
	Leader string
}

// Error starts with the prefix by which Spark's clients recognize a standby (Utils.BACKUP_STANDALONE_MASTER_PREFIX).
func (e *NotLeaderError) Error() string { return e.format("") }

// SparkMessage returns the text with which Spark's standby refuses an action, such as "kill drivers" (Master.scala),
// followed by the leader's URL.
func (e *NotLeaderError) SparkMessage(action string) string {
	return e.format(" Can only " + action + " in ALIVE state.")
}

func (e *NotLeaderError) format(detail string) string {
	if e.Leader != "" {
		detail += " The leader is " + e.Leader + "."
	}
	return "Current state is not alive: STANDBY." + detail
}

func (c *Core) notLeaderError() *NotLeaderError {
	err := &NotLeaderError{}
	if c.deps.Leader != nil {
		if addr, ok := c.deps.Leader(); ok && addr != c.cfg.Self {
			err.Leader = sparkScheme + addr.String()
		}
	}
	return err
}
