package security

import (
	"testing"

	"github.com/magiconair/properties"
	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/security/redact"
)

// An authority of 0.1.0 has no expression, but the files made from it open the web UIs of drivers too.
func TestSettingsHaveARedactionRegex(t *testing.T) {
	for shared, want := range map[string]string{
		"spark.authenticate true\n":   redact.SparkNames,
		"spark.redaction.regex pin\n": "pin",
	} {
		i := issuer{authority: directory{sharedSettings: shared}}
		assert.Equal(t, want, properties.MustLoadString(i.settings("")).GetString("spark.redaction.regex", ""),
			"shared settings %q", shared)
	}
}
