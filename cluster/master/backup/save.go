package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"raftmaster/cluster/disk"
)

// SaveFile atomically creates or replaces a snapshot file with mode 0600. The output of write goes to a temporary file
// in the same directory, which must pass Verify and is synced before it is renamed.
func SaveFile(path string, write func(io.Writer) error) (Info, error) {
	var info Info
	err := disk.ReplaceFile(path, 0o600, func(f *os.File) error {
		err := write(f)
		if err != nil {
			return err
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return err
		}
		info, err = Verify(f)
		return err
	})
	return info, err
}

func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// ErrNoFile means that a path is not a regular file. A named pipe might block forever.
var ErrNoFile = errors.New("not a regular file")

// Open opens the file at path for Read. It returns ErrNoFile unless that is a regular file.
func Open(path string) (*os.File, error) {
	if err := needRegular(path); err != nil {
		return nil, err
	}
	return os.Open(path)
}

func needRegular(path string) error {
	st, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !st.Mode().IsRegular() {
		return fmt.Errorf("%s: %w", path, ErrNoFile)
	}
	return nil
}

// Target resolves a user-supplied path for SaveFile. It follows symbolic links and rejects directories, devices and
// pipes, because SaveFile would replace them.
func Target(path string) (string, error) {
	if path == "" {
		return "", errors.New("the file name is empty")
	}
	to, err := filepath.EvalSymlinks(path)
	if errors.Is(err, os.ErrNotExist) { // a new file, or a dangling link
		if link, lerr := os.Readlink(path); lerr == nil {
			return "", fmt.Errorf("%s is a dangling link to %s; pass the path of the file itself", path, link)
		}
		return path, nil
	}
	if err != nil {
		return "", err
	}
	return to, needRegular(to)
}
