//go:build unix

package node

import (
	"io/fs"
	"os"
	"syscall"
)

// restoreOwnership gives the files below dir that belong to root to the owner of ownerDir. Without it, running an
// offline tool as root would leave files that the master cannot read.
func restoreOwnership(dir, ownerDir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	info, err := os.Stat(ownerDir)
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	if owner.Uid == 0 {
		return nil
	}
	return walkDataDir(dir, func(root *os.Root, path string, info fs.FileInfo) error {
		// A file with a second hard link could be any file of root's.
		if stat := info.Sys().(*syscall.Stat_t); stat.Uid == 0 && (info.IsDir() || stat.Nlink == 1) {
			return root.Lchown(path, int(owner.Uid), int(owner.Gid))
		}
		return nil
	})
}
