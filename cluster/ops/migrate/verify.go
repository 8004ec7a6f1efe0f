package migrate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

// verify waits for the takeover and reports what was lost. Meanwhile it stops those of Spark's masters that return.
func (m *Migration) verify(ctx context.Context) error {
	deadline := time.Now().Add(takeoverTimeout)
	for wait.Sleep(ctx, pollInterval) {
		m.stopReturned(ctx, "verify")
		done, err := m.tryVerify(ctx)
		if done {
			break
		}
		if err != nil && time.Now().After(deadline) {
			m.Report.problemf("%v; see raftctl status", err)
			break
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return m.reportLeftOut()
}

// tryVerify reports the losses if the takeover is complete and Config.Watch has passed.
func (m *Migration) tryVerify(ctx context.Context) (done bool, err error) {
	endpoint, status, err := m.cfg.Client.FindLeader(ctx)
	if err != nil {
		return false, err
	}
	if status.Takeover != nil {
		awaited := status.Takeover.Awaited
		return false, fmt.Errorf("%d workers and applications do not follow the new leader, such as %s at %s",
			len(awaited), awaited[0].ID, awaited[0].Address)
	}
	if time.Since(m.stoppedAt) <= m.cfg.Watch && len(m.sparkAddresses(ctx)) > 0 {
		return false, nil
	}
	if err := m.reportLosses(ctx, endpoint); err != nil {
		return false, err
	}
	return true, nil
}

// reportLosses reports the workers and imported applications that the leader at endpoint has given up.
func (m *Migration) reportLosses(ctx context.Context, endpoint string) error {
	var workers adminapi.WorkersResponse
	if err := m.cfg.Client.Get(ctx, endpoint, "/v1/workers", &workers); err != nil {
		return err
	}
	for _, w := range workers.Workers {
		if w.State == fsm.WorkerDead.String() {
			m.Report.problemf("worker %s is DEAD: %s", w.ID, w.Note)
		}
	}
	var apps adminapi.AppsResponse
	if err := m.cfg.Client.Get(ctx, endpoint, "/v1/apps", &apps); err != nil {
		return err
	}
	imported := m.apps()
	for _, a := range apps.Apps {
		i := slices.IndexFunc(imported, func(p Peer) bool { return p.ID == a.ID })
		if i < 0 {
			continue
		}
		if a.Attention == adminapi.AttentionSilent { // The takeover does not wait for a paused driver.
			m.Report.problemf("application %s is silent: %s", a.ID, a.WhyWaiting)
		} else if m.isLost(ctx, imported[i], a.State) {
			m.Report.problemf("application %s is %s: %s", a.ID, a.State, a.EndReason)
		}
	}
	return nil
}

// isLost reports whether the leader has given up an application that it shows in this state.
func (m *Migration) isLost(ctx context.Context, app Peer, state string) bool {
	// UNKNOWN is also the state of an application that has ended normally during the pause.
	if state == fsm.AppUnknown.String() {
		return !isGone(m.conns.checkEndpoints(ctx, []Peer{app}, appEndpoint)[0])
	}
	return state == fsm.AppFailed.String()
}

// reportLeftOut reports the running executors of imported applications for which the import had no room.
func (m *Migration) reportLeftOut() error {
	snapshot, err := m.snapshot()
	if err != nil {
		return err
	}
	view := snapshot.View()
	for _, e := range m.state.Import.Executors {
		_, wanted := view.Application(e.AppID)
		_, imported := view.Executor(fsm.ExecutorKey{AppID: e.AppID, ExecID: e.ExecID})
		exited := func(c fsm.ExecutorChanged) bool { return c.AppID == e.AppID && c.ExecID == e.ExecID }
		if wanted && !imported && !slices.ContainsFunc(m.state.Import.ExecutorExits, exited) {
			m.Report.problemf("executor %s/%d did not fit its worker or application and is killed", e.AppID, e.ExecID)
		}
	}
	return nil
}
