package raftnet

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
)

// Masters without certificates authenticate with a shared secret (ADR 0038). After Magic and secretMarker, they run TLS
// with an unverified certificate. Each side then sends a proof: an HMAC, keyed with the secret, of a value exported
// from the TLS session. A relay has two of those, so a proof is of no use in the other one. The dialer proves first,
// and the acceptor answers a wrong proof with zeros, so a caller gets nothing against which to test guesses.

// secretMarker is the second byte of such a connection. ProtocolVersion must never use it.
const secretMarker byte = 'S'

// The labels of the proofs, which also are the labels of the TLS exporter (RFC 8446, section 7.5).
const (
	dialerLabel   = "EXPERIMENTAL raftmaster dialer"
	acceptorLabel = "EXPERIMENTAL raftmaster acceptor"
)

const secretHint = "set spark.authenticate on all masters or on none, and likewise --cluster-tls-cert"

var (
	errWrongSecret = Refusef(RefusedSecret, "authentication failed: wrong secret; "+
		"set the same spark.authenticate.secret or _SPARK_AUTH_SECRET on all masters")
	errSecretNotAccepted = Refusef(RefusedTLS, "the peer does not authenticate masters by the secret; %s", secretHint)
)

// ephemeralCertificate returns a self-signed certificate that lives as long as the process.
var ephemeralCertificate = sync.OnceValues(func() (*tls.Certificate, error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	template := new(x509.Certificate)
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, err
})

// acceptsSecret reports whether a peer may authenticate with the secret instead of a certificate. s may be nil.
func (s *Security) acceptsSecret() bool {
	return s != nil && s.Secret != "" && (s.Material == nil || s.Optional)
}

// proofs completes the TLS handshake and returns the proofs of both sides.
func (s *Security) proofs(c *tls.Conn) (dialer, acceptor []byte, err error) {
	if err := c.Handshake(); err != nil {
		return nil, nil, err
	}
	state := c.ConnectionState()
	dialer, err = s.proof(state, dialerLabel)
	if err != nil {
		return nil, nil, err
	}
	acceptor, err = s.proof(state, acceptorLabel)
	if err != nil {
		return nil, nil, err
	}
	return dialer, acceptor, nil
}

func (s *Security) proof(state tls.ConnectionState, label string) ([]byte, error) {
	exported, err := state.ExportKeyingMaterial(label, nil, sha256.Size)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, []byte(s.Secret))
	mac.Write(exported)
	return mac.Sum(nil), nil
}

// secretClient authenticates a dialed connection with the secret.
func (s *Security) secretClient(raw net.Conn) (net.Conn, error) {
	if _, err := raw.Write([]byte{Magic, secretMarker}); err != nil {
		return nil, err
	}
	// The proofs take the place of the certificate's verification.
	c := tls.Client(raw, &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true})
	own, want, err := s.proofs(c)
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return nil, errSecretNotAccepted
	}
	if err != nil {
		return nil, err
	}
	if _, err := c.Write(own); err != nil {
		return nil, err
	}
	if err := readProof(c, want); err != nil {
		return nil, err
	}
	return tlsConn{c}, nil
}

// secretServer authenticates an accepted connection with the secret, after secretMarker.
func (s *Security) secretServer(raw net.Conn) (net.Conn, error) {
	c := tls.Server(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return ephemeralCertificate() },
	})
	want, own, err := s.proofs(c)
	if err != nil {
		return nil, err
	}
	if err := readProof(c, want); err != nil {
		if errors.Is(err, errWrongSecret) {
			_, _ = c.Write(make([]byte, len(own))) // the wrong secret is the error to report
		}
		return nil, err
	}
	if _, err := c.Write(own); err != nil {
		return nil, err
	}
	return tlsConn{c}, nil
}

func readProof(r io.Reader, want []byte) error {
	got := make([]byte, len(want))
	if _, err := io.ReadFull(r, got); err != nil {
		return fmt.Errorf("read proof of the secret: %w", err)
	}
	if !hmac.Equal(got, want) {
		return errWrongSecret
	}
	return nil
}
