package master_test

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/certtest"
	"raftmaster/transport/spark/sparkmsg"
)

// overTLS returns a client that trusts ca and presents certs.
func overTLS(ca *certtest.Authority, certs ...tls.Certificate) *http.Client {
	return &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{RootCAs: ca.Pool, Certificates: certs}}}
}

// send sends one request, with a bearer token unless token is empty.
func send(t *testing.T, client *http.Client, method, url, token, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	require.NoError(t, err)
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	status, response, _ := do(client, req)
	require.NotZero(t, status, response)
	return status, response
}

// Tokens grant their roles, operator actions are recorded, and changed token files are reloaded.
func TestTokensAndHTTPS(t *testing.T) {
	t.Parallel()
	const oncall, grafana = "oncall-token-0123456789", "grafana-token-0123456789"
	ca, dir := certtest.New(t, "ca"), t.TempDir()
	tokens := filepath.Join(dir, "tokens")
	write := func(path, text string) {
		t.Helper()
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	write(tokens, "oncall operate "+oncall+"\n")
	c := start(t, 1, func(cfg *config.Config) {
		harness.WithREST(cfg)
		cert := ca.Issue(nil, cfg.Host)
		cfg.WebTLS.Cert, cfg.WebTLS.Key, cfg.RESTTLS.CA = ca.Write(dir, cert)
		cfg.RESTTLS.Cert, cfg.RESTTLS.Key = cfg.WebTLS.Cert, cfg.WebTLS.Key
		cfg.AdminTokenFile = tokens
	})
	m := c.masters[0]
	s := m.Server()
	require.Regexp(t, `^https://`, s.URL())
	require.Regexp(t, `^https://`, s.RESTURL())
	request := func(method, path, token, body string) (int, string) {
		t.Helper()
		return send(t, overTLS(ca), method, s.URL()+path, token, body)
	}
	code, body := request(http.MethodGet, "/v1/status", oncall, "")
	assert.Equal(t, http.StatusOK, code)
	assert.Contains(t, body, `"web_url": "https://`)
	code, body = request(http.MethodPost, "/v1/clear", oncall, "{}")
	assert.Equal(t, http.StatusOK, code, body)
	events := s.Events()
	assert.True(t, slices.ContainsFunc(events, func(e adminapi.Event) bool {
		return e.Kind == "operator" && e.Message == "clear" && e.Actor == "oncall"
	}), "no event names the operator: %+v", events)
	write(tokens, "oncall operate "+oncall+"\ngrafana read "+grafana+"\n")
	eventually.True(t, "the new token to be accepted", func() bool {
		code, _ := request(http.MethodGet, "/v1/status", grafana, "")
		return code == http.StatusOK
	})
	code, body = request(http.MethodGet, "/v1/status", "", "")
	assert.Equal(t, http.StatusUnauthorized, code, body)
	code, body = request(http.MethodPost, "/v1/clear", grafana, "{}")
	assert.Equal(t, http.StatusForbidden, code, body)
	write(tokens, "oncall operate\n")
	eventually.True(t, "an alarm about the tokens", func() bool {
		code, body := request(http.MethodGet, "/v1/status", grafana, "")
		return code == http.StatusOK && strings.Contains(body, adminapi.AlarmReloadFailed) &&
			strings.Contains(body, "line 1")
	})
	for _, path := range []string{"/environment/", "/v1/events", "/v1/status", "/metrics"} {
		_, body := request(http.MethodGet, path, grafana, "")
		assert.NotContains(t, body, oncall, "%s shows a token", path)
		assert.NotContains(t, body, grafana, "%s shows a token", path)
	}
	log := m.Log()
	assert.NotContains(t, log, oncall, "the log shows a token")
	assert.NotContains(t, log, grafana)
	for with, good := range map[*http.Client]bool{overTLS(ca): false,
		overTLS(ca, ca.Issue(nil, "a client").TLS): true} {
		resp, err := with.Get(s.RESTURL() + "/v1/submissions/readyz")
		assert.Equal(t, good, err == nil, "whether the gateway accepts the client: %v", err)
		if err == nil {
			resp.Body.Close()
		}
	}
}

// withClusterTLS gives each master a certificate for its own host.
func withClusterTLS(t testing.TB, ca *certtest.Authority) func(*config.Config) {
	return func(cfg *config.Config) {
		cfg.ClusterTLS.Cert, cfg.ClusterTLS.Key, cfg.ClusterTLS.CA = ca.Write(t.TempDir(),
			ca.Issue(nil, cfg.AdvertiseHost))
	}
}

// A port that is open to other machines without authentication is noted in the log and the status, but is not an alarm.
func TestOpenPortIsNotedButNoAlarm(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	var st adminapi.Status
	c.masters[0].getJSON(t, "/v1/status", &st)
	assert.Empty(t, st.Notes, "on loopback")
	c = start(t, 1, func(cfg *config.Config) { cfg.WebUIHost, cfg.WebUIPort = "0.0.0.0", 0 })
	m := c.masters[0]
	resp, err := web.Get(m.Server().URL() + "/v1/status")
	require.NoError(t, err)
	defer resp.Body.Close()
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&st))
	// the bound port, not the configured 0
	_, port, _ := strings.Cut(strings.TrimPrefix(m.Server().URL(), "http://"), ":")
	want := "web UI 0.0.0.0:" + port
	require.Len(t, st.Notes, 1)
	assert.Contains(t, st.Notes[0], want)
	assert.Contains(t, m.Log(), want)
	assert.Empty(t, st.Alarms)
}

// A cluster rotates its CA and certificates without a restart, while it serves a worker.
func TestClusterTLSRotation(t *testing.T) {
	slow(t)
	t.Parallel()
	first, second := certtest.New(t, "first"), certtest.New(t, "second")
	both := append(slices.Clone(first.PEM), second.PEM...)
	secure := withClusterTLS(t, first)
	c := start(t, 3, secure)
	w := c.readyWorker(sparkmsg.WireE, 2)
	reloads := func(m *member) int {
		return len(slices.DeleteFunc(m.Server().Events(), func(e adminapi.Event) bool { return e.Kind != "security" }))
	}
	replace := func(step string, change func(m *member)) {
		t.Helper()
		before := map[*member]int{}
		for _, m := range c.masters {
			before[m] = reloads(m)
			change(m)
		}
		for _, m := range c.masters {
			eventually.True(t, m.String()+" to load "+step, func() bool {
				return reloads(m) > before[m] && len(m.Server().Brief().Alarms) == 0
			})
		}
		l := c.leader()
		l.Kill() // forces new connections, from its successor and from itself
		c.leader()
		l.Start()
		c.waitTakeover()
	}
	write := func(path string, data []byte) {
		t.Helper()
		require.NoError(t, os.WriteFile(path, data, 0o600))
	}
	replace("both authorities", func(m *member) { write(m.Config.ClusterTLS.CA, both) })
	replace("new certificates", func(m *member) {
		cert := second.Issue(nil, m.Config.AdvertiseHost)
		write(m.Config.ClusterTLS.Cert, cert.Cert)
		write(m.Config.ClusterTLS.Key, cert.Key)
	})
	replace("the new authority alone", func(m *member) { write(m.Config.ClusterTLS.CA, second.PEM) })
	x, ok := c.leader().Server().State().Worker(w.ID())
	require.True(t, ok, "the leader does not know the worker")
	assert.True(t, x.Live(), "the worker is not live: %+v", x)
}

func TestRESTNeedsItsOwnCredential(t *testing.T) {
	t.Parallel()
	const path, key = "/v1/submissions/status/driver-1", "0123456789abcdef0123456789abcdef"
	m := start(t, 1, harness.WithREST, harness.WithSecret("secret")).masters[0]
	for _, path := range []string{path, "/v1/submissions/readyz", "/"} {
		code, body := send(t, web, http.MethodGet, m.Server().RESTURL()+path, "", "")
		assert.Equal(t, http.StatusForbidden, code, path)
		assert.Contains(t, body, "spark.master.rest.filters", path)
	}
	code, body := send(t, web, http.MethodPost, m.WebURL()+"/v1/clear", "", "{}")
	assert.Equal(t, http.StatusForbidden, code, "a change from loopback: %s", body)
	log := m.Log()
	assert.Contains(t, log, "--rest-tls-client-ca", "the log does not name the settings")
	assert.Contains(t, log, "--token-file")

	m = start(t, 1, harness.WithREST, harness.WithSecret("secret"), func(cfg *config.Config) {
		cfg.Security.RESTFilter, cfg.Security.JWSKey = true, key
	}).masters[0]
	jws, err := jwt.New(jwt.SigningMethodHS256).SignedString([]byte(key))
	require.NoError(t, err)
	for token, want := range map[string]string{
		"": "Authorization header is missing.", jws + "x": "JWT Validate Fail", jws: "SubmissionStatusResponse",
	} {
		code, body := send(t, web, http.MethodGet, m.Server().RESTURL()+path, token, "")
		if token == jws {
			assert.NotEqual(t, http.StatusForbidden, code, body)
		} else {
			assert.Equal(t, http.StatusForbidden, code, body)
		}
		assert.Contains(t, body, want)
	}
}

// Applications on the master's own machine register its ports as their web UIs.
func TestProxyDoesNotReachMasters(t *testing.T) {
	t.Parallel()
	c := start(t, 1, harness.WithREST, func(cfg *config.Config) { cfg.UI.ReverseProxy = true })
	m := c.masters[0]
	for i, url := range []string{m.Server().RESTURL(), m.WebURL(), "http://" + m.String()} {
		id := registered(t, c.app(sparkmsg.WireE, 1, func(cfg *testpeer.AppConfig) {
			cfg.Host, cfg.Port = m.Config.Host, driverPort+10+i
			cfg.Description = synthetic.DescribeApp("app", sparkmsg.Address{Host: cfg.Host, Port: int32(cfg.Port)}, 1, 512)
			cfg.Description.AppUIURL = url
			require.NoError(t, cfg.Description.Bind(sparkmsg.WireE))
		}))
		code, body := m.get("/proxy/" + id + "/v1/submissions/readyz")
		assert.Equal(t, http.StatusForbidden, code, url)
		assert.Contains(t, body, "does not forward", url)
	}
}
