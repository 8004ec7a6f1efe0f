package load

import (
	"fmt"
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// worker runs a synthetic.Worker whose executors and drivers start and stop instantly. It implements
// synthetic.WorkerEnv and synthetic.Receiver.
type worker struct {
	*peer
	model *synthetic.Worker
}

func (g *generator) newWorker(index int, leader sparkmsg.Address) *worker {
	w := &worker{}
	w.peer = g.newPeer(g.cfg.Net, index, synthetic.WorkerEndpoint, leader, w)
	addr := w.Address()
	// Spark puts the start time into the ID. Milliseconds keep the IDs of consecutive runs apart.
	began := g.report.Started
	w.model = synthetic.NewWorker(w, synthetic.WorkerConfig{
		ID: fmt.Sprintf("worker-%s%03d-%s-%d",
			began.Format("20060102150405"), began.UnixMilli()%1000, addr.Host, addr.Port),
		Addr:      addr,
		Masters:   []sparkmsg.Address{leader},
		Cores:     g.cfg.Cores,
		MemoryMB:  g.cfg.MemoryMB,
		WebUIURL:  w.webURL(),
		Heartbeat: -1, // scheduled by the generator
	})
	g.server.add(w.Process)
	return w
}

func (w *worker) Receive(conn synthetic.Conn, in sparkrpc.Inbound) {
	switch msg := in.Msg.(type) {
	case *sparkmsg.RegisteredWorker:
		w.finishRegistration(nil)
	case *sparkmsg.MasterInStandby:
		w.finishRegistration(errStandby)
	case *sparkmsg.ApplicationFinished:
		w.g.executorsOf(msg.ID).notified(w)
	}
	w.handled(in.Msg, w.model.Handle(measuredConn{conn, w}, in.Msg))
}

func (w *worker) Disconnected(addr sparkmsg.Address) {
	w.disconnected(w.model.Master, addr)
	w.model.Disconnected(addr)
}

func (w *worker) StartExecutor(e *synthetic.Executor) {
	w.g.executorsOf(e.AppID).launched(w)
	w.model.ExecutorRunning(e)
}

func (w *worker) KillExecutor(e *synthetic.Executor) {
	w.model.EndExecutor(e, sparkmsg.ExecutorKilled, synthetic.KilledStatus)
	w.g.executorsKilled.Add(1)
}

func (w *worker) StartDriver(*synthetic.Driver) { w.g.driversLaunched.Add(1) }

func (w *worker) KillDriver(d *synthetic.Driver) { w.model.EndDriver(d, sparkmsg.DriverKilled, nil) }

func (w *worker) sendHeartbeat() {
	w.Do(func() {
		if w.model.Connected {
			w.model.SendHeartbeat()
			w.g.heartbeats.Add(1)
		}
	})
}

// measuredConn observes the responses to a worker's executor state changes.
type measuredConn struct {
	synthetic.Conn
	w *worker
}

func (c measuredConn) To(endpoint string) synthetic.Conn {
	return measuredConn{c.Conn.To(endpoint), c.w}
}

func (c measuredConn) Ask(msg sparkmsg.Message, timeout time.Duration, done func(sparkmsg.Message, error)) {
	change, ok := msg.(*sparkmsg.ExecutorStateChanged)
	if !ok {
		c.Conn.Ask(msg, timeout, done)
		return
	}
	g := c.w.g
	start := time.Now()
	measured := g.stateChanges.Load()
	c.Conn.Ask(msg, timeout, func(response sparkmsg.Message, err error) {
		done(response, err)
		if err := accepted(synthetic.Boolean(response, err)); err != nil {
			c.w.countError("state report: " + errorClass(err))
			return
		}
		if measured != nil {
			measured.succeeded(start)
		}
		if e := c.w.model.Executor(change.AppID, change.ExecID); e != nil {
			g.executorsOf(e.AppID).add(runningExecutor{c.w, e})
			g.executorsRunning.Add(1)
		}
	})
}
