package exercise

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftmaster/cluster/ops/drill"
	"raftmaster/cmd/raftctl/internal/ctl"
)

// Limits of the text report. The JSON output is always complete.
const (
	maxListedRows = 60
	// maxDetailedRounds is the number of rounds above which passed rounds get only one line each.
	maxDetailedRounds = 3
)

// stepTitles maps the JSON names of the steps to their labels.
var stepTitles = map[string]string{
	"leader_gone":        "leader loss detected",
	"leader_elected":     "new leader elected",
	"leader_alive":       "new leader ALIVE",
	"first_registration": "first registration accepted",
	"workers_attached":   "last worker attached",
	"drivers_attached":   "last driver attached",
	"fault_ended":        "fault cleared",
	"target_back":        "master recovered",
	"total":              "total",
}

func millis(ms *int64) string {
	if ms == nil {
		return "-"
	}
	return fmt.Sprint(*ms, " ms")
}

func preflightTable(t *ctl.Table, r *drill.Report) {
	t.Row("CHECK", "OK", "DETAIL")
	for _, c := range r.Preflight {
		t.Row(c.Name, c.OK, c.Detail)
	}
	t.Row()
	labeled(t, "Plan", ctl.Shorten(r.Plan))
	labeled(t, "Skipped", r.Skipped)
}

func labeled(t *ctl.Table, label string, lines []string) {
	for _, line := range lines {
		t.Linef("%s: %s", label, line)
	}
}

// listRows prints up to maxListedRows rows and then the number of omitted ones.
func listRows[T any](t *ctl.Table, items []T, row func(T)) {
	for i, item := range items {
		if i == maxListedRows {
			t.Linef("  and %d more (see -o json)", len(items)-i)
			return
		}
		row(item)
	}
}

func reportTable(t *ctl.Table, r *drill.Report) {
	if len(r.Rounds) == 0 || r.Outcome == drill.Refused {
		return // no fault was injected, and the command's error says why
	}
	seed := ""
	if r.Random {
		seed = fmt.Sprint(", seed ", r.Seed)
	}
	t.Linef("Drill %s: %s by %s, cluster %s, %s%s", r.Drill, r.Kind, r.By, r.ClusterID, ctl.Time(r.StartedMillis), seed)
	labeled(t, "Skipped", r.Skipped)
	labeled(t, "PROBLEM", r.Problems)
	brief := len(r.Rounds) > maxDetailedRounds
	if brief {
		t.Row()
		t.Row("ROUND", "KIND", "MASTER", "NEW LEADER", "ALIVE", "REGISTRATION", "WORKERS", "DRIVERS", "RECOVERED",
			"TOTAL", "DIFFERENCES", "OUTCOME")
		for _, x := range r.Rounds {
			newLeader := ""
			if x.NewLeader.NodeID != x.Leader.NodeID {
				newLeader = x.NewLeader.Address
			}
			s := x.Steps
			t.Row(x.Number, x.Kind, x.Target.Address, newLeader,
				millis(s.LeaderAlive), millis(s.FirstRegistration), millis(s.WorkersAttached),
				millis(s.DriversAttached), millis(s.TargetBack), millis(s.Total), len(x.Differences), x.Outcome)
		}
	}
	for _, x := range r.Rounds {
		if !brief || x.Outcome != drill.Passed {
			roundTable(t, &x)
		}
	}
	if slices.ContainsFunc(r.Percentiles, func(p drill.Percentiles) bool { return p.Count > 1 }) {
		t.Row()
		t.Row("KIND", "STEP", "ROUNDS", "MIN", "MEDIAN", "P95", "MAX")
		for _, p := range r.Percentiles {
			t.Row(p.Kind, stepTitles[p.Step], p.Count, millis(&p.Min), millis(&p.Median),
				millis(&p.P95), millis(&p.Max))
		}
	}
	t.Linef("\n%s after %s", strings.ToUpper(r.Outcome), ctl.Duration(r.EndedMillis-r.StartedMillis))
}

func roundTable(t *ctl.Table, r *drill.Round) {
	t.Linef("\nRound %d: %s of %s: %s", r.Number, r.Kind, r.Target.Address, strings.ToUpper(r.Outcome))
	t.Row("  Fault", r.Fault)
	if r.NewTerm > 0 {
		t.Field("  Leader", "%s (term %d) -> %s (term %d)", r.Leader.Address, r.Term, r.NewLeader.Address, r.NewTerm)
	}
	for _, s := range r.Steps.List() {
		if s.Millis != nil {
			t.Row("  "+stepTitles[s.Name], millis(s.Millis))
		}
	}
	for _, m := range r.Restarted {
		transfer := ""
		if m.TransferMillis != nil {
			transfer = "leadership transferred in " + millis(m.TransferMillis)
		}
		t.Row("  Restarted "+m.Master.Address, ctl.Notes(transfer, "recovered after "+millis(m.BackMillis)))
	}
	if len(r.Timeline) > 0 {
		t.Linef("\n  Timeline")
		listRows(t, r.Timeline, func(e drill.TimelineEntry) {
			t.Row(fmt.Sprintf("  %+8d ms", e.AtMillis), e.Master, e.Event)
		})
	}
	comparisonTable(t, r)
	labeled(t, "  PROBLEM", r.Problems)
	labeled(t, "  Note", r.Notes)
	labeled(t, "  Next", r.Advice)
	labeled(t, "  Side effect", r.SideEffects)
}

func comparisonTable(t *ctl.Table, r *drill.Round) {
	if r.After.Node == "" {
		t.Linef("\n  The states were not compared.")
		return
	}
	t.Row()
	t.Row("  STATE", "MASTER", "INDEX", "WORKERS", "APPLICATIONS", "EXECUTORS", "DRIVERS", "DIGEST")
	summary := func(label string, s drill.Summary) {
		t.Row(label, s.Node, s.Index, s.Workers, s.Apps, s.Executors, s.Drivers, fmt.Sprintf("%.16s", s.Digest))
	}
	summary("  before", r.Before)
	summary("  after", r.After)
	t.Linef("  %s, %d unexplained", ctl.Count(len(r.Differences), "difference"), r.Damages())
	verdict := func(d drill.Difference) string {
		if d.Explained {
			return "  explained"
		}
		return "  DAMAGE"
	}
	damageFirst := slices.SortedStableFunc(slices.Values(r.Differences), func(a, b drill.Difference) int {
		return cmp.Compare(verdict(a), verdict(b))
	})
	listRows(t, damageFirst, func(d drill.Difference) {
		t.Row(verdict(d), d.Kind+" "+d.Subject, d.Change, d.Before+" -> "+d.After, d.Why)
	})
	if r.ReplicasEqual != nil && *r.ReplicasEqual {
		t.Linef("  all masters have equal states")
	}
}
