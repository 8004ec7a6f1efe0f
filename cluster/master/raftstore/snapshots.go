package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/hashicorp/raft"
)

const (
	// retainSnapshots keeps the previous snapshot in case the newest is damaged.
	retainSnapshots = 2
	tmpSuffix       = ".tmp"
)

// snapshotStore adds a rule to Raft's file snapshot store that hashicorp/raft 1.7.3 omits (Raft paper, figure 13,
// steps 6 and 7): after a snapshot is installed, the log may be kept only if it contains the snapshot's last entry.
// Otherwise conflicting entries remain below the snapshot, and this node could replicate them as leader.
type snapshotStore struct {
	raft.SnapshotStore
	store *Store

	mu       sync.Mutex
	expected position // of the snapshot that the leader is about to install
	localErr error    // the result of the last snapshot taken by this node
}

type position struct{ index, term uint64 }

// ExpectInstall announces that the next snapshot with this index and term comes from the leader. One that is not newer
// than the local snapshot is ignored, because it must not cause the log to be cleared.
func (s *Store) ExpectInstall(index, term uint64) error {
	own, err := s.NewestSnapshot()
	if err != nil {
		return err
	}
	s.snaps.mu.Lock()
	defer s.snaps.mu.Unlock()
	s.snaps.expected = position{}
	if own.Index < index {
		s.snaps.expected = position{index, term}
	}
	return nil
}

// SnapshotError returns the error of the last snapshot taken by this node, which Raft itself only logs. While
// snapshots fail, the log is not compacted.
func (s *Store) SnapshotError() error {
	s.snaps.mu.Lock()
	defer s.snaps.mu.Unlock()
	return s.snaps.localErr
}

// NewestSnapshot returns the metadata of the newest snapshot, or the zero value if there is none.
func (s *Store) NewestSnapshot() (raft.SnapshotMeta, error) {
	list, err := s.snaps.List()
	if len(list) == 0 {
		return raft.SnapshotMeta{}, storageError("list", s.path(snapshotDir), err)
	}
	return *list[0], nil
}

// TempFile returns a file without a name for an incoming snapshot of the given size. It fails unless the disk has room
// for both the file and the snapshot that Raft copies from it.
func (s *Store) TempFile(size int64) (*os.File, error) {
	dir := s.path(snapshotDir)
	if free, err := s.opts.freeBytes(dir); err == nil && (free-minFreeBytes)/2 < size {
		return nil, storageError("receive snapshot in", dir,
			fmt.Errorf("%w: %d KiB free, %d KiB needed", syscall.ENOSPC, free>>10, size>>9+minFreeBytes>>10))
	}
	f, err := os.CreateTemp(dir, "*"+tmpSuffix)
	if err != nil {
		return nil, storageError("receive snapshot in", dir, err)
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, storageError("receive snapshot in", dir, errors.Join(err, f.Close()))
	}
	return f, nil
}

// Open implements raft.SnapshotStore. Unlike that of Raft's store, the reader can seek, so a transfer can be repeated.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if s.store.opts.InMemory {
		return s.SnapshotStore.Open(id)
	}
	return (&readOnlySnapshots{dir: s.store.path(snapshotDir)}).Open(id)
}

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration,
	configIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	s.mu.Lock()
	sink := &snapshotSink{snaps: s, last: position{index, term}}
	sink.installing = s.expected == sink.last
	s.mu.Unlock()
	// Snapshots are written and pruned by path, so the path must still lead to this store's directory.
	if err := s.store.checkPresent(); err != nil {
		return nil, sink.finish(err)
	}
	if err := s.store.injectedFault(); err != nil {
		return nil, sink.finish(err)
	}
	files, err := s.SnapshotStore.Create(version, index, term, c, configIndex, trans)
	if err != nil {
		return nil, sink.finish(err)
	}
	sink.SnapshotSink = files
	return sink, nil
}

// snapshotSink records the result of a local snapshot, and clears the log after an installed one.
type snapshotSink struct {
	raft.SnapshotSink
	snaps      *snapshotStore
	last       position
	installing bool
	err        error // of the last Write or Close
}

// Write implements raft.SnapshotSink.
func (k *snapshotSink) Write(p []byte) (int, error) {
	n, err := k.SnapshotSink.Write(p)
	k.err = storageError("write snapshot", k.ID(), err)
	return n, k.err
}

// Cancel implements raft.SnapshotSink.
func (k *snapshotSink) Cancel() error {
	cause := k.err
	if cause == nil {
		cause = errors.New("canceled")
	}
	_ = k.finish(cause) // the caller already has the cause
	return k.SnapshotSink.Cancel()
}

// Close implements raft.SnapshotSink.
func (k *snapshotSink) Close() error {
	k.err = k.finish(k.SnapshotSink.Close())
	if k.err != nil || !k.installing {
		return k.err
	}
	// This runs on Raft's main goroutine, the only one that appends. The log does not extend past the snapshot if it
	// conflicts: package node truncates such a log before Raft sees the request (hashicorp/raft #697).
	s := k.snaps.store
	if term, err := s.Term(k.last.index); err != nil || term == k.last.term {
		return err
	}
	first, last, err := s.Bounds()
	if last == 0 {
		return err
	}
	s.logger.Info("discarding log replaced by an installed snapshot",
		"from", first, "to", last, "snapshot_index", k.last.index, "snapshot_term", k.last.term)
	return s.Logs().DeleteRange(first, last)
}

// finish records the result of the snapshot and returns it.
func (k *snapshotSink) finish(err error) error {
	s := k.snaps
	err = storageError("write snapshot in", s.store.Dir(), err)
	s.mu.Lock()
	defer s.mu.Unlock()
	if k.installing {
		s.expected = position{}
	} else {
		s.localErr = err
	}
	return err
}

// openSnapshots opens the snapshot store and verifies every checksum. A damaged snapshot is set aside, or just skipped
// if the store is read-only. If it is the newest, the previous snapshot and the log must cover its range.
func (s *Store) openSnapshots() error {
	names, err := s.listSnapshotDir()
	if err != nil {
		return err
	}
	intact := &readOnlySnapshots{dir: s.path(snapshotDir)}
	damages := make([]error, len(names))
	for i, name := range names {
		err := intact.verify(name.id)
		// A file that cannot be read may be intact, so stop before anything is moved. A missing file is damage.
		if _, failed := errors.AsType[*fs.PathError](err); failed && !errors.Is(err, fs.ErrNotExist) {
			return storageError("read snapshot in", s.Dir(), err)
		}
		damages[i] = err
	}
	for i, name := range names {
		damage := damages[i]
		if damage == nil {
			intact.ids = append(intact.ids, name.id)
			continue
		}
		path := filepath.Join(intact.dir, name.id)
		if i == 0 {
			var previous uint64
			if len(names) > 1 && damages[1] == nil {
				previous = names[1].index
			}
			first, last, err := s.Bounds()
			if err != nil {
				return err
			}
			if first > previous+1 || last < name.index {
				return damagedError(path, "the newest snapshot is damaged (%v), and the log and older snapshots do "+
					"not cover its range", damage)
			}
		}
		s.logger.Error("ignoring damaged snapshot", "path", path, "error", damage)
		if !s.opts.ReadOnly {
			if err := s.setAside(name.id); err != nil {
				return err
			}
		}
	}
	s.snaps = &snapshotStore{SnapshotStore: intact, store: s}
	if !s.opts.ReadOnly {
		// Raft creates its files for everyone to read, and the operator may have created the data directory likewise.
		if err := os.MkdirAll(intact.dir, 0o700); err != nil {
			return storageError("create", intact.dir, err)
		}
		s.snaps.SnapshotStore, err = raft.NewFileSnapshotStoreWithLogger(s.Dir(), retainSnapshots,
			s.logger.Named("snapshot"))
		if err != nil && strings.HasSuffix(err.Error(), syscall.EACCES.Error()) { // Raft does not wrap the cause.
			return storageError("write to", intact.dir, syscall.EACCES)
		}
	}
	return storageError("open", intact.dir, err)
}

// setAside moves a snapshot to where Raft does not see it, keeping it for analysis.
func (s *Store) setAside(id string) error {
	to := s.path(damagedDir)
	if err := os.MkdirAll(to, 0o700); err != nil {
		return storageError("move snapshot to", to, err)
	}
	err := os.Rename(filepath.Join(s.path(snapshotDir), id), filepath.Join(to, id))
	return storageError("move snapshot to", to, err)
}

// snapshotName is the parsed name of a snapshot's directory: term-index-milliseconds.
type snapshotName struct {
	id                  string
	term, index, millis uint64
}

// listSnapshotDir lists the snapshots, newest first. It goes by their names, because the metadata of a damaged one may
// be unreadable. Unless the store is read-only, it removes snapshots that a crash left unfinished.
func (s *Store) listSnapshotDir() ([]snapshotName, error) {
	dir := s.path(snapshotDir)
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, storageError("list", dir, err)
	}
	var names []snapshotName
	for _, e := range entries {
		n := snapshotName{id: e.Name()}
		if !strings.HasSuffix(n.id, tmpSuffix) {
			if _, err := fmt.Sscanf(n.id, "%d-%d-%d\n", &n.term, &n.index, &n.millis); err == nil && e.IsDir() {
				names = append(names, n)
			}
		} else if !s.opts.ReadOnly {
			if err := os.RemoveAll(filepath.Join(dir, n.id)); err != nil {
				return nil, storageError("remove unfinished snapshot in", dir, err)
			}
		}
	}
	slices.SortFunc(names, func(a, b snapshotName) int {
		return cmp.Or(cmp.Compare(b.term, a.term), cmp.Compare(b.index, a.index), cmp.Compare(b.millis, a.millis))
	})
	return names, nil
}
