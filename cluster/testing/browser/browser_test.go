package browser

import (
	"os"
	"testing"
)

// The name is short because Chromium puts a Unix socket in the directory, and that path has a limit of 107 bytes.
func TestCleanup(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Cleanup(func() { // runs after the cleanup of Start
		left, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		if len(left) > 0 {
			t.Errorf("Chromium has left %v", left)
		}
	})
	Start(t)
}
