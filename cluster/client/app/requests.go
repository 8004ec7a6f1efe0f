package app

import (
	"context"
	"errors"
	"fmt"
	"time"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// RequestExecutors sets the total number of executors. It retries, following leader changes, until ctx ends.
func (a *App) RequestExecutors(ctx context.Context, total int32) error {
	if total < 0 {
		return fmt.Errorf("invalid executor total %d", total)
	}
	return a.askLeader(ctx, nil, masterEndpoint, &sparkmsg.RequestExecutors{
		AppID:                       a.ID(),
		ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{{Profile: a.desc.DefaultProfile, Total: total}},
	})
}

// KillExecutors asks the master to kill executors, retrying like RequestExecutors. The master replaces them unless the
// total has been lowered. It does not report their exit (Master.handleKillExecutors), so they count as KILLED, without
// an exit status, once they are disconnected.
func (a *App) KillExecutors(ctx context.Context, ids []int32) error {
	if len(ids) == 0 {
		return nil
	}
	msg := &sparkmsg.KillExecutors{AppID: a.ID()}
	for _, id := range ids {
		msg.ExecutorIDs = append(msg.ExecutorIDs, fmt.Sprint(id))
	}
	a.updateLive(ids, func(e *executor) { e.Stopping = true })
	if err := a.askLeader(ctx, nil, masterEndpoint, msg); err != nil {
		return err
	}
	a.updateLive(ids, func(e *executor) {
		e.killed = true
		if e.conn == nil {
			a.disconnectedLocked(e)
		}
	})
	return nil
}

// updateLive calls fn, under the lock, for each of the executors that has not ended.
func (a *App) updateLive(ids []int32, fn func(*executor)) {
	a.update(func() {
		for _, id := range ids {
			if e := a.executors[id]; e != nil && e.Ended.IsZero() {
				fn(e)
			}
		}
	})
}

type response struct {
	msg sparkmsg.Message
	err error
}

// askLeader repeats an idempotent request until a leader responds, and expects true. It abandons an attempt as soon as
// the leader changes. If oneWay is not nil, it is sent before each attempt.
func (a *App) askLeader(ctx context.Context, oneWay sparkmsg.Message, endpoint string, msg sparkmsg.Message) error {
	var lastErr error
	for {
		a.mu.Lock()
		id := a.id
		leader := a.leader
		ended := a.ended
		a.mu.Unlock()
		switch {
		case ended != nil:
			return ended
		case id == "":
			return ErrNotRegistered
		case ctx.Err() != nil:
			return errors.Join(ctx.Err(), lastErr)
		}
		if oneWay != nil {
			a.send(leader.route, oneWay)
		}
		var resp *response
		a.rpc.Ask(leader.route, endpoint, a.version, msg, a.cfg.Timers.Ask, func(m sparkmsg.Message, err error) {
			a.update(func() { resp = &response{m, sparkrpc.AnswerOnly(err)} })
		})
		var got *response // A late callback may still write resp.
		err := a.await(ctx, func() bool {
			got = resp
			return got != nil || a.leader.epoch != leader.epoch
		})
		if err != nil || got == nil {
			continue // The checks above report an error.
		}
		if got.err == nil {
			return checkResponse(leader.route, msg, got.msg)
		}
		lastErr = fmt.Errorf("%s to %s: %w", msg.MessageName(), leader.route, got.err)
		a.log.Debug("request failed, retrying", "error", lastErr)
		select {
		case <-time.After(a.cfg.Timers.AskRetry):
		case <-ctx.Done():
		case <-a.done:
		}
	}
}

func checkResponse(leader frame.Address, request, resp sparkmsg.Message) error {
	b, ok := resp.(*sparkmsg.Boolean)
	if !ok {
		return fmt.Errorf("%s to %s: unexpected response %s", request.MessageName(), leader, resp.MessageName())
	}
	if !b.Value {
		return fmt.Errorf("%s to %s: %w", request.MessageName(), leader, ErrRefused)
	}
	return nil
}

// Stop shuts the application down in order: it sets the total to 0, stops the executors, waits for them and
// unregisters. It returns the steps that were not confirmed within Timers.Stop and ctx; the master kills any executors
// that are left. The App is closed in any case.
func (a *App) Stop(ctx context.Context) error {
	defer a.Close()
	a.mu.Lock()
	a.stopping = true
	id := a.id
	ended := a.ended
	a.mu.Unlock()
	if id == "" || ended != nil {
		return nil
	}
	a.log.Info("stopping application", "app_id", id)
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Timers.Stop)
	defer cancel()
	// Reserve the last quarter of the time for unregistering.
	deadline, _ := ctx.Deadline()
	stopCtx, cancel := context.WithTimeout(ctx, time.Until(deadline)*3/4)
	defer cancel()

	var errs []error
	if err := a.RequestExecutors(stopCtx, 0); err != nil { // Otherwise each stopped executor is replaced.
		errs = append(errs, fmt.Errorf("set executor total to 0: %w", err))
	}
	if err := a.stopExecutors(stopCtx); err != nil && !errors.Is(err, ErrEnded) {
		errs = append(errs, err)
	}
	// The response to CheckExistence proves that the message before it has arrived.
	err := a.askLeader(ctx, &sparkmsg.UnregisterApplication{AppID: id},
		sparkrpc.VerifierEndpoint, &sparkmsg.CheckExistence{Name: masterEndpoint})
	if err != nil && !errors.Is(err, ErrEnded) {
		errs = append(errs, fmt.Errorf("unregister %s: %w", id, err))
	}
	return errors.Join(errs...)
}

// stopExecutors stops the registered executors, has the master kill the others, and waits until all have ended.
func (a *App) stopExecutors(ctx context.Context) error {
	for {
		var live, unregistered []int32
		err := a.await(ctx, func() bool {
			live, unregistered = nil, nil
			for id, e := range a.executors {
				if !e.Ended.IsZero() {
					continue
				}
				live = append(live, id)
				e.Stopping = true
				a.sendStopLocked(e)
				if !e.Reached(StepRegistered) {
					unregistered = append(unregistered, id)
				}
			}
			return len(live) == 0 || len(unregistered) > 0
		})
		if len(live) == 0 {
			return nil
		}
		if err == nil {
			err = a.KillExecutors(ctx, unregistered)
		}
		if err != nil {
			return fmt.Errorf("stop executors %v: %w", live, err)
		}
	}
}
