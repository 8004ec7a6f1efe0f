package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/master/node"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/web/masterui"
)

// ErrDrill is returned by Run when a drill has stopped the master. The caller or supervisor must restart it.
var ErrDrill = errors.New("stopped by a drill; the supervisor should restart the master")

// errDrillExit is ErrDrill for a simulated crash of a master that shares its process.
var errDrillExit = fmt.Errorf("killed: %w", ErrDrill)

const (
	// responseDelay delays faults that would cut off the response to the request that injected them. It must
	// cover the time that a loaded master takes to write the response.
	responseDelay = 500 * time.Millisecond
	// maxDrillText bounds a drill's id and author.
	maxDrillText = 128
)

// drills injects faults for raftctl drill (ADR 0023). A drill first locks the master and keeps renewing the lock. A
// fault ends when its duration is over, on request, or when the lock expires.
//
// Unless drills are enabled, the Server's *drills is nil, and no hook or route is installed.
type drills struct {
	s   *Server
	log hclog.Logger
	// inProcess means that the master shares its process, so signals cannot be used.
	inProcess bool

	peerTraffic *raftnet.Partitioner // traffic with other masters
	allTraffic  *raftnet.Partitioner // all other traffic, to simulate a pause; nil unless inProcess
	diskFull    atomic.Bool
	syncDelay   atomic.Int64 // nanoseconds

	history drillHistory

	mu         sync.Mutex
	lock       *adminapi.DrillLock
	lockExpiry time.Time // on the monotonic clock
	lockTimer  *time.Timer
	fault      *adminapi.DrillFault // the active fault
	faultTimer *time.Timer
	undo       func()               // ends the active fault
	last       *adminapi.DrillFault // the most recently ended fault
	released   string               // the last released drill, whose late renewals are rejected
	closed     bool
	wg         sync.WaitGroup // of pause helpers
}

// newDrills returns nil unless drills are enabled.
func (s *Server) newDrills() *drills {
	if !s.cfg.EnableDrills {
		return nil
	}
	d := &drills{
		s:           s,
		log:         s.log.Named("drill"),
		inProcess:   s.cfg.DrillsInProcess,
		peerTraffic: raftnet.NewPartitioner(),
	}
	if d.inProcess {
		d.allTraffic = raftnet.NewPartitioner()
	}
	d.log.Warn("drills are enabled: operators can kill, pause and partition this master with raftctl drill")
	return d
}

// webDrills returns a nil interface, not a nil pointer, if drills are disabled.
func (s *Server) webDrills() masterui.Drills {
	if s.drills == nil {
		return nil
	}
	return s.drills
}

// faults returns the node's hooks for network and disk faults.
func (d *drills) faults() node.Faults {
	if d == nil {
		return node.Faults{}
	}
	return node.Faults{
		Partitioner: d.peerTraffic,
		WriteFault: func() error {
			if d.diskFull.Load() {
				return fmt.Errorf("drill: %w", syscall.ENOSPC)
			}
			return nil
		},
		BeforeSync: func() { time.Sleep(time.Duration(d.syncDelay.Load())) },
	}
}

// listener wraps ln so that a simulated pause can block it.
func (d *drills) listener(ln net.Listener) net.Listener {
	if d == nil {
		return ln
	}
	return d.allTraffic.Listener(ln)
}

// dial returns a dialer for workers and drivers that a simulated pause can block, or nil for the default dialer.
func (d *drills) dial() func(ctx context.Context, network, addr string) (net.Conn, error) {
	if d == nil || !d.inProcess {
		return nil
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if err := d.allTraffic.WaitDial(ctx, addr); err != nil {
			return nil, err
		}
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return d.allTraffic.Wrap(c), nil
	}
}

// close ends the active fault and the lock when the master stops.
func (d *drills) close() {
	if d == nil {
		return
	}
	d.mu.Lock()
	d.endFaultLocked(adminapi.DrillEndedStopped)
	d.unlockLocked()
	d.closed = true
	d.mu.Unlock()
	d.peerTraffic.Stop()
	d.allTraffic.Stop()
	d.wg.Wait()
}

// DrillStatus implements masterui.Drills.
func (d *drills) DrillStatus() adminapi.DrillStatus {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.statusLocked()
}

func (d *drills) statusLocked() adminapi.DrillStatus {
	// Not the backend's status: that confirms leadership, which takes a failover timeout during a partition.
	st := d.s.node.Status()
	out := adminapi.DrillStatus{
		Node: st.Address, NodeID: st.NodeID, BootID: st.BootID, NowMillis: time.Now().UnixMilli(),
		ExitMethod: "SIGKILL", PauseMethod: "SIGSTOP",
		Lock: clonePtr(d.lock), Fault: clonePtr(d.fault), Last: clonePtr(d.last),
	}
	out.Supervisor, out.StartCommand = findSupervisor()
	if d.inProcess {
		out.ExitMethod, out.PauseMethod = "simulated crash in a shared process",
			"all connections blocked in a shared process"
		out.Supervisor = "the shared process"
	}
	return out
}

func clonePtr[T any](p *T) *T {
	if p == nil {
		return nil
	}
	clone := *p
	return &clone
}

// update runs change under the lock and returns the resulting status.
func (d *drills) update(change func() error) (adminapi.DrillStatus, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return adminapi.DrillStatus{}, errStopping
	}
	err := change()
	return d.statusLocked(), err
}

// afterLocked calls fn with the lock held after the delay.
func (d *drills) afterLocked(delay time.Duration, fn func()) *time.Timer {
	return time.AfterFunc(delay, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		fn()
	})
}

// Lock implements masterui.Drills.
func (d *drills) Lock(ctx context.Context, req adminapi.DrillLockRequest) (adminapi.DrillStatus, error) {
	return d.update(func() error {
		d.expireLocked()
		switch {
		case req.Drill == "" || len(req.Drill) > maxDrillText || len(req.By) > maxDrillText:
			return badRequest("a lock needs a drill id; the id and the author may have at most %d bytes", maxDrillText)
		case req.TTLMillis < adminapi.DrillMinLockMillis || req.TTLMillis > adminapi.DrillMaxLockMillis:
			return badRequest("ttl_millis must be from %d to %d",
				adminapi.DrillMinLockMillis, adminapi.DrillMaxLockMillis)
		case d.released == req.Drill:
			return refused("drill %s has already finished", req.Drill)
		case d.lock == nil:
			d.lock = &adminapi.DrillLock{Drill: req.Drill, By: req.By, Caller: masterui.CallerOf(ctx)}
			d.recordLocked("locked", req.Drill, "")
		case d.lock.Drill != req.Drill:
			return refused("another drill is running: %s; its lock expires at %s unless renewed",
				d.holderLocked(), d.lockExpiry.Format(time.TimeOnly))
		default:
			d.lockTimer.Stop()
		}
		ttl := time.Duration(req.TTLMillis) * time.Millisecond
		d.lockExpiry = time.Now().Add(ttl)
		d.lock.ExpiresMillis = d.lockExpiry.UnixMilli()
		d.lockTimer = d.afterLocked(ttl, d.expireLocked)
		return nil
	})
}

// expireLocked ends the fault and the lock of a drill that has stopped renewing it.
func (d *drills) expireLocked() {
	if d.lock == nil || time.Until(d.lockExpiry) > 0 {
		return
	}
	how := adminapi.DrillEndedAbandoned
	if d.fault != nil && d.fault.ExpiresMillis > 0 && time.Now().UnixMilli() >= d.fault.ExpiresMillis {
		how = adminapi.DrillEndedDuration // after a pause, both timers are due
	}
	d.endFaultLocked(how)
	d.recordLocked("lock expired", d.lock.Drill, "")
	d.unlockLocked()
}

func (d *drills) unlockLocked() {
	if d.lock != nil {
		d.lockTimer.Stop()
		d.lock = nil
	}
}

// Release implements masterui.Drills.
func (d *drills) Release(_ context.Context, req adminapi.DrillReleaseRequest) (adminapi.DrillStatus, error) {
	return d.update(func() error {
		if d.lock != nil {
			if d.lock.Drill != req.Drill {
				return refused("this master is locked by another drill: %s", d.holderLocked())
			}
			d.endFaultLocked(adminapi.DrillEndedRequested)
			d.recordLocked("released", req.Drill, "")
			d.unlockLocked()
		}
		d.released = req.Drill
		return nil
	})
}

func (d *drills) holderLocked() string {
	return fmt.Sprintf("%s by %s from %s", d.lock.Drill, d.lock.By, d.lock.Caller)
}

// recordLocked writes an action of the drill that holds the lock to the log and the timeline.
func (d *drills) recordLocked(action, subject, detail string) {
	d.log.Warn("drill", "action", action, "subject", subject, "detail", detail, "drill", d.holderLocked())
	d.s.record(adminapi.Event{
		Kind:    "drill",
		Subject: subject,
		Message: action + ": " + d.holderLocked(),
		Reason:  detail,
	})
}

// Inject implements masterui.Drills.
func (d *drills) Inject(ctx context.Context, req adminapi.DrillFaultRequest) (adminapi.DrillStatus, error) {
	if req.Kind != adminapi.DrillEnd {
		d.s.backend.Check(ctx) // validateLocked relies on the tolerance
	}
	var delay time.Duration
	st, err := d.update(func() error {
		if d.lock == nil || d.lock.Drill != req.Drill {
			return refused("drill %q has not locked this master; lock every master before injecting a fault",
				req.Drill)
		}
		if req.Kind == adminapi.DrillEnd {
			d.endFaultLocked(adminapi.DrillEndedRequested)
			return nil
		}
		peers, err := d.validateLocked(req)
		if err == nil && !req.DryRun {
			delay, err = d.startFaultLocked(req, peers)
		}
		return err
	})
	st.StartsInMillis = delay.Milliseconds()
	return st, err
}

// validateLocked rejects invalid and unsafe faults. For a partition it returns the affected peers.
func (d *drills) validateLocked(req adminapi.DrillFaultRequest) ([]adminapi.Peer, error) {
	timed := req.Kind != adminapi.DrillExit && req.Kind != adminapi.DrillRestart
	q := d.s.backend.Brief().Quorum
	switch {
	case d.fault != nil:
		return nil, refused("a %s fault is already active on this master", d.fault.Kind)
	case timed && (req.DurationMillis < 1 || req.DurationMillis > adminapi.DrillMaxMillis):
		return nil, badRequest("duration_millis must be from 1 to %d", adminapi.DrillMaxMillis)
	case req.Kind == adminapi.DrillSlowDisk && (req.DelayMillis < 1 || req.DelayMillis > adminapi.DrillMaxDelayMillis):
		return nil, badRequest("delay_millis must be from 1 to %d", adminapi.DrillMaxDelayMillis)
	case q.Tolerance < 1:
		return nil, refused("%s: losing another would stop the cluster", q.Text())
	case req.Kind == adminapi.DrillPause && !d.inProcess && os.Getpid() == 1:
		return nil, refused("the master is process 1 of its container and cannot pause itself; pause the container")
	case req.Kind == adminapi.DrillPartition:
		return selectPeers(q.Peers, req.Peers)
	}
	return nil, nil
}

// selectPeers returns the other masters with the given addresses or node ids, or all of them if names is empty.
func selectPeers(peers []adminapi.Peer, names []string) ([]adminapi.Peer, error) {
	others := slices.DeleteFunc(slices.Clone(peers), func(p adminapi.Peer) bool { return p.Self })
	if len(names) == 0 {
		return others, nil
	}
	var selected []adminapi.Peer
	for _, name := range names {
		i := slices.IndexFunc(others, func(p adminapi.Peer) bool { return p.Address == name || p.NodeID == name })
		if name == "" || i < 0 {
			return nil, apiError(adminapi.CodeNotFound, "no other master has the id or address %q", name)
		}
		selected = append(selected, others[i])
	}
	return selected, nil
}

// startFaultLocked injects a validated fault and returns the delay until it takes effect.
func (d *drills) startFaultLocked(
	req adminapi.DrillFaultRequest, peers []adminapi.Peer,
) (delay time.Duration, err error) {
	duration := time.Duration(req.DurationMillis) * time.Millisecond
	f := &adminapi.DrillFault{Kind: req.Kind, Drill: req.Drill, By: d.lock.By, StartedMillis: time.Now().UnixMilli()}
	switch req.Kind {
	case adminapi.DrillExit, adminapi.DrillRestart:
		delay, duration, f.Detail = responseDelay, 0, "the master exits"
		timer := time.AfterFunc(delay, func() { d.exit(req.Kind == adminapi.DrillRestart) })
		d.undo = func() { timer.Stop() }
	case adminapi.DrillPause:
		delay, f.Detail = responseDelay, "the master pauses for "+duration.String()
		d.undo, err = d.pauseLocked(delay, duration)
	case adminapi.DrillPartition:
		f.Detail = "this master is partitioned from"
		var names []string
		for _, p := range peers {
			f.Detail += " " + p.Address
			names = append(names, p.Address, cmp.Or(p.NodeID, p.Address))
		}
		d.peerTraffic.Cut(names...)
		d.undo = d.peerTraffic.Heal
	case adminapi.DrillSlowDisk:
		f.Detail = fmt.Sprintf("each log sync is delayed by %d ms", req.DelayMillis)
		d.syncDelay.Store(req.DelayMillis * int64(time.Millisecond))
		d.undo = func() { d.syncDelay.Store(0) }
	case adminapi.DrillFullDisk:
		f.Detail = "each log write fails: no space left on device"
		d.diskFull.Store(true)
		d.undo = func() { d.diskFull.Store(false) }
	default:
		err = errors.New("unknown kind")
	}
	if err != nil {
		return 0, apiError(adminapi.CodeInternal, "inject %s fault: %v", req.Kind, err)
	}
	d.fault = f
	d.recordLocked("fault started", f.Kind, f.Detail)
	if duration > 0 {
		f.ExpiresMillis = f.StartedMillis + (delay + duration).Milliseconds()
		d.faultTimer = d.afterLocked(delay+duration, func() {
			if d.fault == f {
				d.endFaultLocked(adminapi.DrillEndedDuration)
			}
		})
	}
	return delay, nil
}

// pauseLocked pauses the master after the delay and returns a function, to be called with the lock held, that ends the
// pause. A master that shares its process blocks all its traffic instead of stopping.
func (d *drills) pauseLocked(delay, duration time.Duration) (undo func(), err error) {
	if !d.inProcess {
		return d.stopProcess(delay, duration)
	}
	ended := false // the timer may already have fired and be waiting for the lock
	timer := d.afterLocked(delay, func() {
		if !ended {
			d.allTraffic.Cut()
			d.peerTraffic.Cut()
		}
	})
	return func() {
		ended = true
		timer.Stop()
		d.peerTraffic.Heal()
		d.allTraffic.Heal()
	}, nil
}

// endFaultLocked ends the active fault, if any. how is one of the adminapi.DrillEnded constants.
func (d *drills) endFaultLocked(how string) {
	f := d.fault
	if f == nil {
		return
	}
	if d.faultTimer != nil {
		d.faultTimer.Stop()
	}
	d.undo()
	f.Ended, f.EndedMillis = how, time.Now().UnixMilli()
	d.last, d.fault = f, nil
	d.recordLocked("fault ended", f.Kind, fmt.Sprintf("%s, after %d ms", how, f.EndedMillis-f.StartedMillis))
}
