package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/sockerr"
	"raftmaster/transport/wait"
)

const (
	// lockTTL is how long a master waits for a renewal before it removes the drill's fault.
	lockTTL       = 6 * time.Second
	renewInterval = time.Second
)

// lock takes the drill lock of all masters or of none, and renews it until release is called. A release also removes
// any remaining fault. release returns one problem for each master that it could not reach.
func (d *runner) lock(ctx context.Context, members []*member) (release func() []string, err error) {
	errs := wait.Map(members, func(m *member) error { return d.renew(ctx, m.Master) })
	failed := causes{}
	for i, m := range members {
		failed.add(m.Address, errs[i])
	}
	ctx = context.WithoutCancel(ctx)
	if err := failed.err(); err != nil {
		d.release(ctx, members)
		return nil, err
	}
	renewing, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, m := range members {
		wg.Go(func() {
			for wait.Sleep(renewing, renewInterval) {
				// Failures are expected while the master is down. The request is never canceled, so that it cannot
				// arrive after the release.
				_ = d.renew(ctx, m.Master)
			}
		})
	}
	return func() []string {
		stop()
		wg.Wait()
		return d.release(ctx, members)
	}, nil
}

func (d *runner) renew(ctx context.Context, m Master) error {
	req := adminapi.DrillLockRequest{Drill: d.id, By: d.By, TTLMillis: lockTTL.Milliseconds()}
	_, err := post[adminapi.DrillStatus](ctx, d.Client, requestTimeout, m, "/v1/drill/lock", req)
	return err
}

func (d *runner) release(ctx context.Context, members []*member) []string {
	req := adminapi.DrillReleaseRequest{Drill: d.id}
	problems := wait.Map(members, func(m *member) string {
		_, err := post[adminapi.DrillStatus](ctx, d.Client, lockTTL, m.Master, "/v1/drill/release", req)
		// A master that has exited or restarted holds no lock.
		if err != nil && adminapi.ErrorCode(err) != adminapi.CodeRefused && !errors.Is(err, sockerr.Refused) {
			return fmt.Sprintf("release the drill lock on %s: %v; it expires within %s", m.Address, err, lockTTL)
		}
		return ""
	})
	return slices.DeleteFunc(problems, func(p string) bool { return p == "" })
}

// inject starts a fault on a master, or removes it for DrillEnd. It renews the lock first, because a restarted master
// has lost it.
func (d *runner) inject(ctx context.Context, m Master, req adminapi.DrillFaultRequest) (adminapi.DrillStatus, error) {
	if req.Kind != adminapi.DrillEnd {
		if err := d.renew(ctx, m); err != nil {
			return adminapi.DrillStatus{}, err
		}
	}
	req.Drill = d.id
	return post[adminapi.DrillStatus](ctx, d.Client, requestTimeout, m, "/v1/drill/"+req.Kind, req)
}
