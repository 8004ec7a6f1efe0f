package chaos

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"raftmaster/cluster/client/submit"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

// shortWorkerTimeout is the spark.worker.timeout, in seconds, of the workers and of a leader that is about to lose
// them. The other masters have one that no fault reaches.
const shortWorkerTimeout = "8"

// work lists the workers and the driver that were running before a fault. All of them must still run afterwards.
type work struct {
	workers []adminapi.Worker
	driver  string
}

// loseWorkers cuts a leader off from the workers, which the other masters still reach. Leadership must move, and no
// worker and no driver may be lost. No other fault overlaps, because the removal of the workers could then be right.
func (r *runner) loseWorkers() {
	m := r.follower()
	m.Conf[keyWorkerTimeout] = shortWorkerTimeout
	r.restart(m)
	r.makeLeader(m)
	before := r.startWork()

	cut := r.begin(r.cutWorkers(m))
	cutAt := time.Now()
	r.counts["leader without workers"]++
	r.faults++
	r.await(promiseWork, "another master to lead the workers", settleLimit, func() error {
		return r.checkWork(before, cutAt)
	})
	r.tryHonesty(0, r.anyMaster)
	r.end(cut)
	delete(m.Conf, keyWorkerTimeout)
	r.restart(m)
	healedAt := time.Now()
	r.await(promiseWork, "the workers", settleLimit, func() error { return r.checkWork(before, healedAt) })
	r.await(promiseLiveness, "the kill of "+before.driver, settleLimit, func() error {
		_, err := r.operator.Kill(r.t.Context(), before.driver)
		return err
	})
}

// startWork starts a driver that runs until it is killed.
func (r *runner) startWork() work {
	var w work
	name := fmt.Sprint("LongJob", r.load.jobs.Add(1))
	r.await(promiseLiveness, "the submission of "+name, settleLimit, func() error {
		name += "x" // an attempt without a response may have started it
		result, err := r.operator.Submit(r.t.Context(), r.load.request(job{name: name, duration: time.Hour}, ""))
		w.driver = result.ID
		return err
	})
	r.await(promiseLiveness, "the start of "+name, settleLimit, func() error {
		if len(r.starts()[name]) == 0 {
			return errors.New("it has not started")
		}
		leader, _, err := r.leader()
		if err != nil {
			return err
		}
		w.workers, err = leader.Workers()
		return err
	})
	return w
}

// checkWork requires that nothing of the work is lost. It returns an error until the leader has received a heartbeat
// from every worker since the given time.
func (r *runner) checkWork(before work, since time.Time) error {
	leader, _, err := r.leader()
	if err != nil {
		return err
	}
	workers, err := leader.Workers()
	if err != nil {
		return err
	}
	r.require(promiseWork, checkWorkersKept(before.workers, workers))
	for _, w := range workers {
		if w.LastHeartbeatMillis <= since.UnixMilli() || w.Note != "" {
			return fmt.Errorf("%s has not heard from %s (%s)", leader.Name(), w.ID, w.Note)
		}
	}
	status, err := r.operator.Status(r.t.Context(), before.driver)
	if err != nil {
		return err
	}
	if status.State != submit.StateRunning {
		r.require(promiseWork, fmt.Errorf("%s is %s", before.driver, status.State))
	}
	return nil
}

// checkWorkersKept checks that each worker is still alive, and has not registered anew after a removal.
func checkWorkersKept(before, after []adminapi.Worker) error {
	for _, old := range before {
		i := slices.IndexFunc(after, func(w adminapi.Worker) bool { return w.ID == old.ID })
		if i < 0 {
			return fmt.Errorf("%s is no longer listed", old.ID)
		}
		if after[i].DiedMillis != 0 || after[i].RegisteredMillis != old.RegisteredMillis {
			return fmt.Errorf("%s was removed; it is %s (%s)", old.ID, after[i].State, after[i].Note)
		}
	}
	return nil
}

// cutWorkers hides the workers' heartbeats, receipts and reports from a master, while its launches still arrive.
func (r *runner) cutWorkers(m *realspark.Master) *fault {
	var sources []string
	for _, w := range r.Workers() {
		sources = append(sources, w.Host)
	}
	return &fault{name: "drop packets from the workers to " + m.Name(), heal: r.filter(m, sources, ruleDrop)}
}
