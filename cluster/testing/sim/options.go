package sim

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"raftmaster/fsm"
)

// Options and the seed together determine a simulation. An interval between faults or actions is the mean of an
// exponential distribution; zero means never.
type Options struct {
	Scenario string
	// Masters, Workers and Apps are the initial numbers of processes.
	Masters, Workers, Apps int
	// Active is how long faults and random activity last. After that, the cluster must settle.
	Active time.Duration

	// MinLatency and MaxLatency bound the transit time of a packet. The fraction SlowShare of packets takes up to
	// SlowFactor times as long.
	MinLatency, MaxLatency time.Duration
	SlowShare              float64
	SlowFactor             int
	// MaxCommit bounds the usual time of a commit, and MaxLag the usual delay until followers apply it.
	MaxCommit, MaxLag time.Duration

	// Settings of the masters. UnlimitedRetries disables the limit on executor failures.
	MaxDrivers       int
	RelaunchDelay    time.Duration
	SpreadOutDrivers bool
	UnlimitedRetries bool
	Sharing          fsm.Sharing
	// ForwardDelay, unless it is 0, is the mean time that a standby takes to forward an application's registration.
	ForwardDelay time.Duration
	// FinalizeAt, unless it is 0, is the time until which the cluster uses the first protocol version.
	FinalizeAt time.Duration
	// Snapshots is the probability that a master saves a snapshot after it applies entries. A restarted master loads
	// its last snapshot, and a lagging follower may receive the leader's.
	Snapshots float64

	Faults FaultOptions
	Load   LoadOptions
	Plant  Plant
}

// FaultOptions are the intervals between faults of the network, the masters and the peers. A process that vanishes
// closes no connections.
type FaultOptions struct {
	Reset, Partition, Swizzle, CutLeader   time.Duration
	KillMaster, PauseMaster, Isolate       time.Duration
	Transfer, Storm, Outage                time.Duration
	CrashWorker, VanishWorker, PauseWorker time.Duration
	CrashApp, VanishApp, ReplaceApp        time.Duration
	PauseApp, UnplugApp                    time.Duration
	Decommission                           time.Duration
	// Intervals between operator calls. Drain also undrains.
	Drain, OperatorDecommission, KillApp, Clear, KillAll, SetSharing time.Duration
	// MaxPartition bounds the length of a partition. MaxPause is three times the mean length of a master's pause.
	MaxPartition, MaxPause time.Duration
	// KillAtCommit is the probability that the leader is killed right after a commit.
	KillAtCommit float64
	// BlockWorker and BlockApp are the probabilities that such a peer blocks after it has handled a message.
	BlockWorker, BlockApp float64
	// DelayCore is the probability that the leader's core handles its peers' messages for a while before it hears of an
	// entry that the state machine has applied, and that it handles several events before its next Tick.
	DelayCore float64
	// Undialable is the fraction of peers to which masters cannot connect.
	Undialable float64
	// Unreadable is the fraction of workers whose web page shows no drivers until the faults are healed.
	Unreadable float64
}

// LoadOptions describe the normal activity of the peers.
type LoadOptions struct {
	// Target, KillExecutors and Unregister are the intervals between these actions of one application.
	Target, KillExecutors, Unregister time.Duration
	// ExecutorLife is the mean time until an executor exits, and Crashing the fraction of exits with an error.
	ExecutorLife time.Duration
	Crashing     float64
	// FailStart is the fraction of processes that fail to start, and SlowStart that of executors that take up to 20 s.
	FailStart, SlowStart float64
	// UnknownRelease is the fraction of workers that hide their Spark release and cannot decode any launch.
	UnknownRelease float64
	// Undated is the fraction of the other workers whose reports have no date.
	Undated float64
	// Submit and SubmitREST are the intervals between driver submissions. DriverStatus and KillDriver are the intervals
	// between these requests of one client. DriverLife is the mean time until a driver exits.
	Submit, SubmitREST, DriverStatus, KillDriver, DriverLife time.Duration
	// GPU is the fraction of workers that have GPUs, and of applications and drivers that need them.
	GPU float64
	// CrashLoop is the fraction of applications whose executors all fail right after they start.
	CrashLoop float64
	// Greedy is the fraction of applications without spark.cores.max.
	Greedy float64
	// Small makes all applications those of one user, each with at most two executors of one core. All peers
	// then have the same release.
	Small bool
	// NewWorker and NewApp are the intervals between arrivals of new peers.
	NewWorker, NewApp time.Duration
}

// Plant selects bugs to inject, to test the checker.
type Plant struct {
	RepeatLaunch   bool // launches of executors and drivers are delivered twice
	LeaseAlways    bool // masters always consider their lease valid
	SkipEntry      bool // one master skips a log entry
	LoseKills      bool // KillExecutor and KillDriver are lost
	LoseFinished   bool // ApplicationFinished is lost
	NoProbe        bool // probes report every peer as gone
	LoseRegistered bool // RegisteredWorker is lost in the second half of the run
	NoResponses    bool // masters do not respond to requests
	NewIDs         bool // the response to a submission has the wrong driver ID
	HalfWorkers    bool // workers have half of the resources that they register
	TwoIDs         bool // every RegisteredApplication is followed by one with another ID
	LoseTargets    bool // RequestExecutors is acknowledged but has no effect
	HideDrivers    bool // workers omit their drivers from state reports
	ForgetClients  bool // masters do not record which client submitted a driver
	JumpQueue      bool // the first of several drivers in a plan is not placed
	NoMaxDrivers   bool // masters ignore MaxDrivers
	NoDelay        bool // masters ignore RelaunchDelay
	SameAddress    bool // all executors get the same GPU
	StaleSnapshot  bool // a restored snapshot is given the index of the previous entry
	NoRetryLimit   bool // masters ignore the limit on executor failures
	HideFinished   bool // workers' pages list no finished drivers
	GuessLost      bool // masters relaunch a supervised driver whose outcome is unknown
	HideCrashes    bool // executors in a crash loop report exit status 0
	LoseParks      bool // applications are not told that an executor is parked
	ParkHosts      bool // they are told so with the name of a host
	LoseStops      bool // applications are not told that their executors were stopped in their absence
	StopEarly      bool // executors that exit are recorded as stopped for an absence
}

// Scenarios lists the names of all scenarios.
var Scenarios = slices.Sorted(maps.Keys(scenarios))

// OptionsFor returns the options for a seed. Consecutive seeds cycle through the scenarios.
func OptionsFor(seed uint64) Options {
	return ScenarioOptions(Scenarios[seed%uint64(len(Scenarios))], seed)
}

// ScenarioOptions returns the options of a scenario, with sizes that vary by seed. It panics on an unknown name.
func ScenarioOptions(name string, seed uint64) Options {
	rng := rand.New(rand.NewPCG(seed, 0x0b5e55ed))
	o := Options{
		Scenario: name, Masters: 3, Workers: 2 + rng.IntN(4), Apps: 1 + rng.IntN(3),
		Active:     time.Duration(30+rng.IntN(90)) * time.Second,
		MinLatency: 100 * time.Microsecond, MaxLatency: 2 * time.Millisecond, SlowShare: 0.02, SlowFactor: 100,
		MaxCommit: 3 * time.Millisecond, MaxLag: 20 * time.Millisecond,
		Load: LoadOptions{Target: 10 * time.Second, KillExecutors: 30 * time.Second, Unregister: 200 * time.Second,
			ExecutorLife: 60 * time.Second, Crashing: 0.3, FailStart: 0.03, SlowStart: 0.1,
			NewApp: 40 * time.Second, NewWorker: 90 * time.Second},
	}
	o.Faults.MaxPartition = 40 * time.Second
	o.Faults.MaxPause = 10 * time.Second
	if rng.IntN(4) == 0 {
		o.Faults.MaxPartition = 150 * time.Second
		o.Faults.MaxPause = 100 * time.Second
	}
	apply, ok := scenarios[name]
	if !ok {
		panic("sim: unknown scenario " + name)
	}
	apply(&o)
	return o
}

// Mix adds a second scenario that disturbs the leader or the network and, each with a chance of a half, forwarding,
// blocked workers, blocked applications and a delayed event loop.
func (o *Options) Mix(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0x313))
	second := []string{"leaders", "takeover", "isolation", "connections", "partitions", "pauses", "storm"}
	scenarios[second[rng.IntN(len(second))]](o)
	if rng.IntN(2) == 0 {
		o.ForwardDelay = 200 * time.Millisecond
	}
	if rng.IntN(2) == 0 {
		o.Faults.BlockWorker = 0.1
	}
	if rng.IntN(2) == 0 {
		o.Faults.BlockApp = 0.1
	}
	if rng.IntN(2) == 0 {
		o.Faults.DelayCore = 0.2
	}
}

var scenarios = map[string]func(*Options){
	"no-faults": func(*Options) {},
	"connections": func(o *Options) {
		o.Faults.Reset = 3 * time.Second
		o.Faults.Undialable = 0.2
	},
	"partitions": func(o *Options) {
		o.Faults.Partition = 10 * time.Second
		o.Faults.Reset = 20 * time.Second
	},
	"cut-leader": func(o *Options) {
		o.Faults.CutLeader = 20 * time.Second
		o.Active = 3 * time.Minute
		o.Load.NewWorker = 0 // They would reach the leader.
		o.Load.NewApp = 0
	},
	"swizzle": func(o *Options) {
		o.Faults.Swizzle = 30 * time.Second
		o.Faults.KillMaster = 40 * time.Second
	},
	"leaders": func(o *Options) {
		o.Faults.KillMaster = 10 * time.Second
		o.Faults.Transfer = 20 * time.Second
	},
	"storm": func(o *Options) {
		o.Faults.Storm = 25 * time.Second
		o.Faults.Outage = 60 * time.Second
	},
	"takeover": func(o *Options) {
		o.Faults.KillAtCommit = 0.15
		o.Load.NewApp = 8 * time.Second
		o.Load.NewWorker = 15 * time.Second
		o.Load.ExecutorLife = 20 * time.Second
	},
	"pauses": func(o *Options) {
		o.Faults.PauseMaster = 15 * time.Second
		o.Faults.PauseWorker = 25 * time.Second
	},
	"workers": func(o *Options) {
		o.Faults.CrashWorker = 20 * time.Second
		o.Faults.VanishWorker = 30 * time.Second
		o.Faults.PauseWorker = 30 * time.Second
		o.Faults.Decommission = 60 * time.Second
		o.Load.UnknownRelease = 0.2
	},
	"apps": func(o *Options) {
		o.Faults.CrashApp = 20 * time.Second
		o.Faults.VanishApp = 40 * time.Second
		o.Faults.ReplaceApp = 20 * time.Second
		o.Load.NewApp = 10 * time.Second
	},
	"isolation": func(o *Options) {
		o.Faults.Isolate = 12 * time.Second
		o.Faults.Transfer = 30 * time.Second
		o.Faults.KillAtCommit = 0.03
		o.Faults.PauseMaster = 40 * time.Second
		o.Load.UnknownRelease = 0.2
	},
	"drivers": func(o *Options) {
		o.withDrivers()
		o.Faults.Reset = 20 * time.Second
	},
	"relaunch": func(o *Options) {
		o.withDrivers()
		o.Faults.CrashWorker = 20 * time.Second
		o.Faults.VanishWorker = 40 * time.Second
		o.Faults.PauseWorker = 20 * time.Second
		o.Faults.Partition = 25 * time.Second
		o.Faults.Transfer = 40 * time.Second
		o.Load.DriverLife = 150 * time.Second
		o.Load.UnknownRelease = 0.05
		o.Faults.KillAtCommit = 0.05
		if o.Apps <= 2 { // Removed workers return with only drivers, which do not end unless they are killed.
			o.Apps = 0
			o.Load.NewApp = 0
			o.Load.DriverLife = 0
			o.Faults.CrashWorker = 0
			o.Faults.VanishWorker = 0
			o.Faults.MaxPartition = 150 * time.Second
			o.Active = 4 * time.Minute
		}
	},
	"submit": func(o *Options) {
		o.withDrivers()
		o.Load.Submit = 3 * time.Second
		o.Load.KillDriver = 10 * time.Second
		o.Load.DriverLife = 15 * time.Second
		o.Faults.KillAtCommit = 0.06
		o.Faults.Isolate = 30 * time.Second
		o.Faults.PauseMaster = 40 * time.Second
		o.Faults.Transfer = 15 * time.Second
		o.Faults.Partition = 20 * time.Second
	},
	"resources": func(o *Options) {
		o.withDrivers()
		o.Load.GPU = 0.7
		o.Faults.KillMaster = 25 * time.Second
		o.Faults.PauseWorker = 25 * time.Second
		o.Faults.CrashWorker = 40 * time.Second
		o.Faults.Reset = 10 * time.Second
	},
	"snapshots": func(o *Options) {
		o.withDrivers()
		o.Snapshots = 0.05
		o.Faults.KillMaster = 8 * time.Second
		o.Faults.Outage = 50 * time.Second
		o.Faults.Clear = 40 * time.Second
		o.Faults.CrashWorker = 40 * time.Second
		o.Load.GPU = 0.3
	},
	"operator": func(o *Options) {
		o.withDrivers()
		o.Faults.Drain = 10 * time.Second
		o.Faults.OperatorDecommission = 40 * time.Second
		o.Faults.KillApp = 20 * time.Second
		o.Faults.Clear = 20 * time.Second
		o.Faults.KillAll = 60 * time.Second
		o.Faults.PauseApp = 30 * time.Second
		o.Faults.Transfer = 20 * time.Second
		o.Faults.KillMaster = 40 * time.Second
		o.Load.SubmitREST = 15 * time.Second
	},
	"crashloop": func(o *Options) {
		o.Load.CrashLoop = 0.6
		o.Load.NewApp = 20 * time.Second
		o.Load.KillExecutors = 0
		o.Faults.Transfer = 60 * time.Second
		o.UnlimitedRetries = o.Workers%2 == 0
	},
	"offline": func(o *Options) { // partitions outlast every timeout
		o.Active = 8 * time.Minute
		o.Faults.Partition = 10 * time.Second
		o.Faults.MaxPartition = 4 * time.Minute
		o.Faults.KillApp = 60 * time.Second
		o.Faults.KillMaster = 100 * time.Second
		o.Load.Unregister = 0
		if o.Apps >= 2 { // Drivers return after a long absence, mostly to another leader.
			o.Faults.UnplugApp = time.Minute
			o.Faults.Partition = time.Minute
			o.Faults.KillApp = 0
			o.Faults.KillMaster = time.Duration(o.Workers) * 100 * time.Second
		}
	},
	"sharing": func(o *Options) {
		o.withSharing()
		o.Load.NewApp = 15 * time.Second
		o.Load.Unregister = 60 * time.Second
		o.Load.GPU = 0.3
		o.Faults.KillAtCommit = 0.05
		o.Faults.Transfer = 30 * time.Second
		o.Faults.Reset = 20 * time.Second
		o.Faults.PauseApp = 60 * time.Second
	},
	"undated": func(o *Options) { // without late answers from earlier terms, which only a date reveals
		o.withDrivers()
		o.Load.Undated = 0.7
		o.Faults.BlockWorker = 0.3
		o.Faults.Reset = 5 * time.Second
		o.Faults.KillMaster = 30 * time.Second
		o.Faults.CrashWorker = 40 * time.Second
	},
	"forwarding":   forwarding,
	"late-reports": lateReports,
	"everything":   everything,
	"everything-shared": func(o *Options) {
		everything(o)
		o.withSharing()
		o.Load.CrashLoop = 0 // the limits on their launches assume spark.cores.max
	},
}

// lateReports makes workers answer late while leadership moves back and forth, and while launches are frequent.
func lateReports(o *Options) {
	o.withDrivers()
	o.Faults.BlockWorker = 0.3
	o.Faults.DelayCore = 0.2
	o.Faults.Transfer = []time.Duration{2 * time.Second, 10 * time.Second, time.Minute}[o.Apps%3]
	o.Faults.Reset = 10 * time.Second
	o.Faults.Partition = 20 * time.Second
	o.Load.Submit = 3 * time.Second
	o.Load.KillDriver = 10 * time.Second
	o.Load.DriverLife = 15 * time.Second
	o.Load.ExecutorLife = 10 * time.Second
}

// withDrivers enables driver submissions. The relaunch delay and the driver limit vary by seed.
func (o *Options) withDrivers() {
	l := &o.Load
	l.Submit = 8 * time.Second
	l.SubmitREST = 40 * time.Second
	l.DriverStatus = 10 * time.Second
	l.KillDriver = 40 * time.Second
	l.DriverLife = 40 * time.Second
	o.Faults.Unreadable = 0.3
	o.RelaunchDelay = []time.Duration{0, 0, 5 * time.Second, 30 * time.Second}[o.Workers%4]
	o.MaxDrivers = []int{0, 3, 5}[(o.Workers+o.Apps)%3]
	o.SpreadOutDrivers = o.Apps%2 == 0
}

// maxDrivers and relaunchDelay return the values that the masters are configured with.
func (o *Options) maxDrivers() int {
	if o.Plant.NoMaxDrivers {
		return 0
	}
	return o.MaxDrivers
}

func (o *Options) relaunchDelay() time.Duration {
	if o.Plant.NoDelay {
		return 0
	}
	return o.RelaunchDelay
}

func everything(o *Options) {
	f := &o.Faults
	f.Reset = 15 * time.Second
	f.Partition = 30 * time.Second
	f.Swizzle = 80 * time.Second
	f.KillMaster = 40 * time.Second
	f.PauseMaster = 40 * time.Second
	f.Isolate = 50 * time.Second
	f.Transfer = 60 * time.Second
	f.Storm = 150 * time.Second
	f.Outage = 200 * time.Second
	f.CrashWorker = 50 * time.Second
	f.VanishWorker = 90 * time.Second
	f.PauseWorker = 60 * time.Second
	f.CrashApp = 60 * time.Second
	f.VanishApp = 120 * time.Second
	f.ReplaceApp = 60 * time.Second
	f.Decommission = 150 * time.Second
	f.KillAtCommit = 0.02
	f.Undialable = 0.1
	f.PauseApp = 100 * time.Second
	f.Drain = 60 * time.Second
	f.OperatorDecommission = 200 * time.Second
	f.KillApp = 150 * time.Second
	f.Clear = 150 * time.Second
	f.KillAll = 200 * time.Second
	o.withDrivers()
	o.Load.UnknownRelease = 0.1
	o.Load.GPU = 0.3
	o.Load.CrashLoop = 0.05
	o.Snapshots = 0.01
}
