package security

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/certtest"
)

// A CA renewed with the same key has a certificate that starts later than those it issued, which remain valid. While
// the file holds both CA certificates, the expiry of the old one is irrelevant.
func TestRenewedCAIsAccepted(t *testing.T) { synctest.Test(t, testRenewedCAIsAccepted) }

func testRenewedCAIsAccepted(t *testing.T) {
	ca, dir := certtest.New(t, "ca"), t.TempDir()
	mine := ca.Issue(func(c *x509.Certificate) { c.NotAfter = time.Now().Add(200 * 24 * time.Hour) }, "127.0.0.1")
	renewed := ca.Renewed(time.Now().Add(1000 * 24 * time.Hour))
	soon := ca.Renewed(time.Now().Add(24 * time.Hour))
	for name, file := range map[string][]byte{"renewed": renewed.PEM,
		"both":           append(append([]byte{}, soon.PEM...), renewed.PEM...),
		"both, reversed": append(append([]byte{}, renewed.PEM...), soon.PEM...)} {
		cfg := base()
		cfg.ClusterTLS.Cert, cfg.ClusterTLS.Key, cfg.ClusterTLS.CA = ca.Write(dir, mine)
		g, _, _ := startCredentials(t, cfg, nil)
		write(t, cfg.ClusterTLS.CA, file)
		cas, err := parseCAs(file)
		require.NoError(t, err)
		eventually.True(t, name+" to be loaded, with the expiry of the leaf", func() bool {
			m := g.cluster.get()
			return m.pool.Equal(poolOf(cas)) && m.notAfter.Equal(mine.TLS.Leaf.NotAfter)
		})
		assert.Empty(t, g.Alarms(), name)
	}
}

// A named pipe in place of a file does not block startup. It is reported like any other invalid file.
func TestNamedPipeDoesNotBlock(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	for name, edit := range map[string]func() error{
		"token file":  func() error { c := base(); c.AdminTokenFile = pipe; return Check(c) },
		"certificate": func() error { c := base(); c.WebTLS.Cert, c.WebTLS.Key = pipe, pipe; return Check(c) },
		"open writer": func() error {
			w, err := os.OpenFile(pipe, os.O_RDWR, 0)
			if !assert.NoError(t, err) {
				return err
			}
			defer w.Close()
			c := base()
			c.AdminTokenFile = pipe
			return Check(c)
		},
	} {
		done := make(chan error, 1)
		go func() { done <- edit() }()
		select {
		case err := <-done:
			assert.ErrorContains(t, err, pipe, name)
		case <-time.After(time.Minute):
			t.Fatalf("%s: Check blocks", name)
		}
	}
}

func TestNamedPipeDoesNotBlockReloads(t *testing.T) {
	synctest.Test(t, testNamedPipeDoesNotBlockReloads)
}

func testNamedPipeDoesNotBlockReloads(t *testing.T) {
	ca, dir := certtest.New(t, "ca"), t.TempDir()
	cfg := base()
	cfg.AdminTokenFile = filepath.Join(dir, "tokens")
	cfg.WebTLS.Cert, cfg.WebTLS.Key, _ = ca.Write(dir, ca.Issue(nil, "127.0.0.1"))
	write(t, cfg.AdminTokenFile, []byte("single-0123456789\n"))
	g, _, _ := startCredentials(t, cfg, nil)
	require.NoError(t, os.Remove(cfg.AdminTokenFile))
	require.NoError(t, syscall.Mkfifo(cfg.AdminTokenFile, 0o600))
	eventually.True(t, "an alarm about the pipe", func() bool {
		return len(g.Alarms()) == 1 && strings.Contains(g.Alarms()[0].Text, cfg.AdminTokenFile)
	})
	next := ca.Issue(nil, "127.0.0.1")
	ca.Write(dir, next)
	eventually.True(t, "a reload of the other file", func() bool {
		return g.web.get().cert.Leaf.SerialNumber.Cmp(next.TLS.Leaf.SerialNumber) == 0
	})
	_, ok := g.WebAuth().Tokens.Find("single-0123456789")
	assert.True(t, ok, "the previous token is no longer accepted")
}
