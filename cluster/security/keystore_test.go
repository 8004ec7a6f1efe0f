package security

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkauth"
)

// The files in testdata come from keytool and openssl; see generate.sh there.

// stores returns the settings for a key store and, unless it is empty, a trust store.
func stores(key, trust string) config.SSL {
	s := config.SSL{Enabled: true, Prefix: "spark.ssl.rpc.", KeyStore: "testdata/" + key,
		KeyStorePassword: "storepass", KeyPassword: "keypass"}
	if trust != "" {
		s.TrustStore, s.TrustStorePassword = "testdata/"+trust, "storepass"
	}
	return s
}

func pemFiles(key, chain string) config.SSL {
	return config.SSL{Enabled: true, Prefix: "spark.ssl.rpc.", PrivateKey: "testdata/" + key,
		CertChain: "testdata/" + chain, KeyPassword: "keypass"}
}

func edited(s config.SSL, edit func(*config.SSL)) config.SSL {
	edit(&s)
	return s
}

func rpcAuth(t *testing.T, s config.SSL) sparkauth.Config {
	t.Helper()
	auth, err := SparkAuth(config.SparkSecurity{RPCSSL: s})
	require.NoError(t, err)
	return auth
}

// connect runs a TLS handshake. It returns the client's view, and the error of the client or else of the server.
func connect(t *testing.T, client, server *tls.Config) (tls.ConnectionState, error) {
	t.Helper()
	a, b := pipe(t)
	defer a.Close()
	defer b.Close()
	served := make(chan error)
	go func() { served <- tls.Server(a, server).Handshake() }()
	c := tls.Client(b, client)
	err := c.Handshake()
	if serverErr := <-served; err == nil {
		err = serverErr
	}
	return c.ConnectionState(), err
}

func TestRPCTrustsAsSparkDoes(t *testing.T) {
	signed, selfSigned := stores("key.p12", ""), stores("self.p12", "")
	noPassword := func(s *config.SSL) { s.TrustStorePassword = "" }
	for name, c := range map[string]struct {
		client, server config.SSL
		trusted        bool
	}{
		"PKCS12":                   {stores("self.p12", "trust.p12"), signed, true},
		"JKS":                      {stores("self.p12", "trust.jks"), stores("key.jks", ""), true},
		"JKS without a password":   {edited(stores("self.p12", "trust.jks"), noPassword), signed, true},
		"PEM":                      {pemFiles("key.pem", "chain.pem"), pemFiles("encrypted.pem", "chain.pem"), true},
		"PKCS12 key store as both": {stores("self.p12", "self.p12"), selfSigned, true},
		"JKS key store as both":    {stores("key.jks", "key.jks"), signed, true},
		"no trust store":           {signed, selfSigned, true},
		"not in the PKCS12 store":  {stores("self.p12", "trust.p12"), selfSigned, false},
		"not in the JKS store":     {stores("self.p12", "trust.jks"), selfSigned, false},
		"not in the PEM chain":     {pemFiles("key.pem", "chain.pem"), selfSigned, false},
		"not in the key store that is used as both": {stores("self.p12", "self.p12"), signed, false},
	} {
		_, err := connect(t, rpcAuth(t, c.client).ClientTLS, rpcAuth(t, c.server).ServerTLS)
		assert.Equal(t, c.trusted, err == nil, "%s: whether the server is trusted: %v", name, err)
	}
}

func TestProtocolAndAlgorithms(t *testing.T) {
	const aes256 = tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
	anything := rpcAuth(t, stores("key.jks", ""))
	for _, c := range []struct {
		protocol    uint16
		suites      []uint16
		want, suite uint16
	}{
		{want: tls.VersionTLS13},
		{protocol: tls.VersionTLS12, want: tls.VersionTLS12},
		{suites: []uint16{aes256}, want: tls.VersionTLS12, suite: aes256},
		{suites: []uint16{aes256, tls.TLS_AES_256_GCM_SHA384}, want: tls.VersionTLS13},
	} {
		s := stores("key.jks", "")
		s.Version, s.CipherSuites = c.protocol, c.suites
		limited := rpcAuth(t, s)
		for _, pair := range [][2]sparkauth.Config{{limited, anything}, {anything, limited}} {
			got, err := connect(t, pair[0].ClientTLS, pair[1].ServerTLS)
			require.NoError(t, err, "%+v", c)
			assert.Equal(t, c.want, got.Version, "%+v", c)
			if c.suite != 0 {
				assert.Equal(t, c.suite, got.CipherSuite, "%+v", c)
			}
		}
	}
	for _, edit := range []func(*config.SSL){
		func(s *config.SSL) { s.Version = tls.VersionTLS13 },
		func(s *config.SSL) { s.CipherSuites = []uint16{tls.TLS_AES_256_GCM_SHA384} },
	} {
		old := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}
		_, err := connect(t, old, rpcAuth(t, edited(stores("key.jks", ""), edit)).ServerTLS)
		assert.Error(t, err, "a server that is limited to TLS 1.3 accepted TLS 1.2")
	}
}

func TestKeyStoreErrorsNameTheSetting(t *testing.T) {
	wrongStore := func(s *config.SSL) { s.KeyStorePassword = "hunter2" }
	wrongKey := func(s *config.SSL) { s.KeyPassword = "hunter2" }
	noKey := func(s *config.SSL) { s.KeyPassword = "" }
	wrongTrust := func(s *config.SSL) { s.TrustStorePassword = "hunter2" }
	for _, c := range []struct {
		ssl  config.SSL
		want string
	}{
		{edited(stores("key.p12", ""), wrongStore), "check spark.ssl.rpc.keyStorePassword"},
		{edited(stores("key.jks", ""), wrongStore), "check spark.ssl.rpc.keyStorePassword"},
		{edited(stores("key.jks", ""), wrongKey), "check spark.ssl.rpc.keyPassword"},
		{edited(stores("key.jks", "trust.p12"), wrongTrust), "check spark.ssl.rpc.trustStorePassword"},
		{edited(stores("key.jks", "trust.jks"), wrongTrust), "check spark.ssl.rpc.trustStorePassword"},
		{edited(pemFiles("encrypted.pem", "chain.pem"), wrongKey), "check spark.ssl.rpc.privateKeyPassword"},
		{edited(pemFiles("encrypted.pem", "chain.pem"), noKey), "check spark.ssl.rpc.privateKeyPassword"},
		{stores("trust.jks", ""), "no private key"},
		{stores("trust.p12", ""), "private key missing"},
		{stores("key.pem", ""), "found PEM"},
		{stores("key.jks", "ca.pem"), "spark.ssl.rpc.trustStore testdata/ca.pem: found PEM"},
		{stores("absent", ""), "testdata/absent: no such file"},
		{pemFiles("key.pem", "ca.pem"), "no certificate matches the key"},
		{pemFiles("key.pem", "key.pem"), "spark.ssl.rpc.certChain testdata/key.pem: no PEM certificate"},
		{pemFiles("ca.pem", "chain.pem"), "no PKCS #8 key"},
	} {
		_, err := SparkAuth(config.SparkSecurity{RPCSSL: c.ssl})
		require.ErrorContains(t, err, c.want)
		assert.NotContains(t, err.Error(), "hunter2")
	}
}

func fixture(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/" + name)
	require.NoError(t, err)
	return data
}

func TestRPCKeyStoreIsReloadedAndItsExpiryReported(t *testing.T) {
	cfg, now := config.Default(), time.Now()
	cfg.Security.RPCSSL = stores("", "")
	path := filepath.Join(t.TempDir(), "store")
	cfg.Security.RPCSSL.KeyStore = path
	write(t, path, fixture(t, "self.p12"))
	g, err := New(cfg, Options{Log: hclog.NewNullLogger(), Now: func() time.Time { return now }})
	require.NoError(t, err)
	auth := g.SparkAuth()
	write(t, path, fixture(t, "key.jks"))
	g.reload()
	g.reload() // a change must be seen twice
	state, err := connect(t, auth.ClientTLS, auth.ServerTLS)
	require.NoError(t, err)
	chain := state.PeerCertificates
	require.Len(t, chain, 2)
	require.Equal(t, "other.example", chain[0].Subject.CommonName)
	now = state.PeerCertificates[0].NotAfter.Add(-7 * 24 * time.Hour)
	a := g.Alarms()
	require.Len(t, a, 1, "alarms")
	assert.Equal(t, adminapi.AlarmCertificateExpiring, a[0].Code)
	assert.Contains(t, a[0].Text, path)
}

func FuzzKeyStores(f *testing.F) {
	for _, name := range []string{"key.p12", "key.jks", "self.p12", "trust.p12", "trust.jks", "key.pem",
		"encrypted.pem", "chain.pem"} {
		f.Add(fixture(f, name))
	}
	key, chain, store := fixture(f, "key.pem"), fixture(f, "chain.pem"), fixture(f, "key.jks")
	f.Fuzz(func(t *testing.T, data []byte) {
		check := func(s config.SSL, contents ...[]byte) {
			cert, chain, trusted, err := parseSSL(s, contents)
			if err == nil {
				assert.NotNil(t, cert.PrivateKey)
				assert.NotEmpty(t, chain)
				if s.TrustStore != "" {
					assert.NotEmpty(t, trusted)
				}
			}
		}
		check(stores("key", ""), data)
		check(stores("key", "trust"), store, data)
		check(pemFiles("key", "chain"), chain, data)
		check(pemFiles("key", "chain"), data, key)
	})
}
