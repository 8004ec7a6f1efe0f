package app

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"raftmaster/transport/spark/sparkmsg"
)

// Executors returns all live executors and the 1000 that ended last, sorted by ID.
func (a *App) Executors() []Executor {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.snapshotLocked()
}

// Executor returns one executor, or false if it is unknown.
func (a *App) Executor(id int32) (Executor, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if e := a.executors[id]; e != nil {
		return e.Executor, true
	}
	return Executor{}, false
}

func (a *App) snapshotLocked() (list []Executor) {
	for _, id := range slices.Sorted(maps.Keys(a.executors)) {
		list = append(list, a.executors[id].Executor)
	}
	return list
}

// Wait blocks until cond is true for the executors, and returns them. If ctx or the application ends first, it returns
// the last executors with an error. cond must not block or call the App.
func (a *App) Wait(ctx context.Context, cond func([]Executor) bool) (list []Executor, err error) {
	err = a.await(ctx, func() bool {
		list = a.snapshotLocked()
		return cond(list)
	})
	return list, err
}

// ThreadDump requests an executor's stack traces, which proves that its JVM works. The executor must have reached
// StepBlockManager.
func (a *App) ThreadDump(ctx context.Context, id int32) (*sparkmsg.ThreadDump, error) {
	dump, err := a.threadDump(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("thread dump of executor %d: %w", id, err)
	}
	return dump, nil
}

func (a *App) threadDump(ctx context.Context, id int32) (*sparkmsg.ThreadDump, error) {
	result := make(chan response, 1)
	asked := false
	a.updateLive([]int32{id}, func(e *executor) {
		if e.conn != nil && e.Reached(StepBlockManager) {
			asked = true
			e.conn.Ask(e.blockManagerEndpoint, a.version, &sparkmsg.TriggerThreadDump{}, a.cfg.Timers.Ask,
				func(m sparkmsg.Message, err error) { result <- response{m, err} })
		}
	})
	if !asked {
		return nil, ErrNoExecutor
	}
	select {
	case resp := <-result:
		if dump, ok := resp.msg.(*sparkmsg.ThreadDump); ok {
			return dump, nil
		}
		if resp.err != nil {
			return nil, resp.err
		}
		return nil, fmt.Errorf("unexpected response %T", resp.msg)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// DecommissionExecutor asks an executor to finish its work and migrate its blocks. It is stopped when it has done so.
func (a *App) DecommissionExecutor(id int32) error {
	err := fmt.Errorf("decommission executor %d: %w", id, ErrNoExecutor)
	a.updateLive([]int32{id}, func(e *executor) {
		if e.conn != nil {
			err = nil
			a.decommissionLocked(e)
		}
	})
	return err
}
