package raftstore

import (
	"io"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestInMemory(t *testing.T) {
	t.Chdir(t.TempDir()) // where a path below the empty directory would lead
	s := openWith(t, Options{InMemory: true, Logger: hclog.NewNullLogger()})
	must(t, s.Stable().SetUint64([]byte(KeyCurrentTerm), 1))
	fill(t, s, 1, 20, 1)
	id := snapshot(t, s, 10, 1)
	canceled, err := s.Snapshots().Create(raft.SnapshotVersionMax, 15, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	must(t, canceled.Cancel())
	must(t, s.TrimTo(0, 10))
	must(t, s.TruncateFrom(18))
	must(t, s.TestWrite())
	must(t, s.SetLastLeader(time.Now()))

	first, last, err := s.Bounds()
	assert.EqualValues(t, 11, first)
	assert.EqualValues(t, 17, last)
	assert.NoError(t, err)
	meta, state, err := s.Snapshots().Open(id)
	must(t, err)
	data, err := io.ReadAll(state)
	require.NoError(t, err)
	require.NotEmpty(t, data)
	assert.Equal(t, int64(len(data)), meta.Size)
	log, snapshots, err := s.Sizes()
	assert.NotZero(t, log)
	assert.Equal(t, meta.Size, snapshots)
	assert.NoError(t, err)
	files, err := os.ReadDir(".")
	assert.Empty(t, files)
	assert.NoError(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	require.NoError(t, err)
}
