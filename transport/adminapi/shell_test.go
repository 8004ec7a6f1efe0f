package adminapi

import "testing"

func TestShellQuote(t *testing.T) {
	for in, want := range map[string]string{
		"--data-dir": "--data-dir", "spark://a:1,b:2": "spark://a:1,b:2", "": "''", "a b": "'a b'",
		"it's": `'it'\''s'`, "$(x)": "'$(x)'",
	} {
		if got := ShellQuote(in); got != want {
			t.Errorf("%q: %s, want %s", in, got, want)
		}
	}
}
