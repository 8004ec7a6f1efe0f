package security

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/certtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const opsToken, readToken = "ops-token-0123456789", "grafana-token-0123456789"

type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

func write(t *testing.T, path string, data []byte) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, data, 0o600))
}

// startCredentials runs Credentials, and returns their log and a function that returns their events. Call it inside a
// synctest bubble: they then poll only while the test sleeps, and never see a change that is half made.
func startCredentials(
	t *testing.T, cfg config.Config, now func() time.Time,
) (*Credentials, *syncBuffer, func() []string) {
	t.Helper()
	log := &syncBuffer{}
	var mu sync.Mutex
	var events []string
	g, err := New(cfg, Options{Log: hclog.New(&hclog.LoggerOptions{Output: log}), Now: now, PollInterval: time.Millisecond,
		Event: func(detail string) {
			mu.Lock()
			defer mu.Unlock()
			events = append(events, detail)
		}})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		g.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	synctest.Wait()
	return g, log, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return events
	}
}

func base() config.Config {
	c := config.Default()
	c.Host, c.AdvertiseHost, c.PublicHost, c.WebUIHost, c.RESTHost = "127.0.0.1", "127.0.0.1", "127.0.0.1",
		"127.0.0.1", "127.0.0.1"
	return c
}

func TestTokenReload(t *testing.T) { synctest.Test(t, testTokenReload) }

func testTokenReload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	write(t, path, []byte("single-0123456789\n"))
	cfg := base()
	cfg.AdminTokenFile = path
	g, log, events := startCredentials(t, cfg, nil)
	k := g.WebAuth().Tokens
	x, ok := k.Find("single-0123456789")
	require.True(t, ok, "the token is not accepted")
	require.Equal(t, "admin", x.Name)
	require.True(t, x.Operate, "the single token may not operate")
	require.False(t, k.ReadsNeedToken(), "reads need a token")
	write(t, path, []byte("ops operate "+opsToken+"\ngrafana read "+readToken+"\n"))
	eventually.True(t, "the new tokens", func() bool { _, ok := k.Find(opsToken); return ok })
	x, ok = k.Find(readToken)
	require.True(t, ok, "the token is not accepted")
	assert.Equal(t, "grafana", x.Name)
	assert.False(t, x.Operate, "a read token may operate")
	for _, old := range []string{"single-0123456789", "", "ops", opsToken + "x"} {
		x, ok := k.Find(old)
		assert.False(t, ok, "%q is accepted as %+v", old, x)
	}
	for name, corrupt := range map[string]func(){
		"line 2": func() { write(t, path, []byte("ops operate "+opsToken+"\ngrafana view "+readToken+"\n")) },
		"chmod o=": func() {
			write(t, path, []byte("ops operate other-token-0123456789\n"))
			require.NoError(t, os.Chmod(path, 0o644))
		},
		"no such file": func() { require.NoError(t, os.Remove(path)) },
	} {
		corrupt()
		eventually.True(t, name, func() bool {
			a := g.Alarms()
			return len(a) == 1 && strings.Contains(a[0].Text, name) && strings.Contains(a[0].Text, path)
		})
		_, ok := k.Find(opsToken)
		assert.True(t, ok, "%s: the previous token is no longer accepted", name)
		require.NoError(t, os.RemoveAll(path))
		write(t, path, []byte("ops operate "+opsToken+"\n"))
		eventually.True(t, "the alarm to clear after: "+name, func() bool { return len(g.Alarms()) == 0 })
	}
	for _, text := range append(events(), log.String()) {
		for _, secret := range []string{opsToken, readToken, "other-token", "single-0123456789"} {
			assert.NotContains(t, text, secret, "a token was leaked")
		}
	}
	assert.Contains(t, log.String(), "reload failed")
	assert.GreaterOrEqual(t, len(events()), 4, "events %q", events())
}

// handshake returns the serial number of the server's certificate.
func handshake(t *testing.T, server *tls.Config, client *tls.Config) (string, error) {
	t.Helper()
	a, b := pipe(t)
	defer a.Close()
	defer b.Close()
	done := make(chan error, 1)
	go func() { done <- tls.Server(a, server).Handshake() }()
	c := tls.Client(b, client)
	err := c.Handshake()
	if serverErr := <-done; err == nil {
		err = serverErr
	}
	if err != nil {
		return "", err
	}
	return c.ConnectionState().PeerCertificates[0].SerialNumber.String(), nil
}

func TestCertificateReload(t *testing.T) { synctest.Test(t, testCertificateReload) }

func testCertificateReload(t *testing.T) {
	ca, dir := certtest.New(t, "ca"), t.TempDir()
	first, second := ca.Issue(nil, "127.0.0.1"), ca.Issue(nil, "127.0.0.1")
	cfg := base()
	cfg.WebTLS.Cert, cfg.WebTLS.Key, cfg.WebTLS.CA = ca.Write(dir, first)
	g, log, _ := startCredentials(t, cfg, nil)
	servedSerial := func() string {
		s, err := handshake(t, g.Web(), &tls.Config{
			RootCAs: ca.Pool, ServerName: "127.0.0.1", Certificates: []tls.Certificate{second.TLS},
		})
		require.NoError(t, err)
		return s
	}
	require.Equal(t, first.TLS.Leaf.SerialNumber.String(), servedSerial())
	write(t, cfg.WebTLS.Cert, second.Cert) // the key is still the old one
	eventually.True(t, "an alarm about the mismatched key", func() bool {
		a := g.Alarms()
		return len(a) == 1 && strings.Contains(a[0].Text, cfg.WebTLS.Key) &&
			strings.Contains(a[0].Text, cfg.WebTLS.Cert)
	})
	assert.Equal(t, first.TLS.Leaf.SerialNumber.String(), servedSerial(), "a certificate is in use without its key")
	write(t, cfg.WebTLS.Key, second.Key)
	eventually.True(t, "the new certificate", func() bool {
		return servedSerial() == second.TLS.Leaf.SerialNumber.String()
	})
	assert.Empty(t, g.Alarms())
	assert.NotContains(t, log.String(), "PRIVATE KEY")
	_, err := handshake(t, g.Web(), &tls.Config{RootCAs: ca.Pool, ServerName: "127.0.0.1"})
	assert.Error(t, err, "a client without a certificate was accepted")
	_, err = handshake(t, g.Web(), &tls.Config{
		RootCAs: ca.Pool, ServerName: "127.0.0.1", MaxVersion: tls.VersionTLS11, MinVersion: tls.VersionTLS10,
	})
	assert.Error(t, err, "TLS 1.1 was accepted")
}

func TestCertificateExpiryAlarms(t *testing.T) { synctest.Test(t, testCertificateExpiryAlarms) }

func testCertificateExpiryAlarms(t *testing.T) {
	ca, dir := certtest.New(t, "ca"), t.TempDir()
	end := time.Now().Add(90 * 24 * time.Hour)
	c := ca.Issue(func(c *x509.Certificate) { c.NotAfter = end }, "127.0.0.1")
	cfg := base()
	cfg.WebTLS.Cert, cfg.WebTLS.Key, _ = ca.Write(dir, c)
	var mu sync.Mutex
	at := time.Now()
	now := func() time.Time {
		mu.Lock()
		defer mu.Unlock()
		return at
	}
	g, log, _ := startCredentials(t, cfg, now)
	set := func(left time.Duration) {
		mu.Lock()
		defer mu.Unlock()
		at = end.Add(-left)
	}
	assert.Empty(t, g.Alarms(), "alarms 90 days before expiry")
	for _, tc := range []struct {
		left time.Duration
		code string
		want string
	}{
		{29*24*time.Hour + time.Minute, adminapi.AlarmCertificateExpiring, "4 weeks from now"},
		{25 * time.Hour, adminapi.AlarmCertificateExpiring, "1 day from now"},
		{-90 * time.Minute, adminapi.AlarmCertificateExpired, "1 hour ago"},
	} {
		left, want := tc.left, tc.want
		set(left)
		a := g.Alarms()
		require.Len(t, a, 1, "%v before expiry", left)
		assert.Equal(t, tc.code, a[0].Code, "%v before expiry", left)
		assert.Contains(t, a[0].Text, want, "%v before expiry", left)
		assert.Contains(t, a[0].Text, cfg.WebTLS.Cert, "%v before expiry", left)
	}
	eventually.True(t, "the expiry in the log", func() bool { return strings.Contains(log.String(), "has expired") })
	reg := prometheus.NewPedanticRegistry()
	require.NoError(t, reg.Register(g))
	families, err := reg.Gather()
	require.NoError(t, err)
	require.Len(t, families, 1)
	assert.Negative(t, families[0].GetMetric()[0].GetGauge().GetValue())
	problems, err := promlint.NewWithMetricFamilies(families).Lint()
	require.NoError(t, err)
	assert.Empty(t, problems)
	assert.NoError(t, Check(cfg), "Check with the real clock")
}

func TestInvalidFilesFailCheck(t *testing.T) {
	ca, other, dir := certtest.New(t, "ca"), certtest.New(t, "other"), t.TempDir()
	good := ca.Issue(nil, "127.0.0.1", "masters")
	for name, tc := range map[string]struct {
		cert certtest.Certificate
		edit func(*config.ClusterTLS)
		want []string
	}{
		"good":             {good, nil, nil},
		"fixed name":       {ca.Issue(nil, "masters"), func(c *config.ClusterTLS) { c.Name = "masters" }, nil},
		"no name":          {ca.Issue(nil, "elsewhere"), nil, []string{"cert.pem", "127.0.0.1"}},
		"wrong fixed name": {good, func(c *config.ClusterTLS) { c.Name = "leaders" }, []string{"cert.pem", "leaders"}},
		"wrong CA":         {other.Issue(nil, "127.0.0.1"), nil, []string{"cert.pem", "is not trusted by"}},
		"server only": {ca.Issue(func(c *x509.Certificate) {
			c.ExtKeyUsage = c.ExtKeyUsage[:1]
		}, "127.0.0.1"), nil, []string{"clientAuth"}},
		"expired": {ca.Issue(func(c *x509.Certificate) {
			c.NotAfter = time.Now().Add(-time.Minute)
		}, "127.0.0.1"), nil, []string{"cert.pem", "expired on"}},
		"not yet": {ca.Issue(func(c *x509.Certificate) {
			c.NotBefore = time.Now().Add(30 * time.Minute)
		}, "127.0.0.1"), nil, []string{"this machine's clock"}},
		"no PEM": {certtest.Certificate{Cert: []byte("x"), Key: good.Key}, nil, []string{"cert.pem", "PEM"}},
		"another key": {certtest.Certificate{Cert: good.Cert, Key: other.Issue(nil).Key}, nil,
			[]string{"key.pem", "does not match"}},
		"CA is a leaf": {good, func(c *config.ClusterTLS) { c.CA = c.Cert }, []string{"cert.pem", "is not a CA"}},
		"no CA": {good, func(c *config.ClusterTLS) {
			c.CA = filepath.Join(dir, "none")
		}, []string{"none", "no such file"}},
		"open key": {good, func(c *config.ClusterTLS) {
			require.NoError(t, os.Chmod(c.Key, 0o644))
		}, []string{"key.pem", "chmod o="}},
	} {
		sub := filepath.Join(dir, name)
		require.NoError(t, os.Mkdir(sub, 0o700))
		cfg := base()
		cfg.ClusterTLS.Cert, cfg.ClusterTLS.Key, cfg.ClusterTLS.CA = ca.Write(sub, tc.cert)
		if tc.edit != nil {
			tc.edit(&cfg.ClusterTLS)
		}
		err := Check(cfg)
		if tc.want == nil {
			assert.NoError(t, err, name)
			continue
		}
		assert.Error(t, err, name)
		for _, w := range tc.want {
			assert.ErrorContains(t, err, w, name)
		}
	}
}

func TestHostMismatchIsNoted(t *testing.T) {
	ca := certtest.New(t, "ca")
	cfg := base()
	cfg.WebTLS.Cert, cfg.WebTLS.Key, _ = ca.Write(t.TempDir(), ca.Issue(nil, "elsewhere"))
	g, err := New(cfg, Options{Log: hclog.NewNullLogger()})
	require.NoError(t, err)
	notes := g.Notes()
	require.Len(t, notes, 1)
	assert.Regexp(t, `elsewhere|127\.0\.0\.1`, notes[0])
	assert.Nil(t, g.WebAuth().Tokens)
	assert.Nil(t, g.REST())
}

// A certificate that is installed before its validity starts is loaded once it does, without another file change.
func TestFutureCertificateIsLoadedOnceValid(t *testing.T) {
	synctest.Test(t, testFutureCertificateIsLoadedOnceValid)
}

func testFutureCertificateIsLoadedOnceValid(t *testing.T) {
	ca, dir := certtest.New(t, "ca"), t.TempDir()
	first, start := ca.Issue(nil, "127.0.0.1"), time.Now().Add(2*time.Hour)
	later := ca.Issue(func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = start, start.Add(90*24*time.Hour)
	}, "127.0.0.1")
	cfg := base()
	cfg.WebTLS.Cert, cfg.WebTLS.Key, _ = ca.Write(dir, first)
	var late atomic.Int64
	g, log, events := startCredentials(t, cfg, func() time.Time { return time.Now().Add(time.Duration(late.Load())) })
	ca.Write(dir, later)
	eventually.True(t, "the alarm", func() bool {
		return len(g.Alarms()) == 1 && strings.Contains(g.Alarms()[0].Text, "this machine's clock")
	})
	assert.Equal(t, first.TLS.Leaf.SerialNumber.String(), g.web.get().cert.Leaf.SerialNumber.String(),
		"the certificate is in use before it is valid")
	late.Store(int64(3 * time.Hour))
	eventually.True(t, "the new certificate", func() bool {
		return g.web.get().cert.Leaf.SerialNumber.Cmp(later.TLS.Leaf.SerialNumber) == 0
	})
	eventually.True(t, "the alarm to clear", func() bool { return len(g.Alarms()) == 0 })
	assert.Equal(t, 1, strings.Count(log.String(), "reload failed"), "failed reloads in:\n%s", log)
	assert.LessOrEqual(t, len(events()), 2, "events %q", events())
}
