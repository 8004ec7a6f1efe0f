package submit

import (
	"context"
	"crypto/tls"
	"slices"
	"time"

	"raftmaster/transport/spark/sparkauth"

	"github.com/hashicorp/go-hclog"
)

// Gateway is a submission protocol.
type Gateway string

// The gateways.
const (
	GatewayRPC  Gateway = "rpc"
	GatewayREST Gateway = "rest"
)

// Client is a connection to one cluster through one gateway. Calls fail with *InvalidError, *NoLeaderError,
// *RefusedError, *UnknownError, *GatewayError, ErrUnsupported or the context's error.
type Client interface {
	// Submit submits a driver at most once.
	Submit(ctx context.Context, job Job) (Submission, error)
	// Status returns a driver's status. An unknown driver is not an error: Found is false.
	Status(ctx context.Context, id string) (Status, error)
	// Kill kills a driver. An unknown driver is not an error: Accepted is false.
	Kill(ctx context.Context, id string) (Kill, error)
	// KillAll kills all drivers. It needs Spark 4 or raftmaster.
	KillAll(ctx context.Context) (Kill, error)
	// Close releases the client's resources.
	Close()
}

// Config configures a Client.
type Config struct {
	// Masters lists HOST:PORT of each master: cluster ports for NewRPC, REST ports for NewREST. See ParseMasters.
	Masters []string
	// SparkVersion is the Spark release to act as, such as 4.3.0; see FindRelease. NewRPC requires it. Over REST it is
	// sent as clientSparkVersion and defaults to the server's version.
	SparkVersion string
	// AskTimeout bounds one request to one master. The default is 10 s, as in deploy.Client.
	AskTimeout time.Duration
	// LeaderTimeout bounds the search for a leader. The default is 30 s.
	LeaderTimeout time.Duration
	// Scheme is "http", the default, or "https". It applies to REST.
	Scheme string
	// TLS configures https. It may be nil.
	TLS *tls.Config
	// Token, if set, is sent to the REST gateway as a bearer token: the JWS that JWSFilter requires.
	Token string
	// Auth secures the RPC connections.
	Auth sparkauth.Config
	Log  hclog.Logger
}

// prepare validates the configuration and fills in its defaults.
func (c *Config) prepare() error {
	if c.AskTimeout == 0 {
		c.AskTimeout = 10 * time.Second
	}
	if c.LeaderTimeout == 0 {
		c.LeaderTimeout = 30 * time.Second
	}
	if c.Scheme == "" {
		c.Scheme = "http"
	}
	if c.Log == nil {
		c.Log = hclog.NewNullLogger()
	}
	if len(c.Masters) == 0 {
		return invalidf("no masters given")
	}
	for _, m := range c.Masters {
		if _, ok := parseHostPort(m, 0); !ok {
			return invalidf("invalid master %.200q: not HOST:PORT", m)
		}
	}
	if c.Scheme != "http" && c.Scheme != "https" {
		return invalidf("invalid scheme %q: must be http or https", c.Scheme)
	}
	return nil
}

func (c *Config) dialTimeout() time.Duration { return min(c.AskTimeout, 5*time.Second) }

// Submission is an accepted driver.
type Submission struct {
	ID      string `json:"id"`
	Message string `json:"message"`
	// Master is the master that accepted the driver.
	Master string `json:"master"`
	// ServerVersion is the master's Spark release. It is "" over RPC.
	ServerVersion string `json:"server_version,omitempty"`
}

// Status is the status of a driver.
type Status struct {
	ID    string `json:"id"`
	Found bool   `json:"found"`
	// State is one of the State constants.
	State         string `json:"state"`
	WorkerID      string `json:"worker_id"`
	WorkerAddress string `json:"worker_address"`
	// Message is the exception that ended the driver, or a remark by the master.
	Message string `json:"message"`
	// Master is the master that responded.
	Master string `json:"master"`
}

// The states of a driver (deploy/master/DriverState.scala). A RELAUNCHING driver continues under a new ID. An UNKNOWN
// one is not running, and the master could not learn its outcome.
const (
	StateSubmitted   = "SUBMITTED"
	StateRunning     = "RUNNING"
	StateFinished    = "FINISHED"
	StateRelaunching = "RELAUNCHING"
	StateUnknown     = "UNKNOWN"
	StateKilled      = "KILLED"
	StateFailed      = "FAILED"
	StateError       = "ERROR"
)

// Final reports whether the driver will not run again under its ID.
func (s Status) Final() bool {
	return slices.Contains(
		[]string{StateFinished, StateFailed, StateKilled, StateError, StateRelaunching, StateUnknown}, s.State)
}

// Kill is the result of a kill request.
type Kill struct {
	// ID is empty for KillAll.
	ID       string `json:"id,omitempty"`
	Accepted bool   `json:"accepted"`
	Message  string `json:"message"`
	Master   string `json:"master"`
}
