package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/gofrs/flock"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// LogFile is the name of the Raft log in a data directory.
const LogFile = "raft.db"

// The other names in a data directory.
const (
	identityFile = "identity.json"
	stableFile   = "stable.db"
	lockFile     = "lock"
	snapshotDir  = "snapshots" // fixed by raft.FileSnapshotStore
	damagedDir   = "damaged"
)

const (
	defaultLockTimeout = time.Second
	defaultSlowAfter   = time.Second
	defaultHangAfter   = 3 * time.Second
	lockRetryInterval  = 20 * time.Millisecond
)

// Options configure Open. Logger is required, and Dir unless InMemory is set.
type Options struct {
	Dir    string
	Logger hclog.Logger
	// InMemory keeps everything in memory, for a lone master that keeps no state. Such a store cannot exchange
	// snapshots with other masters.
	InMemory bool
	// ReadOnly opens an existing directory without modifying it. The lock is still taken. Only the reading methods of
	// the store, of Logs and of Snapshots may be used; Stable is not available.
	ReadOnly bool
	// UnverifiedFrom, if not 0, lets Open accept damaged log entries from this index on. It is for offline tools that
	// show or remove them.
	UnverifiedFrom uint64
	// LockTimeout is how long to wait for a previous process to exit. The default is 1s.
	LockTimeout time.Duration
	// SlowAfter and HangAfter are the durations after which a log write counts as slow and as hanging. The defaults
	// are 1s and 3s.
	SlowAfter, HangAfter time.Duration
	// OnHealthChange, if set, is called when the store becomes unwritable or writable again. It must not block.
	OnHealthChange func()
	// WriteFault, if set, runs before each write of the log, a snapshot, the term or a vote. An error from it is
	// treated as the disk's.
	WriteFault func() error
	// BeforeSync, if set, runs before each write of the log, the term or a vote. It can sleep to simulate a slow disk.
	BeforeSync func()

	freeBytes func(dir string) (int64, error) // FreeBytes, except in tests

	// sharedLock admits other readers. ReadOnly does not imply it, because a recovery goes on to write.
	sharedLock bool
}

// logDB holds the log: a raftboltdb.BoltStore or a memoryLog.
type logDB interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

// Store is an open data directory. It is safe for concurrent use.
type Store struct {
	opts   Options
	logger hclog.Logger

	lock      *flock.Flock // nil for a read-only copy that has no lock file
	openFiles map[string]fs.FileInfo
	log       logDB
	sizes     *logSizes
	stable    *stableStore
	snaps     *snapshotStore

	mu       sync.Mutex
	identity Identity
	health   health
	attached attachment
}

// Open opens and verifies a data directory, creating it if necessary. Errors wrap one of this package's sentinels.
func Open(o Options) (*Store, error) {
	if o.LockTimeout == 0 {
		o.LockTimeout = defaultLockTimeout
	}
	if o.SlowAfter == 0 {
		o.SlowAfter = defaultSlowAfter
	}
	if o.HangAfter == 0 {
		o.HangAfter = defaultHangAfter
	}
	if o.freeBytes == nil {
		o.freeBytes = FreeBytes
	}
	s := &Store{opts: o, logger: o.Logger}
	if o.InMemory {
		s.openInMemory()
		return s, nil
	}
	if err := s.open(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// EnableWrites reopens a read-only store for writing without releasing the lock. If it fails, only Close may be called.
func (s *Store) EnableWrites() error {
	if err := s.log.Close(); err != nil {
		return err
	}
	s.opts.ReadOnly = false
	return s.open()
}

func (s *Store) open() error {
	if err := s.acquireLock(); err != nil {
		return err
	}
	if err := s.loadIdentity(); err != nil {
		return err
	}
	for _, name := range []string{LogFile, stableFile} {
		if err := s.checkBolt(s.path(name)); err != nil {
			return err
		}
	}
	log, err := raftboltdb.New(raftboltdb.Options{Path: s.path(LogFile), BoltOptions: boltOptions(s.opts.ReadOnly)})
	if err != nil {
		return boltError(s.path(LogFile), err)
	}
	s.log = log
	if err := s.openSnapshots(); err != nil {
		return err
	}
	if err := s.verifyLog(); err != nil || s.opts.ReadOnly {
		return err
	}
	if err := s.openStable(); err != nil {
		return err
	}
	return s.recordOpenFiles()
}

// acquireLock locks the directory, unless the store holds the lock already.
func (s *Store) acquireLock() error {
	if s.lock != nil {
		return nil
	}
	flags := os.O_RDONLY
	if !s.opts.ReadOnly {
		flags = os.O_CREATE | os.O_RDWR
		if err := os.MkdirAll(s.Dir(), 0o700); err != nil {
			return storageError("create the data directory", s.Dir(), err)
		}
	}
	path := s.path(lockFile)
	lock := flock.New(path, flock.SetFlag(flags))
	ctx, cancel := context.WithTimeout(context.Background(), s.opts.LockTimeout)
	defer cancel()
	try, retry := lock.TryLock, lock.TryLockContext
	if s.opts.sharedLock {
		try, retry = lock.TryRLock, lock.TryRLockContext
	}
	// Unlike TryLockContext, this makes one attempt however short the timeout is.
	locked, err := try()
	if err == nil && !locked {
		_, err = retry(ctx, lockRetryInterval)
	}
	switch {
	case s.opts.ReadOnly && errors.Is(err, fs.ErrNotExist):
		return nil // a copy, which no process uses
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w: %s is held by %s; stop it, or if this master has never run, give it its own "+
			"--data-dir", ErrInUse, s.Dir(), lockHolder(path))
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.ENOLCK):
		// Two masters in one directory would damage the log, and bbolt locks its files too.
		return fmt.Errorf("%w; the file system has no locks, so enable them, or move the directory with its "+
			"contents to a local disk and set --data-dir to it", storageError("lock", path, err))
	case err != nil:
		return storageError("open", path, err)
	}
	s.lock = lock
	if !s.opts.ReadOnly {
		_ = os.WriteFile(path, fmt.Appendln(nil, os.Getpid()), 0o600) // only for lockHolder; the disk may be full
	}
	return nil
}

// lockHolder names the process that holds the lock file at path.
func lockHolder(path string) string {
	pid, err := os.ReadFile(path)
	if err != nil || len(pid) == 0 {
		return "another process"
	}
	return fmt.Sprintf("process %.16s", bytes.TrimSpace(pid))
}

// Dir returns the path of the data directory.
func (s *Store) Dir() string { return s.opts.Dir }

func (s *Store) path(name string) string { return filepath.Join(s.opts.Dir, name) }

// Logs returns the log store for Raft.
func (s *Store) Logs() raft.LogStore { return logStore{s} }

// Stable returns the stable store for Raft.
func (s *Store) Stable() raft.StableStore {
	if s.opts.InMemory {
		return s.log
	}
	return s.stable
}

// Snapshots returns the snapshot store for Raft.
func (s *Store) Snapshots() raft.SnapshotStore { return s.snaps }

// HasState reports whether the directory contains a term, a log entry or a snapshot.
func (s *Store) HasState() (bool, error) {
	has, err := raft.HasExistingState(s.Logs(), s.Stable(), s.Snapshots())
	return has, storageError("read", s.Dir(), err)
}

// Sizes returns the bytes taken by the log, including term and vote, and by the snapshots.
func (s *Store) Sizes() (log, snapshots int64, err error) {
	if s.opts.InMemory {
		newest, err := s.NewestSnapshot()
		return s.BytesAfter(0), newest.Size, err
	}
	entries, logErr := treeSize(s.path(LogFile))
	stable, stableErr := treeSize(s.path(stableFile))
	snapshots, snapshotsErr := treeSize(s.path(snapshotDir))
	return entries + stable, snapshots, errors.Join(logErr, stableErr, snapshotsErr)
}

// treeSize returns the total size of the files at or below root.
func treeSize(root string) (size int64, err error) {
	err = filepath.Walk(root, func(_ string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // Raft removes old snapshots concurrently
		}
		if err == nil && !info.IsDir() {
			size += info.Size()
		}
		return err
	})
	return size, err
}

// Close closes the files and releases the lock. Calling it again has no effect.
func (s *Store) Close() (err error) {
	if s.log != nil {
		err = s.log.Close()
	}
	if s.stable != nil {
		err = errors.Join(err, s.stable.db.Close())
	}
	if s.lock != nil {
		err = errors.Join(err, s.lock.Close())
		s.lock = nil
	}
	return err
}
