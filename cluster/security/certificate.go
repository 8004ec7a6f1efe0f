package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"raftmaster/cluster/config"
)

// material is a certificate with its key and the CAs that verify clients.
type material struct {
	cert          tls.Certificate
	intermediates []*x509.Certificate
	// pool is nil if clients need no certificate.
	pool *x509.CertPool
	// trusted lists the certificates in pool.
	trusted []*x509.Certificate
	// notBefore and notAfter delimit the period in which the whole chain is valid.
	notBefore, notAfter time.Time
	// server is the TLS configuration of an HTTPS port.
	server *tls.Config
	// mismatch is set if the certificate does not cover the advertised host name.
	mismatch error
}

// alarmTime returns when the expiry alarm starts: 30 days ahead or, for a short-lived certificate, after two thirds of
// its lifetime.
func (m *material) alarmTime() time.Time {
	return m.notAfter.Add(-min(30*24*time.Hour, m.notAfter.Sub(m.notBefore)/3))
}

// newCertificate returns a reloadable certificate. verify applies the checks for its particular use.
func newCertificate(
	description string, f config.TLSFiles, now func() time.Time, verify func(*material, time.Time) error,
) *reloadable[material] {
	files := []file{{path: f.Cert}, {path: f.Key, secret: true}}
	if f.CA != "" {
		files = append(files, file{path: f.CA})
	}
	parse := func(contents [][]byte) (*material, error) {
		cert, chain, err := ParseKeyPair(f.Cert, f.Key, contents[0], contents[1])
		if err != nil {
			return nil, err
		}
		m := &material{cert: cert, intermediates: chain[1:]}
		m.restrictValidity(chain)
		if f.CA != "" {
			m.trusted, err = parseCAs(contents[2])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", f.CA, err)
			}
			m.pool = poolOf(m.trusted)
		}
		// The validity check comes first because its errors are clearer than those of x509.
		if err := m.checkValidity(now()); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Cert, err)
		}
		err = verify(m, now())
		if errors.As(err, new(x509.UnknownAuthorityError)) {
			err = fmt.Errorf("issuer %s is not trusted by %s; add that CA there and append any intermediate "+
				"certificates to this file, or use a certificate from a trusted CA", cert.Leaf.Issuer, f.CA)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Cert, err)
		}
		return m, nil
	}
	return &reloadable[material]{description: description, files: files, parse: parse}
}

// ErrNotValidNow means that a certificate or its CA has expired or is not valid yet, possibly because the clock is not
// set yet.
var ErrNotValidNow = errors.New("certificate is not valid now")

func (m *material) checkValidity(t time.Time) error {
	switch {
	case t.After(m.notAfter):
		return fmt.Errorf("%w: it expired on %s; renew it, or check this machine's clock",
			ErrNotValidNow, formatTime(m.notAfter))
	case t.Before(m.notBefore):
		return fmt.Errorf("%w: it starts on %s; check this machine's clock", ErrNotValidNow, formatTime(m.notBefore))
	}
	return nil
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// restrictValidity narrows the validity period to that of every certificate in chain.
func (m *material) restrictValidity(chain []*x509.Certificate) {
	for _, c := range chain {
		if m.notBefore.IsZero() || c.NotBefore.After(m.notBefore) {
			m.notBefore = c.NotBefore
		}
		if m.notAfter.IsZero() || c.NotAfter.Before(m.notAfter) {
			m.notAfter = c.NotAfter
		}
	}
}

// longestValidChain returns the chain that expires last. A CA that was renewed with the same key yields two chains
// while both of its certificates are in the CA file.
func longestValidChain(chains [][]*x509.Certificate) []*x509.Certificate {
	var best []*x509.Certificate
	var until time.Time
	for _, chain := range chains {
		var m material
		m.restrictValidity(chain)
		if m.notAfter.After(until) {
			best, until = chain, m.notAfter
		}
	}
	return best
}

func parseCAs(data []byte) ([]*x509.Certificate, error) {
	cas, err := parsePEMCertificates(data)
	for i, c := range cas {
		if !c.IsCA {
			return nil, fmt.Errorf("certificate %d (%s) is not a CA", i+1, c.Subject)
		}
	}
	return cas, err
}

// verifyClusterCert rejects a certificate that the other masters would reject. It must be valid for both server and
// client authentication, chain to the cluster's CA, and cover name.
func verifyClusterCert(name string) func(*material, time.Time) error {
	return func(m *material, now time.Time) error {
		intermediates := poolOf(m.intermediates)
		for _, use := range []struct {
			name  string
			usage x509.ExtKeyUsage
		}{{"serverAuth", x509.ExtKeyUsageServerAuth}, {"clientAuth", x509.ExtKeyUsageClientAuth}} {
			chains, err := m.cert.Leaf.Verify(x509.VerifyOptions{
				Roots: m.pool, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{use.usage}, CurrentTime: now,
			})
			if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
				return fmt.Errorf("%w: for its CA %s, %s; renew that, or check this machine's clock",
					ErrNotValidNow, invalid.Cert.Subject, invalid.Detail)
			}
			if err != nil {
				return fmt.Errorf("verify for %s: %w", use.name, err)
			}
			m.restrictValidity(longestValidChain(chains))
		}
		if err := m.cert.Leaf.VerifyHostname(name); err != nil {
			return fmt.Errorf("%w; add that subject alternative name, or use one name for all masters and set "+
				"--cluster-tls-name", err)
		}
		return nil
	}
}

// prepareServerCert builds the TLS configuration of an HTTPS port that is advertised as host.
func prepareServerCert(host string) func(*material, time.Time) error {
	return func(m *material, _ time.Time) error {
		m.server = &tls.Config{
			MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{m.cert}, NextProtos: []string{"http/1.1"},
			// A resumed TLS session would stay valid after its client's CA has been removed.
			SessionTicketsDisabled: true,
		}
		if m.pool != nil {
			m.server.ClientAuth = tls.RequireAndVerifyClientCert
			m.server.ClientCAs = m.pool
		}
		m.mismatch = m.cert.Leaf.VerifyHostname(host)
		return nil
	}
}

// prepareRESTCert is prepareServerCert for the REST gateway. With openStatus, a client needs no certificate to connect,
// and the gateway demands it for each of the other routes.
func prepareRESTCert(host string, openStatus bool) func(*material, time.Time) error {
	return func(m *material, now time.Time) error {
		if err := prepareServerCert(host)(m, now); err != nil {
			return err
		}
		if openStatus && m.pool != nil {
			m.server.ClientAuth = tls.VerifyClientCertIfGiven
		}
		return nil
	}
}

// serverConfig returns a configuration that gives each new connection the current certificate, or nil for nil.
func serverConfig(r *reloadable[material]) *tls.Config {
	if r == nil {
		return nil
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"},
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return r.get().server, nil },
	}
}
