package drill

import (
	"context"
	"fmt"
	"time"

	"raftmaster/cluster/client/app"
	"raftmaster/cluster/client/submit"
	"raftmaster/transport/spark/sparkauth"
)

// TestAppName is the name prefix of the applications that drills register.
const TestAppName = "raftctl-drill-test"

// testAppRetryInterval is how often the test application repeats its registration. Standbys buffer a registration until
// they lead, so a repeat is needed only for a master that was down.
const testAppRetryInterval = 3 * time.Second

// Registration is an application registration that a master accepted.
type Registration struct {
	AppID  string
	Master string // HOST:PORT
	At     time.Time
}

// TestApp registers an application that requests no executors with all masters (HOST:PORT), waits until one accepts it,
// and unregisters it.
type TestApp interface {
	Register(ctx context.Context, masters []string, name string) (Registration, error)
	// CheckCredentials returns an error if the master rejects the security settings. It changes nothing.
	CheckCredentials(ctx context.Context, master string) error
}

// SparkTestApp is a TestApp that registers as a Spark 4.3 application.
type SparkTestApp struct {
	// Host is the address that the application advertises. The default is the local address of the route to the first
	// master.
	Host string
	// Auth secures the RPC connections.
	Auth sparkauth.Config
}

const testAppRelease = "4.3.0"

// CheckCredentials implements TestApp. Other failures are left to Register, which retries.
func (p SparkTestApp) CheckCredentials(ctx context.Context, master string) error {
	c, err := submit.NewRPC(submit.Config{
		Masters: []string{master}, SparkVersion: testAppRelease, Auth: p.Auth, LeaderTimeout: time.Nanosecond,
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

// Register implements TestApp.
func (p SparkTestApp) Register(ctx context.Context, masters []string, name string) (Registration, error) {
	if p.Host == "" {
		host, err := submit.LocalIP(masters[0])
		if err != nil {
			return Registration{}, fmt.Errorf("find local address: %w", err)
		}
		p.Host = host
	}
	a, err := app.New(app.Config{
		Masters: masters, Release: testAppRelease, Host: p.Host, Name: name, User: "raftctl",
		InitialExecutors: new(int32),
		Auth:             p.Auth,
		Timers: app.Timers{
			RegisterEvery: testAppRetryInterval,
			RegisterTries: int(time.Hour / testAppRetryInterval),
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
