package workerui

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"unicode"

	"raftmaster/transport/internal/uibase"
)

// gzipSuffix marks a rolled file as compressed (RollingFileAppender.GZIP_LOG_SUFFIX).
const gzipSuffix = ".gz"

var (
	errOutside   = errors.New("not a log directory")
	errMoved     = errors.New("the log is being rolled")
	errTooMany   = errors.New("the directory holds too many files")
	errIrregular = errors.New("not a regular file")
)

// logFile is the active file of a log or a rolled one.
type logFile struct {
	name string
	// info identifies the listed file, so that a replacement with the same name is not read.
	info fs.FileInfo
	gzip bool
	// size is the uncompressed size.
	size int64
	// text, if set, is a notice that takes the place of omitted files.
	text string
}

// logFiles is a snapshot of the files of a log, oldest first.
type logFiles struct {
	dir *os.Root
	// live is the active file and the last of files, or nil. It is held open because it may be rolled at any time.
	live  *os.File
	files []logFile
	size  int64
	// omitted is the reason why older files were omitted, if any.
	omitted string
}

// closeReadOnly closes a file or directory that was only read, where an error cannot mean lost data.
func closeReadOnly(c io.Closer) { _ = c.Close() }

func (l *logFiles) close() {
	closeReadOnly(l.dir)
	if l.live != nil {
		closeReadOnly(l.live)
	}
}

// validName reports whether an ID is a single path element. Names with a leading dot are private to the worker.
func validName(s string) bool {
	return s != "" && !strings.HasPrefix(s, ".") && len(s) <= maxName && !strings.ContainsAny(s, `/\`) &&
		!strings.ContainsFunc(s, unicode.IsControl)
}

// openLogDir opens a directory below the work directory, one element at a time. Unlike os.Root alone, it also rejects
// symbolic links that stay inside the work directory.
func openLogDir(workDir string, names []string) (*os.Root, error) {
	dir, err := os.OpenRoot(workDir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		sub, err := openBeneath(dir, name)
		closeReadOnly(dir)
		if err != nil {
			return nil, err
		}
		dir = sub
	}
	return dir, nil
}

func openBeneath(dir *os.Root, name string) (*os.Root, error) {
	if !validName(name) {
		return nil, errOutside
	}
	seen, err := dir.Lstat(name)
	if err != nil {
		return nil, err
	}
	if !seen.IsDir() {
		return nil, errOutside
	}
	sub, err := dir.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	if opened, err := sub.Stat("."); err != nil || !os.SameFile(seen, opened) {
		closeReadOnly(sub)
		return nil, errors.Join(errOutside, err)
	}
	return sub, nil
}

// listLog lists the files of a log. It takes ownership of dir. As in RollingFileAppender.getSortedRolledOverFiles, a
// log consists of all files whose names start with the active file's, sorted by name without ".gz", and then the active
// file. Non-regular files and compressed copies of existing files are skipped.
func (h *Handler) listLog(ctx context.Context, dir *os.Root, shown string, q logQuery) (*logFiles, error) {
	// A download waits for all lengths, which also fills the cache for the log pages.
	timeout := h.measureTimeout
	if q.download {
		timeout = uibase.DownloadTimeout
	}
	var err error
	for range listAttempts {
		var l *logFiles
		l, err = listOnce(ctx, dir, q.logType, h.maxFiles)
		if err == nil {
			err = h.measure(ctx, l, shown, timeout)
			if err == nil {
				return l, nil
			}
			if l.live != nil {
				closeReadOnly(l.live)
			}
		}
		if !isChanging(err) {
			break
		}
	}
	closeReadOnly(dir)
	return nil, err
}

// isChanging reports whether err may be caused by a concurrent roll.
func isChanging(err error) bool { return errors.Is(err, errMoved) || errors.Is(err, fs.ErrNotExist) }

// listOnce makes one attempt to list a log.
func listOnce(ctx context.Context, dir *os.Root, active string, maxFiles int) (*logFiles, error) {
	live, info, err := openActive(dir, active)
	if err != nil {
		return nil, err
	}
	l := &logFiles{dir: dir, live: live}
	if err := l.list(ctx, active, info, maxFiles); err != nil {
		if live != nil {
			closeReadOnly(live)
		}
		return nil, err
	}
	return l, nil
}

// list adds the rolled files and then the active one, which info describes if it exists.
func (l *logFiles) list(ctx context.Context, active string, info fs.FileInfo, maxFiles int) error {
	if err := l.listRolled(ctx, active, maxFiles); err != nil {
		return err
	}
	if l.live != nil {
		l.files = append(l.files, logFile{name: active, info: info, size: info.Size()})
	}
	return sameActive(l.dir, active, info)
}

// statActive describes the active file. It returns nil if that is missing or not a regular file.
func statActive(dir *os.Root, active string) (fs.FileInfo, error) {
	info, err := dir.Lstat(active)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, nil
	}
	return info, nil
}

// openActive opens the active file. It returns nil if that is missing or not a regular file.
func openActive(dir *os.Root, active string) (*os.File, fs.FileInfo, error) {
	info, err := statActive(dir, active)
	if info == nil {
		return nil, nil, err
	}
	f, err := openSame(dir, active, info)
	return f, info, err
}

// sameActive returns errMoved if the active file has been replaced.
func sameActive(dir *os.Root, active string, was fs.FileInfo) error {
	is, err := statActive(dir, active)
	if err != nil {
		return err
	}
	stillMissing := is == nil && was == nil
	if !stillMissing && !os.SameFile(is, was) {
		return errMoved
	}
	return nil
}

// listRolled lists the newest maxFiles rolled files, oldest first.
func (l *logFiles) listRolled(ctx context.Context, active string, maxFiles int) error {
	names, err := namesWithPrefix(ctx, l.dir, active)
	if errors.Is(err, errTooMany) && l.live != nil {
		l.omitted = fmt.Sprintf("the directory has more than %d entries", maxDirEntries)
		return nil
	}
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == active })
	slices.SortFunc(names, func(a, b string) int {
		return strings.Compare(strings.TrimSuffix(a, gzipSuffix), strings.TrimSuffix(b, gzipSuffix))
	})
	if extra := len(names) - maxFiles; extra > 0 {
		l.omitted = fmt.Sprintf("only the newest %d are shown", maxFiles)
		names = names[extra:]
	}
	for _, name := range names {
		info, err := l.dir.Lstat(name)
		if err != nil {
			return err
		}
		plain, compressed := strings.CutSuffix(name, gzipSuffix)
		if !info.Mode().IsRegular() || compressed && slices.Contains(names, plain) {
			continue
		}
		l.files = append(l.files, logFile{name: name, info: info, gzip: compressed, size: info.Size()})
	}
	return nil
}

// namesWithPrefix reads the directory in batches, because the job may have filled it.
func namesWithPrefix(ctx context.Context, dir *os.Root, prefix string) ([]string, error) {
	d, err := dir.Open(".")
	if err != nil {
		return nil, err
	}
	defer closeReadOnly(d)
	var names []string
	for seen := 0; ; {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		entries, err := d.ReadDir(1024)
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), prefix) && e.Type().IsRegular() {
				names = append(names, e.Name())
			}
		}
		seen += len(entries)
		if seen > maxDirEntries {
			return nil, errTooMany
		}
		if errors.Is(err, io.EOF) {
			return names, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// openRolled opens a listed file. Inode numbers are reused, but together with the timestamp in the name they identify
// it.
func (l *logFiles) openRolled(i int) (*os.File, error) {
	return openSame(l.dir, l.files[i].name, l.files[i].info)
}

// openSame opens name if it is still the regular file described by want. It does not block on a named pipe.
func openSame(dir *os.Root, name string, want fs.FileInfo) (*os.File, error) {
	f, err := dir.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	switch {
	case err == nil && os.SameFile(info, want) && info.Mode().IsRegular():
		return f, nil
	case err == nil && !info.Mode().IsRegular():
		err = errIrregular
	case err == nil:
		err = errMoved
	}
	closeReadOnly(f)
	return nil, fmt.Errorf("%s: %w", name, err)
}
