package raftstore

import (
	"errors"
	"fmt"
)

var (
	// ErrInUse means that another process holds the data directory.
	ErrInUse = errors.New("data directory is in use")
	// ErrDamaged means that a file is corrupt, or missing although other files depend on it.
	ErrDamaged = errors.New("data directory is damaged")
	// ErrForeign means that a file was not written by raftmaster, or has an unsupported format.
	ErrForeign = errors.New("not a raftmaster data file")
	// ErrOtherCluster means that the directory belongs to another cluster.
	ErrOtherCluster = errors.New("data directory of another cluster")
	// ErrStorage means that a read or write failed, for example on a full disk. Unlike the errors above, it can be
	// temporary.
	ErrStorage = errors.New("storage failed")
	// ErrGone means that the open files are no longer at the path of the data directory: it was removed, renamed,
	// unmounted or hidden by a mount. Writes would succeed, but be lost at the next start.
	ErrGone = errors.New("data directory is gone")
	// ErrHung means that a log write has been running for longer than Options.HangAfter.
	ErrHung = errors.New("log write is hanging")
)

// repairHint offers no steps, because they depend on what the other masters still have.
const repairHint = "masters that all start empty kill the running jobs, and an older copy of the directory can lose " +
	"acknowledged changes, so keep the directory and follow docs/operations/backup.md#find-out-what-is-lost"

// PermissionHint is the next step if the master's account lacks a permission in its data directory. It offers no
// recursive command, because the directory may hold other things.
const PermissionHint = "use chown to give the master's account the data directory and all the master's files in " +
	"it, recursively, and check that the account may enter the parent directories"

// DiscardHint returns the next step for a log entry that no master can read or apply.
func DiscardHint(index uint64) string {
	return fmt.Sprintf("if this entry fails on every master, raftctl recover --discard-from %d drops it and kills the "+
		"jobs that started since: follow docs/operations/backup.md#discard-the-end-of-the-log", index)
}

// entryError returns an ErrDamaged that names a log entry, the problem and the remedy.
func entryError(index uint64, format string, args ...any) error {
	return fmt.Errorf("%w: log entry %d: %s; %s; %s",
		ErrDamaged, index, fmt.Sprintf(format, args...), repairHint, DiscardHint(index))
}

// damagedError returns an ErrDamaged that names the file, the problem and the remedy.
func damagedError(path, format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s; %s", ErrDamaged, path, fmt.Sprintf(format, args...), repairHint)
}

// storageError wraps err in ErrStorage, unless it is nil or already wrapped.
func storageError(op, path string, err error) error {
	if err == nil || errors.Is(err, ErrStorage) {
		return err
	}
	return fmt.Errorf("%w: %s %s: %w", ErrStorage, op, path, err)
}
