package capability

import (
	"os"
	"syscall"
	"testing"
)

// DropRoot switches the process from root, which ignores file permissions, to the user nobody until the test ends.
// For other users it does nothing. Call it before t.TempDir. The test cannot be parallel.
func DropRoot(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		return
	}
	const nobody = 65534
	t.Setenv("TMPDIR", "/tmp") // Root's TMPDIR may be closed to others. Setenv also rejects a parallel test.
	if err := syscall.Setresuid(nobody, nobody, 0); err != nil {
		Missing(t, "cannot become user %d: %v", nobody, err)
	}
	t.Cleanup(func() {
		if err := syscall.Setresuid(0, 0, 0); err != nil {
			t.Fatalf("become root again: %v", err)
		}
	})
}
