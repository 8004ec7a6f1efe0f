package drills

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"raftmaster/transport/adminapi"
)

// responseDelay delays faults that would cut off the response to the request that injected them. It must cover the
// time that a loaded master takes to write the response.
const responseDelay = 500 * time.Millisecond

// fault is the active fault.
type fault struct {
	adminapi.DrillFault
	delay time.Duration // until it takes effect
	undo  func()        // is called with Backend.mu held
	timer *time.Timer   // ends it; nil for an exit or a restart
}

// due reports whether the fault's duration is over.
func (f *fault) due() bool { return f.ExpiresMillis > 0 && time.Now().UnixMilli() >= f.ExpiresMillis }

// hasDuration reports whether faults of a kind end by themselves.
func hasDuration(kind string) bool {
	return kind != adminapi.DrillExit && kind != adminapi.DrillRestart
}

// Inject implements masterui.Drills.
func (b *Backend) Inject(ctx context.Context, req adminapi.DrillFaultRequest) (adminapi.DrillStatus, error) {
	if req.Kind != adminapi.DrillEnd {
		b.cfg.Node.Check(ctx) // validateLocked relies on the tolerance
	}
	var delay time.Duration
	st, err := b.update(func() error {
		if b.lock == nil || b.lock.Drill != req.Drill {
			return refused("drill %q has not locked this master; lock every master before injecting a fault", req.Drill)
		}
		if req.Kind == adminapi.DrillEnd {
			b.endFaultLocked(adminapi.DrillEndedRequested)
			return nil
		}
		peers, err := b.validateLocked(req)
		if err != nil {
			return err
		}
		if req.DryRun {
			return nil
		}
		if err := b.startFaultLocked(req, peers); err != nil {
			return adminapi.Errorf(adminapi.CodeInternal, "inject %s fault: %v", req.Kind, err)
		}
		delay = b.fault.delay
		return nil
	})
	st.StartsInMillis = delay.Milliseconds()
	return st, err
}

// validateLocked rejects invalid and unsafe faults. For a partition it returns the affected peers.
func (b *Backend) validateLocked(req adminapi.DrillFaultRequest) ([]adminapi.Peer, error) {
	validDuration := req.DurationMillis >= 1 && req.DurationMillis <= adminapi.DrillMaxMillis
	validDelay := req.DelayMillis >= 1 && req.DelayMillis <= adminapi.DrillMaxDelayMillis
	q := b.cfg.Quorum()
	switch {
	case b.fault != nil:
		return nil, refused("a %s fault is already active on this master", b.fault.Kind)
	case hasDuration(req.Kind) && !validDuration:
		return nil, badRequest("duration_millis must be from 1 to %d", adminapi.DrillMaxMillis)
	case req.Kind == adminapi.DrillSlowDisk && !validDelay:
		return nil, badRequest("delay_millis must be from 1 to %d", adminapi.DrillMaxDelayMillis)
	case q.Tolerance < 1:
		return nil, refused("%s: losing another would stop the cluster", q.Text())
	case req.Kind == adminapi.DrillPause && b.cannotPause() != "":
		return nil, refused("%s", b.cannotPause())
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
			return nil, adminapi.Errorf(adminapi.CodeNotFound, "no other master has the id or address %q", name)
		}
		selected = append(selected, others[i])
	}
	return selected, nil
}

// startFaultLocked injects a validated fault and schedules its end.
func (b *Backend) startFaultLocked(req adminapi.DrillFaultRequest, peers []adminapi.Peer) error {
	f := &fault{DrillFault: adminapi.DrillFault{
		Kind:          req.Kind,
		Drill:         req.Drill,
		By:            b.lock.By,
		StartedMillis: time.Now().UnixMilli(),
	}}
	if err := b.applyLocked(f, req, peers); err != nil {
		return err
	}
	b.fault = f
	b.recordLocked("fault started", f.Kind, f.Detail)
	if hasDuration(f.Kind) {
		end := f.delay + time.Duration(req.DurationMillis)*time.Millisecond
		f.ExpiresMillis = f.StartedMillis + end.Milliseconds()
		f.timer = b.afterFunc(end, func() {
			if b.fault == f {
				b.endFaultLocked(adminapi.DrillEndedDuration)
			}
		})
	}
	return nil
}

// applyLocked puts a fault into effect, and sets its Detail, delay and undo.
func (b *Backend) applyLocked(f *fault, req adminapi.DrillFaultRequest, peers []adminapi.Peer) error {
	hooks := b.cfg.Hooks
	switch req.Kind {
	case adminapi.DrillExit, adminapi.DrillRestart:
		f.Detail = "the master exits"
		f.delay = responseDelay
		timer := time.AfterFunc(f.delay, func() { b.exit(req.Kind == adminapi.DrillRestart) })
		f.undo = func() { timer.Stop() }
	case adminapi.DrillPause:
		duration := time.Duration(req.DurationMillis) * time.Millisecond
		f.Detail = "the master pauses for " + duration.String()
		f.delay = responseDelay
		undo, err := b.pauseLocked(f.delay, duration)
		if err != nil {
			return err
		}
		f.undo = undo
	case adminapi.DrillPartition:
		f.Detail = "this master is partitioned from"
		var names []string
		for _, p := range peers {
			f.Detail += " " + p.Address
			names = append(names, p.Address)
			if p.NodeID != "" {
				names = append(names, p.NodeID)
			}
		}
		hooks.peerTraffic.Cut(names...)
		f.undo = hooks.peerTraffic.Heal
	case adminapi.DrillSlowDisk:
		f.Detail = fmt.Sprintf("each log sync is delayed by %d ms", req.DelayMillis)
		hooks.syncDelay.Store(req.DelayMillis * int64(time.Millisecond))
		f.undo = func() { hooks.syncDelay.Store(0) }
	case adminapi.DrillFullDisk:
		f.Detail = "each log write fails: no space left on device"
		hooks.diskFull.Store(true)
		f.undo = func() { hooks.diskFull.Store(false) }
	default:
		return errors.New("unknown kind")
	}
	return nil
}

// pauseLocked pauses the master after the delay and returns a function, to be called with b.mu held, that ends the
// pause. A master that shares its process blocks all its traffic instead of stopping.
func (b *Backend) pauseLocked(delay, duration time.Duration) (undo func(), err error) {
	hooks := b.cfg.Hooks
	if !hooks.inProcess {
		return b.stopProcess(delay, duration)
	}
	ended := false // the timer may already have fired and be waiting for b.mu
	timer := b.afterFunc(delay, func() {
		if !ended {
			hooks.allTraffic.Cut()
			hooks.peerTraffic.Cut()
		}
	})
	return func() {
		ended = true
		timer.Stop()
		hooks.peerTraffic.Heal()
		hooks.allTraffic.Heal()
	}, nil
}

// endFaultLocked ends the active fault, if any. how is one of the adminapi.DrillEnded constants.
func (b *Backend) endFaultLocked(how string) {
	f := b.fault
	if f == nil {
		return
	}
	if f.timer != nil {
		f.timer.Stop()
	}
	f.undo()
	f.Ended = how
	f.EndedMillis = time.Now().UnixMilli()
	b.last = &f.DrillFault
	b.fault = nil
	b.recordLocked("fault ended", f.Kind, fmt.Sprintf("%s, after %d ms", how, f.EndedMillis-f.StartedMillis))
}
