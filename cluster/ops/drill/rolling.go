package drill

import (
	"context"
	"slices"
	"strings"
	"time"

	"raftmaster/transport/adminapi"
)

// rollingRestart restarts every master, the leader last, and waits for a healthy cluster after each.
func (t *trial) rollingRestart(ctx context.Context) {
	r := t.round
	leader := t.cluster.leader
	r.Fault = "rolling restart of all masters"
	order := slices.DeleteFunc(slices.Clone(t.cluster.members), func(m *member) bool { return m == leader })
	slices.SortFunc(order, func(a, b *member) int { return strings.Compare(a.Address, b.Address) })
	start := time.Now()
	t.begin(start)
	for _, m := range append(order, leader) {
		result := Restarted{Master: m.Master}
		if m == leader {
			t.Progress("transferring leadership away from " + m.Address)
			done, ok := t.transferLeadership(ctx)
			t.start = start // the election steps count from the transfer, Total from the first restart
			if !ok || t.noLeader || ctx.Err() != nil {
				return
			}
			result.TransferMillis = &done.DurationMillis
		}
		result.BackMillis = t.restart(ctx, m.Master)
		r.Restarted = append(r.Restarted, result)
		if result.BackMillis == nil {
			return
		}
		_, failed := t.awaitHealthy(ctx)
		if ctx.Err() != nil {
			return
		}
		if len(failed) > 0 {
			t.problem("rolling restart stopped: %s", strings.Join(failed, "; "))
			return
		}
	}
	r.Steps.Total = t.elapsed(time.Now())
}

// restart restarts one master and returns the milliseconds until it recovered, or nil on failure.
func (t *trial) restart(ctx context.Context, m Master) *int64 {
	t.Progress("restarting " + m.Address)
	start := time.Now()
	st, err := t.inject(ctx, m, adminapi.DrillFaultRequest{Kind: adminapi.DrillRestart})
	if err != nil {
		t.problem("restart %s: %v", m.Address, err)
		return nil
	}
	start = start.Add(time.Duration(st.StartsInMillis) * time.Millisecond)
	t.monitor.record(start, m.Address, "FAULT: restart")
	if t.awaitRecovery(ctx, m, &st) == nil {
		return nil
	}
	return new(time.Since(start).Milliseconds())
}
