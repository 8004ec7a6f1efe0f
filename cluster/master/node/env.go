package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/limit"
)

// env is what all parts of a Node share: its configuration, identity, log, clock and lifetime. It leads to no other
// part.
type env struct {
	cfg      Config
	nodeID   string
	bootID   string
	log      hclog.Logger
	throttle limit.Throttle

	left    atomic.Bool     // Leave or Kill has been called
	ctx     context.Context // canceled when the node starts to stop
	cancel  context.CancelFunc
	spawnMu sync.Mutex // orders wg.Go before cancel
	wg      sync.WaitGroup
}

// now reads the boot clock.
func (e *env) now() time.Duration { return e.cfg.Faults.bootTime() }

func (e *env) stopping() bool { return e.ctx.Err() != nil }

// spawn runs f on a goroutine that shutdown waits for. If the node is stopping, it returns false instead.
func (e *env) spawn(f func()) bool {
	e.spawnMu.Lock()
	defer e.spawnMu.Unlock()
	if e.stopping() {
		return false
	}
	e.wg.Go(f)
	return true
}

// signal sends on a channel of capacity 1, unless a signal is pending already.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// atomicState holds one of a set of named states. The zero value holds the first.
type atomicState[S ~int32] struct{ v atomic.Int32 }

func (a *atomicState[S]) is(s S) bool { return a.v.Load() == int32(s) }

func (a *atomicState[S]) set(s S) { a.v.Store(int32(s)) }

// change enters the state to, but only from the state from.
func (a *atomicState[S]) change(from, to S) { a.v.CompareAndSwap(int32(from), int32(to)) }
