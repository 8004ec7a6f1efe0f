package node

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
)

// readTree returns the content of every file below dir by relative path. Directories have empty content.
func readTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := make(map[string]string)
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil || e.IsDir() {
			out[name+"/"] = ""
			return err
		}
		b, err := os.ReadFile(path)
		out[name] = string(b)
		return err
	})
	require.NoError(t, err)
	return out
}

// checkSameTree reports the files that differ between two results of readTree.
func checkSameTree(t *testing.T, label string, before, after map[string]string) {
	t.Helper()
	assert.ElementsMatch(t, slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after)), "%s: files", label)
	for name := range before {
		if after[name] != before[name] { // the contents are too long to print
			t.Errorf("%s: %s was changed", label, name)
		}
	}
}

// A log dump, a dry run and a failed recovery leave every byte as a crash left it. The backup of a recovery is the
// directory as it was found.
func TestOfflineReadsChangeNothing(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(fixtureDir + "/*.tar.gz")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	log := hclog.NewNullLogger()
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "data")
			require.NoError(t, os.CopyFS(dir, os.DirFS(unpack(t, file))))
			half := filepath.Join(dir, "snapshots", "9-99999-1.tmp") // an unfinished snapshot
			require.NoError(t, os.MkdirAll(half, 0o700))
			require.NoError(t, os.WriteFile(filepath.Join(half, "state.bin"), []byte("half"), 0o600))
			before := readTree(t, dir)
			require.NoError(t, DumpLog(dir, 0, 0, log, func(LogEntry) error { return nil }))
			checkSameTree(t, "log dump", before, readTree(t, dir))
			opts := RecoverOptions{DataDir: dir, Address: "127.31.0.9:7077", DryRun: true, Force: true, Logger: log}
			dry, err := Recover(context.Background(), opts)
			require.NoError(t, err)
			require.NotZero(t, dry.LastIndex)
			checkSameTree(t, "a dry run", before, readTree(t, dir))
			opts.DryRun, opts.BackupDir = false, filepath.Join(t.TempDir(), "nowhere")
			_, err = Recover(context.Background(), opts)
			assert.ErrorIs(t, err, ErrBackupFailed, "with a missing backup directory")
			checkSameTree(t, "a recovery whose copy fails", before, readTree(t, dir))
			opts.BackupDir = t.TempDir()
			done, err := Recover(context.Background(), opts)
			require.NoError(t, err)
			require.Equal(t, dry.Digest, done.Digest)
			require.Equal(t, dry.LastIndex, done.LastIndex)
			checkSameTree(t, "the copy", before, readTree(t, done.Backup))
			if maps.Equal(before, readTree(t, dir)) {
				t.Error("the recovery did not change the directory")
			}
		})
	}
}

// A start would set a damaged snapshot aside. A dry run only skips it.
func TestDryRunLeavesDamagedSnapshot(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	for range 2 {
		c.propose()
		require.NoError(t, m.node.TakeSnapshot(t.Context()))
	}
	m.kill()
	states, err := filepath.Glob(filepath.Join(m.dir, "snapshots", "*", "state.bin"))
	require.NoError(t, err)
	require.NotEmpty(t, states)
	newest := states[len(states)-1]
	b, err := os.ReadFile(newest)
	require.NoError(t, err)
	b[len(b)-1] ^= 1
	require.NoError(t, os.WriteFile(newest, b, 0o600))
	before := readTree(t, m.dir)
	r, err := Recover(context.Background(), RecoverOptions{DataDir: m.dir, DryRun: true, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	assert.NotZero(t, r.Workers)
	checkSameTree(t, "a dry run", before, readTree(t, m.dir))
}

// Offline tools and a master exclude each other.
func TestOfflineToolsTakeTheLock(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := raftstore.Open(raftstore.Options{Dir: dir, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	err = DumpLog(dir, 0, 0, hclog.NewNullLogger(), func(LogEntry) error {
		return nil
	})
	assert.ErrorIs(t, err, raftstore.ErrInUse, "DumpLog while a master runs")
	require.NoError(t, s.Close())
	reader, err := raftstore.Open(raftstore.Options{Dir: dir, Logger: hclog.NewNullLogger(), ReadOnly: true})
	require.NoError(t, err)
	_, err = raftstore.Open(raftstore.Options{Dir: dir, Logger: hclog.NewNullLogger()})
	assert.ErrorIs(t, err, raftstore.ErrInUse, "Open while a tool reads")
	assert.NoError(t, reader.Close())
}
