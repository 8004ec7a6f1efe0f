package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/limit"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/resolve"
)

const (
	minFailoverTimeout = 50 * time.Millisecond

	// A snapshot is taken after snapshotEntries entries, checked every snapshotInterval, or after snapshotBytes.
	snapshotEntries  = 8192
	snapshotInterval = 30 * time.Second
	snapshotBytes    = 256 << 20
	// At most trailingEntries and trailingBytes of the log are kept behind a snapshot, for slow followers.
	trailingEntries = 10240
	trailingBytes   = 128 << 20

	// maxAppendEntries is the number of entries in one RPC and in one batch for the state machine.
	maxAppendEntries = 256
	// maxCommitTimeout is how long a follower of an idle leader may lag behind the commit index.
	maxCommitTimeout = 50 * time.Millisecond
)

// Config configures a Node. Cluster, Self, Logger and Fatal are required.
type Config struct {
	// Cluster lists all masters as "host:port", in any order. Self is this node's entry.
	Cluster []string
	Self    string
	// DataDir is created if it does not exist. See package raftstore for its content. If it is empty, the state is
	// kept in memory, and the node must stay alone.
	DataDir string
	// FailoverTimeout is Raft's heartbeat timeout and its shortest election timeout. The smallest among the voters
	// limits the lease. The minimum is 50ms.
	FailoverTimeout time.Duration
	// AutoReplace allows AdvanceReplacement to change the membership. The leader and the empty master both need it.
	AutoReplace bool
	// AwaitRestore means that this node, if it is empty, is meant for a new cluster and replaces no member.
	AwaitRestore bool
	// MaxHandshakes limits incoming connections that have not completed the handshake. The default is MaxHandshakes.
	MaxHandshakes int
	// ClusterIPs lists the IP addresses of the masters, whose handshakes are evicted last.
	ClusterIPs []string
	// WebURL, RESTURL and Version are advertised to the other masters.
	WebURL, RESTURL, Version string
	// Settings are the values, by name, that should be equal on all masters; a difference raises AlarmSettingsDiffer.
	// They are sent to the other masters and shown, so they must be short and hold no secrets.
	Settings map[string]string
	// SecuritySettings are compared like Settings, and replace those of the same name, but a difference raises
	// AlarmSecurityDiffers. Their values are never shown. They may be derived from a secret only if TLS admits no
	// unauthenticated peer.
	SecuritySettings map[string]string
	// TLS, if not nil, secures the connections between masters.
	TLS    *raftnet.Security
	Logger hclog.Logger
	// Fatal is called at most once, from any goroutine, when the process must exit: an entry or a snapshot cannot be
	// read, the state has diverged, or the data directory belongs to another cluster. Nothing is applied afterwards.
	Fatal func(error)
	// CheckService, if set, returns the reason why the leader service could not serve, with the next step, or nil. It
	// must not block.
	CheckService func() error
	// OnEvent, if set, receives events for the timeline. It must not block.
	OnEvent func(Event)
	// Quiesce, if set, is called before a planned change of leader, while this node still has the lease. It may
	// block for a bounded time. resume is called after the attempt, unless the node is shutting down.
	Quiesce func(context.Context) (resume func())
	// Probe, if not nil, serves the leader's ProbeFrom and calls done once. Neither it nor done blocks.
	Probe func(query raftnet.ProbeQuery, done func(raftnet.ProbeReport))
	// Forwarded, if not nil, serves a connection that a member has opened with DialLeader. It may block.
	Forwarded func(kind raftnet.Kind, c net.Conn, client net.Addr)
	Faults    Faults
}

// Faults holds every hook by which drills and tests change a node's behavior. The zero value changes nothing. The
// functions may be called concurrently.
type Faults struct {
	// Partitioner can cut the connections to other masters.
	Partitioner *raftnet.Partitioner
	// WriteFault runs before each write of the log, a snapshot, the term or a vote. An error from it is treated as the
	// disk's.
	WriteFault func() error
	// BeforeSync runs before each write of the log, the term or a vote. It can sleep to simulate a slow disk.
	BeforeSync func()

	// The remaining fields are for this package's tests.

	network       func(op any, peer string) error         // can fail a dialOp, sendOp or receiveOp
	wrapTransport func(*raftnet.Transport) raft.Transport // intercepts Raft's calls to the transport
	resolver      *resolve.Resolver                       // replaces resolve.Default
	corruptDigest func(hash string) string
	bootTime      func() time.Duration // replaces raftnet.BootTime
	maxVersion    fsm.ProtocolVersion  // simulates another release
	disabled      mechanism            // lets a test prove that a mechanism is needed

	// These replace the constants and the method of the same names.
	stopTimeout, stallTimeout    time.Duration
	nameCheckInterval            time.Duration
	trailingEntries              uint64
	snapshotBytes, trailingBytes int64
}

// The operations passed to Faults.network. The peer is an address for a dial, a node ID for a send, and otherwise
// empty.
type (
	dialOp    struct{}
	sendOp    struct{ request any }
	receiveOp struct{ request any }
)

// mechanism identifies something that tests can disable. The values are bits, so that they can be combined.
type mechanism uint8

const (
	snapshotWorkaround mechanism = 1 << iota
	transferWorkaround
	staleLeaderWorkaround
	fastFailover
)

// setDefaults fills in the production values of the fields that a test has not replaced.
func (f *Faults) setDefaults() {
	if f.bootTime == nil {
		f.bootTime = raftnet.BootTime
	}
	if f.nameCheckInterval == 0 {
		f.nameCheckInterval = nameCheckInterval
	}
	if f.resolver == nil {
		f.resolver = resolve.Default
	}
	if f.maxVersion == 0 {
		f.maxVersion = fsm.CurrentProtocolVersion
	}
	if f.stopTimeout == 0 {
		f.stopTimeout = stopTimeout
	}
	if f.snapshotBytes == 0 {
		f.snapshotBytes = snapshotBytes
	}
	if f.trailingBytes == 0 {
		f.trailingBytes = trailingBytes
	}
}

func (f *Faults) disables(s mechanism) bool { return f.disabled&s != 0 }

func (f *Faults) inject(op any, peer string) error {
	if f.network == nil {
		return nil
	}
	return f.network(op, peer)
}

// Hooks connect the node to the leader service. All except Measured are required. None may block, and none is called
// from within Propose. Start may call Restored and, on a single voter, Elected before it returns.
type Hooks struct {
	// Applied receives the committed commands in log order, on leaders and followers.
	Applied func([]fsm.Applied)
	// Measured receives the time that each batch took in the state machine.
	Measured func(time.Duration)
	// ProposeFailed receives a proposed command that is not known to be committed. err wraps one of this package's
	// errors. After ErrUnknownOutcome the command may still be passed to Applied.
	ProposeFailed func(cmd fsm.Command, err error)
	// Restored is called after a snapshot has replaced the whole state.
	Restored func(fsm.View)
	// Elected is called when this node leads and has applied everything committed in earlier terms. Calls of Elected
	// and Deposed alternate, and Deposed receives the term of the preceding Elected.
	Elected func(term uint64)
	Deposed func(term uint64)
}

// withDefaults validates the configuration and fills in the defaults.
func (c Config) withDefaults() (Config, error) {
	c.Cluster = slices.Sorted(slices.Values(c.Cluster))
	if c.MaxHandshakes == 0 {
		c.MaxHandshakes = MaxHandshakes
	}
	if c.DataDir == "" {
		c.Faults.trailingBytes = 1 << 20 // they would take memory, and no follower needs them
	}
	c.Faults.setDefaults()
	if c.CheckService == nil {
		c.CheckService = func() error { return nil }
	}
	if c.Quiesce == nil {
		c.Quiesce = func(context.Context) func() { return func() {} }
	}
	if c.OnEvent == nil {
		c.OnEvent = func(Event) {}
	}
	switch {
	case c.Logger == nil || c.Fatal == nil:
		return c, errors.New("node: Logger and Fatal are required")
	case len(slices.Compact(slices.Clone(c.Cluster))) < len(c.Cluster):
		return c, fmt.Errorf("node: cluster list %v contains an address twice", c.Cluster)
	case !slices.Contains(c.Cluster, c.Self):
		return c, fmt.Errorf("node: cluster list %v does not contain this master, %q", c.Cluster, c.Self)
	case c.DataDir == "" && len(c.Cluster) > 1:
		return c, errors.New("node: a cluster of several masters requires DataDir")
	case c.FailoverTimeout < minFailoverTimeout:
		return c, fmt.Errorf("node: failover timeout %s is below the minimum of %s",
			c.FailoverTimeout, minFailoverTimeout)
	}
	return c, nil
}

// tickInterval is the period of maintenance and of the disk check.
func (c *Config) tickInterval() time.Duration { return min(time.Second, 2*c.FailoverTimeout) }

// stallTimeout is how long a write to the disk or the replication of entries may make no progress. It grows with the
// failover timeout, which reflects the stalls that the operator expects.
func (c *Config) stallTimeout() time.Duration {
	if c.Faults.stallTimeout != 0 {
		return c.Faults.stallTimeout
	}
	return max(6*c.FailoverTimeout, minStall)
}

// successionTimeout takes the place of stallTimeout if another voter would do better than the leader. It is a little
// above the failover timeout, after which a silent leader is replaced, so that both faults cost about the same.
func (c *Config) successionTimeout() time.Duration { return max(c.FailoverTimeout*6/5, minStall/5) }

// slowWrite is the time after which a write to the disk counts as slow.
func (c *Config) slowWrite() time.Duration { return c.stallTimeout() / 6 }

// quickWrite is the time below which a disk is fit for a failover, which takes about twelve writes in a row. At the
// default of 250 ms, that leaves room for a split vote within the promised 10 s. The distance from slowWrite keeps
// leadership from moving between disks that are about equal.
func (c *Config) quickWrite() time.Duration { return c.slowWrite() / 2 }

func (c *Config) storeOptions(onHealthChange func()) raftstore.Options {
	return raftstore.Options{
		Dir:            c.DataDir,
		InMemory:       c.DataDir == "",
		Logger:         c.Logger.Named("store"),
		WriteFault:     c.Faults.WriteFault,
		BeforeSync:     c.Faults.BeforeSync,
		SlowAfter:      c.slowWrite(),
		HangAfter:      c.stallTimeout(),
		OnHealthChange: onHealthChange,
	}
}

func (c *Config) raftConfig(nodeID string) *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = raft.ServerID(nodeID)
	r.HeartbeatTimeout = c.FailoverTimeout
	r.ElectionTimeout = c.FailoverTimeout
	r.LeaderLeaseTimeout = c.FailoverTimeout
	r.CommitTimeout = min(c.FailoverTimeout/10, maxCommitTimeout)
	r.MaxAppendEntries = maxAppendEntries
	r.BatchApplyCh = true
	r.ShutdownOnRemove = false
	r.SnapshotThreshold = snapshotEntries
	r.SnapshotInterval = snapshotInterval
	r.TrailingLogs = trailingEntries
	if c.Faults.trailingEntries != 0 {
		r.TrailingLogs = c.Faults.trailingEntries
	}
	r.NoLegacyTelemetry = true
	r.Logger = raftLogger{c.Logger.Named("raft"), new(limit.Throttle)}
	return r
}
