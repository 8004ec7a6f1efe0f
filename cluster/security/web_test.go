package security

import (
	"crypto/tls"
	"crypto/x509"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/transport/certtest"
	"raftmaster/transport/web/webauth"
)

func TestPeerTLS(t *testing.T) {
	peers, foreign := certtest.New(t, "peers"), certtest.New(t, "foreign")
	cfg := config.Config{PeerCA: filepath.Join(t.TempDir(), "ca.pem")}
	write(t, cfg.PeerCA, peers.PEM)
	cfg.Security.WebSSL = config.SSL{
		Enabled: true, KeyStore: "testdata/self.p12", KeyStorePassword: "storepass", KeyPassword: "storepass",
	}
	g, err := New(cfg, Options{Log: hclog.NewNullLogger()})
	require.NoError(t, err)
	require.NotNil(t, g.Web(), "the key store is not used")
	assert.True(t, g.WebAddress().SecondPort, "HTTPS is not on a second port")
	assert.Len(t, g.PeerTLS("worker").Certificates, 1)
	for name, c := range map[string]struct {
		cert *x509.Certificate
		ok   bool
	}{
		"private CA":                    {peers.Issue(nil, "worker").TLS.Leaf, true},
		"another name":                  {peers.Issue(nil, "other").TLS.Leaf, false},
		"another CA":                    {foreign.Issue(nil, "worker").TLS.Leaf, false},
		"one key store on all machines": {g.web.get().cert.Leaf, true},
	} {
		err := g.PeerTLS("worker").VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{c.cert}})
		assert.Equal(t, c.ok, err == nil, "%s: whether it is accepted: %v", name, err)
	}
}

// Without spark.authenticate, a token that both files contain lets the master read the worker's pages.
func TestPageTokensWithoutSecret(t *testing.T) {
	const viewer = "viewer read viewer-0123456789\n"
	opts, path := Options{Log: hclog.NewNullLogger()}, filepath.Join(t.TempDir(), "tokens")
	write(t, path, []byte("ops operate operator-0123456789\n"+viewer))
	master, err := New(config.Config{AdminTokenFile: path}, opts)
	require.NoError(t, err)
	r := httptest.NewRequest("GET", "/", nil)
	for file, want := range map[string]bool{viewer: true, "another-0123456789": false} {
		write(t, path, []byte(file))
		worker, err := NewForWorker(&config.Worker{TokenFile: path, WebUIHost: "0.0.0.0"}, opts)
		require.NoError(t, err)
		cfg := worker.WebAuth()
		cfg.Audience = "w:8081"
		issued := time.Now()
		require.NoError(t, master.AddPageTokens(r.Header, "w:8081"))
		auth := webauth.New(cfg, opts.Log, func() time.Time { return issued })
		assert.Equal(t, want, auth.MayRead(auth.Identify(httptest.NewRecorder(), r)),
			"whether the client may read with %q", file)
	}
}

func TestOpenWorkerPagesAreNoted(t *testing.T) {
	g, err := NewForWorker(&config.Worker{WebUIHost: "0.0.0.0", WebUIPort: 8081}, Options{Log: hclog.NewNullLogger()})
	require.NoError(t, err)
	notes := g.Notes()
	require.Len(t, notes, 1, "notes")
	assert.Contains(t, notes[0], "0.0.0.0:8081: any client can read the logs")
}

// Whoever writes a log or serves a proxied page sees what is masked. A masked fragment would confirm the first or last
// characters of a token, and then each further one.
func TestLogMaskConfirmsNoPartOfAToken(t *testing.T) {
	const token, shared = "5a0c3f9e71b24d86aa01", "0d9b77c2e4f6135880bb"
	cfg := config.Config{AdminTokenFile: filepath.Join(t.TempDir(), "tokens")}
	cfg.Security.Secret = shared
	write(t, cfg.AdminTokenFile, []byte(token))
	creds, err := New(cfg, Options{Log: hclog.NewNullLogger()})
	require.NoError(t, err)
	mask := creds.LogMask(cfg.Redactor())()
	for text, want := range map[string]string{
		"a " + token + " b": "a ******************** b",
		"guess 5a0c3":       "guess 5a0c3",
		"6aa01 guess":       "6aa01 guess",
		"880bb cut 0d9b7":   "***** cut *****",
	} {
		assert.Equal(t, want, mask.Part("", text, ""), "%q", text)
	}
}
