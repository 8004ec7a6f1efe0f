package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func withProperties(text string) world {
	return world{env: map[string]string{"SPARK_CONF_DIR": "/conf"},
		files: map[string]string{"/conf/spark-defaults.conf": text}}
}

func TestGuessableSecretIsAWarning(t *testing.T) {
	for secret, weak := range map[string]bool{
		"a": true, "changeme-123": true, strings.Repeat("ab", 32): true, "4f0e6a1c9b7d2e8f4f0e6a1c9b7d2e8f": false,
	} {
		c := withProperties("spark.authenticate true\nspark.authenticate.secret " + secret).mustLoad(t)
		assert.Equal(t, weak, strings.Contains(fmt.Sprint(c.Warnings), "can be guessed"),
			"secret %q: warnings %v", secret, c.Warnings)
	}
}

func TestMasterThatReceivesCredentialsKeepsItsPorts(t *testing.T) {
	for text, want := range map[string]int{
		"": 5,
		// Batch jobs start such masters on shared nodes, and no client sends the secret.
		"spark.authenticate true\nspark.authenticate.secret 4f0e6a1c9b7d2e8f":       5,
		"spark.raftmaster.admin.tokenFile tokens":                                   0,
		"spark.raftmaster.web.tls.cert a.pem\nspark.raftmaster.web.tls.key a.key":   0,
		"spark.raftmaster.rest.tls.cert a.pem\nspark.raftmaster.rest.tls.key a.key": 0,
	} {
		assert.Equal(t, want, withProperties("spark.port.maxRetries 5\n"+text).mustLoad(t).PortMaxRetries,
			"%q: retries", text)
	}
}
