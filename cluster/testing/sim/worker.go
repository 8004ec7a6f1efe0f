package sim

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

var errOtherRelease = errors.New("launch is for another Spark release")

// worker is a worker process. It implements synthetic.WorkerEnv.
type worker struct {
	*peer
	*synthetic.Worker
	cores, memoryMB       int
	gpus                  []string
	decommissionRequested bool // by an operator, with unknown outcome

	unreadable      bool // its web page, until the faults are healed
	retainedDrivers int
	finishedDrivers []string // oldest first
}

// newWorker starts a worker. If addr is nil, it gets a new address, and every fourth shares the previous host.
func (s *Sim) newWorker(addr *sparkmsg.Address) {
	n := len(s.workers)
	if addr == nil {
		host := fmt.Sprintf("host%d", n)
		if n%4 == 3 {
			host = s.workers[n-1].addr.Host
		}
		addr = new(s.newAddress(host))
	}
	w := &worker{
		peer:     s.newPeer(fmt.Sprintf("worker%d", n), synthetic.WorkerEndpoint, *addr),
		cores:    1 + s.rng.IntN(8),
		memoryMB: 1024 * (2 + s.rng.IntN(8)),
	}
	if s.opt.Load.Submit > 0 {
		w.unreadable = s.chance(s.opt.Faults.Unreadable)
		w.retainedDrivers = []int{1, 3, 1000}[s.rng.IntN(3)]
	}
	if s.chance(s.opt.Load.UnknownRelease) {
		w.version, w.release = sparkmsg.WireD, ""
	}
	w.undated = !w.isIncompatible() && s.chance(s.opt.Load.Undated)
	var resources []sparkmsg.ResourceInformation
	if s.chance(s.opt.Load.GPU) {
		for i := range 1 + s.rng.IntN(4) {
			w.gpus = append(w.gpus, strconv.Itoa(9+i)) // "10" sorts before "9"
		}
		resources = []sparkmsg.ResourceInformation{{Name: gpu, Addresses: w.gpus}}
	}
	jitter := 0.5 + s.rng.Float64()
	w.Worker = synthetic.NewWorker(w, synthetic.WorkerConfig{
		ID:         fmt.Sprintf("worker-%s-%s-%d-%d", s.Now().Format("20060102150405"), addr.Host, addr.Port, n),
		Addr:       *addr,
		Masters:    s.masterAddresses(),
		Cores:      int32(w.cores),
		MemoryMB:   int32(w.memoryMB),
		WebUIURL:   w.webURL(),
		Resources:  resources,
		Heartbeat:  workerTimeout / 4,
		RetryShort: time.Duration(math.Round(10*jitter)) * time.Second,
		RetryLong:  time.Duration(math.Round(60*jitter)) * time.Second,
	})
	w.inbox.blockChance = s.opt.Faults.BlockWorker
	w.onMessage, w.onDisconnect = w.receive, w.Disconnected
	s.workers = append(s.workers, w)
	w.tracef("starts as %s: %d cores, %d MiB, GPUs %v, %v %q",
		w.ID(), w.cores, w.memoryMB, w.gpus, w.version, w.release)
	if s.opt.Plant.HalfWorkers {
		w.cores, w.memoryMB = w.cores/2, w.memoryMB/2
	}
	w.Register()
}

func executorKey(appID string, execID int32) fsm.ExecutorKey {
	return fsm.ExecutorKey{AppID: appID, ExecID: int(execID)}
}

// receive passes a message to the checker and then to the model.
func (w *worker) receive(conn synthetic.Conn, msg sparkmsg.Message) error {
	switch m := msg.(type) {
	case *sparkmsg.LaunchExecutor:
		w.s.check.executorLaunchArrived(w, executorKey(m.AppID, m.ExecID))
		if w.isIncompatible() {
			return errOtherRelease
		}
	case *sparkmsg.LaunchDriver:
		w.s.check.driverLaunchArrived(w, m.DriverID)
		if w.isIncompatible() {
			return errOtherRelease
		}
	case *sparkmsg.ApplicationFinished:
		w.s.check.finishedArrived(w, m.ID)
	}
	return w.Handle(conn, msg)
}

// isIncompatible reports whether the worker has a release that the master cannot identify and that no application or
// client uses. Such a worker drops every launch without a response.
func (w *worker) isIncompatible() bool { return w.release == "" }

// Exit implements synthetic.Env.
func (w *worker) Exit(reason string) {
	w.peer.Exit(reason)
	w.s.check.workerExited(w, reason)
}

// StartExecutor implements synthetic.WorkerEnv. An executor starts quickly, slowly or not at all.
func (w *worker) StartExecutor(e *synthetic.Executor) {
	s := w.s
	s.check.workerCapacity(w)
	s.check.absentStayAbsent(w)
	delay := s.between(5*time.Millisecond, 500*time.Millisecond)
	if s.chance(s.opt.Load.SlowStart) && !s.healed {
		delay = s.between(time.Second, 20*time.Second)
	}
	fails := s.chance(s.opt.Load.FailStart) && !s.healed
	w.after(delay, func() {
		if !e.Active() {
			return
		}
		if fails {
			w.EndExecutor(e, sparkmsg.ExecutorFailed, 0)
			return
		}
		w.ExecutorRunning(e)
		w.scheduleExit(e)
	})
}

// scheduleExit makes a running executor exit after a random time, or at once if its application is in a crash loop.
func (w *worker) scheduleExit(e *synthetic.Executor) {
	s := w.s
	exit := func(crashed bool) {
		status := int32(0)
		if crashed {
			status = 1
		}
		if e.Active() {
			w.EndExecutor(e, sparkmsg.ExecutorExited, status)
		}
	}
	// Without a retry limit, a crash loop has to stop with the other faults, or the cluster would never settle.
	loopsStopped := s.healed && s.opt.UnlimitedRetries
	if a := s.appByID(e.AppID); a != nil && a.crashLoop && !loopsStopped {
		w.after(s.between(10*time.Millisecond, 300*time.Millisecond), func() { exit(!s.opt.Plant.HideCrashes) })
	} else if mean := s.opt.Load.ExecutorLife; mean > 0 {
		w.after(s.exponential(mean), func() {
			if !s.healed {
				exit(s.chance(s.opt.Load.Crashing))
			}
		})
	}
}

// KillExecutor implements synthetic.WorkerEnv.
func (w *worker) KillExecutor(e *synthetic.Executor) {
	w.after(w.s.killDelay(), func() { w.EndExecutor(e, sparkmsg.ExecutorKilled, synthetic.KilledStatus) })
}

// killDelay returns how long a killed process takes to exit: at most twice spark.worker.driverTerminateTimeout.
func (s *Sim) killDelay() time.Duration {
	if s.chance(0.1) {
		return s.between(10*time.Second, 20*time.Second)
	}
	return s.between(10*time.Millisecond, 2*time.Second)
}
