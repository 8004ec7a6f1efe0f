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
	require.NoError(t, s.Stable().SetUint64([]byte(KeyCurrentTerm), 1))
	fill(t, s, 1, 20, 1)
	id := snapshot(t, s, 10, 1)
	canceled, err := s.Snapshots().Create(raft.SnapshotVersionMax, 15, 1, raft.Configuration{}, 1, nil)
	require.NoError(t, err)
	require.NoError(t, canceled.Cancel())
	require.NoError(t, s.TrimTo(0, 10))
	require.NoError(t, s.TruncateFrom(18))
	require.NoError(t, s.TestWrite())
	require.NoError(t, s.SetLastLeader(time.Now()))

	first, last, err := s.Bounds()
	require.NoError(t, err)
	assert.EqualValues(t, 11, first)
	assert.EqualValues(t, 17, last)
	meta, state, err := s.Snapshots().Open(id)
	require.NoError(t, err)
	data, err := io.ReadAll(state)
	require.NoError(t, err)
	require.NotEmpty(t, data)
	assert.Equal(t, int64(len(data)), meta.Size)
	log, snapshots, err := s.Sizes()
	require.NoError(t, err)
	assert.NotZero(t, log)
	assert.Equal(t, meta.Size, snapshots)
	files, err := os.ReadDir(".")
	require.NoError(t, err)
	assert.Empty(t, files)
}
