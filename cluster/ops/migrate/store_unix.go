//go:build unix

package migrate

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// checkAccess checks that this process may list and change a directory.
func checkAccess(dir string) error { return unix.Access(dir, unix.R_OK|unix.W_OK|unix.X_OK) }

// giveToDirectoryOwner changes the owner of a file that root has written to that of its directory.
func giveToDirectoryOwner(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	var dir unix.Stat_t
	if err := unix.Stat(filepath.Dir(path), &dir); err != nil {
		return fmt.Errorf("stat the directory of %s: %w", path, err)
	}
	if dir.Uid == 0 {
		return nil
	}
	return os.Chown(path, int(dir.Uid), int(dir.Gid))
}
