package leader

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

// launchConstants returns the names of all constants of type T in launch_state.go, without their prefix.
func launchConstants[T ~uint8](t *testing.T, prefix string) map[T]string {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "launch_state.go", nil, 0)
	require.NoError(t, err)
	pkg, err := new(types.Config).Check("leader", files, []*ast.File{file}, nil)
	require.NoError(t, err, "launch_state.go must depend on no other file")
	names := map[T]string{}
	for _, name := range pkg.Scope().Names() {
		if c, ok := pkg.Scope().Lookup(name).(*types.Const); ok && c.Type().String() == fmt.Sprintf("%T", T(0)) {
			value, _ := constant.Uint64Val(c.Val())
			name = strings.TrimPrefix(name, prefix)
			names[T(value)] = strings.ToLower(name[:1]) + name[1:]
		}
	}
	return names
}

// launchTable has a line for each state and evidence, with the next state and the action for an executor, and then for
// a driver if they differ.
const launchTable = `
untracked  running      -> untracked  none
untracked  starting     -> untracked  none
untracked  timeout      -> untracked  none
untracked  timeoutAway  -> untracked  withdraw  | untracked none
untracked  tooEarly     -> untracked  none
untracked  undelivered  -> untracked  end       | inFlight awaitArrival
untracked  absent       -> untracked  end
untracked  ignored      -> untracked  end

unsent     running      -> unsent     none
unsent     starting     -> unsent     none
unsent     timeout      -> unsent     none
unsent     timeoutAway  -> unsent     withdraw  | unsent none
unsent     tooEarly     -> unsent     withdraw
unsent     undelivered  -> unsent     withdraw
unsent     absent       -> unsent     withdraw
unsent     ignored      -> unsent     withdraw

sent       running      -> confirmed  stopTimer
sent       starting     -> confirmed  stopTimer
sent       timeout      -> overdue    ask
sent       timeoutAway  -> sent       withdraw  | sent askAndWait
sent       tooEarly     -> sent       none
sent       undelivered  -> sent       none      | inFlight awaitArrival
sent       absent       -> sent       end
sent       ignored      -> sent       end

overdue    running      -> confirmed  stopTimer
overdue    starting     -> sent       restartTimer
overdue    timeout      -> overdue    none
overdue    timeoutAway  -> overdue    withdraw  | overdue none
overdue    tooEarly     -> overdue    none
overdue    undelivered  -> overdue    none      | inFlight awaitArrival
overdue    absent       -> overdue    end
overdue    ignored      -> overdue    exclude

confirmed  running      -> confirmed  stopTimer
confirmed  starting     -> confirmed  stopTimer
confirmed  timeout      -> confirmed  none
confirmed  timeoutAway  -> confirmed  withdraw  | confirmed none
confirmed  tooEarly     -> confirmed  none
confirmed  undelivered  -> confirmed  none      | inFlight awaitArrival
confirmed  absent       -> confirmed  end
confirmed  ignored      -> confirmed  end

inFlight   running      -> untracked  stopTimer
inFlight   starting     -> untracked  stopTimer
inFlight   timeout      -> expired    askAnew
inFlight   timeoutAway  -> inFlight   withdraw  | expired askAnew
inFlight   tooEarly     -> inFlight   none
inFlight   undelivered  -> inFlight   none
inFlight   absent       -> inFlight   end
inFlight   ignored      -> inFlight   end

expired    running      -> untracked  stopTimer
expired    starting     -> untracked  stopTimer
expired    timeout      -> expired    none
expired    timeoutAway  -> expired    withdraw  | expired none
expired    tooEarly     -> expired    none
expired    undelivered  -> expired    none      | expired end
expired    absent       -> expired    end
expired    ignored      -> expired    end
`

func TestNextLaunchState(t *testing.T) {
	launchStateNames := launchConstants[launchState](t, "launch")
	evidenceNames := launchConstants[evidence](t, "evidence")
	actionNames := launchConstants[launchAction](t, "action")
	var want, got []string
	for line := range strings.Lines(launchTable) {
		if fields := strings.Fields(line); len(fields) > 0 {
			want = append(want, strings.Join(fields, " "))
		}
	}
	outcome := func(kind processKind, s launchState, e evidence) string {
		next, action := nextLaunchState(kind, s, e)
		return launchStateNames[next] + " " + actionNames[action]
	}
	for _, s := range sortedKeys(launchStateNames) {
		for _, e := range sortedKeys(evidenceNames) {
			executor := outcome(kindExecutor, s, e)
			line := launchStateNames[s] + " " + evidenceNames[e] + " -> " + executor
			if driver := outcome(kindDriver, s, e); driver != executor {
				line += " | " + driver
			}
			got = append(got, line)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("transitions differ; a new constant belongs in both (-launchTable +nextLaunchState):\n%s", diff)
	}
}

func TestReceiptForALaunchInFlightNoLongerCounts(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	id := w.submitted()
	session := w.core.term.workers.sessions[fw.id]
	action := w.core.term.launcher.observe(session, session.driverLaunch(id), evidenceUndelivered)
	require.Equal(t, actionAwaitArrival, action)

	w.net.receipts[fw.addr] = true
	w.settle()
	require.Empty(t, committed[fsm.LaunchReceipts](w), "launcher.observe must replace the launch, not reuse it")
}
