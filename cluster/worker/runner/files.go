package runner

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// DirMode and fileMode are the modes in the work directory. Unlike with Spark's worker, other users cannot read it,
// because the logs and jars of jobs may hold secrets.
const (
	DirMode  = 0o750
	fileMode = 0o640
)

var errNotRegular = errors.New("not a regular file")

// stdio holds the standard streams of a child while it is being started.
type stdio struct {
	descriptors []uintptr  // the child's stdin, stdout and stderr
	files       []*os.File // opened for the child
	input       *os.File   // the write end of the child's stdin
	copiers     []*copier  // only with log rolling
	created     []string   // log files that did not exist before
}

func (st *stdio) open(s Spec, r *Runner) error {
	// As under Spark's worker, a read of standard input blocks. Some services stay up that way.
	stdin, input, err := os.Pipe()
	if err != nil {
		return err
	}
	st.input = input
	st.files = append(st.files, stdin)
	if s.Output != nil {
		st.descriptors = []uintptr{stdin.Fd(), s.Output.Fd(), s.Output.Fd()}
		return nil
	}
	stdout, err := st.openStream(filepath.Join(s.Dir, "stdout"), 0, "", s.Rolling, r)
	if err != nil {
		return fileError(err)
	}
	flags := 0
	if s.TruncateStderr {
		flags = os.O_TRUNC
	}
	stderr, err := st.openStream(filepath.Join(s.Dir, "stderr"), flags, s.Header, s.Rolling, r)
	if err != nil {
		return fileError(err)
	}
	st.descriptors = []uintptr{stdin.Fd(), stdout.Fd(), stderr.Fd()}
	return nil
}

// openStream opens a log file and writes header to it. It returns what the child writes to: the file itself or, with
// log rolling, a pipe to a copier.
func (st *stdio) openStream(path string, flags int, header string, rolling *Rolling, r *Runner) (*os.File, error) {
	if !exists(path) {
		st.created = append(st.created, path)
	}
	file, err := openLog(path, flags)
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(file, header); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if rolling == nil {
		st.files = append(st.files, file)
		return file, nil
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	st.files = append(st.files, writer)
	c := newCopier(file, *rolling, r.now, r.log)
	c.pipe = reader
	st.copiers = append(st.copiers, c)
	go c.run()
	return writer, nil
}

// release closes the parent's copies of the streams. After a failed start it also removes the new log files, so that
// repeated attempts do not fill the work directory. Errors are ignored: the result of the start is already known.
func (st *stdio) release(failed bool) {
	for _, f := range st.files {
		_ = f.Close()
	}
	if failed {
		_ = st.input.Close()
		for _, path := range st.created {
			_ = os.Remove(path)
		}
	}
}

// openLog opens a log file for appending.
func openLog(path string, flags int) (*os.File, error) {
	return openRegular(path, flags|os.O_WRONLY|os.O_APPEND|os.O_CREATE|unix.O_NOFOLLOW)
}

// openRegular opens path if it is a regular file. It does not block on a named pipe, which a job may have put in place
// of a log file.
func openRegular(path string, flags int) (*os.File, error) {
	file, err := os.OpenFile(path, flags|unix.O_NONBLOCK, fileMode)
	if err != nil {
		return nil, err
	}
	if err := checkRegular(file); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if err := unix.SetNonblock(int(file.Fd()), false); err != nil { // a child would inherit the flag
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func checkRegular(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return &os.PathError{Op: "open", Path: file.Name(), Err: errNotRegular}
	}
	return nil
}

// CheckWritable returns an error unless this process may create files in dir.
func CheckWritable(dir string) error {
	if err := unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
		return fileError(&os.PathError{Op: "write to", Path: dir, Err: err})
	}
	return nil
}

// TryWrite creates dir if it is missing, and fails unless a directory with a small file can be written in it.
func TryWrite(dir string) error {
	const size = 64 << 10 // more than a file system stores in an inode
	if err := os.MkdirAll(dir, DirMode); err != nil {
		return fileError(err)
	}
	trial, err := os.MkdirTemp(dir, ".write-test-")
	if err != nil {
		return fileError(err)
	}
	err = os.WriteFile(filepath.Join(trial, "data"), make([]byte, size), fileMode)
	return errors.Join(fileError(err), os.RemoveAll(trial))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// firstExtraDescriptor follows the standard streams.
const firstExtraDescriptor = 3

// setCloseOnExecListed implements setCloseOnExec with a directory that lists the open descriptors.
func setCloseOnExecListed(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	for _, name := range names {
		if fd, err := strconv.Atoi(name); err == nil && fd >= firstExtraDescriptor {
			unix.CloseOnExec(fd)
		}
	}
	return err
}
