package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func effective(t *testing.T, c Config, name string) Effective {
	t.Helper()
	all := c.Effective()
	i := slices.IndexFunc(all, func(e Effective) bool { return slices.Contains(strings.Split(e.Name, ", "), name) })
	require.GreaterOrEqual(t, i, 0, "%s is not listed", name)
	return all[i]
}

func TestEffectiveValuesAndSources(t *testing.T) {
	c := world{
		flags: Flags{"failover-timeout": "2s", "webui-port": "8080"},
		env: map[string]string{
			"SPARK_CONF_DIR": "/conf", "RAFTMASTER_LOG_LEVEL": "debug", "SPARK_LOCAL_IP": "10.1.2.3",
			"SPARK_MASTER_OPTS": "-Dspark.worker.timeout=30",
		},
		files: map[string]string{"/conf/spark-defaults.conf": `
			spark.raftmaster.failover.timeout 1s
			spark.raftmaster.log.level warn
			spark.worker.timeout 10
			spark.deploy.spreadOut false
			spark.master.ui.port 9090
			spark.rpc.message.maxSize 128
			spark.authenticate true
			spark.authenticate.secret hush`},
	}.mustLoad(t)
	for name, want := range map[string]string{
		"--failover-timeout": "2s flag", "spark.raftmaster.failover.timeout": "2s flag",
		"--log-level": "debug environment", "spark.worker.timeout": "30s environment", "--host": "10.1.2.3 environment",
		"spark.deploy.spreadOutApps": "false file", "--webui-port": "9090 file", "spark.rpc.message.maxSize": "16 file",
		"--properties-file": "/conf/spark-defaults.conf environment", "spark.authenticate": "true file",
		"--port": "7077 default", "spark.deploy.maxDrivers": "unlimited default",
	} {
		e := effective(t, c, name)
		assert.Equal(t, want, e.Value+" "+e.Source, name)
	}
	assert.Equal(t, "environment", c.SourceOf("spark.worker.timeout"))
	assert.Equal(t, "file", c.SourceOf("spark.deploy.spreadOut"))
	for _, e := range c.Effective() {
		assert.NotContains(t, e.Value, "hush", "the secret is shown: %+v", e)
	}
}

func TestEffectiveTLSSettings(t *testing.T) {
	flags := map[string]string{}
	for _, s := range new(Config).tlsSettings() {
		flags[s.flag] = "/" + s.flag
	}
	flags["cluster-tls-mode"] = "optional"
	c := world{flags: flags}.mustLoad(t)
	for flag, want := range flags {
		e := effective(t, c, "--"+flag)
		assert.Equal(t, want, e.Value, flag)
		assert.Equal(t, "flag", e.Source, flag)
	}
}
