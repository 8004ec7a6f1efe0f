package config

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/security/redact"
)

func TestRedactorHidesConfiguredValues(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	t.Setenv("CLOUD_TOKEN", "value-1")
	c := Default()
	c.Properties = map[string]string{"spark.my.password": "value-2", "spark.my.name": "value-3"}
	c.Security.Secret, c.Security.WebSSL.KeyPassword, c.UI.StringRedactionRegex = "value-4", "value-5", "value-[6]"
	r := c.Redactor()
	for text, hidden := range map[string]bool{
		dir: false, "value-1": true, "value-2": true, "value-3": false, "value-4": true, "value-5": true, "value-6": true,
	} {
		got := r.Text(text)
		assert.Equal(t, hidden, got == redact.Mark, "%s is shown as %s", text, got)
	}
}
