package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/transport/hosts"
	"raftmaster/transport/raftnet"
)

// clusterCertificate returns the certificate that the master at self presents to other masters.
func clusterCertificate(c config.ClusterTLS, self config.Address, now func() time.Time) *reloadable[material] {
	name := c.Name
	if name == "" {
		name = hosts.Bare(self.Host)
	}
	return newCertificate("cluster certificate", c.TLSFiles, now, verifyClusterCert(name))
}

// Cluster returns the TLS settings for traffic between masters, or nil if that is not encrypted.
func (cr *Credentials) Cluster() *raftnet.Security {
	return raftSecurity(cr.cfg.ClusterTLS, cr.cfg.Security.Secret, cr.cfg.Advertise(), cr.cluster)
}

// raftSecurity returns nil if there is neither a secret nor a certificate r.
func raftSecurity(c config.ClusterTLS, secret config.Secret, self config.Address, r *reloadable[material],
) *raftnet.Security {
	if r == nil && secret == "" {
		return nil
	}
	s := &raftnet.Security{Name: c.Name, Address: self.String(), Optional: c.Optional, Secret: string(secret)}
	if r != nil {
		s.Material = func() (tls.Certificate, *x509.CertPool) {
			m := r.get()
			return m.cert, m.pool
		}
	}
	return s
}

// ForTool is like Credentials.Cluster for a tool that connects to masters on behalf of the one at self. It reads the
// files only once.
func ForTool(c config.ClusterTLS, secret config.Secret, self config.Address) (*raftnet.Security, error) {
	if !c.On() {
		return raftSecurity(c, secret, self, nil), nil
	}
	if c.Key == "" || c.CA == "" {
		return nil, errors.New("cluster TLS requires --cluster-tls-cert, --cluster-tls-key and --cluster-tls-ca")
	}
	l := clusterCertificate(c, self, time.Now)
	if err := l.load(); err != nil {
		return nil, err
	}
	return raftSecurity(c, secret, self, l), nil
}
