package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/transport/spark/sparkauth"
)

// newSSL returns the reloadable files of a namespace of spark.ssl.*. prepare completes the material for its use.
func newSSL(description string, s config.SSL, now func() time.Time, prepare func(*material, time.Time) error,
) *reloadable[material] {
	files := sslFiles(s)
	parse := func(contents [][]byte) (*material, error) {
		cert, chain, trusted, err := parseSSL(s, contents)
		if err != nil {
			return nil, err
		}
		m := &material{cert: cert, intermediates: chain[1:], trusted: trusted}
		m.restrictValidity(chain)
		if trusted != nil {
			m.pool = poolOf(trusted)
		}
		if err := m.checkValidity(now()); err != nil {
			return nil, fmt.Errorf("%s: %w", files[0].path, err)
		}
		if err := prepare(m, now()); err != nil {
			return nil, fmt.Errorf("%s: %w", files[0].path, err)
		}
		return m, nil
	}
	return &reloadable[material]{description: description, files: files, parse: parse}
}

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// newSSLServer is like newCertificate with prepareServerCert, for spark.ssl.standalone.*.
func newSSLServer(description string, s config.SSL, host string, now func() time.Time) *reloadable[material] {
	return newSSL(description, s, now, func(m *material, t time.Time) error {
		if !s.NeedClientAuth {
			m.pool = nil
		}
		err := prepareServerCert(host)(m, t)
		applyProtocol(m.server, s)
		return err
	})
}

// applyProtocol restricts c to the protocol and enabledAlgorithms of s, and returns it. crypto/tls cannot select among
// the cipher suites of TLS 1.3, so a list only decides whether that version is used.
func applyProtocol(c *tls.Config, s config.SSL) *tls.Config {
	c.MinVersion = max(s.Version, tls.VersionTLS12)
	c.MaxVersion = s.Version
	c.CipherSuites = s.CipherSuites
	tls13 := func(suite *tls.CipherSuite) bool {
		return slices.Contains(s.CipherSuites, suite.ID) && slices.Contains(suite.SupportedVersions, tls.VersionTLS13)
	}
	if len(s.CipherSuites) > 0 && !slices.ContainsFunc(tls.CipherSuites(), tls13) {
		c.MaxVersion = tls.VersionTLS12
	}
	return c
}

// newRPCCertificate returns the reloadable files of spark.ssl.rpc.*.
func newRPCCertificate(s config.SSL, now func() time.Time) *reloadable[material] {
	return newSSL("RPC certificate", s, now, func(*material, time.Time) error { return nil })
}

// SparkAuth returns the configuration of Spark's RPC connections for a short-lived program. It reads the files only
// once.
func SparkAuth(s config.SparkSecurity) (sparkauth.Config, error) {
	var rpc *reloadable[material]
	if s.RPCSSL.Enabled {
		rpc = newRPCCertificate(s.RPCSSL, time.Now)
		if err := rpc.load(); err != nil {
			return sparkauth.Config{}, err
		}
	}
	return sparkAuth(s, rpc), nil
}

// SparkAuth returns the configuration of Spark's RPC connections. Each new connection uses the current files.
func (cr *Credentials) SparkAuth() sparkauth.Config { return sparkAuth(cr.cfg.Security, cr.rpc) }

// sparkAuth converts the settings. rpc is nil without TLS.
func sparkAuth(s config.SparkSecurity, rpc *reloadable[material]) sparkauth.Config {
	c := sparkauth.Config{
		Secret: string(s.Secret), Engine: s.Crypto, EngineVersion: s.AuthEngineVersion,
		Cipher: sparkauth.Cipher(s.Cipher), SASLFallback: s.SASLFallback, Timeout: s.AuthTimeout,
	}
	if rpc == nil {
		return c
	}
	// Spark never requests a client certificate for RPC.
	c.ServerTLS = applyProtocol(&tls.Config{
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &rpc.get().cert, nil },
		SessionTicketsDisabled: true,
	}, s.RPCSSL)
	c.ClientTLS = applyProtocol(&tls.Config{
		InsecureSkipVerify: true, // replaced by the next field
		VerifyConnection:   func(cs tls.ConnectionState) error { return verifyChain(cs.PeerCertificates, rpc.get().pool) },
	}, s.RPCSSL)
	return c
}

// verifyChain checks a server as Spark's RPC does: the chain but not the name, and nothing if roots is nil.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	if roots == nil {
		return nil
	}
	if len(chain) == 0 {
		return errors.New("the server sent no certificate")
	}
	if _, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: poolOf(chain[1:])}); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
