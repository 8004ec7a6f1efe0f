package adminapi

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestShellQuote(t *testing.T) {
	for in, want := range map[string]string{
		"--data-dir": "--data-dir", "spark://a:1,b:2": "spark://a:1,b:2", "": "''", "a b": "'a b'",
		"it's": `'it'\''s'`, "$(x)": "'$(x)'", "a\n": "'a\n'", "~a": "'~a'", "[::1]:1": "'[::1]:1'",
	} {
		assert.Equal(t, want, ShellQuote(in), "%q", in)
	}
}
