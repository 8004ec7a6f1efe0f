package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/certtest"
	"raftmaster/transport/raftnet"
)

// staticTLS returns settings with a fixed certificate.
func staticTLS(ca *certtest.Authority, cert certtest.Certificate, self string) *raftnet.Security {
	return &raftnet.Security{Address: self, Material: func() (tls.Certificate, *x509.CertPool) {
		return cert.TLS, ca.Pool
	}}
}

// secure returns a config edit that gives each master a certificate for its host.
func secure(ca *certtest.Authority) func(*Config) {
	return func(cfg *Config) { cfg.TLS = staticTLS(ca, ca.Issue(nil, hostOf(cfg.Self)), cfg.Self) }
}

func optional(ca *certtest.Authority) func(*Config) {
	return func(cfg *Config) {
		secure(ca)(cfg)
		cfg.TLS.Optional = true
	}
}

func TestClusterWithTLS(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, secure(certtest.New(t, "ca")))
	c.proposeMany(20)
	c.converge()
	old := c.leader()
	old.kill()
	c.propose()
	old.start()
	c.transferTo(old)
	c.propose()
	c.converge()
	for _, m := range c.members {
		// On a loaded machine, a new master can time out confirming the leader that invites it.
		log := m.logs.String()
		assert.LessOrEqual(t, strings.Count(log, "connection between masters refused"),
			strings.Count(log, "confirm the leader"), "%s logged a refusal", m.addr)
	}
}

// intruders returns the TLS settings of dialers that lack a master's certificate, by name.
func intruders(t *testing.T, ca *certtest.Authority) map[string]*raftnet.Security {
	issue := func(edit func(*x509.Certificate), names ...string) *raftnet.Security {
		return staticTLS(ca, ca.Issue(edit, names...), "")
	}
	return map[string]*raftnet.Security{
		"no TLS":            nil,
		"no certificate":    staticTLS(ca, certtest.Certificate{}, ""),
		"another authority": staticTLS(ca, certtest.New(t, "other").Issue(nil, "127.0.0.1"), ""),
		"another host":      issue(nil, "elsewhere", "127.0.0.1"),
		"expired": issue(func(c *x509.Certificate) {
			c.NotAfter = time.Now().Add(-time.Minute)
		}, "127.0.0.1"),
		"server use only": issue(func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }, "127.0.0.1"),
	}
}

// A dialer without a master's certificate is refused before any request is read, and learns nothing about the cluster.
func TestUnauthenticatedDialerHasNoEffect(t *testing.T) {
	t.Parallel()
	ca := certtest.New(t, "ca")
	c := startAll(t, 3, secure(ca))
	c.proposeMany(5)
	c.converge()
	l, victim := c.leader(), c.followers()[0]
	term, digest := victim.node.Status().Term, victim.node.View().Digest()
	for name, security := range intruders(t, ca) {
		for _, hello := range []raftnet.Hello{
			l.hello(raftnet.KindWatch, l.node.NodeID(), l.addr),
			l.hello(raftnet.KindProbe, "intruder", "elsewhere:1"),
			l.hello(raftnet.KindRaft, l.node.NodeID(), "elsewhere:1"),
		} {
			remote, err := handshake(t, security, victim.addr, hello)
			assert.ErrorIs(t, err, raftnet.ErrAuthentication, "%s, as %s at %s", name, hello.NodeID, hello.Address)
			assert.Empty(t, remote.ClusterID+remote.NodeID+remote.LeaderID, name)
			assert.Empty(t, remote.Cluster, name)
			for kind, err := range forgeRaftRequests(t, security, victim, hello, term+50) {
				assert.Error(t, err, "%s: %s request was served", name, kind)
			}
		}
	}
	sendPlaintextBurst(t, victim.addr, l.hello(raftnet.KindWatch, l.node.NodeID(), l.addr))
	c.propose()
	c.converge()
	assert.Equal(t, term, victim.node.Status().Term, "term")
	assert.Equal(t, l.addr, c.leader().addr, "leader")
	assert.NotEqual(t, digest, victim.node.View().Digest(), "the victim no longer applies entries")
	assert.True(t, victim.logged("[WARN]", "unauthenticated connection"), "the refusals were not logged")
	assert.NotZero(t, victim.node.Status().RefusedConnections)
	assert.False(t, victim.logged("on all masters or on none"), "a stranger was reported as a misconfigured master")
}

// sendPlaintextBurst sends a handshake and watch messages without waiting for the response, which must be a refusal.
func sendPlaintextBurst(t *testing.T, addr string, h raftnet.Hello) {
	t.Helper()
	var burst bytes.Buffer
	err := errors.Join(raftnet.WriteHello(&burst, h),
		raftnet.WriteWatch(&burst, raftnet.WatchMessage{Campaign: 1 << 40}))
	require.NoError(t, err)
	c, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	defer c.Close()
	require.NoError(t, c.SetDeadline(time.Now().Add(eventually.Timeout)))
	_, err = burst.WriteTo(c)
	require.NoError(t, err)
	if remote, err := raftnet.ReadHello(c); err == nil {
		assert.NotNil(t, remote.Refusal, "the connection was accepted: %+v", remote)
	}
	_, _ = io.Copy(io.Discard, c) // until the master closes the connection
}

// Inviting a new master into a cluster also requires a certificate.
func TestUnauthenticatedDialerCannotInvite(t *testing.T) {
	t.Parallel()
	ca := certtest.New(t, "ca")
	c := newCluster(t, 3)
	m := c.members[0]
	m.edit = secure(ca)
	m.start()
	for name, security := range intruders(t, ca) {
		h := m.hello(raftnet.KindRaft, "leader", c.list[1])
		h.ClusterID, h.Target = "forged", m.node.NodeID()
		// On a busy machine, a handshake can time out before it is refused.
		eventually.NoError(t, name+" to be refused", func() error {
			_, err := handshake(t, security, m.addr, h)
			require.Error(t, err, "%s was accepted", name)
			if errors.Is(err, raftnet.ErrAuthentication) {
				return nil
			}
			return err
		})
	}
	assert.Empty(t, m.node.ClusterID(), "the master joined a cluster")
}

// If only one of two masters uses TLS, both report the problem and the peer.
func TestTLSMismatchIsReported(t *testing.T) {
	t.Parallel()
	ca := certtest.New(t, "ca")
	c := newCluster(t, 2)
	encrypted, plain := c.members[0], c.members[1]
	encrypted.edit = secure(ca)
	encrypted.start()
	plain.start()
	for m, other := range map[*member]*member{encrypted: plain, plain: encrypted} {
		eventually.True(t, "the problem at "+m.addr, func() bool {
			return strings.Contains(m.peer(other.addr).Problem, "--cluster-tls-cert") &&
				m.logged("connection between masters refused", other.addr, "--cluster-tls-cert")
		})
	}
	assert.Empty(t, encrypted.node.ClusterID()+plain.node.ClusterID(), "the masters formed a cluster")
}

// TLS can be enabled one master at a time by way of the optional mode.
func TestRollingTLSMigration(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	ca := certtest.New(t, "ca")
	c := startAll(t, 3, nil)
	for _, step := range []func(*Config){optional(ca), secure(ca)} {
		for _, m := range c.members {
			m.kill()
			c.propose()
			m.edit = step
			m.start()
			eventually.True(t, "watch connections", c.connected)
			c.propose()
			c.converge()
		}
	}
	sendPlaintextBurst(t, c.list[0], c.members[0].hello(raftnet.KindWatch, "x", c.list[1]))
}

// If all certificates share one name, a member is accepted at any address.
func TestSharedCertificateName(t *testing.T) {
	t.Parallel()
	ca := certtest.New(t, "ca")
	c := startAll(t, 1, func(cfg *Config) {
		cfg.TLS = staticTLS(ca, ca.Issue(nil, "masters"), cfg.Self)
		cfg.TLS.Name = "masters"
	})
	m := c.members[0]
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Timeout)
	defer cancel()
	require.NoError(t, m.node.AddPeer(ctx, "learner", "127.0.0.1:2", false))
	for name, good := range map[string]bool{"masters": true, "127.0.0.1": false} {
		s := staticTLS(ca, ca.Issue(nil, name), "")
		s.Name = "masters"
		_, err := handshake(t, s, m.addr, m.hello(raftnet.KindWatch, "learner", "127.0.0.1:3"))
		assert.Equal(t, good, err == nil, "whether a certificate for %s is accepted: %v", name, err)
	}
}

// A recovery that cannot authenticate to the old members must not conclude that they are down.
func TestRecoverWithTLS(t *testing.T) {
	t.Parallel()
	ca := certtest.New(t, "ca")
	c := startAll(t, 3, secure(ca))
	c.propose()
	c.converge()
	last := c.followers()[0]
	last.kill()
	c.propose()
	opts := RecoverOptions{DataDir: last.dir, Logger: hclog.NewNullLogger(), DryRun: true}
	_, err := Recover(context.Background(), opts)
	assert.ErrorIs(t, err, ErrUnsafe, "without TLS")
	assert.ErrorContains(t, err, "TLS between masters")
	opts.TLSAt = func(self string) (*raftnet.Security, error) {
		assert.Equal(t, last.addr, self)
		return staticTLS(ca, ca.Issue(nil, hostOf(self)), self), nil
	}
	eventually.True(t, "a refusal because of the leader", func() bool {
		_, err := Recover(t.Context(), opts)
		return errors.Is(err, ErrUnsafe) && strings.Contains(err.Error(), "the cluster is alive")
	})
	other, host := certtest.New(t, "other"), hostOf(last.addr)
	for name, security := range map[string]*raftnet.Security{
		"untrusted masters":     staticTLS(other, ca.Issue(nil, host), last.addr),
		"untrusted certificate": staticTLS(ca, other.Issue(nil, host), last.addr),
	} {
		opts.TLSAt = func(string) (*raftnet.Security, error) { return security, nil }
		_, err := Recover(t.Context(), opts)
		assert.ErrorIs(t, err, ErrUnsafe, name)
		assert.ErrorIs(t, err, raftnet.ErrAuthentication, name)
	}
}
