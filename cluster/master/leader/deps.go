package leader

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// Deps holds the dependencies of a Core. All callbacks that a Core passes to them must run on the Core's goroutine and
// be followed by a call of Core.Tick.
type Deps struct {
	Clock       Clock
	Proposer    Proposer
	Network     Network
	Releases    ReleaseFetcher
	WorkerPages WorkerPageFetcher
	// Observer and Standbys may be nil.
	Observer Observer
	Standbys Standbys
	// View returns the current replicated state in O(1).
	View func() fsm.View
	// Lease reports whether this master holds the leader lease right now. It must be safe for concurrent use.
	Lease func() bool
	// Confirm calls done, now or later, with true if a majority has confirmed this master as the leader after the call
	// began. It must not block. It may be nil if no other master is ever elected while Lease returns true.
	Confirm func(done func(ok bool))
	// Leader returns the address of the current leader, or false if none is known. It may be nil.
	Leader func() (sparkmsg.Address, bool)
	// Members returns the addresses of all masters as "host:port", or nil if no leader is known. It may be nil.
	Members func() []string
	Log     hclog.Logger
}

// Clock returns the current time. The Core itself compensates for pauses of the process.
type Clock interface {
	Now() time.Time
}

// Proposer appends commands to the Raft log. Propose must not block. The result arrives through Core.Applied, in log
// order, or through Core.ProposeFailed, in which case the command may still be committed.
type Proposer interface {
	Propose(cmd fsm.Command)
}

// Network sends the leader's messages through one ordered outbox per peer. No method blocks.
type Network interface {
	// Send queues a one-way message and returns its sequence number, which increases with each message to that peer.
	// A message is written at most once, and only while the lease is valid. See also NeedsConfirmation.
	Send(to sparkmsg.Address, endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message) uint64
	// Ask queues a request. done receives the response or an error.
	Ask(to sparkmsg.Address, endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message, timeout time.Duration,
		done func(sparkmsg.Message, error))
	// Receipt queues CheckExistence(endpoint). A nil error proves that the peer has read every message queued since the
	// previous Ask or Receipt. If one of them was dropped or took another connection, the error is sparkrpc.ErrMoved.
	Receipt(to sparkmsg.Address, endpoint string, version sparkmsg.WireVersion, timeout time.Duration,
		done func(exists bool, err error))
	// Probe sends CheckExistence(endpoint) on a new connection to the peer's advertised address.
	Probe(to sparkmsg.Address, endpoint string, timeout time.Duration, done func(sparkrpc.ProbeResult))
	// Connection returns the open connection that is attached to the address and carries its outbox, or nil.
	Connection(addr sparkmsg.Address) Conn
	// Handshaking returns for how long a dialed connection has been waiting for the peer's part of the handshake, or 0.
	Handshaking(addr sparkmsg.Address) time.Duration
	// Claimants returns the connections whose messages name addr as their sender. Any of them may be an impostor.
	Claimants(addr sparkmsg.Address) []Conn
	// DropOutboxes discards all queued messages.
	DropOutboxes()
}

// Standbys gives the leader access to the other masters, which are named by address. No method blocks.
type Standbys interface {
	// List returns the standbys that are in contact and could take over.
	List() []string
	// Probe calls Core.ProbeForLeader on a standby. done runs later, with the zero value if the timeout passes first.
	Probe(standby string, addr sparkmsg.Address, timeout time.Duration, done func(StandbyResult))
	// Transfer transfers leadership to a standby.
	Transfer(standby string, done func(error))
}

// StandbyResult is the result of a standby's probe.
type StandbyResult struct {
	// Reached is set if the peer has responded and has its endpoint.
	Reached bool
	// Isolated is set if the standby gave up leadership a short while ago, because most peers were silent.
	Isolated bool
}

// noStandbys lists none, so its other methods are never called.
type noStandbys struct{ Standbys }

func (noStandbys) List() []string { return nil }

// Conn is the connection on which a message arrived.
type Conn interface {
	// ID identifies the connection. A later one has a higher ID.
	ID() uint64
	// RemoteHost returns the IP address that the connection comes from.
	RemoteHost() string
	// RemoteAddr is like RemoteHost, with the port.
	RemoteAddr() string
	// Dialed reports whether this master opened the connection.
	Dialed() bool
	// IsClosed reports whether the connection has been closed.
	IsClosed() bool
	// PeerAddress returns the address that the connection is attached to, or was when it closed, or false.
	PeerAddress() (sparkmsg.Address, bool)
	// Attach attaches the connection to addr in place of any other, unless it is closed or already attached.
	Attach(addr sparkmsg.Address)
	// Release undoes the attachment and leaves the connection open.
	Release()
	// WireVersions returns the wire versions that are consistent with the peer's messages so far.
	WireVersions() sparkmsg.WireVersionSet
	// SetTrusted lifts the frame size limit for unregistered peers.
	SetTrusted()
	// Outbox returns the range of outbox sequence numbers written to this connection. A response on it to message s
	// reflects an earlier message l only if first <= l < s.
	Outbox() (first, last uint64)
	// Push sends a one-way message on this connection without checking the lease.
	Push(endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message)
	// Ask sends a request on this connection.
	Ask(endpoint string, version sparkmsg.WireVersion, msg sparkmsg.Message, timeout time.Duration,
		done func(sparkmsg.Message, error))
}

// WebUI is the web UI that a worker or an application has registered. URL is untrusted; the other fields identify the
// peer.
type WebUI struct {
	URL string
	// ID is that of the worker or the application, if known.
	ID string
	// Address is the peer's RPC address.
	Address fsm.Address
	// Source is the IP address from which the peer registered, if known.
	Source string
}

func workerUI(w *fsm.Worker) WebUI {
	return WebUI{URL: w.WebUIURL, ID: w.ID, Address: w.Address, Source: w.Source}
}

// ReleaseFetcher reads a peer's Spark release from its web UI, without retries. done receives "" if the page cannot be
// read, shows no release, or is that of another worker or application.
type ReleaseFetcher interface {
	Worker(ui WebUI, done func(release string))
	Application(ui WebUI, done func(release string, readable bool))
}

// WorkerPageFetcher reads the pages of a worker's web UI.
type WorkerPageFetcher interface {
	// WorkerPage calls done later, with nil if the page cannot be read in full.
	WorkerPage(ui WebUI, done func(*WorkerPage))
	// DriverFailure calls done later with the error in the logs of a driver that has failed, or with "".
	DriverFailure(ui WebUI, driverID string, done func(cause string))
	// DriverRestarts calls done later with the restarts of a supervised driver, which include the known ones.
	DriverRestarts(ui WebUI, driverID string, known Restarts, done func(Restarts))
}

// Restarts describes the restarts of a supervised driver by its worker; see fsm.Driver.Restarts.
type Restarts struct {
	Count     int
	Cause     string // set only if Count has risen
	LogOffset int64
}

// WorkerPage is the main page of a worker's web UI, which shows the worker's ID and its running and finished drivers.
type WorkerPage struct {
	Text     string
	Finished map[string]DriverOutcome // by driver ID
}

// DriverOutcome is the final state of a driver: FINISHED, KILLED, FAILED or ERROR.
type DriverOutcome struct {
	State fsm.DriverState
	Note  string // the exception that caused ERROR; may be empty
}

// Observer receives measurements and events.
type Observer interface {
	// Committed reports the time from the proposal of a command until it was applied locally.
	Committed(command string, took time.Duration)
	// Planned reports the duration of a planning pass.
	Planned(took time.Duration)
	// Event records an event that the state machine does not derive from a command.
	Event(fsm.Event)
}

type nopObserver struct{}

func (nopObserver) Committed(string, time.Duration) {}
func (nopObserver) Planned(time.Duration)           {}
func (nopObserver) Event(fsm.Event)                 {}

// Kinds of events besides those of package fsm.
const (
	EventLeader   = "leader"
	EventTakeover = "takeover"
	// EventIsolated says why a leader that has lost its peers gives up leadership.
	EventIsolated = "isolated"
	// EventRefused has the source's IP address as its subject. Peers can cause it at will, so the Observer must limit
	// its rate.
	EventRefused = "refused"
)
