package security

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"raftmaster/cluster/config"
)

// The first bytes of Java's own store formats. Any other file is read as PKCS12.
var (
	jksMagic   = []byte{0xFE, 0xED, 0xFE, 0xED}
	jceksMagic = []byte{0xCE, 0xCE, 0xCE, 0xCE}
)

var (
	errStorePassword = errors.New("wrong password, or the file is damaged")
	errKeyPassword   = errors.New("wrong password for the key")
)

// sslFiles lists the files of s in the order that parseSSL expects. Spark does not check their permissions, and keytool
// creates them readable by all, so none is marked secret.
func sslFiles(s config.SSL) (files []file) {
	for _, path := range []string{s.KeyStore, s.CertChain, s.PrivateKey, s.TrustStore} {
		if path != "" {
			files = append(files, file{path: path})
		}
	}
	return files
}

// parseSSL parses the contents of sslFiles. It returns the key with its chain, the parsed chain, and the trusted
// certificates: those of the trust store or else of the PEM chain, and nil if there is neither. An error names the
// property and the file.
func parseSSL(s config.SSL, contents [][]byte) (_ tls.Certificate, chain, trusted []*x509.Certificate, err error) {
	fail := func(name, path string, err error) (tls.Certificate, []*x509.Certificate, []*x509.Certificate, error) {
		password := name + "Password"
		if name == "keyStore" && errors.Is(err, errKeyPassword) {
			password = "keyPassword"
		}
		if errors.Is(err, errStorePassword) || errors.Is(err, errKeyPassword) {
			err = fmt.Errorf("%w; check %s%s", err, s.Prefix, password)
		}
		return tls.Certificate{}, nil, nil, fmt.Errorf("%s%s %s: %w", s.Prefix, name, path, err)
	}
	var key any
	var certs []*x509.Certificate
	name, path := "keyStore", s.KeyStore
	if s.KeyStore != "" {
		key, certs, err = parseKeyStore(contents[0], string(s.KeyStorePassword), string(s.KeyPassword))
	} else {
		certs, err = parsePEMCertificates(contents[0])
		if err != nil {
			return fail("certChain", s.CertChain, err)
		}
		trusted = certs
		name, path = "privateKey", s.PrivateKey
		key, err = parsePEMKey(contents[1], string(s.KeyPassword))
	}
	if err != nil {
		return fail(name, path, err)
	}
	chain, err = chainOf(key, certs)
	if err != nil {
		return fail(name, path, err)
	}
	if s.TrustStore != "" {
		trusted, err = parseTrustStore(contents[len(contents)-1], string(s.TrustStorePassword))
		if err != nil {
			return fail("trustStore", s.TrustStore, err)
		}
	}
	cert := tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		cert.Certificate = append(cert.Certificate, c.Raw)
	}
	return cert, chain, trusted, nil
}

// chainOf returns the certificate of key followed by its issuers. certs may be in any order and contain others.
func chainOf(key any, certs []*x509.Certificate) (chain []*x509.Certificate, _ error) {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot sign; use RSA, ECDSA or Ed25519", key)
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool { return ok && public.Equal(c.PublicKey) })
	if i < 0 {
		return nil, errors.New("no certificate matches the key")
	}
	for i >= 0 {
		last := certs[i]
		chain = append(chain, last)
		i = slices.IndexFunc(certs, func(c *x509.Certificate) bool {
			seen := func(other *x509.Certificate) bool { return bytes.Equal(other.RawSubject, c.RawSubject) }
			return bytes.Equal(c.RawSubject, last.RawIssuer) && !slices.ContainsFunc(chain, seen) &&
				last.CheckSignatureFrom(c) == nil
		})
	}
	return chain, nil
}

// parsePEMKey parses the first PKCS #8 key, which is the only form that Spark reads.
func parsePEMKey(data []byte, password string) (key any, err error) {
	defer func() {
		if r := recover(); r != nil { // package pkcs8 does not check the lengths of the IV and the ciphertext
			key, err = nil, fmt.Errorf("malformed encrypted key: %v", r)
		}
	}()
	for b, rest := pem.Decode(data); b != nil; b, rest = pem.Decode(rest) {
		switch b.Type {
		case "PRIVATE KEY":
			return x509.ParsePKCS8PrivateKey(b.Bytes)
		case "ENCRYPTED PRIVATE KEY":
			key, err = pkcs8.ParsePKCS8PrivateKey(b.Bytes, []byte(password))
			if password == "" || err != nil && strings.Contains(err.Error(), "incorrect password") {
				return nil, errKeyPassword
			}
			return key, err
		}
	}
	return nil, errors.New("no PKCS #8 key found; convert another PEM key with openssl pkcs8 -topk8")
}

// parseKeyStore returns the key of a PKCS12 store, or the first one of a JKS store, and the certificates with it.
func parseKeyStore(data []byte, storePassword, keyPassword string) (any, []*x509.Certificate, error) {
	if !bytes.HasPrefix(data, jksMagic) {
		key, first, others, err := pkcs12.DecodeChain(data, storePassword) // keytool has one password for PKCS12
		return key, append(others, first), pkcs12Error(data, err)
	}
	store, err := loadJKS(data, storePassword)
	if err != nil {
		return nil, nil, err
	}
	aliases := store.Aliases()
	i := slices.IndexFunc(aliases, store.IsPrivateKeyEntry)
	if i < 0 {
		return nil, nil, errors.New("the store has no private key; it may be a trust store")
	}
	entry, err := store.GetPrivateKeyEntry(aliases[i], []byte(keyPassword))
	if err != nil {
		return nil, nil, errKeyPassword
	}
	key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil {
		return nil, nil, err
	}
	certs, err := parseJKSCertificates(entry.CertificateChain)
	return key, certs, err
}

// parseTrustStore returns the certificates to trust. As in Java, a key store can serve as a trust store, and the
// certificates of its keys count too. For PKCS12 with a key, that includes the key's issuers.
func parseTrustStore(data []byte, password string) ([]*x509.Certificate, error) {
	parse := parsePKCS12TrustStore
	if bytes.HasPrefix(data, jksMagic) {
		parse = parseJKSTrustStore
	}
	certs, err := parse(data, password)
	if err != nil {
		return nil, err
	}
	if len(certs) == 0 {
		return nil, errors.New("the store has no certificate")
	}
	return certs, nil
}

func parsePKCS12TrustStore(data []byte, password string) ([]*x509.Certificate, error) {
	certs, err := pkcs12.DecodeTrustStore(data, password)
	if err == nil {
		return certs, nil
	}
	if _, withKey, keyErr := parseKeyStore(data, password, password); keyErr == nil {
		return withKey, nil
	}
	return nil, pkcs12Error(data, err)
}

func parseJKSTrustStore(data []byte, password string) ([]*x509.Certificate, error) {
	store, err := loadJKS(data, password)
	if err != nil {
		return nil, err
	}
	var trusted []keystore.Certificate
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			trusted = append(trusted, entry.Certificate)
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
			trusted = append(trusted, chain[0])
		}
	}
	return parseJKSCertificates(trusted)
}

// loadJKS parses a JKS file. Like Java, it checks the file's digest only if there is a password.
func loadJKS(data []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	err := store.Load(bytes.NewReader(data), []byte(password))
	switch {
	case err == nil || !strings.Contains(err.Error(), "invalid digest"): // the package exports no error for it
		return store, err
	case password == "":
		return store, nil
	}
	return store, errStorePassword
}

func parseJKSCertificates(entries []keystore.Certificate) ([]*x509.Certificate, error) {
	var der []byte
	for _, e := range entries {
		der = append(der, e.Content...)
	}
	return x509.ParseCertificates(der)
}

// pkcs12Error explains why data could not be read as PKCS12. It returns nil for nil.
func pkcs12Error(data []byte, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, pkcs12.ErrIncorrectPassword), errors.Is(err, pkcs12.ErrDecryption):
		return errStorePassword
	case bytes.HasPrefix(data, jceksMagic):
		return errors.New("JCEKS is not supported; convert the file with keytool -importkeystore -deststoretype PKCS12")
	case bytes.Contains(data, []byte("-----BEGIN ")):
		return errors.New("found PEM instead of PKCS12 or JKS; use privateKey and certChain for PEM files")
	}
	return fmt.Errorf("read as PKCS12: %w", err)
}
