package security

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"time"

	"software.sslmate.com/src/go-pkcs12"
)

const (
	authorityYears   = 10
	certificateYears = 2
	// clockSkew lets a machine whose clock is behind use a new certificate.
	clockSkew = 24 * time.Hour
)

// newAuthority returns a self-signed certificate authority.
func newAuthority(name string) (tls.Certificate, error) {
	return sign(nil, authorityYears, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IsCA:        true, BasicConstraintsValid: true, MaxPathLenZero: true,
	})
}

// issue returns a certificate for a host name or an IP address.
func issue(authority tls.Certificate, host string, usage ...x509.ExtKeyUsage) (tls.Certificate, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: host}, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usage,
	}
	if ip := net.ParseIP(host); ip != nil {
		template.IPAddresses = []net.IP{ip}
		// OpenSSL would take a bare address for a host name, which the authority's name constraints do not permit.
		template.Subject.CommonName = "address " + host
	} else {
		template.DNSNames = []string{host}
	}
	return sign(&authority, certificateYears, template)
}

// issueClient returns a certificate for a client. It names no host, so name constraints do not apply to it.
func issueClient(authority tls.Certificate, name string) (tls.Certificate, error) {
	return sign(&authority, certificateYears, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

// sign generates a key and its certificate, which is self-signed if authority is nil.
func sign(authority *tls.Certificate, years int, template *x509.Certificate) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("generate key: %w", err)
	}
	if authority == nil {
		authority = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore = time.Now().Add(-clockSkew)
	template.NotAfter = time.Now().AddDate(years, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, authority.Leaf, key.Public(), authority.PrivateKey)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("sign certificate of %s: %w", template.Subject.CommonName, err)
	}
	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Leaf: leaf, PrivateKey: key}, err
}

func certificatePEM(c tls.Certificate) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Leaf.Raw}))
}

// addPair adds the PEM files NAME.pem and NAME.key.
func (d directory) addPair(name string, c tls.Certificate) error {
	der, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		return err
	}
	d[name+".pem"] = certificatePEM(c)
	d[name+".key"] = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	return nil
}

// addKeyStore adds a PKCS12 file, for programs that cannot read PEM.
func (d directory) addKeyStore(name string, c, authority tls.Certificate, password string) error {
	data, err := pkcs12.Modern2023.Encode(c.PrivateKey, c.Leaf, []*x509.Certificate{authority.Leaf}, password)
	if err != nil {
		return err
	}
	d[name] = string(data)
	return nil
}

// addTrustStore adds a PKCS12 file that Java accepts as a trust store.
func (d directory) addTrustStore(name string, authority tls.Certificate, password string) error {
	data, err := pkcs12.Modern2023.EncodeTrustStore([]*x509.Certificate{authority.Leaf}, password)
	if err != nil {
		return err
	}
	d[name] = string(data)
	return nil
}
