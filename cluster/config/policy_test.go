package config

import (
	"reflect"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestPolicyHoldsEffectiveValues(t *testing.T) {
	c := Default()
	c.FailoverTimeout, c.Forward = 2*time.Second, true
	policy := c.Policy()
	for key, want := range map[string]string{
		"spark.raftmaster.failover.timeout": "2s", "spark.deploy.maxDrivers": "no limit",
		"spark.worker.timeout": "1m0s", "spark.deploy.workerSelectionPolicy": "CORES_FREE_DESC",
		"spark.master.rest.allowedAppResourcePatterns": "none", "spark.master.ui.title": "",
		"spark.raftmaster.forward": "true",
	} {
		assert.Equal(t, want, policy[key], key)
	}
}

func TestPolicyCoversEverySchedulingSetting(t *testing.T) {
	c := Default()
	fields := reflect.ValueOf(&c.Deploy).Elem()
	for field, v := range fields.Fields() {
		if field.Name == "Sharing" {
			continue // the replicated setting decides, whichever master leads
		}
		before := c.Policy()
		switch {
		case v.CanInt():
			v.SetInt(v.Int() - 1)
		case v.CanUint():
			v.SetUint(v.Uint() + 1)
		case v.Kind() == reflect.Bool:
			v.SetBool(!v.Bool())
		default:
			v.SetString(v.String() + "x")
		}
		assert.NotEqual(t, before, c.Policy(), "Deploy.%s is not compared between masters", field.Name)
	}
}

func TestPolicyHidesFreeText(t *testing.T) {
	policy := func(patterns ...string) string {
		c := Default()
		for _, p := range patterns {
			c.REST.AllowedAppResources = append(c.REST.AllowedAppResources, regexp.MustCompile(p))
		}
		return c.Policy()["spark.master.rest.allowedAppResourcePatterns"]
	}
	const secret = "https://user:hunter2@host/.*"
	got := policy(secret, "local:.*")
	assert.NotContains(t, got, "hunter2")
	assert.Equal(t, policy("local:.*", secret), got)
	assert.NotEqual(t, policy("local:.*"), got)
}

func TestSecurityPolicyCoversWhatPeersNeedToConnect(t *testing.T) {
	base := Config{Security: DefaultSparkSecurity()}
	base.Security.Authenticate, base.Security.Secret, base.Security.Crypto = true, "hunter2", true
	for key, edit := range map[string]func(*SparkSecurity){
		keyAuthenticate:                    func(s *SparkSecurity) { s.Authenticate = false },
		keyAuthSecret:                      func(s *SparkSecurity) { s.Secret = "hunter3" },
		keyCrypto:                          func(s *SparkSecurity) { s.Crypto = false },
		cryptoPrefix + "authEngineVersion": func(s *SparkSecurity) { s.AuthEngineVersion = 2 },
		cryptoPrefix + "cipher":            func(s *SparkSecurity) { s.Cipher = CipherGCM },
		cryptoPrefix + "saslFallback":      func(s *SparkSecurity) { s.SASLFallback = false },
		"spark.ssl.rpc.enabled":            func(s *SparkSecurity) { s.RPCSSL.Enabled = true },
	} {
		other := base
		edit(&other.Security)
		got := other.SecurityPolicy()[key]
		assert.NotEqual(t, base.SecurityPolicy()[key], got, key)
		assert.NotContains(t, got, "hunter", key)
	}
}
