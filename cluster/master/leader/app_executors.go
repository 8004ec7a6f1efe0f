package leader

import (
	"errors"
	"fmt"
	"strconv"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// maxLoggedIDs bounds the executor IDs in one log line.
const maxLoggedIDs = 20

var errSuperseded = errors.New("superseded by a later request for executors")

// authorizeRequest fails a request about an active application unless it comes from its driver.
func (r *appRegistry) authorizeRequest(src source, id string, msg sparkmsg.Message, reply replyFunc) bool {
	if app := r.view().ActiveApplication(id); app != nil && !r.claims.authorize(src, app.Driver, msg) {
		reply(nil, errNotOwner)
		return false
	}
	return true
}

// sessionForRequest returns the application and session for a driver's request. If the application is not active, it
// answers the request with false and returns nil.
func (r *appRegistry) sessionForRequest(id string, reply replyFunc) (*fsm.Application, *appSession) {
	if app := r.view().ActiveApplication(id); app != nil {
		return app, r.touch(app)
	}
	r.removals.ensureNotified(r.view().Application(id)) // The driver is evidently still running.
	r.replyFromState(reply, false)
	return nil, nil
}

// requestExecutors handles RequestExecutors, which sets the target number of executors per resource profile (B-131).
func (r *appRegistry) requestExecutors(m *sparkmsg.RequestExecutors, reply replyFunc) {
	app, a := r.sessionForRequest(m.AppID, reply)
	if app == nil {
		r.log.InfoThrottled("Unknown application " + m.AppID + " requested executors")
		return
	}
	// A driver lists every profile that it has ever created. Leave out unchanged targets, unless an earlier request is
	// about to change them. An unknown profile has target 0, and the first definition of a profile is final.
	var targets []fsm.ProfileTarget
	growth := 0
	for _, requested := range m.ResourceProfileToTotalExecs {
		target := fsm.ProfileTarget{Profile: toFSMProfile(&requested.Profile), Total: int(requested.Total)}
		existing, known := app.Profile(target.Profile.ID)
		if a.pendingTargets == 0 && existing.Target == target.Total {
			continue
		}
		targets = append(targets, target)
		if !known {
			growth += target.Profile.HeapBytes()
		}
	}
	if len(targets) == 0 {
		r.replyFromState(reply, true)
		return
	}
	held, err := r.ledger.reserve(app.Source, growth)
	if err != nil {
		r.log.WarnThrottled("request for executors rejected", "app_id", a.id, "error", err)
		reply(nil, err)
		return
	}
	a.pendingTargets++
	a.targetSeq++
	r.proposeTargets(a, a.targetSeq, targets, func(resp sparkmsg.Message, err error) {
		held.release()
		a.pendingTargets--
		reply(resp, err)
	})
}

// proposeTargets retries until the targets are committed or superseded, because a driver does not repeat a failed
// request until it wants a different number.
func (r *appRegistry) proposeTargets(a *appSession, seq int, targets []fsm.ProfileTarget, reply replyFunc) {
	if seq != a.targetSeq {
		reply(nil, errSuperseded)
		return
	}
	cmd := fsm.SetTargets{Meta: r.meta(), AppID: a.id, Targets: targets, DropIdleProfiles: true}
	r.propose(cmd, func(result fsm.Result) {
		reply(&sparkmsg.Boolean{Value: result.Value.(bool)}, nil)
		r.planner.request()
	}, r.retryOrReply(func() { r.proposeTargets(a, seq, targets, reply) }, reply))
}

// killExecutors handles KillExecutors (B-130).
func (r *appRegistry) killExecutors(m *sparkmsg.KillExecutors, reply replyFunc) {
	if app, _ := r.sessionForRequest(m.AppID, reply); app == nil {
		r.log.InfoThrottled("Unregistered application " + m.AppID + " requested us to kill executors!")
		return
	}
	cmd := fsm.KillExecutors{AppID: m.AppID}
	for _, text := range m.ExecutorIDs {
		if id, err := strconv.ParseInt(text, 10, 32); err == nil {
			cmd.IDs = append(cmd.IDs, int(id))
		} else {
			r.log.WarnThrottled("Encountered executor with a non-integer ID: "+text+". Ignoring", "app_id", m.AppID)
		}
	}
	r.proposeKills(cmd, reply)
}

// proposeKills retries until the command is committed, because the driver already counts the executors as gone.
func (r *appRegistry) proposeKills(cmd fsm.KillExecutors, reply replyFunc) {
	cmd.Meta = r.meta()
	r.propose(cmd, func(result fsm.Result) {
		res := result.Value.(fsm.KillResult)
		if len(res.Unknown) > 0 {
			r.log.InfoThrottled("application tried to kill unknown executors",
				"app_id", cmd.AppID, "executors", res.Unknown[:min(len(res.Unknown), maxLoggedIDs)])
		}
		reply(&sparkmsg.Boolean{Value: res.Known}, nil)
		r.planner.request()
	}, r.retryOrReply(func() { r.proposeKills(cmd, reply) }, reply))
}

// executorStateChanged handles a worker's ExecutorStateChanged (B-122 to B-128). Every path replies, because a worker
// without a response retries and eventually exits.
func (r *appRegistry) executorStateChanged(src source, m *sparkmsg.ExecutorStateChanged, reply replyFunc) {
	view, key := r.view(), fsm.ExecutorKey{AppID: m.AppID, ExecID: int(m.ExecID)}
	sender := view.WorkerAt(src.address())
	stopping := false
	if sender != nil {
		r.launcher.executorReported(sender.ID, key, m.State)
		stopping = r.workers.noteShutdown(sender.ID, m.Message)
	}
	switch e := view.Executor(key); {
	case e == nil:
		r.log.InfoThrottled("Got status update for unknown executor "+key.String(), "state", m.State)
		if sender != nil && !m.State.Finished() { // A launch that was written off has arrived after all.
			r.launcher.killExecutor(sender.Ref(), key)
		}
		r.replyFromState(reply, true)
	case sender == nil || sender.ID != e.WorkerID:
		r.log.WarnThrottled("ignoring executor update from a sender other than its worker",
			"executor", key, "from", src.from, "state", m.State)
		r.refused(src.conn, m.MessageName(), errNotOwner.Error())
		// An error would delay the worker's next updates by minutes. If its connection was released while this one was
		// in flight, its report repairs the state.
		r.replyFromState(reply, true)
	default:
		message := m.Message
		if message != nil {
			message = new(truncate(r.cfg.redacted(*message), fsm.MaxTextBytes)) // It may wait in an outbox.
		}
		r.proposeExecutorState(fsm.ExecutorChanged{
			AppID: key.AppID, ExecID: key.ExecID, WorkerID: sender.ID,
			State: fsm.ExecutorState(m.State), ExitStatus: convertOptional[int](m.ExitStatus),
			WorkerStopping: stopping, Message: message,
		}, reply)
	}
}

// proposeExecutorState retries until the update is committed. After an error Spark's worker waits two minutes before it
// repeats the update, and a finished executor would keep its resources that long (B-128).
func (r *appRegistry) proposeExecutorState(cmd fsm.ExecutorChanged, reply replyFunc) {
	cmd.Meta = r.meta()
	r.propose(cmd, func(result fsm.Result) {
		res := result.Value.(fsm.ExecutorChangedResult)
		if res.Known && cmd.State.Finished() {
			r.log.Info(fmt.Sprintf("Removing executor %s/%d because it is %s", cmd.AppID, cmd.ExecID, cmd.State))
		}
		if res.AppFailed {
			r.log.Error(fmt.Sprintf("Application with ID %s failed %d times; removing it",
				cmd.AppID, r.cfg.Settings.MaxExecutorRetries))
			r.finished(cmd.AppID, fsm.AppFailed, "too many executor failures")
		}
		reply(&sparkmsg.Boolean{Value: true}, nil)
		r.planner.request()
	}, r.retryOrReply(func() { r.proposeExecutorState(cmd, reply) }, reply))
}
