package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/race"
	"raftmaster/fsm"
)

// noApps removes the applications, whose executors would trigger a check before any driver does.
func noApps(o *Options) { o.Apps, o.Load.NewApp = 0, 0 }

// plantedBugs lists bugs together with a fragment of the failure that each must cause.
var plantedBugs = []struct {
	name, scenario string
	bug            Plant
	want           string
	tune           func(*Options) // may be nil
}{
	{"executor launched twice", "no-faults", Plant{RepeatLaunch: true}, "duplicate launch of executor", nil},
	{"message without lease", "isolation", Plant{LeaseAlways: true}, "without the lease", nil},
	{"log entry skipped", "no-faults", Plant{SkipEntry: true}, "different digest at index", nil},
	{"executor not killed", "no-faults", Plant{LoseKills: true}, "the state has executors", nil},
	{"worker never cleans up", "takeover", Plant{LoseFinished: true}, "has not been told", nil},
	{"running application removed", "connections", Plant{NoProbe: true}, "is not active", nil},
	{"worker registration lost", "no-faults", Plant{LoseRegistered: true}, "is not connected to the leader",
		func(o *Options) { o.Load.NewWorker = 5 * time.Second }},
	{"request without response", "no-faults", Plant{NoResponses: true}, "has not responded", nil},
	{"application with two IDs", "takeover", Plant{TwoIDs: true}, "receives a second ID", nil},
	{"worker overcommitted", "no-faults", Plant{HalfWorkers: true}, "is overcommitted", nil},
	{"parking not announced", "sharing", Plant{LoseParks: true}, "has not been told", nil},
	{"parking names a host", "sharing", Plant{ParkHosts: true}, "which it is not", nil},
	{"stop not announced", "offline", Plant{LoseStops: true}, "does not know that executor", nil},
	{"executor stopped early", "no-faults", Plant{StopEarly: true}, "although it was reachable", nil},
	{"targets lost", "no-faults", Plant{LoseTargets: true}, "the stored target is", nil},
	{"report of an earlier term trusted", "late-reports", Plant{}, "prove its absence",
		func(o *Options) { o.Load.Undated = 1 }},
	{"driver launched twice", "drivers", Plant{RepeatLaunch: true}, "duplicate launch of driver", noApps},
	{"finished driver started again", "submit", Plant{HideFinished: true}, "duplicate launch of driver",
		func(o *Options) {
			noApps(o)
			o.Faults.Reset, o.Load.Submit, o.Load.DriverLife = time.Second, time.Second, time.Second
			o.Faults.Transfer = time.Second
		}},
	{"driver relaunched on a guess", "submit", Plant{GuessLost: true}, "although its worker is alive", noApps},
	{"driver not killed", "drivers", Plant{LoseKills: true}, "was killed, but", func(o *Options) {
		noApps(o)
		o.Load.KillDriver, o.Load.DriverLife = 10*time.Second, 0
	}},
	{"two copies of a driver", "drivers", Plant{HideDrivers: true, LoseKills: true}, "copies of driver",
		func(o *Options) {
			noApps(o)
			o.Load.DriverLife, o.Load.KillDriver, o.RelaunchDelay, o.Load.GPU = 0, 0, 0, 0
			o.Faults = FaultOptions{PauseWorker: 40 * time.Second, Partition: 40 * time.Second, MaxPartition: 3 * time.Minute}
			o.Active = 2 * workerSilence // A worker must be removed, and then return.
		}},
	{"wrong driver ID returned", "drivers", Plant{NewIDs: true}, "wrong driver ID", noApps},
	{"driver submitted twice", "submit", Plant{ForgetClients: true}, "was submitted twice", func(o *Options) {
		noApps(o)
		o.Faults.KillAtCommit, o.Faults.Transfer, o.Load.Submit = 0.3, time.Second, time.Second
	}},
	{"driver queue out of order", "drivers", Plant{JumpQueue: true}, "older and no larger",
		func(o *Options) { o.MaxDrivers, o.Load.Submit = 0, time.Second }},
	{"driver limit ignored", "drivers", Plant{NoMaxDrivers: true}, "exceed the limit of",
		func(o *Options) { o.MaxDrivers = 1 }},
	{"relaunch delay ignored", "relaunch", Plant{NoDelay: true}, "too early",
		func(o *Options) { o.RelaunchDelay = 30 * time.Second }},
	{"GPU assigned twice", "resources", Plant{SameAddress: true}, "is assigned twice", nil},
	{"snapshot with wrong index", "snapshots", Plant{StaleSnapshot: true}, "after restoring a snapshot", nil},
	{"crash loop without backoff", "crashloop", Plant{HideCrashes: true}, "launches within a minute", nil},
	{"retry limit ignored", "crashloop", Plant{NoRetryLimit: true}, "exceed the retry limit",
		func(o *Options) { o.UnlimitedRetries = false }},
	{"driver message without lease", "submit", Plant{LeaseAlways: true}, "Driver without the lease", func(o *Options) {
		noApps(o)
		o.Faults = FaultOptions{Isolate: 2 * time.Second}
		o.MaxCommit, o.Load.Submit = 200*time.Millisecond, time.Second
	}},
}

// TestPlantedBugsAreFound shows that the checks can fail.
func TestPlantedBugsAreFound(t *testing.T) {
	capability.NeedTime(t)
	if race.Enabled {
		t.Skip("LEFT OUT under -race: each simulation runs in one goroutine")
	}
	const seeds = 200 // most bugs are found within ten
	for _, test := range plantedBugs {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			var last error
			for seed := range uint64(seeds) {
				opt := ScenarioOptions(test.scenario, seed)
				opt.Plant = test.bug
				if test.tune != nil {
					test.tune(&opt)
				}
				if err := NewSim(seed, opt, false).Run().Err; err != nil {
					if strings.Contains(err.Error(), test.want) {
						t.Logf("found with seed %d", seed)
						return
					}
					last = err
				}
			}
			t.Errorf("none of %d seeds failed with %q; last other failure: %v", seeds, test.want, last)
		})
	}
}

func TestCheckTransition(t *testing.T) {
	place, reconcile := fsm.PlaceDrivers{}, fsm.ReconcileWorker{}
	for _, test := range []struct {
		from, to fsm.DriverState
		cmd      fsm.Command
		valid    bool
	}{
		{fsm.DriverStateFinished, fsm.DriverStateRunning, place, false},
		{fsm.DriverStateKilled, fsm.DriverStateFailed, fsm.DriverChanged{}, false},
		{fsm.DriverStateRelaunching, fsm.DriverStateSubmitted, reconcile, false},
		{fsm.DriverStateSubmitted, fsm.DriverStateRunning, reconcile, false},
		{fsm.DriverStateSubmitted, fsm.DriverStateError, fsm.RemoveWorker{}, false},
		{fsm.DriverStateRunning, fsm.DriverStateSubmitted, fsm.RemoveWorker{}, false},
		{fsm.DriverStateUnknown, fsm.DriverStateSubmitted, reconcile, false},
		{fsm.DriverStateRunning, fsm.DriverStateRelaunching, fsm.DriverChanged{}, false},
		{fsm.DriverStateUnknown, fsm.DriverStateFinished, fsm.DriverChanged{}, true},
		{fsm.DriverStateSubmitted, fsm.DriverStateRunning, place, true},
		{fsm.DriverStateSubmitted, fsm.DriverStateKilled, fsm.RequestKillDriver{}, true},
		{fsm.DriverStateRunning, fsm.DriverStateSubmitted, reconcile, true},
		{fsm.DriverStateRunning, fsm.DriverStateRelaunching, fsm.RemoveWorker{}, true},
	} {
		err := checkTransition(test.from, test.to, test.cmd)
		assert.Equal(t, test.valid, err == nil, "checkTransition(%v, %v, %T) = %v", test.from, test.to, test.cmd, err)
	}
}
