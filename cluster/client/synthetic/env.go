package synthetic

import (
	"errors"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// Names of Spark's RPC endpoints.
const (
	MasterEndpoint = "Master"
	WorkerEndpoint = "Worker"
	AppEndpoint    = "AppClient"
)

// AskTimeout is Spark's default for spark.rpc.askTimeout.
const AskTimeout = 120 * time.Second

// unresponsive is Spark's message when a worker or an application runs out of registration attempts.
const unresponsive = "All masters are unresponsive! Giving up."

// ErrUnexpected reports a message or response of a type that the receiver does not handle.
var ErrUnexpected = errors.New("unexpected message")

// Env is the process in which a model runs. It never runs two callbacks at once, and none after the process exits.
type Env interface {
	// After calls fn after d.
	After(d time.Duration, fn func())
	// Lookup connects to addr unless it is connected, and checks that the Master endpoint exists there, as Spark's
	// RpcEnv.setupEndpointRef does.
	Lookup(addr sparkmsg.Address, done func(Conn, error))
	// Exit is called where Spark would terminate the process.
	Exit(reason string)
}

// Conn carries messages to a master's endpoint.
type Conn interface {
	// Send sends a one-way message. The message is lost if the connection is closed (B-210).
	Send(msg sparkmsg.Message)
	// Ask sends a request and calls done once, after Ask has returned. A timeout is reported as sparkrpc.ErrTimeout.
	Ask(msg sparkmsg.Message, timeout time.Duration, done func(sparkmsg.Message, error))
	// To returns a Conn for another endpoint of the same master.
	To(endpoint string) Conn
}

// MasterRef is a peer's reference to its master. In Spark, a reference that arrived in a message is bound to the
// connection of that message and does not reconnect.
type MasterRef struct {
	Addr sparkmsg.Address
	Conn Conn
}

// newMasterRef binds the reference in a master's message to the connection on which it arrived.
func newMasterRef(conn Conn, ref sparkmsg.EndpointRef) *MasterRef {
	master := &MasterRef{Conn: conn.To(ref.Name)}
	if ref.Address != nil {
		master.Addr = *ref.Address
	}
	return master
}

// hasURL reports whether url names this master. It is false for a nil reference.
func (m *MasterRef) hasURL(url string) bool { return m != nil && url == "spark://"+m.Addr.String() }
