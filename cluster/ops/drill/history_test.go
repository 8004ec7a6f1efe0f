package drill

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHistory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "drills.jsonl")
	got, invalid, err := History(path, 0)
	require.NoError(t, err)
	assert.Empty(t, got, "History of a missing file")
	assert.Zero(t, invalid)
	for _, id := range []string{"1", "2", "3"} {
		require.NoError(t, Append(path, &Report{Drill: id, Rounds: []Round{*newRound(1, Transfer)}}))
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteString(`{"drill": "truncated`)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	got, invalid, err = History(path, 2)
	require.NoError(t, err)
	assert.Equal(t, 1, invalid, "invalid lines")
	require.Len(t, got, 2)
	assert.Equal(t, "2", got[0].Drill)
	assert.Equal(t, "3", got[1].Drill)
	assert.Len(t, got[1].Rounds, 1)
	info, err := os.Stat(path)
	require.NoError(t, err)
	assert.EqualValues(t, 0o600, info.Mode().Perm())
}
