package sim

import (
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// absences checks what leaders conclude from a worker report that lacks a process: the process must not be running,
// and must not start later.
type absences struct {
	// sentIn and readIn hold the Raft terms in which an executor's launch was written, and was read by its worker.
	sentIn, readIn map[fsm.ExecutorKey]uint64
	executors      map[fsm.ExecutorKey]bool
	drivers        map[string]bool
}

func newAbsences() absences {
	return absences{
		sentIn:    map[fsm.ExecutorKey]uint64{},
		readIn:    map[fsm.ExecutorKey]uint64{},
		executors: map[fsm.ExecutorKey]bool{},
		drivers:   map[string]bool{},
	}
}

// read records a message that a peer has read from a connection and not yet handled.
func (c *checker) read(msg sparkmsg.Message) {
	if m, ok := msg.(*sparkmsg.LaunchExecutor); ok {
		c.absences.readIn[executorKey(m.AppID, m.ExecID)] = c.s.raft.term
	}
}

// proposed records the processes that a command of the leader declares absent.
func (c *checker) proposed(cmd fsm.Command) {
	switch cmd := cmd.(type) {
	case fsm.ReconcileWorker:
		if cmd.NoReport {
			return
		}
		for _, key := range cmd.Missing {
			c.executorAbsent(c.s.workerByID(cmd.WorkerID), key)
		}
	case fsm.ExcludeWorker:
		c.executorAbsent(c.s.workerByID(cmd.WorkerID), fsm.ExecutorKey{AppID: cmd.AppID, ExecID: cmd.ExecID})
	case fsm.DriverChanged:
		// A worker that hides its drivers is meant to reach the check for two copies.
		if cmd.State == fsm.DriverStateUnknown && !c.s.opt.Plant.HideDrivers {
			c.absences.drivers[cmd.DriverID] = true
			c.absentStayAbsent(c.s.workerByID(cmd.WorkerID))
		}
	}
}

// executorAbsent skips a launch of an earlier leader that was still in flight at the election. A leader does not wait
// for that, because an executor is cheap to replace.
func (c *checker) executorAbsent(w *worker, key fsm.ExecutorKey) {
	term := c.s.raft.term
	readIn, read := c.absences.readIn[key]
	sentIn, sent := c.absences.sentIn[key]
	if !sent || sentIn == term || read && readIn < term {
		c.absences.executors[key] = true
		c.absentStayAbsent(w)
	}
}

// absentStayAbsent checks that a worker runs no process that was declared absent.
func (c *checker) absentStayAbsent(w *worker) {
	if !w.up {
		return
	}
	for _, e := range w.Executors {
		if e.Active() && c.absences.executors[executorKey(e.AppID, e.ExecID)] {
			c.s.fail("executor %v runs on %s, but a report was taken to prove its absence", e, w.name)
		}
	}
	for _, d := range w.Drivers {
		if d.Active() && c.absences.drivers[d.DriverID] {
			c.s.fail("driver %s runs on %s, but a report was taken to prove its absence", d.DriverID, w.name)
		}
	}
}
