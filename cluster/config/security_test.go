package config

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// securityWorld is a properties file, given as space-separated KEY=VALUE pairs, and an environment.
type securityWorld struct {
	properties string
	env        map[string]string
}

// loadAs returns the security settings and the warnings of a master, a worker or a client.
func (w securityWorld) loadAs(role string) (SparkSecurity, string, error) {
	files := map[string]string{"/f": strings.Join(strings.Fields(w.properties), "\n")}
	switch role {
	case "master":
		c, err := world{env: w.env, files: files, flags: Flags{FlagPropertiesFile: "/f"}}.load()
		return c.Security, strings.Join(c.Warnings, "\n"), err
	case "worker":
		c, warnings, err := workerWorld{env: w.env, files: files, flags: Flags{FlagPropertiesFile: "/f"}}.load()
		if err != nil {
			return SparkSecurity{}, "", err
		}
		var lines []string
		for _, warning := range warnings {
			lines = append(lines, string(warning))
		}
		return c.Security, strings.Join(lines, "\n"), nil
	}
	c, err := LoadClient(world{env: w.env, files: files, flags: Flags{FlagPropertiesFile: "/f"}}.source(), nil)
	return c.Security, strings.Join(c.Warnings, "\n"), err
}

const (
	authenticated = "spark.authenticate=true spark.authenticate.secret=hunter2-01234567 "
	rpcStore      = "spark.ssl.rpc.enabled=true spark.ssl.rpc.keyStore=/k "
	jwsKey        = "hunter2-01234567-hunter2-01234567-hunter2-01234567-hunter2-01234567-\xfb\xff"
)

var jwsProperties = keyJWSKey + "=" + base64.URLEncoding.EncodeToString([]byte(jwsKey)) + " "

func TestAllRolesReadTheSameRPCSecurity(t *testing.T) {
	for name, c := range map[string]struct {
		securityWorld
		want func(*SparkSecurity)
	}{
		"defaults": {securityWorld{}, func(*SparkSecurity) {}},
		"SASL": {securityWorld{authenticated + "spark.rpc.sasl.timeout=7", nil}, func(s *SparkSecurity) {
			s.Authenticate, s.Secret, s.AuthTimeout = true, "hunter2-01234567", 7*time.Second
		}},
		"the environment wins and is not trimmed": {
			securityWorld{authenticated, map[string]string{envAuthSecret: " other-0123456789 "}},
			func(s *SparkSecurity) { s.Authenticate, s.Secret = true, " other-0123456789 " },
		},
		"AuthEngine": {
			securityWorld{authenticated + "spark.network.crypto.enabled=true spark.network.crypto.saslFallback=false " +
				"spark.network.crypto.authEngineVersion=2 spark.network.crypto.cipher=aes/gcm/nopadding " +
				"spark.rpc.sasl.timeout=7 spark.network.auth.rpcTimeout=2min", nil},
			func(s *SparkSecurity) {
				s.Authenticate, s.Secret, s.AuthTimeout = true, "hunter2-01234567", 2*time.Minute
				s.Crypto, s.SASLFallback, s.AuthEngineVersion, s.Cipher = true, false, 2, CipherGCM
			},
		},
		"key store": {
			securityWorld{rpcStore + "spark.ssl.rpc.keyStorePassword=${env:P} spark.ssl.rpc.trustStore=${spark.dir}/t " +
				"spark.dir=/d spark.ssl.rpc.protocol=TLSv1.2 " +
				"spark.ssl.rpc.enabledAlgorithms=OLD,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
				map[string]string{"P": "p", "_SPARK_SSL_RPC_TRUST_STORE_PASSWORD": "q",
					"_SPARK_SSL_RPC_KEY_STORE_PASSWORD": "loses"}},
			func(s *SparkSecurity) {
				s.RPCSSL = SSL{Enabled: true, Prefix: sslRPCPrefix, KeyStore: "/k", KeyStorePassword: "p",
					KeyPassword: "p", TrustStore: "/d/t", TrustStorePassword: "q", Version: tls.VersionTLS12,
					CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}}
			},
		},
		"inherited PEM files win over a key store": {
			securityWorld{rpcStore + "spark.ssl.enabled=true spark.ssl.standalone.enabled=false " +
				"spark.ssl.privateKey=/p spark.ssl.certChain=/c spark.ssl.privateKeyPassword=x spark.ssl.trustStore=/t",
				nil},
			func(s *SparkSecurity) {
				s.RPCSSL = SSL{Enabled: true, Prefix: sslRPCPrefix, PrivateKey: "/p", CertChain: "/c", KeyPassword: "x"}
			},
		},
	} {
		want := DefaultSparkSecurity()
		c.want(&want)
		for _, role := range []string{"master", "worker", "client"} {
			got, warnings, err := c.loadAs(role)
			require.NoError(t, err, "%s, %s", name, role)
			assert.Empty(t, warnings, "%s, %s", name, role)
			assert.Empty(t, cmp.Diff(want, got), "%s, %s (-want +got)", name, role)
		}
	}
}

func TestWebSecurity(t *testing.T) {
	w := securityWorld{properties: jwsProperties + "spark.ui.filters=" + jwsFilter + " spark.master.rest.filters=" +
		jwsFilter + " spark.ssl.enabled=true spark.ssl.keyStore=/k spark.ssl.keyStorePassword=p spark.ssl.port=1 " +
		"spark.ssl.standalone.keyPassword=q spark.ssl.needClientAuth=true spark.ssl.trustStore=/t " +
		"spark.ssl.standalone.port=8443"}
	want := DefaultSparkSecurity() // RPC does not inherit spark.ssl.enabled
	check := func(role string) {
		got, warnings, err := w.loadAs(role)
		require.NoError(t, err, role)
		assert.Empty(t, warnings, role)
		assert.Empty(t, cmp.Diff(want, got), "%s (-want +got)", role)
	}
	check("client")
	want.UIFilter, want.JWSKey = true, jwsKey
	want.WebSSL = SSL{Enabled: true, Prefix: sslWebPrefix, KeyStore: "/k", KeyStorePassword: "p", KeyPassword: "q",
		TrustStore: "/t", NeedClientAuth: true, Port: 8443, PortSet: true}
	check("worker")
	want.RESTFilter = true
	check("master")
}

// An unsupported or incomplete security setting prevents the start. The error names the next step, but no secret.
func TestSecurityIsNeverIgnored(t *testing.T) {
	for properties, want := range map[string]string{
		"spark.authenticate=true":                                     envAuthSecret,
		"spark.authenticate.secret=hunter2-01234567":                  "spark.authenticate is not",
		"spark.network.crypto.enabled=true":                           "requires spark.authenticate=true",
		"spark.network.crypto.cipher=AES":                             CipherGCM,
		"spark.network.crypto.authEngineVersion=3":                    "1 or 2",
		"spark.authenticate.secret.file=/hunter2-01234567":            envAuthSecret,
		"spark.authenticate.enableSaslEncryption=true":                "spark.network.crypto.enabled=true",
		"spark.network.sasl.serverAlwaysEncrypt=TRUE":                 "spark.network.crypto.enabled=true",
		"spark.acls.enable=true":                                      "--token-file",
		"spark.ui.acls.enable=true":                                   "--token-file",
		"spark.ui.filters=" + jwsFilter + ",a.Filter":                 "a proxy",
		"spark.ui.filters=" + jwsFilter:                               keyJWSKey,
		keyJWSKey + "=hunter2-01234567 spark.ui.filters=" + jwsFilter: "at least 32 bytes",
		"spark.ssl.enabled=true":                                      "spark.ssl.standalone.keyStore",
		"spark.ssl.rcp.enabled=true":                                  "spark.ssl.rpc.enabled",
		"spark.ssl.rpc.enabled=true spark.ssl.keyStore=/k":            "only if spark.ssl.enabled is true",
		rpcStore + "spark.ssl.rpc.protocol=TLSv1.1":                   "TLSv1.2",
		rpcStore + "spark.ssl.rpc.enabledAlgorithms=SSL_RSA_NULL":     "TLS_AES_256_GCM_SHA384",

		"spark.ssl.rpc.enabled=true spark.ssl.rpc.privateKey=/p spark.ssl.rpc.certChain=/c": "openSslEnabled",
		"spark.ssl.enabled=true spark.ssl.keyStore=/k spark.ssl.needClientAuth=true":        "trustStore",
	} {
		for _, role := range []string{"master", "worker"} {
			_, _, err := securityWorld{properties: properties}.loadAs(role)
			require.ErrorContains(t, err, want, "%s with %s", role, properties)
			assert.NotContains(t, err.Error(), "hunter2-01234567", "%s with %s", role, properties)
		}
	}
}

func TestSecuritySettingsWithoutEffectProduceWarnings(t *testing.T) {
	for properties, want := range map[string]string{
		"spark.authenticate=false spark.authenticate.secret=hunter2-01234567": "spark.authenticate is false",
		authenticated + "spark.network.crypto.authEngineVersion=2":            "spark.network.crypto.enabled is not set",
		authenticated + "spark.network.crypto.enable=true":                    "unknown property",
		"spark.ssl.rpc.keyStore=/k":                                           "spark.ssl.rpc.enabled is not set",
		"spark.ssl.keyStorePassword=hunter2-01234567":                         "spark.ssl.enabled is not set",
		rpcStore + "spark.ssl.rpc.truststore=/t":                              "unknown property",
		rpcStore + "spark.ssl.rpc.needClientAuth=true":                        "present no certificate",
		jwsProperties: "neither spark.ui.filters",

		rpcStore + "spark.ssl.rpc.privateKey=/p spark.ssl.rpc.certChain=/c spark.ssl.rpc.trustStore=/t": "certChain",
	} {
		for _, role := range []string{"master", "worker"} {
			_, warnings, err := securityWorld{properties: properties}.loadAs(role)
			require.NoError(t, err, "%s with %s", role, properties)
			assert.Contains(t, warnings, want, "%s with %s", role, properties)
			assert.NotContains(t, warnings, "hunter2-01234567", "%s with %s", role, properties)
		}
	}
}

func TestSecretsAreNotPrinted(t *testing.T) {
	file := authenticated + rpcStore + jwsProperties + "spark.ui.filters=" + jwsFilter +
		" spark.ssl.rpc.keyStorePassword=hunter2-01234567 spark.ssl.ui.keyPassword=hunter2-01234567" +
		" spark.redaction.regex=nothing"
	c := world{flags: Flags{FlagPropertiesFile: "/f"},
		files: map[string]string{"/f": strings.ReplaceAll(file, " ", "\n")}}.mustLoad(t)
	data, err := json.Marshal(c)
	require.NoError(t, err)
	out := fmt.Sprintf("%v %+[1]v %#[1]v %q %s", c, c.Policy(), data)
	for _, secret := range []string{"hunter2-01234567", base64.URLEncoding.EncodeToString([]byte(jwsKey))[:20]} {
		assert.NotContains(t, out, secret)
	}
	got := c.Policy()[keyAuthenticate]
	assert.Equal(t, "true", got)
}

func TestClientSources(t *testing.T) {
	w := world{
		env: map[string]string{envConfDir: "/conf", envAuthSecret: "hunter2-01234567"},
		files: map[string]string{"/conf/spark-defaults.conf": "spark.network.crypto.enabled true\nother 1\n" +
			"spark.network.crypto.authEngineVersion 1\nspark.acls.enable true\nspark.ui.filters a.Filter\n" +
			"spark.redaction.regex pin\n" +
			"spark.ssl.rpc.enabled true\nspark.ssl.rpc.keyStore ${env:D}/k\nspark.ssl.rpc.keyStorePassword p\n"},
	}
	c, err := LoadClient(w.source(), map[string]string{"spark.network.crypto.authEngineVersion": "2"})
	require.NoError(t, err)
	require.EqualValues(t, "hunter2-01234567", c.Security.Secret)
	require.Equal(t, 2, c.Security.AuthEngineVersion)
	require.Empty(t, c.Warnings)
	want := map[string]string{
		keyAuthenticate: "true", keyCrypto: "true", "spark.network.crypto.authEngineVersion": "2",
		"spark.ssl.rpc.enabled": "true", "spark.ssl.rpc.keyStore": "${env:D}/k",
		"spark.acls.enable": "true", "spark.ui.filters": "a.Filter", keyRedaction: "pin",
	}
	if diff := cmp.Diff(want, c.DriverProperties); diff != "" {
		t.Errorf("driver properties (-want +got):\n%s", diff)
	}
}
