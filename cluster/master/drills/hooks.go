package drills

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/resolve"
)

// Hooks are the places where a drill interferes with a master or observes it. A nil *Hooks is valid and installs
// nothing, which is the case unless drills are enabled.
type Hooks struct {
	// inProcess means that the master shares its process, so signals cannot be used.
	inProcess bool

	peerTraffic *raftnet.Partitioner // traffic with other masters
	allTraffic  *raftnet.Partitioner // all other traffic, to simulate a pause; nil unless inProcess
	diskFull    atomic.Bool
	syncDelay   atomic.Int64 // nanoseconds

	history history
}

// NewHooks returns hooks without a fault. inProcess means that the master shares its process with others.
func NewHooks(inProcess bool) *Hooks {
	h := &Hooks{inProcess: inProcess, peerTraffic: raftnet.NewPartitioner()}
	if inProcess {
		h.allTraffic = raftnet.NewPartitioner()
	}
	return h
}

// NodeFaults returns the node's hooks for network and disk faults.
func (h *Hooks) NodeFaults() node.Faults {
	if h == nil {
		return node.Faults{}
	}
	return node.Faults{
		Partitioner: h.peerTraffic,
		WriteFault: func() error {
			if h.diskFull.Load() {
				return fmt.Errorf("drill: %w", syscall.ENOSPC)
			}
			return nil
		},
		BeforeSync: func() { time.Sleep(time.Duration(h.syncDelay.Load())) },
	}
}

// Listener wraps ln so that a simulated pause can block it.
func (h *Hooks) Listener(ln net.Listener) net.Listener {
	if h == nil {
		return ln
	}
	return h.allTraffic.Listener(ln)
}

// Dialer wraps dial so that a simulated pause can block it and its connections.
func (h *Hooks) Dialer(dial resolve.DialFunc) resolve.DialFunc {
	if h == nil || !h.inProcess {
		return dial
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if err := h.allTraffic.WaitDial(ctx, addr); err != nil {
			return nil, err
		}
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return h.allTraffic.Wrap(c), nil
	}
}

// Applied adds applied commands to the drill history. It does not block.
func (h *Hooks) Applied(batch []fsm.Applied) {
	if h != nil {
		h.history.add(batch)
	}
}

// Restored empties the drill history after a snapshot has replaced the entries up to index.
func (h *Hooks) Restored(index uint64) {
	if h != nil {
		h.history.reset(index)
	}
}
