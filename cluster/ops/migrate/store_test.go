package migrate

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDirectoryIsFilledAndRetired(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	store, err := Store{Dir: dir}.open(t.Context())
	require.NoError(t, err)
	_, err = os.Stat(dir)
	assert.Error(t, err, "open created the directory")
	sparks := []string{"000004.log", "CURRENT", "MANIFEST-000005", "app_1", "driver_1", "worker_1"}
	files := map[string][]byte{"raftmaster": nil}
	for _, name := range sparks {
		files[name] = []byte(name)
	}
	require.NoError(t, store.fill(files))
	keys, err := store.keys()
	require.NoError(t, err)
	assert.Equal(t, sparks, keys, "keys")
	info, err := os.Stat(dir + "/app_1")
	require.NoError(t, err)
	assert.EqualValues(t, 0o600, info.Mode().Perm())
	for range 2 {
		require.NoError(t, store.clear())
	}
	left, _ := filepath.Glob(dir + "/*")
	retired, _ := filepath.Glob(dir + "/retired-*/*")
	require.Len(t, left, 2)
	assert.Equal(t, "raftmaster", filepath.Base(left[0]))
	assert.Len(t, retired, len(sparks))
}

func TestUnusableStoreIsNamed(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, ln.Close())
	for _, s := range []Store{{ZooKeeperURL: ln.Addr().String()}, {Dir: t.TempDir() + "/no/parent"}} {
		_, err := s.open(t.Context())
		assert.ErrorContains(t, err, s.ZooKeeperURL+s.Dir, "%+v", s)
	}
}
