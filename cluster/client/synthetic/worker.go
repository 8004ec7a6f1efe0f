package synthetic

import (
	"errors"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// shortRetries is the number of registration attempts at the short interval (spark.worker.initialRegistrationRetries).
const shortRetries = 6

// Reasons for which a worker ignores a message.
var (
	ErrWrongMaster    = errors.New("message names another master")
	ErrDecommissioned = errors.New("worker is decommissioned")
	ErrDuplicate      = errors.New("duplicate launch")
)

// WorkerConfig describes a worker. A zero timer or limit means Spark's default.
type WorkerConfig struct {
	ID        string
	Addr      sparkmsg.Address
	Masters   []sparkmsg.Address
	Cores     int32
	MemoryMB  int32
	WebUIURL  string
	Resources []sparkmsg.ResourceInformation

	// Heartbeat is the heartbeat interval (15 s). If it is negative, the caller schedules SendHeartbeat.
	Heartbeat time.Duration
	// RetryShort is the interval of the first six registration attempts (10 s); RetryLong is that of later ones (six
	// times as long). Spark scales both by a random factor between 0.5 and 1.5, which is left to the caller.
	RetryShort, RetryLong time.Duration
	MaxTries              int           // registration attempts before the worker exits (16)
	AskTimeout            time.Duration // timeout of an executor state report (120 s)
	SyncTries             int           // failures of one report before the worker exits (5)
}

// WorkerEnv is the environment of a Worker. It decides when executors and drivers start and exit, and reports that
// through Worker.ExecutorRunning, Worker.EndExecutor and Worker.EndDriver, at once or later.
type WorkerEnv interface {
	Env
	StartExecutor(*Executor)
	KillExecutor(*Executor)
	StartDriver(*Driver)
	KillDriver(*Driver)
}

// Worker models a Spark worker. Its exported fields are read-only.
type Worker struct {
	Master *MasterRef // the last master, nil before the first
	// Registered is set by RegisteredWorker and cleared when registration restarts. MasterChanged does not set it.
	Registered     bool
	Connected      bool
	Decommissioned bool
	Executors      []*Executor // in launch order
	Drivers        []*Driver   // in launch order

	cfg          WorkerConfig
	env          WorkerEnv
	registration *registration // nil unless a retry is scheduled
	heartbeating bool
}

// registration is one series of registration attempts.
type registration struct{ attempts int }

// NewWorker returns a worker that is idle until Register is called.
func NewWorker(env WorkerEnv, cfg WorkerConfig) *Worker {
	if cfg.Heartbeat == 0 {
		cfg.Heartbeat = 15 * time.Second
	}
	if cfg.RetryShort == 0 {
		cfg.RetryShort = 10 * time.Second
	}
	if cfg.RetryLong == 0 {
		cfg.RetryLong = 6 * cfg.RetryShort
	}
	if cfg.MaxTries == 0 {
		cfg.MaxTries = 16
	}
	if cfg.AskTimeout == 0 {
		cfg.AskTimeout = AskTimeout
	}
	if cfg.SyncTries == 0 {
		cfg.SyncTries = 5
	}
	return &Worker{cfg: cfg, env: env}
}

// ID returns the worker's ID.
func (w *Worker) ID() string { return w.cfg.ID }

// Register starts registration with all masters, unless a retry is already scheduled (B-022).
func (w *Worker) Register() {
	if w.registration != nil {
		return
	}
	w.Registered = false
	w.registration = &registration{}
	w.registerWith(w.cfg.Masters...)
	w.scheduleRetry(w.registration)
}

// scheduleRetry follows Spark's retry schedule (B-023): a worker that has had a master retries only that one, even if
// it is no longer the leader.
func (w *Worker) scheduleRetry(r *registration) {
	interval := w.cfg.RetryShort
	if r.attempts >= shortRetries {
		interval = w.cfg.RetryLong
	}
	w.env.After(interval, func() {
		if w.registration != r {
			return
		}
		r.attempts++
		switch {
		case r.attempts > w.cfg.MaxTries:
			w.env.Exit(unresponsive)
			return
		case w.Master != nil:
			w.registerWith(w.Master.Addr)
		default:
			w.registerWith(w.cfg.Masters...)
		}
		w.scheduleRetry(r)
	})
}

func (w *Worker) registerWith(masters ...sparkmsg.Address) {
	for _, master := range masters {
		w.env.Lookup(master, func(conn Conn, err error) {
			if err != nil {
				return // the next attempt is already scheduled
			}
			conn.Send(&sparkmsg.RegisterWorker{
				ID:             w.cfg.ID,
				Host:           w.cfg.Addr.Host,
				Port:           w.cfg.Addr.Port,
				Worker:         w.ref(),
				Cores:          w.cfg.Cores,
				Memory:         w.cfg.MemoryMB,
				WorkerWebUIURL: w.cfg.WebUIURL,
				MasterAddress:  master,
				Resources:      w.cfg.Resources,
			})
		})
	}
}

func (w *Worker) ref() sparkmsg.EndpointRef {
	return sparkmsg.EndpointRef{Name: WorkerEndpoint, Address: &w.cfg.Addr}
}

// Handle processes a one-way message that arrived on conn. It returns an error if the worker ignores the message.
func (w *Worker) Handle(conn Conn, msg sparkmsg.Message) error {
	switch m := msg.(type) {
	case *sparkmsg.RegisteredWorker:
		w.Registered = true
		w.changeMaster(conn, m.Master)
		// Only RegisteredWorker starts the heartbeats. A worker that has received only MasterChanged sends none.
		if !w.heartbeating {
			w.heartbeating = true
			w.heartbeatLoop()
		}
		w.sendLatestState()
	case *sparkmsg.RegisterWorkerFailed:
		if !w.Registered {
			w.env.Exit("Worker registration failed: " + m.Message)
		}
	case *sparkmsg.ReconnectWorker:
		w.Register()
	case *sparkmsg.MasterChanged:
		w.changeMaster(conn, m.Master)
		w.sendSchedulerState()
	case *sparkmsg.LaunchExecutor:
		return w.launchExecutor(m)
	case *sparkmsg.KillExecutor:
		return w.killExecutor(m)
	case *sparkmsg.LaunchDriver:
		return w.launchDriver(m)
	case *sparkmsg.KillDriver:
		w.killDriver(m.DriverID)
	case *sparkmsg.DecommissionWorker:
		w.Decommissioned = true
	case *sparkmsg.MasterInStandby, *sparkmsg.ApplicationFinished:
	default:
		return ErrUnexpected
	}
	return nil
}

// Disconnected handles the loss of a connection to addr. If that is its master, the worker registers again (B-041).
func (w *Worker) Disconnected(addr sparkmsg.Address) {
	if w.Master != nil && w.Master.Addr == addr {
		w.Connected = false
		w.Register()
	}
}

// Decommission acts as the decommissioning signal does: the worker stops launching executors and notifies its master.
func (w *Worker) Decommission() {
	w.Decommissioned = true
	w.send(&sparkmsg.WorkerDecommissioning{ID: w.cfg.ID, WorkerRef: w.ref()})
}

// SendHeartbeat sends a heartbeat if the worker is connected.
func (w *Worker) SendHeartbeat() {
	if w.Connected {
		w.send(&sparkmsg.Heartbeat{WorkerID: w.cfg.ID, Worker: w.ref()})
	}
}

func (w *Worker) heartbeatLoop() {
	w.SendHeartbeat()
	if w.cfg.Heartbeat > 0 {
		w.env.After(w.cfg.Heartbeat, w.heartbeatLoop)
	}
}

func (w *Worker) changeMaster(conn Conn, ref sparkmsg.EndpointRef) {
	w.Master = newMasterRef(conn, ref)
	w.Connected = true
	w.registration = nil
}

func (w *Worker) send(msg sparkmsg.Message) {
	if w.Master != nil {
		w.Master.Conn.Send(msg)
	}
}

func (w *Worker) sendLatestState() {
	state := &sparkmsg.WorkerLatestState{ID: w.cfg.ID}
	for _, e := range w.Executors {
		state.Executors = append(state.Executors, e.ExecutorDescription)
	}
	for _, d := range w.Drivers {
		state.DriverIDs = append(state.DriverIDs, d.DriverID)
	}
	w.send(state)
}

func (w *Worker) sendSchedulerState() {
	state := &sparkmsg.WorkerSchedulerStateResponse{ID: w.cfg.ID}
	for _, e := range w.Executors {
		state.ExecResponses = append(state.ExecResponses,
			sparkmsg.WorkerExecutorStateResponse{Desc: e.ExecutorDescription, Resources: e.Resources})
	}
	for _, d := range w.Drivers {
		state.DriverResponses = append(state.DriverResponses,
			sparkmsg.WorkerDriverStateResponse{DriverID: d.DriverID, Resources: d.Resources})
	}
	w.send(state)
}
