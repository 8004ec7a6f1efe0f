package raftnet

import (
	"crypto/sha256"
	"crypto/tls"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/certtest"
)

func withSecret(secret string) func(string) *Security {
	return func(addr string) *Security { return &Security{Secret: secret, Address: addr} }
}

func TestHandshakesWithASecret(t *testing.T) {
	own := material(certtest.New(t, "ca"), "127.0.0.1")
	certificate := func(optional bool, secret string) func(string) *Security {
		return func(addr string) *Security {
			return &Security{Material: own, Optional: optional, Secret: secret, Address: addr}
		}
	}
	right, wrong := withSecret("hunter2"), withSecret("hunter3")
	migrating, required := certificate(true, "hunter2"), certificate(false, "hunter2")
	for name, tc := range map[string]struct {
		server, client func(string) *Security
		err            string // part of the dialer's error, or empty for success
	}{
		"same secret":                 {right, right, ""},
		"secret to migrating":         {migrating, right, ""},
		"migrating to secret":         {right, migrating, ""},
		"migrating to required":       {required, migrating, ""},
		"required to migrating":       {migrating, required, ""},
		"other secret":                {right, wrong, "wrong secret"},
		"other secret to migrating":   {migrating, wrong, "wrong secret"},
		"migrating to another secret": {wrong, migrating, "wrong secret"},
		"plain to secret":             {right, off, "spark.authenticate"},
		"plain to migrating":          {migrating, off, "spark.authenticate"},
		"fallback to plain, refused":  {right, certificate(true, ""), "spark.authenticate"},
		"secret to plain":             {off, right, "spark.authenticate"},
		"migrating to plain":          {off, migrating, "spark.authenticate"},
		"secret to required":          {required, right, "--cluster-tls-cert"},
		"required to secret":          {right, required, "--cluster-tls-cert"},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, tc.server)
			local := Hello{Kind: KindWatch, Address: "127.0.0.1:1"}
			c, remote, err := Network{TLS: tc.client(local.Address)}.Dial(t.Context(), s.addr, local)
			if tc.err == "" {
				_, encrypted := c.(tlsConn)
				require.NoError(t, err)
				require.True(t, encrypted, "a %T is not encrypted", c)
				require.Equal(t, "server", remote.NodeID)
				c.Close()
				return
			}
			require.ErrorIs(t, err, ErrAuthentication, "dialer")
			assert.ErrorContains(t, err, tc.err)
			assert.NotContains(t, err.Error(), "hunter")
			assert.Empty(t, remote.NodeID)
			assert.ErrorIs(t, <-s.errs, ErrAuthentication, "acceptor")
		})
	}
}

// openTLS starts TLS as a dialer with a secret does.
func openTLS(t *testing.T, addr string) *tls.Conn {
	t.Helper()
	raw, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { raw.Close() })
	_, err = raw.Write([]byte{Magic, secretMarker})
	require.NoError(t, err)
	return tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
}

// A relay sends a valid proof of another TLS session. It gets nothing that depends on the secret.
func TestProofIsBoundToItsTLSSession(t *testing.T) {
	s := serve(t, withSecret("hunter2"))
	first := openTLS(t, s.addr)
	proof, _, err := withSecret("hunter2")("").proofs(first)
	require.NoError(t, err)
	first.Close()
	require.Error(t, <-s.errs, "a TLS session without a proof was accepted")

	second := openTLS(t, s.addr)
	_, err = second.Write(proof)
	require.NoError(t, err)
	got, _ := io.ReadAll(second) // ends without close_notify
	assert.Equal(t, make([]byte, sha256.Size), got)
	err = <-s.errs
	assert.Equal(t, RefusedSecret, CodeOf(err), "acceptor: %v", err)
}

// An impostor at a master's address reflects the dialer's proof. The dialer does not send its Hello.
func TestDialerRejectsItsOwnProof(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	received := make(chan int64)
	go func() {
		defer close(received)
		raw, err := ln.Accept()
		if err != nil {
			return
		}
		defer raw.Close()
		_, _ = io.CopyN(io.Discard, raw, 2) // a failure shows in the count
		c := tls.Server(raw, &tls.Config{
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return ephemeralCertificate() },
		})
		n, _ := io.Copy(c, c)
		received <- n
	}()
	_, err = Network{TLS: withSecret("hunter2")("")}.Probe(t.Context(), ln.Addr().String(), Hello{NodeID: "n"})
	n := <-received
	assert.Equal(t, RefusedSecret, CodeOf(err), "%v", err)
	assert.EqualValues(t, sha256.Size, n, "bytes that the dialer sent")
}
