package certtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Authority signs certificates.
type Authority struct {
	t    testing.TB
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	// PEM is the authority's certificate, and Pool contains it.
	PEM  []byte
	Pool *x509.CertPool
}

// Certificate is a signed certificate and its key, both PEM-encoded and parsed.
type Certificate struct {
	Cert, Key []byte
	TLS       tls.Certificate
}

// New returns an authority that is valid for a year.
func New(t testing.TB, name string) *Authority {
	t.Helper()
	now := time.Now()
	return authority(t, name, newKey(t), now.Add(-time.Hour), now.Add(365*24*time.Hour))
}

// Renewed returns the authority with the same name and key, and a new certificate that is valid from now until the
// given time.
func (a *Authority) Renewed(until time.Time) *Authority {
	a.t.Helper()
	return authority(a.t, a.cert.Subject.CommonName, a.key, time.Now().Add(-time.Second), until)
}

func authority(t testing.TB, name string, key *ecdsa.PrivateKey, from, until time.Time) *Authority {
	t.Helper()
	template := &x509.Certificate{SerialNumber: serial(t), Subject: pkix.Name{CommonName: name},
		NotBefore: from, NotAfter: until,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	require.NoError(t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	a := &Authority{
		t:    t,
		cert: cert,
		key:  key,
		PEM:  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Pool: x509.NewCertPool(),
	}
	a.Pool.AddCert(cert)
	return a
}

// Issue returns a server and client certificate for host names and IP addresses that is valid for 300 days. If edit is
// not nil, it can change the template before signing.
func (a *Authority) Issue(edit func(*x509.Certificate), names ...string) Certificate {
	a.t.Helper()
	key := newKey(a.t)
	template := &x509.Certificate{SerialNumber: serial(a.t), Subject: pkix.Name{CommonName: "test"},
		NotBefore: time.Now().Add(-time.Hour),
		NotAfter:  time.Now().Add(300 * 24 * time.Hour), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, n)
		}
	}
	if edit != nil {
		edit(template)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, &key.PublicKey, a.key)
	require.NoError(a.t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(a.t, err)
	c := Certificate{Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})}
	c.TLS, err = tls.X509KeyPair(c.Cert, c.Key)
	require.NoError(a.t, err)
	return c
}

// Write writes the certificate, its key and the authority's certificate to dir and returns their paths.
func (a *Authority) Write(dir string, c Certificate) (cert, key, ca string) {
	a.t.Helper()
	cert = filepath.Join(dir, "cert.pem")
	key = filepath.Join(dir, "key.pem")
	ca = filepath.Join(dir, "ca.pem")
	for path, data := range map[string][]byte{cert: c.Cert, key: c.Key, ca: a.PEM} {
		require.NoError(a.t, os.WriteFile(path, data, 0o600))
	}
	return cert, key, ca
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	return key
}

func serial(t testing.TB) *big.Int {
	t.Helper()
	n, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 100))
	require.NoError(t, err)
	return n
}
