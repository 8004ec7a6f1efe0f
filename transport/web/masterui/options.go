package masterui

import (
	"context"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/forward"
	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/web/uiproxy"
	"raftmaster/transport/web/webauth"
)

// Options configure a Handler. All interfaces and functions are called from HTTP goroutines. Methods that return an
// error can return an *adminapi.Error to choose the code of the response.
type Options struct {
	// State, Details, Events, Usage and Log are required.
	State   State
	Details Details
	Events  Events
	Usage   Usage
	Log     hclog.Logger

	// Each of these may be nil, which leaves out its routes.
	Leadership Leadership
	Operations Operations
	Snapshots  Snapshots
	Drills     Drills
	LogLevels  LogLevels
	Metrics    prometheus.Gatherer

	// CheckLive, if not nil, fails /healthz while only a restart would help this master. It must not block.
	CheckLive func() error
	// HandOver serves /v1/hand-over.
	HandOver func(context.Context, adminapi.HandOverRequest) (adminapi.HandOverRequest, error)
	// Debug lists the parts served under /v1/debug.
	Debug []DebugPart
	// CPUProfile serves /v1/debug/cpu. It profiles the process for the given time, or until ctx ends.
	CPUProfile func(ctx context.Context, w io.Writer, length time.Duration) error
	// Tokens and JWSKey authenticate callers; see webauth.Config. Without either, callers on this machine can make
	// changes, unless Authenticate (spark.authenticate) is set.
	Tokens       webauth.Tokens
	JWSKey       []byte
	Authenticate bool
	// Peers reaches the UIs of workers and applications. It is required.
	Peers *uiproxy.Client
	// DialLeader, if not nil, lets a standby pass the console's actions to the leader's Handler.Forwarded.
	DialLeader forward.Dialer
	// OnAction, if not nil, is called for every change that an operator attempts, before the response is sent.
	OnAction func(Action)
	// OnRefusal, if not nil, is called when the IP address source may not use one of Spark's forms. Anyone can cause
	// that at any rate.
	OnRefusal func(source, reason string)
	// Environment, if not nil, returns further sections of /environment/, with secrets already redacted.
	Environment func() []EnvironmentSection
	// OwnLog returns a part of this master's log, with secrets redacted; see adminapi.LogQuery. It is required.
	OwnLog func(offset, length int64) adminapi.Log
	// Redact hides the secrets in a line of an executor's log. It is required.
	Redact func(string) string
	// MetricsPaths holds the paths that metrics.properties gives to Spark's servlets.
	MetricsPaths uibase.MetricsPaths
	// Now returns the current time. Nil means time.Now.
	Now func() time.Time

	Title                   string // spark.master.ui.title
	AllowFramingFrom        string // spark.ui.allowFramingFrom
	XXSSProtection          string // spark.ui.xXssProtection
	StrictTransportSecurity string // spark.ui.strictTransportSecurity
	ContentSecurityPolicy   bool   // spark.ui.contentSecurityPolicy.enabled
	KillEnabled             bool   // spark.ui.killEnabled
	DecommissionEnabled     bool   // spark.decommission.enabled
	DecommissionAllow       string // spark.master.ui.decommission.allow.mode; "" means AllowLocal
	ReverseProxy            bool   // spark.ui.reverseProxy: serve the UIs of workers and applications under /proxy/
	ReverseProxyURL         string // spark.ui.reverseProxyUrl: the URL of a proxy in front of this master
	ProxyBase               string // spark.ui.proxyBase: the path or URL of these pages at a proxy in front
	ProxyRedirectURI        string // spark.ui.proxyRedirectUri
	HistoryServerURL        string // spark.master.ui.historyServerUrl
	Forward                 bool   // --forward: as a standby, this master accepts submissions
}

// State provides this master's current view. Its methods return copies. Status and Brief may wait for one round trip
// to the other masters; if they report ALIVE, every later read includes every acknowledged write.
type State interface {
	// Status describes this master and its cluster. It works on standbys too.
	Status() adminapi.Status
	// Check tests this master's disk and links, so that the next Status is up to date. It takes at most two seconds.
	Check(ctx context.Context)
	// Brief is Status without StateIndex, StateDigest, Takeover, Counts, LeaderChanges, Attention and Refusals. Probes
	// use it, so it must be cheap and must not wait for the leader service.
	Brief() adminapi.Status
	// Cluster returns the workers, applications and drivers.
	Cluster() adminapi.Cluster
	// Recent returns Status, and Cluster with each Wait set, at a cost that does not depend on the number of open
	// pages. Unlike other results, they may be a second old and shared with other callers, who must not modify them.
	Recent() (adminapi.Status, adminapi.Cluster)
	// Executors returns the unfinished executors of one application, or of all for "", sorted by application and ID.
	Executors(appID string) []adminapi.Executor
}

// Details looks up single objects. Its methods must not block on Raft; they return false for an unknown ID.
type Details interface {
	// Resolve finds the object of one of the kinds that name refers to. It tries, in this order: the ID; the name of an
	// active application or the host or host:port of a live worker; the same of an ended one; a prefix of the ID. A
	// host is an address, a name or its first label.
	//
	// The error has CodeNotFound, or CodeBadRequest and a list of candidates if the name is ambiguous.
	Resolve(name string, kinds ...string) (adminapi.Ref, error)
	// HostAddresses returns the addresses of the hosts that have this name, and a worker or a drain.
	HostAddresses(name string) []string
	// HostName returns the name of the host with this IP address, if it has a worker or a drain, or else "".
	HostName(address string) string
	// Worker returns a live or DEAD worker.
	Worker(id string) (adminapi.WorkerDetail, bool)
	// App returns an active or completed application.
	App(id string) (adminapi.AppDetail, bool)
	// Driver returns an active or completed driver. For the ID of a cleared driver it returns the relaunched one.
	Driver(id string) (adminapi.Driver, bool)
	// WhyWaiting explains why an application or a driver is waiting.
	WhyWaiting(id string) (adminapi.WhyWaiting, bool)
	// Suspects returns the executors of an application whose logs WhyWaiting would need.
	Suspects(appID string) adminapi.Suspects
	// Explain returns, by ID, why applications and drivers are waiting.
	Explain() map[string]adminapi.Wait
	// Fit asks the scheduler how many executors of a size it could start now. Cores must be positive.
	Fit(cores, memoryMB int) adminapi.Fit
	// Sharing returns the setting for fair sharing, and each user's and application's share.
	Sharing() adminapi.Sharing
	// PreviewSharing is the dry run of Operations.SetSharing. It works on standbys too.
	PreviewSharing(req adminapi.SharingRequest) (adminapi.SharingChange, error)
	// Exclusions returns all worker exclusions, sorted by worker and application.
	Exclusions() []adminapi.Exclusion
	// PeerUI returns the addresses of a live worker or an unfinished application.
	PeerUI(id string) (uiproxy.Peer, bool)
	// FindLog describes the log of an executor or a driver, without its content, and returns the worker that has it.
	FindLog(q adminapi.LogQuery) (adminapi.Log, uiproxy.Peer, error)
}

// Events is the event history of this master.
type Events interface {
	// All returns the retained events, oldest first. The caller must not modify them.
	All() []adminapi.Event
}

// Leadership changes the leader, the membership and the protocol version. On a standby, its methods fail with
// adminapi.CodeNotLeader.
type Leadership interface {
	// TransferLeadership returns once the new leader is known.
	TransferLeadership(ctx context.Context, req adminapi.TransferRequest) (adminapi.TransferResult, error)
	// AddPeer adds a non-voter and, if requested, promotes it once it has caught up.
	AddPeer(ctx context.Context, req adminapi.AddPeerRequest) (adminapi.PeerChange, error)
	// RemovePeer removes a member permanently.
	RemovePeer(ctx context.Context, req adminapi.RemovePeerRequest) (adminapi.PeerChange, error)
	// PromotePeer turns a non-voter that has caught up into a voter.
	PromotePeer(ctx context.Context, req adminapi.PromotePeerRequest) (adminapi.PeerChange, error)
	// FinalizeUpgrade raises the cluster's protocol version to that of its masters.
	FinalizeUpgrade(ctx context.Context, req adminapi.FinalizeRequest) (adminapi.FinalizeResult, error)
}

// Operations changes workers, applications and drivers. Its methods return after the change is committed. On a
// standby, they fail with adminapi.CodeNotLeader.
type Operations interface {
	// Kill kills an application, or requests that a driver be killed.
	Kill(ctx context.Context, req adminapi.KillRequest) (adminapi.KillResult, error)
	// Decommission marks workers DECOMMISSIONED, irreversibly, and notifies them.
	Decommission(ctx context.Context, req adminapi.DecommissionRequest) (adminapi.WorkerChange, error)
	// Drain stops or resumes placing new work on the workers of a host.
	Drain(ctx context.Context, req adminapi.DrainRequest) (adminapi.WorkerChange, error)
	// ClearCompleted removes the completed applications and drivers.
	ClearCompleted(ctx context.Context, req adminapi.ClearRequest) (adminapi.ClearResult, error)
	// ClearExclusions allows work on a worker again after failed launches.
	ClearExclusions(ctx context.Context, req adminapi.ClearExclusionsRequest) (adminapi.ClearExclusionsResult, error)
	// SetSharing turns fair sharing on or off.
	SetSharing(ctx context.Context, req adminapi.SharingRequest) (adminapi.SharingChange, error)
}

// Snapshots saves and restores the replicated state.
type Snapshots interface {
	// SaveSnapshot writes this master's copy of the state. It calls begin once, before the first byte.
	SaveSnapshot(ctx context.Context, w io.Writer, begin func(SnapshotHead)) error
	// RestoreSnapshot verifies all of body before it changes anything. It works on the leader only. Even with an error,
	// the result describes the snapshot as far as it could be read.
	RestoreSnapshot(ctx context.Context, req adminapi.RestoreRequest, body io.Reader) (adminapi.RestoreResult, error)
}

// Drills injects faults on request and provides the data to assess their effect.
//
// A drill first locks every master and renews the locks while it runs. A master has at most one lock and one fault.
// A fault stops when its duration is over, on request, or when the lock expires, because the drill is then gone.
type Drills interface {
	// DrillStatus returns the lock, the active fault and the previous fault.
	DrillStatus() adminapi.DrillStatus
	// DrillState returns this master's copy of the replicated state.
	DrillState() adminapi.DrillState
	// DrillLog returns up to limit applied entries with an index above after.
	DrillLog(after uint64, limit int) adminapi.DrillLog
	// Lock takes or renews the lock. It fails if another drill holds it.
	Lock(ctx context.Context, req adminapi.DrillLockRequest) (adminapi.DrillStatus, error)
	// Release stops the fault and releases the lock.
	Release(ctx context.Context, req adminapi.DrillReleaseRequest) (adminapi.DrillStatus, error)
	// Inject starts a fault or, for adminapi.DrillEnd, stops the active one.
	Inject(ctx context.Context, req adminapi.DrillFaultRequest) (adminapi.DrillStatus, error)
}

// LogLevels reads and changes the log level of this master.
type LogLevels interface {
	// LogLevel returns the current level.
	LogLevel() adminapi.LogLevel
	// SetLogLevel changes the level, permanently or for a limited time.
	SetLogLevel(ctx context.Context, req adminapi.LogLevelRequest) (adminapi.LogLevel, error)
}
