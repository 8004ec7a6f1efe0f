package security

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/transport/certtest"
)

// Each error names the faulty file exactly once, gives the reason, and fits on one line.
func TestMessagesNameFileAndReason(t *testing.T) {
	ca, foreign, dir := certtest.New(t, "ca"), certtest.New(t, "foreign"), t.TempDir()
	put := func(name string, mode os.FileMode, data []byte) string {
		path := filepath.Join(dir, name)
		write(t, path, data)
		require.NoError(t, os.Chmod(path, mode))
		return path
	}
	good, untrusted, elsewhere := ca.Issue(nil, "127.33.1.1"), foreign.Issue(nil, "127.33.1.1"),
		ca.Issue(nil, "127.33.1.2")
	expired := ca.Issue(func(c *x509.Certificate) { c.NotAfter = c.NotBefore.Add(time.Second) }, "127.33.1.1")
	early := ca.Issue(func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }, "127.33.1.1")
	cert, key, caFile := put("good.pem", 0o600, good.Cert), put("good.key", 0o600, good.Key),
		put("ca.pem", 0o600, ca.PEM)
	missing, garbage := filepath.Join(dir, "missing"), put("garbage", 0o600, []byte("garbage"))
	locked := put("locked.key", 0o600,
		[]byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n"))
	open := put("open.key", 0o644, good.Key)
	for name, c := range map[string]struct {
		cert, key, ca string
		names         string // the file that the error must name
		why           string
	}{
		"missing certificate": {missing, key, caFile, missing, "no such file"},
		"missing key":         {cert, missing, caFile, missing, "no such file"},
		"missing CA":          {cert, key, missing, missing, "no such file"},
		"malformed certificate": {put("broken.pem", 0o600,
			[]byte("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")), key, caFile, "broken.pem",
			"certificate 1: x509: malformed"},
		"key as certificate": {put("swapped.pem", 0o600, good.Key), key, caFile, "swapped.pem",
			"a key instead of a certificate"},
		"certificate as key": {cert, put("swapped.key", 0o600, good.Cert), caFile, "swapped.key",
			"a certificate instead of a key"},
		"garbage key":           {cert, garbage, caFile, garbage, "no PEM private key"},
		"empty key":             {cert, put("empty.key", 0o600, nil), caFile, "empty.key", "no PEM private key"},
		"directory":             {dir, key, caFile, dir, "is a directory"},
		"garbage certificate":   {garbage, key, caFile, garbage, "no PEM certificate"},
		"garbage CA":            {cert, key, garbage, garbage, "no PEM certificate"},
		"leaf as CA":            {cert, key, put("leaf.pem", 0o600, elsewhere.Cert), "leaf.pem", "is not a CA"},
		"mismatched key":        {cert, put("other.key", 0o600, elsewhere.Key), caFile, "other.key", "does not match"},
		"key with a passphrase": {cert, locked, caFile, locked, "protected by a passphrase"},
		"world-readable key":    {cert, open, caFile, open + ":", "chmod o= " + open},
		"other CA": {put("alien.pem", 0o600, untrusted.Cert), put("alien.key", 0o600, untrusted.Key),
			caFile, "alien.pem", "issuer CN=foreign is not trusted by " + caFile},
		"other name": {put("else.pem", 0o600, elsewhere.Cert), put("else.key", 0o600, elsewhere.Key), caFile,
			"else.pem", "valid for 127.33.1.2, not 127.33.1.1; add that subject alternative name"},
		"expired": {put("old.pem", 0o600, expired.Cert), put("old.key", 0o600, expired.Key), caFile,
			"old.pem", "expired on "},
		"not valid yet": {put("new.pem", 0o600, early.Cert), put("new.key", 0o600, early.Key), caFile,
			"new.pem", "check this machine's clock"},
	} {
		var cfg config.Config
		cfg.AdvertiseHost, cfg.Port = "127.33.1.1", 7077
		cfg.ClusterTLS.TLSFiles = config.TLSFiles{Cert: c.cert, Key: c.key, CA: c.ca}
		err := Check(cfg)
		require.Error(t, err, name)
		text := err.Error()
		assert.Regexp(t, `^load cluster certificate: `, text, name)
		assert.Equal(t, 1, strings.Count(text, c.names), "%s: occurrences of %q in %q", name, c.names, text)
		assert.Contains(t, text, c.why, name)
		assert.NotContains(t, text, "\n", name)
	}
	for name, c := range map[string]struct{ path, why string }{
		"missing":        {missing, "no such file"},
		"empty":          {put("empty", 0o600, nil), "empty"},
		"world-readable": {put("token", 0o644, []byte("secret-of-all\n")), "chmod o="},
		"two words":      {put("words", 0o600, []byte("two words\n")), "NAME ROLE TOKEN"},
	} {
		err := Check(config.Config{AdminTokenFile: c.path})
		require.ErrorContains(t, err, c.why, name)
		assert.Regexp(t, "^load admin token file: "+regexp.QuoteMeta(c.path)+": ", err.Error(), name)
	}
}

// A clock that is not set yet can be wrong in either direction, and for the CA alone.
func TestValidityErrorsAreRecognizable(t *testing.T) {
	ca := certtest.New(t, "cluster")
	hourAgo := time.Now().Add(-time.Hour)
	for name, c := range map[string]struct {
		trusted *certtest.Authority
		edit    func(*x509.Certificate)
	}{
		"expired":       {ca, func(c *x509.Certificate) { c.NotAfter = hourAgo }},
		"not valid yet": {ca, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }},
		"CA":            {ca.Renewed(hourAgo), nil},
	} {
		var cfg config.Config
		cfg.AdvertiseHost = "127.33.1.1"
		files := &cfg.ClusterTLS.TLSFiles
		files.Cert, files.Key, files.CA = c.trusted.Write(t.TempDir(), ca.Issue(c.edit, cfg.AdvertiseHost))
		assert.ErrorIs(t, Check(cfg), ErrNotValidNow, name)
	}
}
