package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"raftmaster/transport/adminapi"
)

// Kinds of drills.
const (
	Transfer       = "transfer"
	KillLeader     = "kill-leader"
	PauseLeader    = "pause-leader"
	Partition      = "partition"
	SlowDisk       = "slow-disk"
	FullDisk       = "full-disk"
	RollingRestart = "rolling-restart"
	// All runs every possible kind once per round, or one random kind with Config.Random.
	All = "all"
)

// Kinds returns every kind except All, in the order in which All runs them.
func Kinds() []string {
	return []string{Transfer, KillLeader, PauseLeader, Partition, SlowDisk, FullDisk, RollingRestart}
}

const maxRounds = 10_000

// ErrUsage is wrapped by the error for an invalid Config.
var ErrUsage = errors.New("invalid drill")

// Client is the part of adminapi.Client that a drill uses. It should reuse connections, because a drill polls each
// master hundreds of times per second.
type Client interface {
	Get(ctx context.Context, endpoint, path string, response any) error
	Post(ctx context.Context, endpoint, path string, request, response any) error
}

// Config describes a drill. Client, Endpoints and Kind are required.
type Config struct {
	Client Client
	// Endpoints are web UI URLs of masters. The other voters are discovered through them.
	Endpoints []string
	Kind      string
	// Rounds is the number of repetitions. The default is 1.
	Rounds int
	// Random picks a kind and a target for each round, starting from Seed. It requires the kind All.
	Random bool
	Seed   uint64
	// Duration is the length of the fault. The default is 5 s for PauseLeader and 10 s otherwise.
	Duration time.Duration
	// Delay is added to each sync by SlowDisk. The default is 50 ms.
	Delay time.Duration
	// Target is the address or node ID of the master for Partition, SlowDisk and FullDisk. The default is the leader.
	Target string
	// Peers are the masters that Partition cuts Target off from. The default is all others.
	Peers []string
	// Limit bounds each wait: for a leader, for the takeover, for a master to return. The default is 60 s.
	Limit time.Duration
	// Between is the pause between rounds. The default is 1 s.
	Between time.Duration
	// By identifies the operator to the masters and in the report.
	By string
	// TestApp measures the first accepted registration. If nil, that step is skipped.
	TestApp TestApp
	// Progress, if not nil, receives progress messages. It must not block.
	Progress func(string)
}

func (c *Config) setDefaults() {
	if c.Rounds == 0 {
		c.Rounds = 1
	}
	if c.Delay == 0 {
		c.Delay = 50 * time.Millisecond
	}
	if c.Limit == 0 {
		c.Limit = time.Minute
	}
	if c.Between == 0 {
		c.Between = time.Second
	}
	if c.Progress == nil {
		c.Progress = func(string) {}
	}
}

func (c *Config) validate() error {
	switch {
	case c.Client == nil || len(c.Endpoints) == 0:
		return errors.New("a client and endpoints are required")
	case c.Kind != All && !slices.Contains(Kinds(), c.Kind):
		return fmt.Errorf("unknown kind %q", c.Kind)
	case c.Random && (c.Kind != All || c.Target != "" || len(c.Peers) > 0):
		return errors.New("a random drill requires the kind all and takes no target")
	case c.Rounds < 1 || c.Rounds > maxRounds:
		return fmt.Errorf("the number of rounds must be between 1 and %d", maxRounds)
	case c.Duration < 0 || c.Duration > adminapi.DrillMaxMillis*time.Millisecond:
		return fmt.Errorf("the fault duration must be between 1 ms and %d ms", adminapi.DrillMaxMillis)
	case c.Delay < 0 || c.Delay > adminapi.DrillMaxDelayMillis*time.Millisecond:
		return fmt.Errorf("the sync delay must be between 1 ms and %d ms", adminapi.DrillMaxDelayMillis)
	case c.Limit < 0 || c.Between < 0:
		return errors.New("durations must not be negative")
	}
	return nil
}

// faultDuration returns the length of a fault of the given kind.
func (c *Config) faultDuration(kind string) time.Duration {
	if c.Duration != 0 {
		return c.Duration
	}
	if kind == PauseLeader {
		return 5 * time.Second
	}
	return 10 * time.Second
}
