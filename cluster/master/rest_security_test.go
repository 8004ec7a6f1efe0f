package master_test

import (
	"crypto/x509"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/certtest"
)

// withHTTPS serves the web UI and the REST gateway over HTTPS. It returns the path of the authority's certificate.
func withHTTPS(t *testing.T, ca *certtest.Authority, cfg *config.Config) (caFile string) {
	harness.WithREST(cfg)
	cfg.WebTLS.Cert, cfg.WebTLS.Key, caFile = ca.Write(t.TempDir(), ca.Issue(nil, cfg.Host))
	cfg.RESTTLS = cfg.WebTLS
	return caFile
}

func TestOpenStatusOpensNoOtherRoute(t *testing.T) {
	t.Parallel()
	ca := certtest.New(t, "ca")
	for name, protect := range map[string]func(cfg *config.Config, caFile string){
		"spark.authenticate": func(cfg *config.Config, _ string) {
			cfg.Security.Authenticate = true
			cfg.Security.Secret = "a-secret-0123456789-0123456789-0123456789"
		},
		"JWSFilter": func(cfg *config.Config, _ string) {
			cfg.Security.RESTFilter = true
			cfg.Security.JWSKey = config.Secret(strings.Repeat("k", 32))
		},
		"client certificates": func(cfg *config.Config, caFile string) { cfg.RESTTLS.CA = caFile },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := start(t, 1, func(cfg *config.Config) {
				protect(cfg, withHTTPS(t, ca, cfg))
				cfg.REST.OpenStatus = true
			}).masters[0]
			for _, route := range []string{
				"GET status/x", "GET status/../killall", "POST status/x", "POST create", "POST kill/x", "POST killall",
				"POST clear", "GET readyz", "GET statuses",
			} {
				method, path, _ := strings.Cut(route, " ")
				want := http.StatusForbidden
				if strings.HasPrefix(route, "GET status/") {
					want = http.StatusOK
				}
				status, body := send(t, overTLS(ca), method, m.Server().RESTURL()+"/v1/submissions/"+path, "", "")
				assert.Equal(t, want, status, "%s: %s", route, body)
				if status == http.StatusOK {
					assert.Contains(t, body, "SubmissionStatusResponse", route)
				}
			}
			assert.Equal(t, 1, strings.Count(m.Log(), "request refused"),
				"lines about the refused requests of one outsider")
			send(t, overTLS(ca), http.MethodPost, m.Server().URL()+"/workers/kill/", "", "")
			_, events := send(t, overTLS(ca), http.MethodGet, m.Server().URL()+"/v1/events", "", "")
			for _, want := range []string{"/v1/submissions/kill/x: ", "/workers/kill: "} {
				assert.Contains(t, events, want)
			}
		})
	}
}

func TestSubmissionIsLoggedWithItsCertificate(t *testing.T) {
	t.Parallel()
	ca := certtest.New(t, "ca")
	m := start(t, 1, func(cfg *config.Config) {
		caFile := withHTTPS(t, ca, cfg)
		cfg.RESTTLS.CA = caFile
	}).masters[0]
	// The body is larger than other routes allow.
	submission := restBody("4.3.0", "spark://a:7077") + strings.Repeat(" ", 1<<20)
	client := overTLS(ca, ca.Issue(func(c *x509.Certificate) { c.Subject.CommonName = "airflow" }).TLS)
	_, body := send(t, client, http.MethodPost, m.Server().RESTURL()+"/v1/submissions/create", "", submission)
	assert.Regexp(t, `caller="?cert:airflow.*driver=driver-`, m.Log(), "response %s", body)
}

func TestStrictTransportSecurity(t *testing.T) {
	t.Parallel()
	ca := certtest.New(t, "ca")
	m := start(t, 1, func(cfg *config.Config) {
		withHTTPS(t, ca, cfg)
		cfg.UI.StrictTransportSecurity = "max-age=60"
	}).masters[0]
	resp, err := overTLS(ca).Get(m.Server().URL())
	require.NoError(t, err)
	defer resp.Body.Close()
	assert.Equal(t, "max-age=60", resp.Header.Get("Strict-Transport-Security"))
}
