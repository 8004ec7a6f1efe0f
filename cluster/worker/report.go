package worker

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/internal/timers"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

const (
	// The delay between attempts to report doubles between these limits. Spark's worker waits 120 s (B-128).
	minReportDelay = time.Second
	maxReportDelay = 30 * time.Second
	// runningTries limits the attempts to report RUNNING to a master that responds with a failure. Spark's master does
	// that if the executor is already RUNNING (G-16).
	runningTries = 3
)

// reportQueue holds the unacknowledged state changes of one executor, in order. At most one request is in flight.
type reportQueue struct {
	key      executorKey
	items    []*sparkmsg.ExecutorStateChanged
	requests uint64 // number of requests sent
	inFlight uint64 // sequence number of the request in flight, or 0
	failures int    // consecutive failures of items[0]
	retry    *timers.Timer
}

// report queues a state change of an executor. It is retried until a master acknowledges it.
func (c *Core) report(key executorKey, state sparkmsg.ExecutorState, message string, exitStatus *int32) {
	q := c.reports[key]
	if q == nil {
		q = &reportQueue{key: key}
		c.reports[key] = q
		c.reportOrder = append(c.reportOrder, key)
	}
	m := &sparkmsg.ExecutorStateChanged{AppID: key.app, ExecID: key.id, State: state, ExitStatus: exitStatus}
	if message != "" {
		m.Message = &message
	}
	q.items = append(q.items, m)
	c.sendReport(q)
}

// sendReport sends the first report of a queue if possible.
func (c *Core) sendReport(q *reportQueue) {
	if q.inFlight != 0 || q.retry != nil || len(q.items) == 0 || !c.master.connected() {
		return
	}
	q.requests++
	seq := q.requests
	q.inFlight = seq
	c.deps.Network.Ask(c.master.to, endpointMaster, q.items[0], c.cfg.AskTimeout, func(_ sparkmsg.Message, err error) {
		if c.reports[q.key] != q || q.inFlight != seq {
			return // abandoned by pauseReports
		}
		q.inFlight = 0
		if err != nil {
			c.reportFailed(q, err)
		} else {
			c.reportDone(q)
		}
	})
}

func (c *Core) reportFailed(q *reportQueue, err error) {
	state := q.items[0].State
	q.failures++
	_, rejected := errors.AsType[*sparkrpc.RemoteError](err)
	if rejected && !state.Finished() && q.failures >= runningTries {
		c.log.Warn("master rejected executor state, dropping it", "executor", q.key, "state", state, "error", err)
		c.reportDone(q)
		return
	}
	level := hclog.Debug
	if q.failures == c.cfg.ReportTries {
		level = hclog.Error
	}
	c.log.Log(level, "failed to report executor state, will retry",
		"executor", q.key, "state", state, "attempts", q.failures, "error", err)
	delay := min(minReportDelay<<min(q.failures-1, 10), maxReportDelay)
	q.retry = c.after(delay, func() {
		q.retry = nil
		c.sendReport(q)
	})
}

func (c *Core) reportDone(q *reportQueue) {
	q.items = q.items[1:]
	q.failures = 0
	if len(q.items) > 0 {
		c.sendReport(q)
		return
	}
	delete(c.reports, q.key)
	c.reportOrder = slices.DeleteFunc(c.reportOrder, func(key executorKey) bool { return key == q.key })
}

// pauseReports abandons the requests in flight and the retries, because their master is gone.
func (c *Core) pauseReports() {
	for _, q := range c.reports {
		q.retry.Stop()
		q.retry = nil
		q.inFlight = 0
	}
}

// resumeReports sends the pending reports to a new master without waiting for responses from the previous one.
func (c *Core) resumeReports() {
	c.pauseReports()
	for _, key := range c.reportOrder {
		q := c.reports[key]
		q.failures = 0
		c.sendReport(q)
	}
}
