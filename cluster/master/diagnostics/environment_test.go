package diagnostics

import (
	"fmt"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/config"
)

// The environment page redacts secrets and shows only the variables with a configured prefix.
func TestEnvironmentIsRedacted(t *testing.T) {
	t.Setenv("REST_TEST_ZONE", "z")
	t.Setenv("REST_TEST_TOKEN", "hunter2")
	cfg := config.Config{
		Properties: map[string]string{
			"spark.x": "y", "spark.my.password": "hunter2", "spark.url": "http://h?token=hunter2",
			"spark.hadoop.fs.azure.account.key.a.dfs.core.windows.net": "hunter2",
			"spark.db": "jdbc:mysql://me:hunter2@db/x", "spark.redaction.regex": config.DefaultRedactionRegex,
		},
		UI: config.UI{VisibleEnvVarPrefixes: []string{"REST_TEST_"},
			CommonUI: config.CommonUI{RedactionRegex: config.DefaultRedactionRegex}},
	}
	e := Environment{Config: cfg, Redactor: cfg.Redactor(), Levels: NewLogLevels(hclog.NewNullLogger(), "a:7077", nil)}
	text := fmt.Sprint(e.Page())
	assert.NotContains(t, text, "hunter2")
	assert.NotContains(t, text, "PATH")
	assert.Contains(t, text, config.DefaultRedactionRegex)
	assert.Contains(t, text, "{REST_TEST_ZONE z ")
	assert.Contains(t, text, "{spark.x y ")
}
