package drills

import (
	"context"
	"fmt"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/masterui"
)

// maxDrillText bounds a drill's id and author.
const maxDrillText = 128

// drillLock is the right of one drill to inject faults into this master.
type drillLock struct {
	adminapi.DrillLock
	expiry time.Time // on the monotonic clock
	timer  *time.Timer
}

func (l *drillLock) holder() string { return fmt.Sprintf("%s by %s from %s", l.Drill, l.By, l.Caller) }

// Lock implements masterui.Drills.
func (b *Backend) Lock(ctx context.Context, req adminapi.DrillLockRequest) (adminapi.DrillStatus, error) {
	return b.update(func() error {
		b.expireLocked()
		if err := b.checkLockRequestLocked(req); err != nil {
			return err
		}
		if b.lock == nil {
			owner := adminapi.DrillLock{Drill: req.Drill, By: req.By, Caller: masterui.CallerOf(ctx)}
			b.lock = &drillLock{DrillLock: owner}
			b.recordLocked("locked", req.Drill, "")
		} else {
			b.lock.timer.Stop()
		}
		ttl := time.Duration(req.TTLMillis) * time.Millisecond
		b.lock.expiry = time.Now().Add(ttl)
		b.lock.ExpiresMillis = b.lock.expiry.UnixMilli()
		b.lock.timer = b.afterFunc(ttl, b.expireLocked)
		return nil
	})
}

func (b *Backend) checkLockRequestLocked(req adminapi.DrillLockRequest) error {
	switch {
	case req.Drill == "" || len(req.Drill) > maxDrillText || len(req.By) > maxDrillText:
		return badRequest("a drill lock needs a drill id; the id and the author may have at most %d bytes",
			maxDrillText)
	case req.TTLMillis < adminapi.DrillMinLockMillis || req.TTLMillis > adminapi.DrillMaxLockMillis:
		return badRequest("ttl_millis must be from %d to %d", adminapi.DrillMinLockMillis, adminapi.DrillMaxLockMillis)
	case b.released == req.Drill:
		return refused("drill %s has already finished", req.Drill)
	case b.lock != nil && b.lock.Drill != req.Drill:
		return refused("another drill is running: %s; its drill lock expires at %s unless renewed",
			b.lock.holder(), b.lock.expiry.Format(time.TimeOnly))
	}
	return nil
}

// expireLocked ends the fault and the drill lock of a drill that has stopped renewing it.
func (b *Backend) expireLocked() {
	if b.lock == nil || time.Until(b.lock.expiry) > 0 {
		return
	}
	how := adminapi.DrillEndedAbandoned
	if b.fault != nil && b.fault.due() {
		how = adminapi.DrillEndedDuration // after a pause, both timers are due
	}
	b.endFaultLocked(how)
	b.recordLocked("lock expired", b.lock.Drill, "")
	b.dropLocked()
}

// dropLocked drops the drill lock, if a drill holds it.
func (b *Backend) dropLocked() {
	if b.lock != nil {
		b.lock.timer.Stop()
		b.lock = nil
	}
}

// Release implements masterui.Drills.
func (b *Backend) Release(_ context.Context, req adminapi.DrillReleaseRequest) (adminapi.DrillStatus, error) {
	return b.update(func() error {
		if b.lock != nil {
			if b.lock.Drill != req.Drill {
				return refused("this master is locked by another drill: %s", b.lock.holder())
			}
			b.endFaultLocked(adminapi.DrillEndedRequested)
			b.recordLocked("released", req.Drill, "")
			b.dropLocked()
		}
		b.released = req.Drill
		return nil
	})
}
