package raftstore

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// flipInCommand changes one byte in the command of entry 450, which neither bbolt nor Raft's decoder detects.
func flipInCommand(t *testing.T, dir string) {
	path := filepath.Join(dir, "raft.db")
	raw, err := os.ReadFile(path)
	require.NoError(t, err)
	data := AddChecksum(bytes.Repeat([]byte{450 & 0xFF}, 100))
	count := 0
	for at := 0; ; count++ { // freed pages may contain copies
		i := bytes.Index(raw[at:], data)
		if i < 0 {
			break
		}
		at += i + len(data)
		raw[at-50] ^= 0x10
	}
	require.NotZero(t, count, "entry 450 was not found in the file")
	require.NoError(t, os.WriteFile(path, raw, 0o600))
}

func TestChecksumDetectsChanges(t *testing.T) {
	t.Parallel()
	command := []byte("a command")
	data := AddChecksum(command)
	got, err := VerifyChecksum(1, data)
	require.NoError(t, err)
	assert.Equal(t, command, got)
	for i := range data {
		bad := bytes.Clone(data)
		bad[i] ^= 1
		_, err := VerifyChecksum(1, bad)
		assert.ErrorIs(t, err, ErrDamaged, "byte %d changed", i)
	}
	for n := range 4 {
		_, err := VerifyChecksum(1, data[:n])
		assert.ErrorIs(t, err, ErrDamaged, "only %d bytes", n)
	}
}

func TestGetLogRejectsDamagedCommand(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	fill(t, s, 1, 3, 1)
	bad := AddChecksum([]byte("a command"))
	bad[7] ^= 1
	require.NoError(t, s.Logs().StoreLog(&raft.Log{Index: 4, Term: 1, Type: raft.LogCommand, Data: bad}))
	var entry raft.Log
	assert.NoError(t, s.Logs().GetLog(3, &entry), "intact entry")
	err := s.Logs().GetLog(4, &entry)
	assert.ErrorIs(t, err, ErrDamaged, "damaged entry")
	assert.ErrorContains(t, err, "log entry 4")
}

func TestSnapshotError(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	fill(t, s, 1, 50, 2)
	_, trans := raft.NewInmemTransport("here")
	create := func() (raft.SnapshotSink, error) {
		return s.Snapshots().Create(1, 40, 2, raft.Configuration{}, 1, trans)
	}
	health := func(want error) {
		t.Helper()
		assert.ErrorIs(t, s.SnapshotError(), want)
	}
	health(nil)
	snaps := filepath.Join(dir, "snapshots")
	require.NoError(t, os.RemoveAll(snaps))
	require.NoError(t, os.WriteFile(snaps, nil, 0o600))
	_, err := create()
	assert.ErrorIs(t, err, ErrStorage, "create")
	health(syscall.ENOTDIR)
	require.NoError(t, os.Remove(snaps))
	snapshot(t, s, 40, 2)
	health(nil)
	sink, err := create()
	require.NoError(t, err)
	require.NoError(t, sink.Cancel())
	assert.Error(t, s.SnapshotError(), "SnapshotError() = nil after a canceled snapshot")
	snapshot(t, s, 41, 2)
	health(nil)
}

// Raft cancels a sink whose Close has failed.
func TestSnapshotErrorKeepsCauseOfFailedClose(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	_, trans := raft.NewInmemTransport("here")
	sink, err := s.Snapshots().Create(1, 40, 2, raft.Configuration{}, 1, trans)
	require.NoError(t, err)
	require.NoError(t, os.RemoveAll(filepath.Join(dir, snapshotDir)))
	require.Error(t, sink.Close())
	require.NoError(t, sink.Cancel())
	assert.ErrorIs(t, s.SnapshotError(), syscall.ENOENT)
}

func TestOpenNamesDamagedEntry(t *testing.T) {
	t.Parallel()
	for name, entry := range map[string]raft.Log{
		"checksum":      {Type: raft.LogCommand, Term: 2, Data: []byte("no checksum")},
		"configuration": {Type: raft.LogConfiguration, Term: 2, Data: []byte{0xC1}},
		"type":          {Type: 99, Term: 2},
		"term":          {Type: raft.LogNoop, Term: 1},
	} {
		dir := t.TempDir()
		s := open(t, dir)
		fill(t, s, 1, 6, 2)
		entry.Index = 7
		require.NoError(t, s.Logs().StoreLog(&entry))
		require.NoError(t, s.Close())
		s, err := Open(options(dir))
		if err == nil {
			s.Close()
		}
		assert.ErrorIs(t, err, ErrDamaged, name)
		assert.ErrorContains(t, err, "raftctl recover --discard-from 7", name)
	}
}

// Entries behind the snapshot are kept only for slow followers, which can be sent the snapshot instead.
func TestOpenDropsDamagedEntryBehindSnapshot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	fill(t, s, 1, 500, 2)
	snapshot(t, s, 460, 2) // covers entry 450, and entry 194, which has the same data
	require.NoError(t, s.Close())
	flipInCommand(t, dir)
	first, last, err := open(t, dir).Bounds()
	require.NoError(t, err)
	assert.EqualValues(t, 451, first)
	assert.EqualValues(t, 500, last)
}

// The metadata has no checksum. With too high an index, Raft would skip entries that the state lacks.
func TestSnapshotWithChangedIndexIsSetAside(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	fill(t, s, 1, 50, 2)
	path := filepath.Join(dir, snapshotDir, snapshot(t, s, 40, 2), snapshotMeta)
	meta, err := os.ReadFile(path)
	meta = bytes.Replace(meta, []byte(`"Index":40`), []byte(`"Index":48`), 1)
	require.NoError(t, err)
	require.NoError(t, s.Close())
	require.NoError(t, os.WriteFile(path, meta, 0o600))
	snap, err := open(t, dir).NewestSnapshot()
	require.NoError(t, err)
	assert.Zero(t, snap.Index)
}
