package testpeer

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// WorkerConfig describes a worker. A zero field means its default; for the timers, see synthetic.WorkerConfig.
type WorkerConfig struct {
	// WebUIURL is advertised to the masters. The default is port 8081, where nothing listens.
	WebUIURL string
	Common
	ID        string // worker-19700101000000-HOST-PORT
	Cores     int32  // 4
	MemoryMB  int32  // 4096
	Resources []sparkmsg.ResourceInformation

	Heartbeat, RetryShort, RetryLong, AskTimeout time.Duration
	MaxTries, SyncTries                          int

	// StartTime is how long an executor or driver takes to start. It then runs until it is killed or ended by the test.
	StartTime time.Duration
	// OnDriver, if set, is called when a driver has started. It must not block or call methods of w other than ID.
	OnDriver func(w *Worker, m *sparkmsg.LaunchDriver)
}

// WorkerSwitches suppress messages of a running worker.
type WorkerSwitches struct {
	NoHeartbeat atomic.Bool
	NoReport    atomic.Bool // state changes of executors and drivers
	NoList      atomic.Bool // the response to MasterChanged
}

// Worker is a Spark worker that starts no processes.
type Worker struct {
	peer
	Switches WorkerSwitches

	cfg   WorkerConfig
	model *synthetic.Worker
}

// NewWorker starts a worker, which begins to register with all masters. The caller must Close it.
func NewWorker(cfg WorkerConfig) (*Worker, error) {
	w := &Worker{cfg: cfg}
	host := workerEnv{env{&w.peer}, w}
	if err := w.listen(cfg.Common, synthetic.WorkerEndpoint, host); err != nil {
		return nil, err
	}
	addr := w.Address()
	w.model = synthetic.NewWorker(host, synthetic.WorkerConfig{
		ID:         cmp.Or(cfg.ID, fmt.Sprintf("worker-19700101000000-%s-%d", addr.Host, addr.Port)),
		Addr:       addr,
		Masters:    cfg.Masters,
		Cores:      cmp.Or(cfg.Cores, 4),
		MemoryMB:   cmp.Or(cfg.MemoryMB, 4096),
		WebUIURL:   cmp.Or(cfg.WebUIURL, "http://"+addr.Host+":8081"),
		Resources:  cfg.Resources,
		Heartbeat:  cfg.Heartbeat,
		RetryShort: cfg.RetryShort,
		RetryLong:  cfg.RetryLong,
		MaxTries:   cfg.MaxTries,
		AskTimeout: cfg.AskTimeout,
		SyncTries:  cfg.SyncTries,
	})
	w.serve()
	w.process.Do(w.model.Register)
	return w, nil
}

// ID returns the worker's ID.
func (w *Worker) ID() string { return w.model.ID() }

// Registered reports whether the worker's latest registration was accepted.
func (w *Worker) Registered() bool { return read(&w.peer, func() bool { return w.model.Registered }) }

// Master returns the address of the worker's last master, if it has had one.
func (w *Worker) Master() (sparkmsg.Address, bool) {
	if master := read(&w.peer, func() *synthetic.MasterRef { return w.model.Master }); master != nil {
		return master.Addr, true
	}
	return sparkmsg.Address{}, false
}

// Executors returns the states of the executors that have not exited, keyed by APP/ID.
func (w *Worker) Executors() map[string]sparkmsg.ExecutorState {
	states := map[string]sparkmsg.ExecutorState{}
	w.process.Do(func() {
		for _, e := range w.model.Executors {
			states[e.String()] = e.State
		}
	})
	return states
}

// Drivers returns the IDs of the drivers that have not exited.
func (w *Worker) Drivers() (ids []string) {
	w.process.Do(func() {
		for _, d := range w.model.Drivers {
			ids = append(ids, d.DriverID)
		}
	})
	return ids
}

// CoresUsed returns the cores of the executors and drivers that have not exited.
func (w *Worker) CoresUsed() (cores int32) {
	w.process.Do(func() {
		for _, e := range w.model.Executors {
			cores += e.Cores
		}
		for _, d := range w.model.Drivers {
			cores += d.DriverDesc.Cores
		}
	})
	return cores
}

// EndExecutor makes an executor exit with a status. It ignores an unknown executor.
func (w *Worker) EndExecutor(appID string, execID, status int32) {
	w.process.Do(func() {
		if e := w.model.Executor(appID, execID); e != nil {
			w.model.EndExecutor(e, sparkmsg.ExecutorExited, status)
		}
	})
}

// EndDriver makes a driver exit in a final state. It ignores an unknown driver.
func (w *Worker) EndDriver(id string, state sparkmsg.DriverState) {
	w.process.Do(func() {
		if d := w.model.Driver(id); d != nil {
			w.model.EndDriver(d, state, nil)
		}
	})
}

// Decommission acts as the decommissioning signal does.
func (w *Worker) Decommission() { w.process.Do(w.model.Decommission) }

// workerEnv implements synthetic.WorkerEnv and synthetic.Receiver.
type workerEnv struct {
	env
	w *Worker
}

func (e workerEnv) Receive(conn synthetic.Conn, in sparkrpc.Inbound) {
	e.logReceived(in)
	err := e.w.model.Handle(switchedConn{conn, &e.w.Switches}, in.Msg)
	switch {
	case errors.Is(err, synthetic.ErrDuplicate):
		e.w.events.add(Event{Kind: DidDuplicate})
	case err != nil:
		e.w.events.add(Event{Kind: DidRefuse, Note: err.Error()})
	}
}

func (e workerEnv) Disconnected(addr sparkmsg.Address) {
	e.logDisconnected(e.w.model.Master, addr)
	e.w.model.Disconnected(addr)
}

func (e workerEnv) Exit(reason string) {
	e.env.Exit(reason)
	e.w.wg.Go(e.w.stop) // stop waits for the caller
}

func (e workerEnv) StartExecutor(executor *synthetic.Executor) {
	e.w.events.add(Event{Kind: DidLaunch, Note: executor.String()})
	e.After(e.w.cfg.StartTime, func() { e.w.model.ExecutorRunning(executor) })
}

func (e workerEnv) KillExecutor(executor *synthetic.Executor) {
	e.w.model.EndExecutor(executor, sparkmsg.ExecutorKilled, synthetic.KilledStatus)
}

func (e workerEnv) StartDriver(d *synthetic.Driver) {
	e.w.events.add(Event{Kind: DidLaunch, Note: d.DriverID})
	if started := e.w.cfg.OnDriver; started != nil {
		e.After(e.w.cfg.StartTime, func() { started(e.w, d.LaunchDriver) })
	}
}

func (e workerEnv) KillDriver(d *synthetic.Driver) {
	e.w.model.EndDriver(d, sparkmsg.DriverKilled, nil)
}

// switchedConn drops the messages that are switched off.
type switchedConn struct {
	synthetic.Conn
	switches *WorkerSwitches
}

func (c switchedConn) To(endpoint string) synthetic.Conn {
	return switchedConn{c.Conn.To(endpoint), c.switches}
}

func (c switchedConn) Send(msg sparkmsg.Message) {
	var drop bool
	switch msg.(type) {
	case *sparkmsg.Heartbeat:
		drop = c.switches.NoHeartbeat.Load()
	case *sparkmsg.DriverStateChanged:
		drop = c.switches.NoReport.Load()
	case *sparkmsg.WorkerSchedulerStateResponse:
		drop = c.switches.NoList.Load()
	}
	if !drop {
		c.Conn.Send(msg)
	}
}

// Ask carries executor state changes, which are a worker's only requests.
func (c switchedConn) Ask(msg sparkmsg.Message, timeout time.Duration, done func(sparkmsg.Message, error)) {
	if !c.switches.NoReport.Load() {
		c.Conn.Ask(msg, timeout, done)
	}
}
