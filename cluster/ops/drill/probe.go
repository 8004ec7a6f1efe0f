package drill

import (
	"context"
	"fmt"
	"time"

	"raftmaster/cluster/client/app"
	"raftmaster/cluster/client/submit"
	"raftmaster/transport/spark/sparkauth"
)

// ProbeName is the name prefix of the applications that drills register.
const ProbeName = "raftctl-drill-probe"

// probeRetryInterval is how often the probe repeats its registration. Standbys buffer a registration until they lead,
// so a repeat is needed only for a master that was down.
const probeRetryInterval = 3 * time.Second

// Registration is an application registration that a master accepted.
type Registration struct {
	AppID  string
	Master string // HOST:PORT
	At     time.Time
}

// Prober registers an application that requests no executors with all masters (HOST:PORT), waits until one accepts it,
// and unregisters it.
type Prober interface {
	Register(ctx context.Context, masters []string, name string) (Registration, error)
	// CheckCredentials returns an error if the master rejects the security settings. It changes nothing.
	CheckCredentials(ctx context.Context, master string) error
}

// SparkProbe is a Prober that registers as a Spark 4.3 application.
type SparkProbe struct {
	// Host is the address that the application advertises. The default is the local address of the route to the first
	// master.
	Host string
	// Auth secures the RPC connections.
	Auth sparkauth.Config
}

const probeRelease = "4.3.0"

// CheckCredentials implements Prober. Other failures are left to Register, which retries.
func (p SparkProbe) CheckCredentials(ctx context.Context, master string) error {
	c, err := submit.NewRPC(submit.Config{
		Masters: []string{master}, SparkVersion: probeRelease, Auth: p.Auth, LeaderTimeout: time.Nanosecond,
	})
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Status(ctx, "driver-00000000000000-0000"); sparkauth.IsMismatch(err) {
		return err
	}
	return nil
}

// Register implements Prober.
func (p SparkProbe) Register(ctx context.Context, masters []string, name string) (Registration, error) {
	if p.Host == "" {
		host, err := submit.LocalIP(masters[0])
		if err != nil {
			return Registration{}, fmt.Errorf("find local address: %w", err)
		}
		p.Host = host
	}
	a, err := app.New(app.Config{
		Masters: masters, Release: probeRelease, Host: p.Host, Name: name, User: "raftctl",
		InitialExecutors: new(int32),
		Auth:             p.Auth,
		Timers: app.Timers{
			RegisterEvery: probeRetryInterval,
			RegisterTries: int(time.Hour / probeRetryInterval),
			Stop:          time.Second,
		},
	})
	if err != nil {
		return Registration{}, err
	}
	defer a.Close()
	if err := a.Start(ctx); err != nil {
		return Registration{}, err
	}
	r := Registration{AppID: a.ID(), At: time.Now()}
	r.Master, _ = a.Master()
	// Unregistering fails if the fault hits this leader. The round then kills the application through the admin API.
	_ = a.Stop(context.WithoutCancel(ctx))
	return r, nil
}
