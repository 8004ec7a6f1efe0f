package worker

import (
	"crypto/tls"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/certtest"
)

// The worker and the master have different tokens, and require client certificates of a private CA. The worker's public
// name does not resolve.
func TestSecuredPagesAreReadByTheMasterOnly(t *testing.T) {
	t.Parallel()
	const masterToken, workerToken, newToken = "master-0123456789", "worker-0123456789", "second-0123456789"
	ca := certtest.New(t, "ca")
	secure := func(host, token string) (files config.TLSFiles, tokenFile string) {
		dir := t.TempDir()
		files.Cert, files.Key, files.CA = ca.Write(dir, ca.Issue(nil, host))
		write(t, filepath.Join(dir, "token"), token, 0o600)
		return files, filepath.Join(dir, "token")
	}
	c := harness.Start(t, 1, harness.WithSecret("secret"), func(cfg *config.Config) {
		cfg.WebTLS, cfg.AdminTokenFile = secure(cfg.PublicHost, masterToken)
		cfg.UI.ReverseProxy = true
	})
	m, s := c.Masters[0], settings(t, c.Addresses(), 1)
	s.Security, s.PublicHost = m.Config.Security, "public.invalid"
	s.WebTLS, s.TokenFile = secure(s.PublicHost, workerToken)
	s.Security.WebSSL.Enabled = true
	w := startWorker(t, s, "")
	eventually.True(t, "the leader to read the worker's release", func() bool {
		entry, ok := m.Server().State().Worker(w.id)
		return ok && entry.Release == "3.5.9" && entry.WebUIURL == "https://public.invalid:"+strconv.Itoa(w.ui.Port())
	})

	operator := []tls.Certificate{ca.Issue(nil, "operator").TLS}
	get := func(url, name, token string, certs []tls.Certificate) (status int, body string) {
		t.Helper()
		req, err := http.NewRequest(http.MethodGet, url, nil)
		require.NoError(t, err)
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := (&http.Transport{DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{RootCAs: ca.Pool, ServerName: name, Certificates: certs}}).RoundTrip(req)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		data, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return resp.StatusCode, string(data)
	}
	status, body := get(m.WebURL()+"/proxy/"+w.id+"/json/", "", masterToken, operator)
	assert.Equal(t, http.StatusOK, status, "through the master")
	assert.Contains(t, body, w.id)
	direct := func(token string, certs []tls.Certificate) int {
		status, _ := get("https://"+w.ui.Addr().String()+"/json/", s.PublicHost, token, certs)
		return status
	}
	got := [...]int{direct(workerToken, nil), direct("", operator), direct(masterToken, operator),
		direct(workerToken, operator)}
	assert.Equal(t, [...]int{0, 401, 401, 200}, got, "direct requests")
	status, _ = get("http://"+s.Host+":"+strconv.Itoa(w.ui.FirstPort())+"/", "", "", nil)
	assert.Equal(t, 302, status, "the HTTP port")
	write(t, s.TokenFile, newToken, 0o600)
	eventually.True(t, "the token to be reloaded", func() bool { return direct(newToken, operator) == http.StatusOK })
}
