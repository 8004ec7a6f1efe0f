package raftnet

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/certtest"
)

// server accepts handshakes and then echoes its input.
type server struct {
	addr string
	errs chan error
}

func serve(t *testing.T, security func(addr string) *Security) *server {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &server{addr: ln.Addr().String(), errs: make(chan error, 64)}
	sec := security(s.addr)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			inner, _, err := Network{TLS: sec}.Accept(c, func(Hello) Hello {
				return Hello{NodeID: "server", ClusterID: "c", Address: s.addr}
			})
			s.errs <- err
			if err == nil {
				_, _ = io.Copy(inner, inner) // until the client closes the connection
				_ = inner.Close()
			}
		}
	}()
	t.Cleanup(func() {
		ln.Close()
		<-done
	})
	return s
}

func material(ca *certtest.Authority, names ...string) func() (tls.Certificate, *x509.CertPool) {
	cert := ca.Issue(nil, names...)
	return func() (tls.Certificate, *x509.CertPool) { return cert.TLS, ca.Pool }
}

func off(string) *Security { return nil }

// Each combination of TLS settings either connects or fails with an error that explains the cause on both sides.
func TestSecureHandshakes(t *testing.T) {
	ca, other := certtest.New(t, "ca"), certtest.New(t, "other")
	own, optional := material(ca, "127.0.0.1"), func(s *Security) *Security { s.Optional = true; return s }
	at := func(m func() (tls.Certificate, *x509.CertPool)) func(string) *Security {
		return func(addr string) *Security { return &Security{Material: m, Address: addr} }
	}
	maybe := func(addr string) *Security { return optional(at(own)(addr)) }
	named := func(m func() (tls.Certificate, *x509.CertPool)) func(string) *Security {
		return func(addr string) *Security { return &Security{Material: m, Address: addr, Name: "masters"} }
	}
	presenting := func(cert tls.Certificate) func(string) *Security {
		return at(func() (tls.Certificate, *x509.CertPool) { return cert, ca.Pool })
	}
	const rejected, wrongName = "rejected this master's certificate", "is not valid for master"
	for name, tc := range map[string]struct {
		server, client       func(string) *Security
		encrypted            bool
		clientErr, serverErr string // part of the error, or empty for success
	}{
		"neither":              {off, off, false, "", ""},
		"both":                 {at(own), at(own), true, "", ""},
		"optional, both":       {maybe, maybe, true, "", ""},
		"required to optional": {maybe, at(own), true, "", ""},
		"optional to required": {at(own), maybe, true, "", ""},
		"optional to plain":    {off, maybe, false, "", "the dialer uses TLS"},
		"plain to optional":    {maybe, off, false, "", ""},
		"plain to required":    {at(own), off, false, "requires TLS", "127.0.0.1:7 does not use it"},
		"required to plain":    {off, at(own), false, "the peer does not use TLS", "this master does not"},
		"server of another CA": {at(material(other, "127.0.0.1")), at(own), false, "unknown authority", rejected},
		"client of another CA": {at(own), presenting(other.Issue(nil, "127.0.0.1").TLS), false, rejected,
			"unknown authority"},
		"client without": {at(own), presenting(tls.Certificate{}), false, rejected,
			"didn't provide a certificate"},
		"server for another host": {at(material(ca, "127.0.0.2")), at(own), false, "not 127.0.0.1", rejected},
		"client for another host": {at(own), at(material(ca, "127.0.0.2")), false, wrongName, wrongName},
		"shared name":             {named(material(ca, "masters")), named(material(ca, "masters")), true, "", ""},
		"without the shared name": {named(material(ca, "masters")), named(own), false, wrongName, wrongName},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, tc.server)
			check := func(side string, err error, want string) {
				t.Helper()
				if want == "" {
					assert.NoError(t, err, side)
					return
				}
				assert.ErrorIs(t, err, ErrAuthentication, side)
				assert.ErrorContains(t, err, want, side)
			}
			local := Hello{Kind: KindWatch, NodeID: "client", Address: "127.0.0.1:7"}
			c, remote, err := Network{TLS: tc.client(local.Address)}.Dial(t.Context(), s.addr, local)
			check("client", err, tc.clientErr)
			check("server", <-s.errs, tc.serverErr)
			if err != nil {
				assert.Empty(t, remote.NodeID+remote.ClusterID, "the refused client received %+v", remote)
				return
			}
			_, encrypted := c.(tlsConn)
			assert.Equal(t, tc.encrypted, encrypted, "encrypted")
			assert.Equal(t, "server", remote.NodeID, "remote")
			echo(t, c)
		})
	}
}

// echo checks that the connection works, and closes it.
func echo(t *testing.T, c net.Conn) {
	t.Helper()
	_, err := c.Write([]byte("echo"))
	assert.NoError(t, err)
	back := make([]byte, 4)
	_, err = io.ReadFull(c, back)
	require.NoError(t, err)
	assert.Equal(t, "echo", string(back))
	assert.NoError(t, c.Close())
}

// Certificates can be rotated without a restart: first the authorities, then the certificates.
func TestNewConnectionsUseTheNewAuthority(t *testing.T) {
	first, second := certtest.New(t, "first"), certtest.New(t, "second")
	both := x509.NewCertPool()
	both.AppendCertsFromPEM(first.PEM)
	both.AppendCertsFromPEM(second.PEM)
	type used struct {
		cert tls.Certificate
		pool *x509.CertPool
	}
	var now atomic.Pointer[used]
	sec := &Security{Material: func() (tls.Certificate, *x509.CertPool) { u := now.Load(); return u.cert, u.pool }}
	old, next := first.Issue(nil, "127.0.0.1").TLS, second.Issue(nil, "127.0.0.1").TLS
	now.Store(&used{old, first.Pool})
	s := serve(t, func(string) *Security { return sec })
	dial := func(as *Security) (net.Conn, error) {
		c, _, err := Network{TLS: as}.Dial(t.Context(), s.addr, Hello{Kind: KindProbe, Address: "127.0.0.1:7"})
		return c, err
	}
	for _, step := range []used{{old, both}, {next, both}, {next, second.Pool}} {
		now.Store(&step)
		c, err := dial(sec)
		require.NoError(t, err)
		c.Close()
	}
	_, err := dial(&Security{Material: func() (tls.Certificate, *x509.CertPool) {
		return old, both
	}})
	assert.ErrorIs(t, err, ErrAuthentication, "the old certificate")
}

func TestTLSVersionsBelow13AreRefused(t *testing.T) {
	ca := certtest.New(t, "ca")
	s := serve(t, func(addr string) *Security { return &Security{Material: material(ca, "127.0.0.1"), Address: addr} })
	raw, err := net.Dial("tcp", s.addr)
	require.NoError(t, err)
	defer raw.Close()
	_, err = raw.Write([]byte{Magic})
	require.NoError(t, err)
	err = tls.Client(raw, &tls.Config{
		RootCAs: ca.Pool, ServerName: "127.0.0.1", MaxVersion: tls.VersionTLS12,
	}).Handshake()
	assert.ErrorContains(t, err, "protocol version", "TLS 1.2")
	assert.ErrorIs(t, <-s.errs, ErrAuthentication, "server")
	for _, garbage := range [][]byte{{Magic, tlsHandshakeRecord, 3, 1, 0, 4, 1, 2, 3, 4},
		bytes.Repeat([]byte{Magic, tlsHandshakeRecord}, 100), {Magic, 99, 0}, {0x16, 3}} {
		c, err := net.Dial("tcp", s.addr)
		require.NoError(t, err)
		_, err = c.Write(garbage)
		require.NoError(t, err)
		if err := c.(*net.TCPConn).CloseWrite(); err != nil {
			assert.ErrorIs(t, err, syscall.ENOTCONN)
		}
		assert.Error(t, <-s.errs, "%x was accepted", garbage)
		c.Close()
	}
}
