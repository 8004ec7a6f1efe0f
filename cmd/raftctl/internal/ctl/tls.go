package ctl

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/cluster/security"
	"raftmaster/transport/adminapi"
)

const maxKeyBytes = 1 << 20

type tlsFlags struct {
	caCert, cert, key, serverName string
	insecure                      bool
}

func (f tlsFlags) config() (*tls.Config, error) {
	if f.insecure && (f.caCert != "" || f.serverName != "") {
		return nil, errors.New("--insecure cannot be combined with --cacert or --server-name")
	}
	if (f.cert == "") != (f.key == "") {
		return nil, errors.New("--cert and --key must be used together")
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: f.serverName, InsecureSkipVerify: f.insecure}
	if f.caCert != "" {
		data, err := os.ReadFile(f.caCert)
		if err != nil {
			return nil, fmt.Errorf("read --cacert: %w", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(data) {
			return nil, fmt.Errorf("--cacert %s contains no PEM certificate", f.caCert)
		}
	}
	if f.cert == "" {
		return c, nil
	}
	certPEM, err := os.ReadFile(f.cert)
	if err != nil {
		return nil, fmt.Errorf("read --cert: %w", err)
	}
	keyPEM, err := config.ReadSecretFile(f.key, maxKeyBytes)
	if err != nil {
		return nil, fmt.Errorf("read --key %s: %w", f.key, err)
	}
	pair, _, err := security.ParseKeyPair("--cert "+f.cert, "--key "+f.key, certPEM, keyPEM)
	if err != nil {
		return nil, err
	}
	c.Certificates = []tls.Certificate{pair}
	return c, nil
}

// TLSHint returns advice for a TLS failure, or "" for other errors.
func TLSHint(err error) string {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "pass the CA that signed the masters' certificates with --cacert"
	}
	if e, ok := errors.AsType[x509.HostnameError](err); ok {
		var names []string
		for _, ip := range e.Certificate.IPAddresses {
			names = append(names, ip.String())
		}
		names = append(names, e.Certificate.DNSNames...)
		return "use a name from the master's certificate (" + List(Shorten(names)) +
			") in --endpoints or --server-name, or reissue it for " + e.Host
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		if e.Reason == x509.Expired {
			return fmt.Sprintf("the certificate %s is valid from %s to %s: check this machine's clock, or replace "+
				"the certificate (masters reload it without a restart)",
				e.Cert.Subject, e.Cert.NotBefore.Format(time.RFC3339), e.Cert.NotAfter.Format(time.RFC3339))
		}
		return "give the master a valid certificate with the extended key usage serverAuth"
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "check the master's certificate and --cacert"
	}
	// crypto/tls reports an alert from the server in this form.
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "remote error" {
		return "pass a valid client certificate from a CA that the masters trust with --cert and --key"
	}
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return "use http:// for that endpoint"
	case errors.Is(err, adminapi.ErrHTTPSRequired):
		return "use https:// and the HTTPS port for that endpoint"
	case errors.Is(err, adminapi.ErrPlaintextToken):
		return "start that master with --web-tls-cert, or list its http:// URL in --endpoints"
	}
	return ""
}
