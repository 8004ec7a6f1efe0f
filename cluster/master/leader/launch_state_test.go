package leader

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The names are in the order of the constants.
var (
	launchStateNames = strings.Fields("untracked unsent sent overdue confirmed inFlight expired")
	evidenceNames    = strings.Fields("running starting timeout timeoutAway early undelivered absent ignored")
	actionNames      = strings.Fields("none stop restart ask askAnew askAndWait await withdraw end exclude")
)

// launchTable has a line for each state and evidence, with the next state and the action for an executor, and then for
// a driver if they differ.
const launchTable = `
untracked  running      -> untracked  none
untracked  starting     -> untracked  none
untracked  timeout      -> untracked  none
untracked  timeoutAway  -> untracked  withdraw  | untracked none
untracked  early        -> untracked  none
untracked  undelivered  -> untracked  end       | inFlight await
untracked  absent       -> untracked  end
untracked  ignored      -> untracked  end

unsent     running      -> unsent     none
unsent     starting     -> unsent     none
unsent     timeout      -> unsent     none
unsent     timeoutAway  -> unsent     withdraw  | unsent none
unsent     early        -> unsent     withdraw
unsent     undelivered  -> unsent     withdraw
unsent     absent       -> unsent     withdraw
unsent     ignored      -> unsent     withdraw

sent       running      -> confirmed  stop
sent       starting     -> confirmed  stop
sent       timeout      -> overdue    ask
sent       timeoutAway  -> sent       withdraw  | sent askAndWait
sent       early        -> sent       none
sent       undelivered  -> sent       none      | inFlight await
sent       absent       -> sent       end
sent       ignored      -> sent       end

overdue    running      -> confirmed  stop
overdue    starting     -> sent       restart
overdue    timeout      -> overdue    none
overdue    timeoutAway  -> overdue    withdraw  | overdue none
overdue    early        -> overdue    none
overdue    undelivered  -> overdue    none      | inFlight await
overdue    absent       -> overdue    end
overdue    ignored      -> overdue    exclude

confirmed  running      -> confirmed  stop
confirmed  starting     -> confirmed  stop
confirmed  timeout      -> confirmed  none
confirmed  timeoutAway  -> confirmed  withdraw  | confirmed none
confirmed  early        -> confirmed  none
confirmed  undelivered  -> confirmed  none      | inFlight await
confirmed  absent       -> confirmed  end
confirmed  ignored      -> confirmed  end

inFlight   running      -> untracked  stop
inFlight   starting     -> untracked  stop
inFlight   timeout      -> expired    askAnew
inFlight   timeoutAway  -> inFlight   withdraw  | expired askAnew
inFlight   early        -> inFlight   none
inFlight   undelivered  -> inFlight   none
inFlight   absent       -> inFlight   end
inFlight   ignored      -> inFlight   end

expired    running      -> untracked  stop
expired    starting     -> untracked  stop
expired    timeout      -> expired    none
expired    timeoutAway  -> expired    withdraw  | expired none
expired    early        -> expired    none
expired    undelivered  -> expired    none      | expired end
expired    absent       -> expired    end
expired    ignored      -> expired    end
`

func TestNextLaunchState(t *testing.T) {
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
	for s := range launchExpired + 1 {
		for e := range evidenceIgnored + 1 {
			executor := outcome(kindExecutor, s, e)
			line := launchStateNames[s] + " " + evidenceNames[e] + " -> " + executor
			if driver := outcome(kindDriver, s, e); driver != executor {
				line += " | " + driver
			}
			got = append(got, line)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("transitions (-want +got):\n%s", diff)
	}
}
