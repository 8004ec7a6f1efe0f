package canary

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/client/submit"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

// Config configures a run. A zero field means the default in parentheses.
type Config struct {
	// WebURLs are the base URLs of the masters' web UIs. Required.
	WebURLs []string
	// Masters are the HOST:PORT of the cluster ports (those that the leader reports).
	Masters []string
	// Workers selects the workers to check by ID, HOST:PORT, or a HOST with one worker (all).
	Workers []string
	// Skip excludes workers by ID, HOST:PORT or HOST. A name without a match is ignored, because masters forget dead
	// workers.
	Skip []string
	// MemoryMB is the memory of each executor (512).
	MemoryMB int
	// Host is the address at which executors can reach this machine (the local address of the route to a master).
	Host string
	// SparkVersion is the release to assume for workers that do not report theirs.
	SparkVersion string
	// Auth secures the RPC connections. JavaOpts must give the executors the same settings, except for the secrets.
	Auth     sparkauth.Config
	JavaOpts []string

	Timeout     time.Duration // limit for the run, without cleanup (2 min)
	AskTimeout  time.Duration // limit for one HTTP request (5 s)
	StepTimeout time.Duration // limit from the grant of an executor to its launch (60 s)
	Settle      time.Duration // time without a new executor after which no more are expected (3 s)

	// Transport carries the HTTP requests to masters and workers (direct connections).
	Transport http.RoundTripper
	// Progress, if set, is called for each step, from one goroutine at a time. It must not block.
	Progress func(Progress)
	Log      hclog.Logger

	leftoverWait time.Duration // how long the cluster may take to remove the applications (10 s)
}

// minMemoryMB is the smallest heap that Spark accepts (memory/UnifiedMemoryManager.scala).
const minMemoryMB = 450

const maxMemoryMB = 1 << 20

// prepare sets the defaults and validates the configuration.
func (c *Config) prepare() error {
	if c.MemoryMB == 0 {
		c.MemoryMB = 512
	}
	if c.Timeout == 0 {
		c.Timeout = 2 * time.Minute
	}
	if c.AskTimeout == 0 {
		c.AskTimeout = 5 * time.Second
	}
	if c.StepTimeout == 0 {
		c.StepTimeout = time.Minute
	}
	if c.Settle == 0 {
		c.Settle = 3 * time.Second
	}
	if c.leftoverWait == 0 {
		c.leftoverWait = 10 * time.Second
	}
	if c.Log == nil {
		c.Log = hclog.NewNullLogger()
	}
	switch {
	case len(c.WebURLs) == 0:
		return &InvalidError{"web UI addresses", "none given"}
	case c.MemoryMB < minMemoryMB || c.MemoryMB > maxMemoryMB:
		return &InvalidError{"executor memory", fmt.Sprintf("must be %d MiB to 1 TiB", minMemoryMB)}
	case c.SparkVersion != "" && !submit.IsSupportedRelease(c.SparkVersion):
		return &InvalidError{"Spark release " + strconv.Quote(c.SparkVersion),
			"must be " + sparkmsg.SupportedReleases() + ", such as 4.3.0"}
	}
	return nil
}

// InvalidError reports that a run cannot start with the given configuration. The cluster was not changed.
type InvalidError struct{ What, Reason string }

// Error implements error.
func (e *InvalidError) Error() string { return e.What + ": " + e.Reason }

// Progress describes one event of a run.
type Progress struct {
	WorkerID    string // empty if the event concerns no single worker
	Text        string
	Done, Total int // workers
}

// Outcome is the result of checking one worker.
type Outcome string

// The outcomes.
const (
	OK      Outcome = "ok"
	Failed  Outcome = "failed"      // the application could not register, or the executor did not pass all steps
	Skipped Outcome = "not_reached" // the worker got no executor
)

// Worker is the result for one worker.
type Worker struct {
	ID      string  `json:"id"`
	Address string  `json:"address"`
	Release string  `json:"release"`
	Outcome Outcome `json:"outcome"`
	Failed  string  `json:"failed_step"` // the step that failed, if any
	Reason  string  `json:"reason"`      // why the outcome is not OK
	Steps   []Step  `json:"steps"`       // the completed steps, in order
	// TotalMillis is the time from the application's registration request to the last completed step.
	TotalMillis int64  `json:"total_millis"`
	AppID       string `json:"app_id"`
	ExecutorID  string `json:"executor_id"`
	// Stderr is the tail of a failed executor's standard error, if its worker serves it.
	Stderr string `json:"stderr"`
}

// Step is one completed step of an executor.
type Step struct {
	Name     string `json:"name"`
	Millis   int64  `json:"millis"`    // since the previous step
	AtMillis int64  `json:"at_millis"` // since the application's registration request
}

// The names of the steps, in their usual order.
const (
	StepRegistered   = "app_registered"
	StepGranted      = "granted"
	StepLaunching    = "launching"
	StepRunning      = "running"
	StepConfig       = "config_asked"
	StepDriver       = "registered_with_driver"
	StepBlockManager = "block_manager"
	StepLaunched     = "launched"
	StepThreadDump   = "thread_dump"
)

// App is an application that the run registered.
type App struct {
	ID               string `json:"id"`
	Release          string `json:"release"`
	RegisteredMillis int64  `json:"registered_millis"` // latency of the registration
}

// Report is the result of a run.
type Report struct {
	Leader  string   `json:"leader"` // URL of the leader's web UI
	Apps    []App    `json:"apps"`
	Workers []Worker `json:"workers"`
	OK      int      `json:"ok"`
	Failed  int      `json:"failed"`
	Skipped int      `json:"not_reached"`
	Millis  int64    `json:"millis"` // duration of the run, including cleanup
	// Clean is true if the run verified that none of its applications and executors remain. Otherwise see Leftovers.
	Clean     bool   `json:"clean"`
	Leftovers string `json:"leftovers"`
}
