package load

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

// Phase is one part of a run.
type Phase string

// The phases of a run.
const (
	// PhaseWorkers connects and registers the workers. Every run begins with it.
	PhaseWorkers Phase = "workers"
	// PhaseHeartbeats sends heartbeats at Config.HeartbeatRate, or as fast as the master accepts them.
	PhaseHeartbeats Phase = "heartbeats"
	// PhaseApps registers the applications and waits for their executors.
	PhaseApps Phase = "apps"
	// PhaseBurst registers one more application, which requests Config.Burst executors at once.
	PhaseBurst Phase = "burst"
	// PhaseChurn replaces executors, Config.ChurnWindow at a time: a worker reports EXITED, the master launches a
	// replacement, and its worker reports RUNNING. It requires PhaseApps.
	PhaseChurn Phase = "churn"
	// PhaseDrivers submits drivers, waits until they run, and kills them.
	PhaseDrivers Phase = "drivers"
	// PhaseFinish runs short applications, Config.AppWindow at a time: each registers, waits for its executors and
	// unregisters. It counts when their workers have received ApplicationFinished.
	PhaseFinish Phase = "finish"
	// PhaseHold keeps the cluster as it is. Workers send heartbeats every Config.HeartbeatEvery. Unlike in the
	// other phases, a failover is no error if all peers re-attach, and canceling the run only ends the phase early.
	PhaseHold Phase = "hold"
)

// Phases lists all phases in the order in which they run.
var Phases = []Phase{
	PhaseWorkers, PhaseHeartbeats, PhaseApps, PhaseBurst, PhaseChurn, PhaseDrivers, PhaseFinish, PhaseHold,
}

// FinishedApps is the name of the Result of PhaseFinish.
const FinishedApps = "finished applications"

// MaxPeers is the number of addresses that are used in one 127.NET.0.0/16. It limits workers and applications.
const MaxPeers = 250 * 250

// Errors that Run and FindLeader wrap.
var (
	ErrConfig   = errors.New("invalid load configuration")
	ErrNoLeader = errors.New("leader search timed out")
	ErrTimeout  = errors.New("phase timed out")
	ErrFiles    = errors.New("open file limit is too low")
)

// Config describes a run. A zero field means the default in parentheses.
type Config struct {
	Masters   []sparkmsg.Address // must include the leader, or a standby that names it
	Release   string             // the Spark release that the peers imitate (4.3.0)
	Workers   int                // number of workers (100)
	Apps      int                // number of applications
	Executors int                // single-core executors per application (1)

	Cores      int32 // cores per worker (16)
	MemoryMB   int32 // memory per worker (65536)
	ExecutorMB int32 // memory per executor or driver (512)

	Net  int // second octet of the workers' addresses, 1 to 253; applications use the next (90)
	Port int // RPC port of all peers (any free port)

	// Auth secures the RPC connections.
	Auth sparkauth.Config

	// Phases selects the phases (workers, heartbeats, apps, burst and churn). Their order is fixed.
	Phases []Phase

	Window      int // outstanding connections, worker registrations or driver requests (256)
	AppWindow   int // outstanding application registrations, or applications in PhaseFinish (1)
	ChurnWindow int // executors that have exited and are not yet replaced (32)
	Burst       int // executors in PhaseBurst (one per worker)
	Drivers     int // drivers in PhaseDrivers (100)

	HeartbeatRate  float64       // heartbeats per second in PhaseHeartbeats (unlimited)
	HeartbeatEvery time.Duration // each worker's heartbeat interval in other phases (15 s)
	Duration       time.Duration // length of the phases heartbeats, churn, finish and hold (5 s)
	Warmup         time.Duration // unmeasured time before the phases heartbeats and churn
	Timeout        time.Duration // limit for a phase, and for the search for the leader (60 s)

	PID    int   // the leader's process on this machine; if set, results include CPU time and memory
	Others []int // the processes of the other masters; requires PID

	// After, if set, is called after each phase while the peers are still running. An error stops the run.
	After func(Phase) error
	// Progress, if set, is called about five times a second, from one goroutine at a time.
	Progress func(Progress)
	Log      hclog.Logger
}

// Progress describes how far a measurement is.
type Progress struct {
	Phase string // name of the measurement
	Done  int
	Total int     // 0 if the measurement runs for a fixed time
	Part  float64 // completed fraction, 0 to 1
}

// prepare sets the defaults, validates the configuration and returns the wire version of its release.
func (c *Config) prepare() (sparkmsg.WireVersion, error) {
	c.setDefaults()
	version, ok := sparkmsg.WireVersionForRelease(c.Release)
	if !ok {
		return 0, fmt.Errorf("%w: unsupported Spark release %q", ErrConfig, c.Release)
	}
	if err := c.validate(); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return version, nil
}

func (c *Config) setDefaults() {
	if c.Release == "" {
		c.Release = "4.3.0"
	}
	if c.Workers == 0 {
		c.Workers = 100
	}
	if c.Executors == 0 {
		c.Executors = 1
	}
	if c.Cores == 0 {
		c.Cores = 16
	}
	if c.MemoryMB == 0 {
		c.MemoryMB = 65536
	}
	if c.ExecutorMB == 0 {
		c.ExecutorMB = 512
	}
	if c.Net == 0 {
		c.Net = 90
	}
	if c.Window == 0 {
		c.Window = 256
	}
	if c.AppWindow == 0 {
		c.AppWindow = 1
	}
	if c.ChurnWindow == 0 {
		c.ChurnWindow = 32
	}
	if c.Burst == 0 {
		c.Burst = c.Workers
	}
	if c.Drivers == 0 {
		c.Drivers = 100
	}
	if c.HeartbeatEvery == 0 {
		c.HeartbeatEvery = 15 * time.Second
	}
	if c.Duration == 0 {
		c.Duration = 5 * time.Second
	}
	if c.Timeout == 0 {
		c.Timeout = time.Minute
	}
	if c.Phases == nil {
		c.Phases = []Phase{PhaseWorkers, PhaseHeartbeats, PhaseApps, PhaseBurst, PhaseChurn}
	}
	if c.Log == nil {
		c.Log = hclog.NewNullLogger()
	}
}

func (c *Config) validate() error {
	for _, p := range c.Phases {
		if !slices.Contains(Phases, p) {
			return fmt.Errorf("unknown phase %q; valid phases are %v", p, Phases)
		}
	}
	switch {
	case len(c.Masters) == 0:
		return errors.New("no masters given")
	case c.Workers < 1 || c.Workers > MaxPeers:
		return fmt.Errorf("workers must be 1 to %d", MaxPeers)
	case c.Apps < 0 || c.Apps >= MaxPeers: // PhaseBurst needs one more address
		return fmt.Errorf("applications must be 0 to %d", MaxPeers-1)
	case c.Net < 1 || c.Net > 253:
		return errors.New("net must be 1 to 253")
	case c.Port < 0 || c.Port > math.MaxUint16:
		return errors.New("port must be 0 to 65535")
	case min(c.Window, c.AppWindow, c.ChurnWindow, c.Executors, c.Burst, c.Drivers) < 1:
		return errors.New("counts must be positive")
	case min(c.Cores, c.MemoryMB, c.ExecutorMB) < 1:
		return errors.New("cores and memory must be positive")
	case math.IsNaN(c.HeartbeatRate) || c.HeartbeatRate < 0 ||
		min(c.Duration, c.Warmup, c.Timeout, c.HeartbeatEvery) < 0:
		return errors.New("rates and times must not be negative")
	case c.PID != 0 && runtime.GOOS != "linux":
		return errNoUsage
	case slices.Contains(c.Phases, PhaseChurn) && (!slices.Contains(c.Phases, PhaseApps) || c.Apps == 0):
		return errors.New("phase churn needs phase apps and at least one application")
	}
	return nil
}
