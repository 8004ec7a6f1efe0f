package drills

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

var (
	// ErrStopped is wrapped by the error with which a drill stops its master. A supervisor must restart the master.
	ErrStopped = errors.New("stopped by a drill; the supervisor should restart the master")
	// ErrKilled is ErrStopped for a simulated crash of a master that shares its process.
	ErrKilled = fmt.Errorf("killed: %w", ErrStopped)
)

// Node is the part of node.Node that drills use.
type Node interface {
	Status() node.Status
	View() fsm.View
	// Check tests the disk and the links, so that the next Status is up to date.
	Check(ctx context.Context)
}

// Config holds the dependencies of a Backend. All are required.
type Config struct {
	Hooks *Hooks
	Node  Node
	// Quorum returns this master's view of the voters. It must not wait for other masters.
	Quorum func() adminapi.Quorum
	// Record adds a local event.
	Record func(adminapi.Event)
	// Stop asks the master to stop, abruptly for ErrKilled. It must not block.
	Stop func(error)
	Log  hclog.Logger
}

// Backend implements masterui.Drills.
type Backend struct {
	cfg     Config
	helpers sync.WaitGroup // the goroutines that wait for pause helpers

	mu       sync.Mutex
	lock     *drillLock           // nil if no drill holds it
	fault    *fault               // nil if none is active
	last     *adminapi.DrillFault // the most recently ended fault
	released string               // the last released drill, whose late renewals are rejected
	closed   bool
}

// NewBackend returns a Backend. The caller must call Close.
func NewBackend(cfg Config) *Backend { return &Backend{cfg: cfg} }

// Close ends the active fault, drops the drill lock and refuses further changes.
func (b *Backend) Close() {
	b.mu.Lock()
	b.endFaultLocked(adminapi.DrillEndedStopped)
	b.dropLocked()
	b.closed = true
	b.mu.Unlock()
	b.cfg.Hooks.peerTraffic.Stop()
	b.cfg.Hooks.allTraffic.Stop()
	b.helpers.Wait()
}

// DrillStatus implements masterui.Drills.
func (b *Backend) DrillStatus() adminapi.DrillStatus {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.statusLocked()
}

func (b *Backend) statusLocked() adminapi.DrillStatus {
	st := b.cfg.Node.Status()
	out := adminapi.DrillStatus{
		Node:        st.Address,
		NodeID:      st.NodeID,
		BootID:      st.BootID,
		NowMillis:   time.Now().UnixMilli(),
		ExitMethod:  "SIGKILL",
		PauseMethod: "SIGSTOP",
		CannotPause: b.cannotPause(),
	}
	if b.lock != nil {
		out.Lock = new(b.lock.DrillLock)
	}
	if b.fault != nil {
		out.Fault = new(b.fault.DrillFault)
	}
	if b.last != nil {
		out.Last = new(*b.last)
	}
	out.Supervisor, out.StartCommand = findSupervisor()
	if b.cfg.Hooks.inProcess {
		out.ExitMethod = "simulated crash in a shared process"
		out.PauseMethod = "all connections blocked in a shared process"
		out.Supervisor = "the shared process"
	}
	return out
}

// update runs change with b.mu held and returns the resulting status.
func (b *Backend) update(change func() error) (adminapi.DrillStatus, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return adminapi.DrillStatus{}, refused("this master is stopping")
	}
	err := change()
	return b.statusLocked(), err
}

// afterFunc is like time.AfterFunc, but calls fn with b.mu held.
func (b *Backend) afterFunc(delay time.Duration, fn func()) *time.Timer {
	return time.AfterFunc(delay, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		fn()
	})
}

// recordLocked writes an action of the drill that holds the drill lock to the log and the events.
func (b *Backend) recordLocked(action, subject, detail string) {
	holder := b.lock.holder()
	level := hclog.Warn
	if b.cfg.Hooks.inProcess { // drills are routine in a development cluster
		level = hclog.Info
	}
	b.cfg.Log.Log(level, "drill", "action", action, "subject", subject, "detail", detail, "drill", holder)
	b.cfg.Record(adminapi.Event{Kind: "drill", Subject: subject, Message: action + ": " + holder, Reason: detail})
}

func refused(format string, args ...any) error {
	return adminapi.Errorf(adminapi.CodeRefused, format, args...)
}

func badRequest(format string, args ...any) error {
	return adminapi.Errorf(adminapi.CodeBadRequest, format, args...)
}
