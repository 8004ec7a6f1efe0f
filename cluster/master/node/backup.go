package node

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"raftmaster/cluster/disk"
)

const (
	// lostAndFound exists, and belongs to root, if the data directory is a file system of its own.
	lostAndFound = "lost+found"
	// partialSuffix marks a copy that is not complete.
	partialSuffix = ".partial"
)

var errCopyInside = errors.New("the copy cannot be placed inside the data directory")

// backUp durably copies a data directory, whose lock the caller holds, into parent, or next to itself if parent is
// empty. The copy gets its final name only once it is complete. Errors wrap ErrBackupFailed.
func backUp(dir, parent string, now time.Time) (to string, err error) {
	defer func() {
		if err != nil {
			to, err = "", fmt.Errorf("%w to %s: %w", ErrBackupFailed, to, err)
		}
	}()
	if dir, err = filepath.Abs(dir); err != nil {
		return parent, err
	}
	name := filepath.Base(dir) + ".before-recover-" + now.UTC().Format("20060102T150405")
	if to, err = filepath.Abs(filepath.Join(cmp.Or(parent, filepath.Dir(dir)), name)); err != nil {
		return parent, err
	}
	if _, err := os.Lstat(to); !errors.Is(err, fs.ErrNotExist) {
		return to, cmp.Or(err, fs.ErrExist)
	}
	partial := to + partialSuffix
	if err := os.Mkdir(partial, 0o700); err != nil {
		return to, err
	}
	if err = cmp.Or(copyTree(dir, partial), restoreOwnership(partial, dir)); err == nil {
		err = os.Rename(partial, to)
	}
	if err != nil {
		return to, errors.Join(err, os.RemoveAll(partial))
	}
	return to, disk.SyncDir(filepath.Dir(to))
}

// walkDataDir calls visit for dir and everything below it except lost+found. Paths are relative to root, which keeps a
// tool that runs as root from following a symbolic link out of the directory.
func walkDataDir(dir string, visit func(root *os.Root, path string, info fs.FileInfo) error) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	err = fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, walkErr error) error {
		if path == lostAndFound {
			return fs.SkipDir
		}
		info, err := root.Lstat(path)
		if err := cmp.Or(walkErr, err); err != nil {
			return err
		}
		return visit(root, path, info)
	})
	return errors.Join(err, root.Close())
}

// copyTree durably copies the directories and regular files of from into the existing directory to.
func copyTree(from, to string) error {
	destination, err := os.Stat(to)
	if err != nil {
		return err
	}
	var dirs []string
	err = walkDataDir(from, func(root *os.Root, path string, info fs.FileInfo) error {
		target := filepath.Join(to, path)
		switch {
		case os.SameFile(info, destination):
			return errCopyInside
		case info.IsDir():
			dirs = append(dirs, target)
			return os.MkdirAll(target, 0o700)
		case info.Mode().IsRegular():
			return copyFile(root, path, target)
		}
		return fmt.Errorf("%s is neither a regular file nor a directory", path)
	})
	for _, dir := range dirs {
		err = cmp.Or(err, disk.SyncDir(dir))
	}
	return err
}

func copyFile(root *os.Root, from, to string) error {
	in, err := root.Open(from)
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = io.Copy(out, in)
		err = errors.Join(err, out.Sync(), out.Close())
	}
	return errors.Join(err, in.Close())
}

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
