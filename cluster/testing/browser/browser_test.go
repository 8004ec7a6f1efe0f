package browser

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The name is short because Chromium puts a Unix socket in the directory, and that path has a limit of 107 bytes.
func TestCleanup(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Cleanup(func() { // runs after the cleanup of Start
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		assert.Empty(t, left, "files that Chromium has left")
	})
	Start(t)
}
