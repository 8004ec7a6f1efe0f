package capability

import (
	"os"
	"syscall"
	"testing"
)

// DropRoot makes a process that runs as root run as the user nobody until the test ends, so that file modes bind it.
// Call it before t.TempDir. The test cannot be parallel.
func DropRoot(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		return
	}
	const nobody = 65534
	t.Setenv("TMPDIR", "/tmp") // Root's may be private. This also fails a parallel test.
	if err := syscall.Setresuid(nobody, nobody, 0); err != nil {
		Missing(t, "cannot become user %d: %v", nobody, err)
	}
	t.Cleanup(func() {
		if err := syscall.Setresuid(0, 0, 0); err != nil {
			t.Fatalf("become root again: %v", err)
		}
	})
}
