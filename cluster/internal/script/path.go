//go:build unix

package script

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

var errNotExecutable = errors.New("not an executable file")

// CheckExecutable checks that path is a regular file that this process may execute.
func CheckExecutable(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || unix.Access(path, unix.X_OK) != nil {
		return &fs.PathError{Op: "execute", Path: path, Err: errNotExecutable}
	}
	return nil
}

// LookPath finds an executable in the given PATH and resolves symbolic links. It skips relative entries, whose meaning
// depends on the working directory.
func LookPath(name, path string) (string, error) {
	for _, dir := range filepath.SplitList(path) {
		if !filepath.IsAbs(dir) {
			continue
		}
		file := filepath.Join(dir, name)
		if CheckExecutable(file) != nil {
			continue
		}
		return filepath.EvalSymlinks(file)
	}
	return "", fmt.Errorf("no %s in PATH", name)
}
