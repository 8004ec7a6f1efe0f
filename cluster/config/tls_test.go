package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func loadSecure(t *testing.T, env map[string]string, flags map[string]string) (Config, error) {
	t.Helper()
	return Load(Source{Flags: Flags(flags).with("host", "box").with("data-dir", t.TempDir()),
		LookupEnv: func(name string) (string, bool) { v, ok := env[name]; return v, ok }})
}

func TestSecuritySettingsComeFromFlagsVariablesAndProperties(t *testing.T) {
	env := map[string]string{"RAFTMASTER_CLUSTER_TLS_KEY": "/key", "RAFTMASTER_WEB_TLS_CLIENT_CA": "/webca",
		"SPARK_MASTER_OPTS": "-Dspark.raftmaster.cluster.tls.ca=/ca -Dspark.raftmaster.cluster.tls.mode=optional " +
			"-Dspark.raftmaster.web.tls.key=/webkey -Dspark.raftmaster.rest.tls.clientCa=/restca"}
	c, err := loadSecure(t, env, map[string]string{
		"cluster-tls-cert": "/cert", "cluster-tls-name": "masters", "web-tls-cert": "/webcert", "rest-tls-cert": "/r",
		"rest-tls-key": "/s",
	})
	require.NoError(t, err)
	want := ClusterTLS{
		TLSFiles: TLSFiles{"/cert", "/key", "/ca"}, Name: "masters", Optional: true,
	}
	assert.Equal(t, want, c.ClusterTLS)
	assert.Equal(t, TLSFiles{"/webcert", "/webkey", "/webca"}, c.WebTLS)
	assert.Equal(t, TLSFiles{"/r", "/s", "/restca"}, c.RESTTLS)
	assert.Empty(t, c.Warnings)
}

func TestIncompleteTLSIsRejected(t *testing.T) {
	for _, tc := range []struct {
		flags map[string]string
		want  string
	}{
		{map[string]string{"web-tls-cert": "/c"}, "--web-tls-key"},
		{map[string]string{"rest-tls-key": "/c"}, "--rest-tls-cert"},
		{map[string]string{"web-tls-client-ca": "/c"}, "--web-tls-cert"},
		{map[string]string{"cluster-tls-cert": "/c", "cluster-tls-key": "/k"}, "--cluster-tls-ca"},
		{map[string]string{"cluster-tls-ca": "/c"}, "--cluster-tls-cert"},
		{map[string]string{"cluster-tls-name": "x"}, "without --cluster-tls-cert"},
		{map[string]string{"cluster-tls-mode": "optional"}, "without --cluster-tls-cert"},
		{map[string]string{"cluster-tls-mode": "off"}, "required or optional"},
	} {
		_, err := loadSecure(t, nil, tc.flags)
		assert.ErrorContains(t, err, tc.want, "%v", tc.flags)
	}
	var empty *EmptyFlagError
	_, err := loadSecure(t, nil, map[string]string{"web-tls-cert": " "})
	assert.ErrorAs(t, err, &empty)
	_, err = loadSecure(t, map[string]string{"SPARK_MASTER_OPTS": "-Dspark.master.rest.enabled=false"},
		map[string]string{"rest-tls-cert": "/c", "rest-tls-key": "/k"})
	assert.Error(t, err, "TLS for a disabled gateway was accepted")
	_, err = loadSecure(t, map[string]string{"SPARK_MASTER_OPTS": "-Dspark.ssl.standalone.enabled=true"},
		nil)
	assert.ErrorContains(t, err, "spark.ssl.standalone.keyStore")
}

func TestExposures(t *testing.T) {
	base := Default()
	base.Host, base.RESTHost = "10.0.0.1", "10.0.0.1"
	for name, tc := range map[string]struct {
		change func(*Config)
		want   []string
	}{
		"defaults": {func(*Config) {}, []string{"overwrite the cluster state", "register workers", "REST port",
			"can read everything"}},
		"loopback": {func(c *Config) { c.Host, c.RESTHost, c.WebUIHost = "127.0.0.1", "localhost", "::1" }, nil},
		"all closed": {func(c *Config) {
			c.ClusterTLS.Cert, c.WebTLS, c.RESTTLS, c.AdminTokenFile = "c", TLSFiles{"c", "k", "a"},
				TLSFiles{"c", "k", "a"}, "t"
		}, []string{"register workers"}},
		"optional": {func(c *Config) {
			c.ClusterTLS.Cert, c.ClusterTLS.Optional = "c", true
			c.RESTEnabled = false
		}, []string{"optional", "register workers", "can read everything"}},
		"a secret closes the cluster port, even in optional mode": {func(c *Config) {
			c.ClusterTLS.Cert, c.ClusterTLS.Optional, c.RESTEnabled, c.WebUIHost = "c", true, false, "::1"
			c.Security = SparkSecurity{Authenticate: true, Crypto: true}
		}, nil},
		"fallback to SASL": {func(c *Config) {
			c.RESTEnabled, c.WebUIHost, c.Security.Authenticate, c.Security.Crypto = false, "::1", true, true
		}, []string{"saslFallback=false"}},
		"bare tokens": {func(c *Config) {
			c.AdminTokenFile, c.RESTEnabled = "t", false
		}, []string{"depose", "register workers", "unencrypted"}},
	} {
		c := base
		tc.change(&c)
		var missing []string
		got := c.Exposures(c.AdminTokenFile != "")
		for i, want := range tc.want {
			if i >= len(got) || !strings.Contains(got[i], want) {
				missing = append(missing, want)
			}
		}
		assert.Empty(t, missing, "%s: missing in %q", name, got)
		assert.Len(t, got, len(tc.want), name)
	}
}
