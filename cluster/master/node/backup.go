package node

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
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
// empty. It returns the path of the copy. Errors wrap ErrBackupFailed.
func backUp(dir, parent string, now time.Time) (string, error) {
	to, err := backupPath(dir, parent, now)
	if err != nil {
		return "", fmt.Errorf("%w to %s: %w", ErrBackupFailed, parent, err)
	}
	if err := copyDataDir(dir, to); err != nil {
		return "", fmt.Errorf("%w to %s: %w", ErrBackupFailed, to, err)
	}
	return to, nil
}

// backupPath returns the absolute path for a copy of dir.
func backupPath(dir, parent string, now time.Time) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if parent == "" {
		parent = filepath.Dir(dir)
	}
	name := filepath.Base(dir) + ".before-recover-" + now.UTC().Format("20060102T150405")
	return filepath.Abs(filepath.Join(parent, name))
}

// copyDataDir copies dir to a new directory, which gets its final name only once it is complete.
func copyDataDir(dir, to string) error {
	_, err := os.Lstat(to)
	if err == nil {
		return fs.ErrExist
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	partial := to + partialSuffix
	if err := os.Mkdir(partial, 0o700); err != nil {
		return err
	}
	discard := func(cause error) error { return errors.Join(cause, os.RemoveAll(partial)) }
	if err := copyTree(dir, partial); err != nil {
		return discard(err)
	}
	if err := restoreOwnership(partial, dir); err != nil {
		return discard(err)
	}
	if err := os.Rename(partial, to); err != nil {
		return discard(err)
	}
	return disk.SyncDir(filepath.Dir(to))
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
		if walkErr != nil {
			return walkErr
		}
		info, err := root.Lstat(path)
		if err != nil {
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
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := disk.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

func copyFile(root *os.Root, from, to string) error {
	in, err := root.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if _, err := io.Copy(out, in); err != nil {
		return errors.Join(err, out.Close())
	}
	if err := out.Sync(); err != nil {
		return errors.Join(err, out.Close())
	}
	return out.Close()
}
