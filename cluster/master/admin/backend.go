package admin

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/resolve"
	"raftmaster/transport/spark/sparkmsg"
)

// Node is the part of *node.Node that a Backend uses.
type Node interface {
	View() fsm.View
	Status() node.Status
	Check(ctx context.Context)
	ConfirmLeadership() bool
	TransferLeadership(ctx context.Context, target string) (node.Transfer, error)
	AwaitPeer(ctx context.Context, nodeID, address string)
	AddPeer(ctx context.Context, nodeID, address string, voter bool) error
	RemovePeer(ctx context.Context, nodeID string, force bool) error
	UpgradeTarget() (fsm.ProtocolVersion, error)
	FinalizeUpgrade(ctx context.Context) (fsm.ProtocolVersion, error)
}

// Leader is the part of *leader.Service that a Backend uses.
type Leader interface {
	Status(ctx context.Context) (leader.Status, error)
	KillApplication(ctx context.Context, id string) (found bool, err error)
	KillDriver(ctx context.Context, id string) (leader.DriverKill, error)
	DecommissionWorkers(ctx context.Context, ids []string) (fsm.DecommissionResult, error)
	DrainHost(ctx context.Context, host string, on, idleOnly bool) (fsm.DrainResult, error)
	ClearCompleted(ctx context.Context) error
	ClearExclusions(ctx context.Context, workerID, appID string) (n int, err error)
	SetSharing(ctx context.Context, sharing fsm.Sharing) (changed bool, err error)
}

// Config holds the dependencies of a Backend. All interfaces and functions are required.
type Config struct {
	// Static holds the status fields that never change: Version, the URLs, StartedMillis and FailoverMillis.
	Static adminapi.Status
	// Scheduling holds this master's settings for the planner; see leader.Config.PlanParams.
	Scheduling fsm.PlanParams
	// Sharing is spark.raftmaster.sharing, or nil if it is not set.
	Sharing *bool
	// DecommissionEnabled is spark.decommission.enabled.
	DecommissionEnabled bool

	Node   Node
	Leader Leader
	// Alive reports whether this master has taken over: it is elected and has applied all earlier entries.
	Alive func() bool
	// Alarms returns the alarms that do not come from the node, such as expiring certificates.
	Alarms func() []adminapi.Alarm
	// Notes returns the value of adminapi.Status.Notes.
	Notes func() []string
	// WeakSecret is the value of adminapi.Status.WeakSecret.
	WeakSecret bool
	// Refusals supplies adminapi.Status.Refusals.
	Refusals *Refusals
	// Redact hides the secrets in a text. A status goes into support bundles.
	Redact func(string) string
	// Now returns the current time.
	Now func() time.Time
	// Ephemeral is set if the master has no data directory.
	Ephemeral bool
}

// Backend implements State, Details, Leadership and Operations of masterui.
type Backend struct {
	cfg Config
	// membershipMu serializes membership changes: two changes that are each safe could together lose the quorum.
	membershipMu sync.Mutex
	deadlock     atomic.Pointer[deadlock]       // set by Watch
	deviceAlarm  atomic.Pointer[adminapi.Alarm] // set by Watch
	workersTaken atomic.Int64                   // leader.Status.WorkersTaken; set by Watch
	names        resolve.Names                  // of the workers' hosts; updated by Watch

	readingMu   sync.Mutex
	lastReading *reading // nil unless the cluster has been large
}

// NewBackend returns a Backend.
func NewBackend(cfg Config) *Backend { return &Backend{cfg: cfg} }

func (b *Backend) view() fsm.View { return b.cfg.Node.View() }

// requireLeader returns the brief status, and an error unless this master is the Raft leader.
func (b *Backend) requireLeader() (adminapi.Status, error) {
	st := b.Brief()
	if st.Role != adminapi.RoleLeader {
		return st, notLeaderError(st.Leader)
	}
	return st, nil
}

func notLeaderError(l *adminapi.Leader) error {
	if l == nil {
		return adminapi.Errorf(adminapi.CodeNoLeader, "the cluster has no leader")
	}
	return &adminapi.Error{
		Code: adminapi.CodeNotLeader, Leader: l, Message: "this master is not the leader; the leader is " + l.Address,
	}
}

func refused(format string, args ...any) error {
	return adminapi.Errorf(adminapi.CodeRefused, format, args...)
}

func notFound(format string, args ...any) error {
	return adminapi.Errorf(adminapi.CodeNotFound, format, args...)
}

func badRequest(format string, args ...any) error {
	return adminapi.Errorf(adminapi.CodeBadRequest, format, args...)
}

// wireVersions formats a set of wire versions, which fsm stores as a bit mask, as letters such as "DE".
func wireVersions(mask fsm.WireVersionSet) string {
	if mask == 0 {
		return ""
	}
	return sparkmsg.WireVersionSet(mask).String()
}
