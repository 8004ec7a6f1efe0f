package security

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"raftmaster/cluster/config"
	"raftmaster/cluster/security/redact"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/logmask"
	"raftmaster/transport/web/webauth"
)

// NewForWorker is like New for a worker, which has only the web UI and its RPC port.
func NewForWorker(w *config.Worker, opts Options) (*Credentials, error) {
	return newCredentials(config.Config{
		PublicHost: w.PublicHost, WebUIHost: w.WebUIHost, WebUIPort: w.WebUIPort, PortMaxRetries: w.PortMaxRetries,
		AdminTokenFile: w.TokenFile, WebTLS: w.WebTLS, Security: w.Security,
	}, opts, true)
}

// WebAddress returns the ports on which the web UI should listen.
func (cr *Credentials) WebAddress() httpserver.UIAddress {
	c, ssl := cr.cfg, cr.cfg.Security.WebSSL
	a := httpserver.UIAddress{
		Host: c.WebUIHost, Port: c.WebUIPort, MaxRetries: c.PortMaxRetries, SecondPort: ssl.Enabled,
	}
	if ssl.PortSet {
		a.SecurePort = &ssl.Port
	}
	return a
}

// WebAuth returns the credentials that the web UI accepts. A worker must add the Audience.
func (cr *Credentials) WebAuth() (c webauth.Config) {
	if cr.tokens != nil {
		c.Tokens = cr.tokens
	}
	if cr.cfg.Security.UIFilter {
		c.JWSKey = []byte(cr.cfg.Security.JWSKey)
	}
	if cr.worker {
		c.PageKeys = cr.pageKeys
	}
	return c
}

// LogMask returns a function that yields the secrets to hide in the logs of jobs: those that the process is configured
// with, and its current tokens.
func (cr *Credentials) LogMask(configured *redact.Redactor) func() logmask.Mask {
	return func() logmask.Mask {
		secrets := configured.Values()
		if cr.tokens != nil {
			for _, t := range *cr.tokens.get() {
				secrets = append(secrets, string(t.Value))
			}
		}
		mask := logmask.New(secrets...)
		if shared := string(cr.cfg.Security.Secret); slices.Contains(secrets, shared) {
			mask = mask.WithFragments(shared)
		}
		return mask
	}
}

// pageKeys derives the keys of page tokens from the secrets that a master can share with its workers: the one of
// spark.authenticate, then the tokens with the role read, then the others. A master signs with the first.
func (cr *Credentials) pageKeys() (keys [][]byte) {
	add := func(secret []byte) {
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte("raftmaster page tokens"))
		keys = append(keys, mac.Sum(nil))
	}
	if s := cr.cfg.Security; s.Authenticate {
		add([]byte(s.Secret))
	}
	if cr.tokens == nil {
		return keys
	}
	for _, role := range []config.Role{config.RoleRead, config.RoleOperate} {
		for _, t := range *cr.tokens.get() {
			if t.Role == role {
				add(t.Sum[:])
			}
		}
	}
	return keys
}

// AddPageTokens adds a master's page tokens for the web UI at audience, as HOST:PORT, to the header of a request.
func (cr *Credentials) AddPageTokens(header http.Header, audience string) error {
	var key []byte
	if keys := cr.pageKeys(); len(keys) > 0 {
		key = keys[0]
	}
	jwsKey := cr.WebAuth().JWSKey
	if jwsKey == nil {
		jwsKey = cr.cfg.Security.DriverUIKey()
	}
	return webauth.AddPageTokens(header, audience, key, jwsKey, cr.opts.Now())
}

// PeerTLS returns a master's configuration for the HTTPS pages of the worker or application at host. It trusts the
// system's CAs, every CA that the master is configured with, and the master's own chains. It offers the master's
// certificates, of which crypto/tls selects the first that the server accepts.
func (cr *Credentials) PeerTLS(host string) *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host, InsecureSkipVerify: true} // see VerifyConnection
	var trusted []*x509.Certificate
	if cr.peerCA != nil {
		trusted = slices.Clone(*cr.peerCA.get())
	}
	for _, r := range []*reloadable[material]{cr.web, cr.cluster, cr.rpc} {
		if r == nil {
			continue
		}
		m := r.get()
		trusted = append(slices.Concat(trusted, m.trusted, m.intermediates), m.cert.Leaf)
		if usages := m.cert.Leaf.ExtKeyUsage; len(usages) == 0 || slices.Contains(usages, x509.ExtKeyUsageClientAuth) {
			c.Certificates = append(c.Certificates, m.cert)
		}
	}
	c.VerifyConnection = func(cs tls.ConnectionState) error { return verifyPeer(cs.PeerCertificates, host, trusted) }
	return c
}

// verifyPeer checks a server's chain and name. A certificate that is itself trusted needs no name, because Spark
// clusters often have one key store on all machines.
func verifyPeer(chain []*x509.Certificate, host string, trusted []*x509.Certificate) error {
	if slices.ContainsFunc(trusted, chain[0].Equal) {
		return nil
	}
	opts := x509.VerifyOptions{DNSName: host, Roots: poolOf(trusted), Intermediates: poolOf(chain[1:])}
	_, err := chain[0].Verify(opts)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		opts.Roots = nil // the system's
		_, err = chain[0].Verify(opts)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

func newPeerCA(path string) *reloadable[[]*x509.Certificate] {
	parse := func(contents [][]byte) (*[]*x509.Certificate, error) {
		certs, err := parsePEMCertificates(contents[0])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		return &certs, nil
	}
	return &reloadable[[]*x509.Certificate]{
		description: "CA of the peers' pages", files: []file{{path: path}}, parse: parse,
	}
}
