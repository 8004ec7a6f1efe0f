package harness

import (
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master"
	"raftmaster/transport/spark/frame"
)

// Master is one member of a Cluster. It keeps its address, data directory and log across restarts.
type Master struct {
	// Config and Logger are used by the next Start. A test may change them while the master is down.
	Config config.Config
	Logger hclog.InterceptLogger

	t      testing.TB
	log    *Log
	server atomic.Pointer[master.Server]
}

// Start starts the master and fails the test if it cannot.
func (m *Master) Start() *master.Server {
	m.t.Helper()
	require.NoError(m.t, m.TryStart(), "start master %s", m)
	return m.Server()
}

// TryStart is Start for tests that expect an error.
func (m *Master) TryStart() error {
	s, err := master.Start(m.Config, m.Logger, "test")
	if err == nil {
		m.server.Store(s)
	}
	return err
}

// Stop shuts the master down gracefully, as SIGTERM does. It does nothing if the master is down.
func (m *Master) Stop() {
	m.t.Helper()
	if s := m.server.Swap(nil); s != nil {
		assert.NoError(m.t, s.Stop(), "stop master %s", m)
	}
}

// Kill simulates a crash. It does nothing if the master is down.
func (m *Master) Kill() {
	if s := m.server.Swap(nil); s != nil {
		s.Kill()
	}
}

// Server returns the running server, or nil while the master is down.
func (m *Master) Server() *master.Server { return m.server.Load() }

// IsLeader reports whether the master is running and may act as the leader.
func (m *Master) IsLeader() bool {
	s := m.Server()
	return s != nil && s.IsLeader()
}

// Log returns what the master has logged, across restarts.
func (m *Master) Log() string { return m.log.String() }

// Address returns the address of the cluster port.
func (m *Master) Address() frame.Address {
	return frame.Address{Host: m.Config.AdvertiseHost, Port: int32(m.Config.Port)}
}

// String returns Address as HOST:PORT.
func (m *Master) String() string { return m.Config.Advertise().String() }

// RESTHostPort returns the address of the REST gateway as HOST:PORT.
func (m *Master) RESTHostPort() string {
	return config.Address{Host: m.Config.RESTHost, Port: m.Config.RESTPort}.String()
}

// WebURL returns the base URL of the web UI and the admin API.
func (m *Master) WebURL() string {
	address := config.Address{Host: m.Config.WebUIHost, Port: m.Config.WebUIPort}.String()
	if m.Config.WebTLS.On() {
		return "https://" + address
	}
	return "http://" + address
}
