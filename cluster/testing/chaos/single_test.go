package chaos

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/realspark"
)

var singleFaults = flag.Bool("single-faults", false, "run TestSingleFaults, on programs without any patch")

const (
	// maxSinglePause is the promise for a single fault.
	maxSinglePause = 2 * time.Second
	// singleHold is the default time for which a fault is left alone.
	singleHold = 4 * time.Second
	// singleMargin is the time for which the cluster runs before a fault, and after it has been healed.
	singleMargin = time.Second
	// singleGiveUp ends the wait for a write.
	singleGiveUp = 30 * time.Second

	stallTime = 2500 * time.Millisecond
)

// singleFault is a row of the table.
type singleFault struct {
	name, title string
	// byName lists the masters by name, whatever the conditions.
	byName bool
	inject func(*runner, *realspark.Master) *fault
}

var singleFaultKinds = []singleFault{
	{name: "crash", title: "SIGKILL", inject: func(r *runner, m *realspark.Master) *fault { return r.kill(m) }},
	{name: "sigterm", title: "SIGTERM", inject: (*runner).terminate},
	{name: "power", title: "Power loss", inject: func(r *runner, m *realspark.Master) *fault {
		return r.powerLoss(m)
	}},
	{name: "pause", title: "SIGSTOP", inject: (*runner).pause},
	{name: "drop", title: "Cut off, packets dropped", inject: cutBy(ruleDrop, ruleDrop)},
	{name: "drop-in", title: "Only incoming packets dropped", inject: cutBy(ruleDrop, "")},
	{name: "drop-out", title: "Only outgoing packets dropped", inject: cutBy("", ruleDrop)},
	{name: "reject", title: "Cut off, packets rejected", inject: cutBy(ruleReset, ruleReset)},
	{name: "reject-in", title: "Only incoming packets rejected", inject: cutBy(ruleReset, "")},
	{name: "reject-out", title: "Only outgoing packets rejected", inject: cutBy("", ruleReset)},
	{name: "large", title: "Large packets dropped", inject: cutBy(ruleDropLarge, ruleDropLarge)},
	{name: "full", title: "Disk is full", inject: (*runner).fullDisk},
	{name: "hang", title: "Disk hangs", inject: func(r *runner, m *realspark.Master) *fault {
		return r.slowSyncs(m, forever)
	}},
	{name: "stall", title: "Disk stalls once for 2.5 s", inject: func(r *runner, m *realspark.Master) *fault {
		f := r.slowSyncs(m, forever)
		time.AfterFunc(stallTime, f.heal)
		return f
	}},
	{name: "crawl", title: "Disk takes 1.2 s per sync", inject: func(r *runner, m *realspark.Master) *fault {
		return r.slowSyncs(m, crawlingSync)
	}},
	{name: "dns", title: "Dead name server, then SIGKILL", byName: true,
		inject: func(r *runner, m *realspark.Master) *fault {
			r.firstNameServer.dead.Store(true)
			time.Sleep(singleMargin)
			return r.kill(m)
		}},
}

// cutBy applies one rule to the packets that a master receives from the others, and one to those that they receive.
func cutBy(incoming, outgoing string) func(*runner, *realspark.Master) *fault {
	return func(r *runner, m *realspark.Master) *fault {
		return r.partition([2]masters{{m}, r.allExcept(m)}, incoming, outgoing)
	}
}

// singleCase is a column of the table.
type singleCase struct {
	role       string
	conditions conditions
}

// TestSingleFaults injects each fault into a new cluster of three masters, and prints the table of docs/PERFORMANCE.md.
func TestSingleFaults(t *testing.T) {
	if !*singleFaults {
		t.Skip("LEFT OUT: a measurement that needs an idle machine; run scripts/test single-faults")
	}
	if !available.has(allCapabilities) {
		capability.Missing(t, "this machine cannot inject all faults; see the lines that start with LEFT OUT")
	}
	environments := []conditions{{}, {sync: promisedSync, roundTrip: promisedRoundTrip}}
	if forced != nil {
		environments = forced
	}
	var columns []singleCase
	for _, c := range environments {
		columns = append(columns, singleCase{"leader", c}, singleCase{"follower", c})
	}
	cells := map[string][]string{}
	t.Cleanup(func() { fmt.Print(singleFaultTable(columns, cells)) })
	for _, kind := range singleFaultKinds {
		if *kinds != "" && !slices.Contains(strings.Split(*kinds, ","), kind.name) {
			continue
		}
		row := make([]string, len(columns))
		cells[kind.name] = row
		for i, column := range columns {
			t.Run(fmt.Sprint(column.role, "/", kind.name, "/", column.conditions), func(t *testing.T) {
				t.Parallel()
				row[i] = measureSingleFault(t, kind, column)
			})
		}
	}
}

// measureSingleFault returns the longest time without a write from a fault until after its end, as text.
func measureSingleFault(t *testing.T, kind singleFault, column singleCase) string {
	options := Options{
		Masters: 3, Programs: programs(t), capabilities: available, defaultTimeouts: true,
		byName: kind.byName || column.conditions.dns != dnsUnused,
	}
	r := &runner{Cluster: NewCluster(t, options)}
	r.load = r.startWriters()
	t.Cleanup(r.explainFailure)
	r.await(promiseLiveness, `"raftctl health" to exit 0`, settleLimit, r.hasTolerance)
	r.impose(column.conditions)
	time.Sleep(singleMargin)
	if !r.writesAgain() {
		t.Error("no write before the fault")
		return "no write before it"
	}
	target := r.WaitLeader()
	if column.role == "follower" {
		target = r.Standbys(target)[0]
	}
	hold := singleHold
	if *duration > 0 {
		hold = *duration
	}

	began := time.Now()
	f := r.begin(kind.inject(r, target))
	time.Sleep(hold)
	recovered := r.writesAgain()
	if recovered {
		r.end(f)
		time.Sleep(singleMargin)
		recovered = r.writesAgain()
	}
	if !recovered {
		t.Errorf("no write for %v; the masters report:\n%s", singleGiveUp, r.describe())
		return fmt.Sprintf("over %.0f s", singleGiveUp.Seconds())
	}
	pause := r.load.LongestPause(began, time.Now())
	if column.conditions.promised() && pause > maxSinglePause {
		t.Errorf("writes paused for %v, want at most %v", pause.Round(time.Millisecond), maxSinglePause)
	}
	return fmt.Sprintf("%.2f s", pause.Seconds())
}

// writesAgain reports whether a submission that is sent from now on is acknowledged within singleGiveUp.
func (r *runner) writesAgain() bool {
	now := time.Now()
	for !r.load.wroteSince(now) && time.Since(now) < singleGiveUp {
		time.Sleep(pollInterval)
	}
	return r.load.wroteSince(now)
}

func singleFaultTable(columns []singleCase, cells map[string][]string) string {
	var b strings.Builder
	b.WriteString("| Fault |")
	for _, column := range columns {
		fmt.Fprintf(&b, " Of %s, `%v` |", column.role, column.conditions)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat(" --- |", len(columns)+1))
	for _, kind := range singleFaultKinds {
		if row, ok := cells[kind.name]; ok {
			fmt.Fprintf(&b, "| %s | %s |\n", kind.title, strings.Join(row, " | "))
		}
	}
	return b.String()
}
