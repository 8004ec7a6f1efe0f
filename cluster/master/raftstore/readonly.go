package raftstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"
)

// Files in a snapshot's directory, as written by raft.FileSnapshotStore.
const (
	snapshotMeta  = "meta.json"
	snapshotState = "state.bin"
)

// readOnlySnapshots reads the files of a raft.FileSnapshotStore, which itself cannot be opened without writing a test
// file.
type readOnlySnapshots struct {
	dir string
	ids []string // newest first
}

// Create implements raft.SnapshotStore.
func (*readOnlySnapshots) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport,
) (raft.SnapshotSink, error) {
	return nil, errors.New("data directory is open read-only")
}

// List implements raft.SnapshotStore.
func (r *readOnlySnapshots) List() ([]*raft.SnapshotMeta, error) {
	var out []*raft.SnapshotMeta
	for _, id := range r.ids[:min(len(r.ids), retainSnapshots)] {
		meta, _, err := r.meta(id)
		if err != nil {
			return nil, err
		}
		out = append(out, meta)
	}
	return out, nil
}

// meta returns a snapshot's metadata and the checksum of its state.
func (r *readOnlySnapshots) meta(id string) (*raft.SnapshotMeta, []byte, error) {
	path := filepath.Join(r.dir, id, snapshotMeta)
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	var m struct {
		raft.SnapshotMeta
		CRC []byte
	}
	if err := json.Unmarshal(raw, &m); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	// The metadata has no checksum, but the directory's name repeats the position.
	if !strings.HasPrefix(id, fmt.Sprintf("%d-%d-", m.Term, m.Index)) {
		return nil, nil, fmt.Errorf("%s: term %d and index %d do not match the directory's name", path, m.Term, m.Index)
	}
	return &m.SnapshotMeta, m.CRC, nil
}

// verify checks a snapshot's metadata and checksum.
func (r *readOnlySnapshots) verify(id string) error {
	_, state, err := r.Open(id)
	if err != nil {
		return err
	}
	return state.Close()
}

// Open implements raft.SnapshotStore. It verifies the checksum first.
func (r *readOnlySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, want, err := r.meta(id)
	if err != nil {
		return nil, nil, err
	}
	f, err := os.Open(filepath.Join(r.dir, id, snapshotState))
	if err != nil {
		return nil, nil, err
	}
	if err := verifyAndRewind(f, want); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", f.Name(), err), f.Close())
	}
	return meta, f, nil
}

// verifyAndRewind compares the CRC of a snapshot's state with want.
func verifyAndRewind(state io.ReadSeeker, want []byte) error {
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	if _, err := io.Copy(sum, state); err != nil {
		return err
	}
	if !bytes.Equal(sum.Sum(nil), want) {
		return errors.New("checksum mismatch")
	}
	_, err := state.Seek(0, io.SeekStart)
	return err
}

// StoredSnapshot locates a Raft snapshot.
type StoredSnapshot struct {
	// StateFile holds the state in fsm's snapshot format. It is empty if there is no snapshot.
	StateFile string
	// Identity is that of the data directory, or the zero value if it cannot be read.
	Identity Identity
}

// FindSnapshot returns the snapshot that path refers to: a state file, its directory, or the newest snapshot of a data
// directory. It reads neither the log nor the state and takes no lock, so it works on a directory that Open rejects.
func FindSnapshot(path string) (StoredSnapshot, error) {
	dir := path
	if filepath.Base(path) == snapshotState {
		dir = filepath.Dir(path)
	}
	if info, err := os.Stat(filepath.Join(path, snapshotDir)); err == nil && info.IsDir() {
		names, err := (&Store{opts: Options{Dir: path, ReadOnly: true}}).listSnapshotDir()
		if err != nil {
			return StoredSnapshot{}, err
		}
		if len(names) == 0 {
			return StoredSnapshot{}, fmt.Errorf("%s has no snapshot: %w", path, fs.ErrNotExist)
		}
		dir = filepath.Join(path, snapshotDir, names[0].id)
	}
	var found StoredSnapshot
	_, err := os.Stat(filepath.Join(dir, snapshotMeta))
	if errors.Is(err, fs.ErrPermission) {
		return found, fmt.Errorf("read %s: %w", dir, fs.ErrPermission)
	}
	if err == nil {
		found.StateFile = filepath.Join(dir, snapshotState)
		if id, err := ReadIdentity(filepath.Join(dir, "..", "..")); err == nil {
			found.Identity = id
		}
	}
	return found, nil
}
