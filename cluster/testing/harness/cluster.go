package harness

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/security"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
)

// An Option adjusts the configuration of a master. It runs once per master, after addresses and defaults are set.
type Option = func(*config.Config)

// WithREST enables the REST submission gateway on RESTPort.
func WithREST(cfg *config.Config) { cfg.RESTEnabled = true }

// WithFailoverTimeout replaces the default of three seconds.
func WithFailoverTimeout(d time.Duration) Option {
	return func(cfg *config.Config) { cfg.FailoverTimeout = d }
}

// WithSecret enables spark.authenticate with AuthEngine 2, AES/GCM and no fallback to SASL. Peers need Cluster.Auth.
func WithSecret(secret string) Option {
	return func(cfg *config.Config) {
		s := &cfg.Security
		s.Authenticate = true
		s.Secret = config.Secret(secret)
		s.Crypto = true
		s.AuthEngineVersion = 2
		s.Cipher = config.CipherGCM
		s.SASLFallback = false
	}
}

// Auth returns the settings with which a peer connects to the masters.
func (c *Cluster) Auth() sparkauth.Config {
	c.t.Helper()
	auth, err := security.SparkAuth(c.Masters[0].Config.Security)
	require.NoError(c.t, err)
	return auth
}

// Cluster is a set of masters.
type Cluster struct {
	Masters []*Master

	t testing.TB
}

// Start starts n masters and waits until they have formed a cluster.
func Start(t testing.TB, n int, options ...Option) *Cluster {
	t.Helper()
	c := New(t, n, options...)
	c.StartAll()
	c.AwaitFormed()
	return c
}

// AwaitFormed waits until every master follows the leader, is connected to all others and has the record of the first
// election. An election needs only a majority, so a leader alone does not imply that. Without the record, the next
// election would count as the cluster's first start.
func (c *Cluster) AwaitFormed() {
	c.t.Helper()
	eventually.NoError(c.t, "the cluster to form", func() error {
		leader := c.FindLeader()
		if leader == nil {
			return errors.New("no leader")
		}
		for _, m := range c.Masters {
			st := m.Server().Node().Status()
			if st.Leader.Address != leader.String() {
				return fmt.Errorf("%s follows %q", m, st.Leader.Address)
			}
			if !m.Server().State().HadLeader() {
				return fmt.Errorf("%s has no record of an election", m)
			}
			for _, p := range st.Peers {
				if !p.Connected || !p.Member {
					return fmt.Errorf("%s has the peer %+v", m, p)
				}
			}
		}
		return nil
	})
}

// New configures n masters without starting them, so that a test can edit each Master.Config or start only some.
func New(t testing.TB, n int, options ...Option) *Cluster {
	t.Helper()
	c := &Cluster{t: t}
	list := make([]config.Address, n)
	for i := range list {
		list[i] = config.Address{Host: NewHost(t), Port: ClusterPort}
	}
	for _, a := range list {
		c.add(a.Host, list, options)
	}
	return c
}

// Add configures one more master without starting it. Its cluster list holds the existing masters and itself; their
// lists are unchanged.
func (c *Cluster) Add(options ...Option) *Master {
	c.t.Helper()
	var list []config.Address
	for _, m := range c.Masters {
		list = append(list, m.Config.Advertise())
	}
	self := config.Address{Host: NewHost(c.t), Port: ClusterPort}
	return c.add(self.Host, append(list, self), options)
}

func (c *Cluster) add(host string, list []config.Address, options []Option) *Master {
	c.t.Helper()
	cfg := config.Default()
	cfg.Host = host
	cfg.AdvertiseHost = host
	cfg.PublicHost = host
	cfg.WebUIHost = host
	cfg.RESTHost = host
	cfg.Port = ClusterPort
	cfg.WebUIPort = WebPort
	cfg.RESTPort = RESTPort
	cfg.PortMaxRetries = 0
	cfg.RESTEnabled = false
	cfg.Cluster = append(cfg.Cluster, list...)
	cfg.DataDir = filepath.Join(c.t.TempDir(), "data")
	cfg.FailoverTimeout = 3 * time.Second // so that a loaded machine causes no election
	cfg.Deploy.WorkerTimeout = 20 * time.Second
	cfg.Deploy.RecoveryTimeout = 20 * time.Second
	for _, option := range options {
		option(&cfg)
	}
	require.NoError(c.t, cfg.Validate(), "invalid master configuration")
	m := &Master{Config: cfg, t: c.t}
	m.Logger, m.log = NewLogger(c.t, cfg.Advertise().String())
	c.t.Cleanup(m.Kill)
	c.Masters = append(c.Masters, m)
	return m
}

// StartAll starts every master that is down.
func (c *Cluster) StartAll() {
	c.t.Helper()
	for _, m := range c.Masters {
		if m.Server() == nil {
			m.Start()
		}
	}
}

// Running returns the masters that are up.
func (c *Cluster) Running() []*Master {
	var running []*Master
	for _, m := range c.Masters {
		if m.Server() != nil {
			running = append(running, m)
		}
	}
	return running
}

// FindLeader returns the current leader, or nil.
func (c *Cluster) FindLeader() *Master {
	for _, m := range c.Masters {
		if m.IsLeader() {
			return m
		}
	}
	return nil
}

// Leader waits for a leader and returns it.
func (c *Cluster) Leader() *Master {
	c.t.Helper()
	var leader *Master
	eventually.True(c.t, "a leader", func() bool {
		leader = c.FindLeader()
		return leader != nil
	})
	return leader
}

// Standbys waits for a leader and returns the other running masters.
func (c *Cluster) Standbys() []*Master {
	c.t.Helper()
	leader := c.Leader()
	var standbys []*Master
	for _, m := range c.Running() {
		if m != leader {
			standbys = append(standbys, m)
		}
	}
	return standbys
}

// At returns the master whose cluster port is at address (HOST:PORT).
func (c *Cluster) At(address string) *Master {
	c.t.Helper()
	for _, m := range c.Masters {
		if m.String() == address {
			return m
		}
	}
	c.t.Fatalf("no master at %s", address)
	return nil
}

// Addresses returns the cluster port of every master, running or not.
func (c *Cluster) Addresses() []frame.Address { return collect(c, (*Master).Address) }

// HostPorts returns Addresses as HOST:PORT.
func (c *Cluster) HostPorts() []string { return collect(c, (*Master).String) }

// RESTHostPorts returns the REST gateway of every master as HOST:PORT.
func (c *Cluster) RESTHostPorts() []string { return collect(c, (*Master).RESTHostPort) }

// WebURLs returns the base URL of every master's web UI and admin API.
func (c *Cluster) WebURLs() []string { return collect(c, (*Master).WebURL) }

func collect[T any](c *Cluster, get func(*Master) T) []T {
	values := make([]T, len(c.Masters))
	for i, m := range c.Masters {
		values[i] = get(m)
	}
	return values
}
