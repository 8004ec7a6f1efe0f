package leader

import (
	"sync/atomic"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// heartbeat handles Heartbeat. An unknown worker is always asked to register again; Spark ignores it once its DEAD
// entry has been dropped (G-33).
func (m *workerMonitor) heartbeat(src source, msg *sparkmsg.Heartbeat) {
	entry := m.view().LiveWorker(msg.WorkerID)
	if entry == nil {
		m.log.WarnThrottled("Got heartbeat from unregistered worker " + msg.WorkerID + ". Asking it to re-register.")
		m.net.requestReconnect(src)
		return
	}
	if !m.claims.authorize(src, entry.Address, msg) {
		m.net.requestReconnect(src) // If the sender is the worker, its registration settles which connection counts.
		return
	}
	w := m.workers.sessions[msg.WorkerID]
	if w == nil {
		return
	}
	if w.link != linkUp {
		m.replan()
	}
	now := m.clock.now()
	w.markUp(now)
	w.lastHeartbeat = now
	if conn, ok := src.conn.(repeater); ok {
		w.fastPath.stop() // It may belong to an earlier connection.
		w.fastPath = &heartbeatFastPath{base: now}
		conn.OnRepeat(msg, w.fastPath.record)
	}
}

// repeater is a Conn that can intercept exact repetitions of a message; see sparkrpc.Conn.OnRepeat.
type repeater interface {
	OnRepeat(msg sparkmsg.Message, take func(at time.Time) bool)
}

// heartbeatFastPath records the heartbeats of a healthy worker on the connection's goroutine, bypassing the Core. They
// make up nearly all the traffic of a large cluster.
type heartbeatFastPath struct {
	base    time.Time
	last    atomic.Int64 // nanoseconds since base
	stopped atomic.Bool
}

// record stores the time of a heartbeat, or returns false if the Core must handle it. It is safe for concurrent use.
func (f *heartbeatFastPath) record(at time.Time) bool {
	if f.stopped.Load() {
		return false
	}
	f.last.Store(int64(at.Sub(f.base)))
	return true
}

// stop routes further heartbeats to the Core. f may be nil.
func (f *heartbeatFastPath) stop() {
	if f != nil {
		f.stopped.Store(true)
	}
}

// contact says when a worker was last heard from.
type contact struct {
	message   time.Time // of any kind
	heartbeat time.Time
}

// lastContact is the only reader of a worker's lastSeen and lastHeartbeat, which lack the heartbeats of the fast path.
func (w *workerSession) lastContact() contact {
	last := contact{message: w.lastSeen, heartbeat: w.lastHeartbeat}
	if w.fastPath == nil {
		return last
	}
	at := w.fastPath.base.Add(time.Duration(w.fastPath.last.Load()))
	if at.After(last.heartbeat) {
		last.heartbeat = at
	}
	if at.After(last.message) {
		last.message = at
	}
	return last
}
