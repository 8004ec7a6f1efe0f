//go:build unix

package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"raftmaster/cluster/master/raftstore"
)

// restoreOwnership gives the files below dir that belong to root to the user of the master whose data is in dataDir.
// Without it, running an offline tool as root would leave files that the master cannot read. dataDir itself keeps its
// owner: the root of a volume often belongs to root, and is writable for the master's group.
func restoreOwnership(dir, dataDir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	owner, err := ownerOf(dataDir)
	if err != nil || owner.Uid == 0 {
		return err
	}
	return walkDataDir(dir, func(root *os.Root, path string, info fs.FileInfo) error {
		if path == "." && dir == dataDir {
			return nil
		}
		// A file with a second hard link could be any file of root's.
		if stat := info.Sys().(*syscall.Stat_t); stat.Uid == 0 && (info.IsDir() || stat.Nlink == 1) {
			return root.Lchown(path, int(owner.Uid), int(owner.Gid))
		}
		return nil
	})
}

// ownerOf returns the owner of the log, which no tool replaces. If that is root, who may have copied the files here, it
// returns the owner of the directory.
func ownerOf(dataDir string) (*syscall.Stat_t, error) {
	info, err := os.Stat(filepath.Join(dataDir, raftstore.LogFile))
	if err != nil {
		return nil, err
	}
	if owner := info.Sys().(*syscall.Stat_t); owner.Uid != 0 {
		return owner, nil
	}
	info, err = os.Stat(dataDir)
	if err != nil {
		return nil, err
	}
	return info.Sys().(*syscall.Stat_t), nil
}
