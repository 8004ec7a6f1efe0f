package security

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// ParseKeyPair parses a PEM certificate chain and its key, and also returns the parsed chain. Unlike those of
// tls.X509KeyPair, its errors identify the faulty file, by the names given.
func ParseKeyPair(certName, keyName string, certPEM, keyPEM []byte) (tls.Certificate, []*x509.Certificate, error) {
	fail := func(name, reason string) (tls.Certificate, []*x509.Certificate, error) {
		return tls.Certificate{}, nil, errors.New(name + ": " + reason)
	}
	if certs, keys, encrypted := scanPEM(certPEM); len(certs) == 0 && keys+encrypted > 0 {
		return fail(certName, "found a key instead of a certificate; the two files may be swapped")
	}
	chain, err := parsePEMCertificates(certPEM)
	if err != nil {
		return fail(certName, err.Error())
	}
	certs, keys, encrypted := scanPEM(keyPEM)
	switch {
	case encrypted > 0:
		return fail(keyName, "the key is protected by a passphrase; remove it with openssl pkey")
	case keys == 0 && len(certs) > 0:
		return fail(keyName, "found a certificate instead of a key; the two files may be swapped")
	case keys == 0:
		return fail(keyName, "no PEM private key found")
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("%s with %s: %w", certName, keyName, err)
	}
	return pair, chain, nil
}

// parsePEMCertificates parses all certificates in data, of which there must be at least one.
func parsePEMCertificates(data []byte) (certs []*x509.Certificate, _ error) {
	ders, _, _ := scanPEM(data)
	if len(ders) == 0 {
		return nil, errors.New("no PEM certificate found")
	}
	for i, der := range ders {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w", i+1, err)
		}
		certs = append(certs, c)
	}
	return certs, nil
}

// scanPEM returns the DER certificates in data and the numbers of plain and encrypted private keys.
func scanPEM(data []byte) (certs [][]byte, keys, encrypted int) {
	for b, rest := pem.Decode(data); b != nil; b, rest = pem.Decode(rest) {
		switch {
		case b.Type == "CERTIFICATE":
			certs = append(certs, b.Bytes)
		case strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED"), strings.HasPrefix(b.Type, "ENCRYPTED "):
			encrypted++
		case strings.HasSuffix(b.Type, "PRIVATE KEY"):
			keys++
		}
	}
	return certs, keys, encrypted
}
