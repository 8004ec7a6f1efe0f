package leader

import (
	"strings"
	"time"

	"raftmaster/cluster/internal/timers"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// An application's spark.executorEnv.* settings are the only ones that reach the master in both deploy modes.
const (
	// envReclaim keeps fair sharing from taking the application's executors if it is "never".
	envReclaim = "RAFTMASTER_RECLAIM"
	// envUser is set by every driver (SparkContext.scala), to its own SPARK_USER or else its Hadoop user.
	envUser = "SPARK_USER"
)

// sharingEnvironment returns the variables of an executor's environment that concern fair sharing.
func sharingEnvironment(env []sparkmsg.EnvVar) []sparkmsg.EnvVar {
	var out []sparkmsg.EnvVar
	for _, v := range env {
		if v.Name == envReclaim || v.Name == envUser {
			out = append(out, v)
		}
	}
	return out
}

// setSharingFields sets cmd.NeverReclaim and cmd.Submitter from env, the environment that the application asks for its
// executors. cmd.User must be set already: Submitter is stored only if it names another user.
func setSharingFields(cmd *fsm.RegisterApplication, env []sparkmsg.EnvVar, cfg *Config) {
	for _, v := range env {
		switch v.Name {
		case envReclaim:
			cmd.NeverReclaim = strings.EqualFold(strings.TrimSpace(v.Value), "never")
		case envUser:
			cmd.Submitter = truncate(cfg.redacted(v.Value), fsm.MaxIDBytes)
		}
	}
	if cmd.Submitter == cmd.User {
		cmd.Submitter = ""
	}
}

// SetSharing replaces the cluster's setting for fair sharing, and reports whether it differed.
func (c *Core) SetSharing(sharing fsm.Sharing, done func(changed bool, err error)) {
	t := requireLeader(c, done)
	if t == nil {
		return
	}
	t.raft.propose(fsm.SetSharing{Meta: t.raft.meta(), Sharing: sharing}, func(r fsm.Result) {
		done(r.Value.(bool), nil)
		t.planner.request()
	}, failWith(done))
}

// executorStartLimit is the age by which an executor is taken to have registered with its driver. Spark's executor
// gives up after spark.network.timeout, which is two minutes by default.
const executorStartLimit = 5 * time.Minute

// parkReminder tells drivers again that an executor is parked, while it may still be starting. A driver forgets
// DECOMMISSIONED for an executor that has not registered with it yet, and then gives it tasks. The master cannot see
// that registration.
type parkReminder struct {
	view  func() stateView
	clock *termClock
	apps  *appTable

	next map[fsm.ExecutorKey]*timers.Timer
}

// remindLater arranges the next reminder for an executor, if it is parked and young. The intervals are half of its age,
// because a driver logs each reminder.
func (r *parkReminder) remindLater(key fsm.ExecutorKey) {
	r.next[key].Stop()
	delete(r.next, key)
	e := r.view().Executor(key)
	if e == nil || e.State != fsm.ExecutorParked {
		return
	}
	age := r.clock.since(time.UnixMilli(e.LaunchedAtMillis))
	if age < executorStartLimit {
		r.next[key] = r.clock.after(max(age/2, time.Second), func() { r.remind(key) })
	}
}

// remind tells the driver now, if the executor is still parked.
func (r *parkReminder) remind(key fsm.ExecutorKey) {
	view := r.view()
	if e := view.Executor(key); e != nil && e.State == fsm.ExecutorParked {
		r.apps.notify(view.Application(key.AppID).Ref(), parkedUpdate(key.ExecID))
	}
	r.remindLater(key)
}

// parkedUpdate returns the message that parks an executor. It must name no host, or the driver would drop the shuffle
// files of every executor there.
func parkedUpdate(execID int) *sparkmsg.ExecutorUpdated {
	return &sparkmsg.ExecutorUpdated{
		ID: int32(execID), State: sparkmsg.ExecutorDecommissioned, Message: new(fsm.MessageParked),
	}
}
