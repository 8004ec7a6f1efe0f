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

// executorHandler handles the requests of drivers for more or fewer executors, and the updates of workers about them.
type executorHandler struct {
	cfg        *Config
	log        *logger
	view       func() stateView
	budget     *budgetTracker
	net        *messenger
	raft       *proposer
	workers    *workerTable
	replan     func()
	claims     *claimArbiter
	removals   *removalNotifier
	appMonitor *appMonitor
	launcher   *launcher
	touch      func(*fsm.Application) *appSession // appRegistry.touch
}

// authorizeRequest fails a request about an active application unless it comes from its driver.
func (h *executorHandler) authorizeRequest(src source, id string, msg sparkmsg.Message, reply replyFunc) bool {
	if app := h.view().ActiveApplication(id); app != nil && !h.claims.authorize(src, app.Driver, msg) {
		reply(nil, errNotOwner)
		return false
	}
	return true
}

// sessionForRequest returns the application and session for a driver's request. If the application is not active, it
// answers the request with false and returns nil.
func (h *executorHandler) sessionForRequest(id string, reply replyFunc) (*fsm.Application, *appSession) {
	if app := h.view().ActiveApplication(id); app != nil {
		return app, h.touch(app)
	}
	h.removals.ensureNotified(h.view().Application(id)) // The driver is evidently still running.
	h.net.replyFromState(reply, false)
	return nil, nil
}

// request handles RequestExecutors (B-131).
func (h *executorHandler) request(src source, m *sparkmsg.RequestExecutors, reply replyFunc) {
	if !h.authorizeRequest(src, m.AppID, m, reply) {
		return
	}
	name := m.MessageName() + " of " + m.AppID // The callback must not keep the decoded profiles.
	h.setTargets(m, func(resp sparkmsg.Message, err error) {
		if errors.Is(err, fsm.ErrOverBudget) || isPermanent(err) { // The driver only logs the error, and waits.
			h.log.refused(src.conn, name, err.Error())
		}
		reply(resp, err)
	})
}

// setTargets sets the target number of executors per resource profile.
func (h *executorHandler) setTargets(m *sparkmsg.RequestExecutors, reply replyFunc) {
	app, a := h.sessionForRequest(m.AppID, reply)
	if app == nil {
		h.log.InfoThrottled("Unknown application " + m.AppID + " requested executors")
		return
	}
	// A driver lists every profile that it has ever created. Leave out unchanged targets, unless an earlier request is
	// about to change them. An unknown profile has target 0, and the first definition of a profile is final.
	var targets []fsm.ProfileTarget
	growth := 0
	for _, requested := range m.ResourceProfileToTotalExecs {
		profile := toFSMProfile(&requested.Profile, h.view().ProtocolVersion())
		target := fsm.ProfileTarget{Profile: profile, Total: int(requested.Total)}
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
		h.net.replyFromState(reply, true)
		return
	}
	held, err := h.budget.reserve(app.Source, growth)
	if err != nil {
		h.log.WarnThrottled("request for executors rejected", "app_id", a.id, "error", err)
		reply(nil, err)
		return
	}
	a.pendingTargets++
	a.targetSeq++
	h.proposeTargets(a, a.targetSeq, targets, func(resp sparkmsg.Message, err error) {
		held.release()
		a.pendingTargets--
		reply(resp, err)
	})
}

// proposeTargets retries until the targets are committed or superseded, because a driver does not repeat a failed
// request until it wants a different number.
func (h *executorHandler) proposeTargets(a *appSession, seq int, targets []fsm.ProfileTarget, reply replyFunc) {
	if seq != a.targetSeq {
		reply(nil, errSuperseded)
		return
	}
	cmd := fsm.SetTargets{Meta: h.raft.meta(), AppID: a.id, Targets: targets, DropIdleProfiles: true}
	h.raft.propose(cmd, func(result fsm.Result) {
		reply(&sparkmsg.Boolean{Value: result.Value.(bool)}, nil)
		h.replan()
	}, h.raft.retryOrReply(func() { h.proposeTargets(a, seq, targets, reply) }, reply))
}

// kill handles KillExecutors (B-130).
func (h *executorHandler) kill(src source, m *sparkmsg.KillExecutors, reply replyFunc) {
	if !h.authorizeRequest(src, m.AppID, m, reply) {
		return
	}
	if app, _ := h.sessionForRequest(m.AppID, reply); app == nil {
		h.log.InfoThrottled("Unregistered application " + m.AppID + " requested us to kill executors!")
		return
	}
	cmd := fsm.KillExecutors{AppID: m.AppID}
	for _, text := range m.ExecutorIDs {
		if id, err := strconv.ParseInt(text, 10, 32); err == nil {
			cmd.IDs = append(cmd.IDs, int(id))
		} else {
			h.log.WarnThrottled("Encountered executor with a non-integer ID: "+text+". Ignoring", "app_id", m.AppID)
		}
	}
	h.proposeKills(cmd, reply)
}

// proposeKills retries until the command is committed, because the driver already counts the executors as gone.
func (h *executorHandler) proposeKills(cmd fsm.KillExecutors, reply replyFunc) {
	cmd.Meta = h.raft.meta()
	h.raft.propose(cmd, func(result fsm.Result) {
		res := result.Value.(fsm.KillResult)
		if len(res.Unknown) > 0 {
			h.log.InfoThrottled("application tried to kill unknown executors",
				"app_id", cmd.AppID, "executors", res.Unknown[:min(len(res.Unknown), maxLoggedIDs)])
		}
		reply(&sparkmsg.Boolean{Value: res.Known}, nil)
		h.replan()
	}, h.raft.retryOrReply(func() { h.proposeKills(cmd, reply) }, reply))
}

// stateChanged handles a worker's ExecutorStateChanged (B-122 to B-128). Every path replies, because a worker
// without a response retries and eventually exits.
func (h *executorHandler) stateChanged(src source, m *sparkmsg.ExecutorStateChanged, reply replyFunc) {
	view := h.view()
	key := fsm.ExecutorKey{AppID: m.AppID, ExecID: int(m.ExecID)}
	sender := view.WorkerAt(src.address())
	stopping := false
	if sender != nil {
		h.launcher.executorReported(sender.ID, key, m.State)
		if w := h.workers.sessions[sender.ID]; w != nil {
			w.noteShutdown(m.Message)
			stopping = w.stopping
		}
	}
	e := view.Executor(key)
	switch {
	case e == nil:
		h.log.InfoThrottled("Got status update for unknown executor "+key.String(), "state", m.State)
		if sender != nil && !m.State.Finished() { // A launch that was written off has arrived after all.
			h.launcher.killExecutor(sender.Ref(), key)
		}
		h.net.replyFromState(reply, true)
	case sender == nil || sender.ID != e.WorkerID:
		h.log.WarnThrottled("ignoring executor update from a sender other than its worker",
			"executor", key, "from", src.from, "state", m.State)
		h.log.refused(src.conn, m.MessageName(), errNotOwner.Error())
		// An error would delay the worker's next updates by minutes. If its connection was released while this one was
		// in flight, its report repairs the state.
		h.net.replyFromState(reply, true)
	default:
		message := m.Message
		if message != nil {
			message = new(truncate(h.cfg.redacted(*message), fsm.MaxTextBytes)) // It may wait in an outbox.
		}
		h.proposeExecutorState(fsm.ExecutorChanged{
			AppID: key.AppID, ExecID: key.ExecID, WorkerID: sender.ID,
			State: fsm.ExecutorState(m.State), ExitStatus: convertOptional[int](m.ExitStatus),
			WorkerStopping: stopping, Message: message,
			WorkerFault: executorMetFault(h.cfg, view.Application(key.AppID), m),
		}, reply)
	}
}

// proposeExecutorState retries until the update is committed. After an error Spark's worker waits two minutes before it
// repeats the update, and a finished executor would keep its resources that long (B-128).
func (h *executorHandler) proposeExecutorState(cmd fsm.ExecutorChanged, reply replyFunc) {
	cmd.Meta = h.raft.meta()
	h.raft.propose(cmd, func(result fsm.Result) {
		res := result.Value.(fsm.ExecutorChangedResult)
		if res.Known && cmd.State.Finished() {
			h.log.Info(fmt.Sprintf("Removing executor %s/%d because it is %s", cmd.AppID, cmd.ExecID, cmd.State))
		}
		if res.Known && cmd.WorkerFault {
			h.log.WarnThrottled("worker cannot start processes", "worker_id", cmd.WorkerID, "error", *cmd.Message)
		}
		if res.AppFailed {
			h.log.Error(fmt.Sprintf("Application with ID %s failed %d times; removing it",
				cmd.AppID, h.cfg.Settings.MaxExecutorRetries))
			h.appMonitor.finished(cmd.AppID, fsm.AppFailed, "too many executor failures")
		}
		reply(&sparkmsg.Boolean{Value: true}, nil)
		h.replan()
	}, h.raft.retryOrReply(func() { h.proposeExecutorState(cmd, reply) }, reply))
}
