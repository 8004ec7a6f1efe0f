package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cmd/raftctl/internal/ctl"
)

func TestOfflineCommandsWithoutPermission(t *testing.T) {
	capability.DropRoot(t)
	dir := t.TempDir()
	store, err := raftstore.Open(raftstore.Options{Dir: dir, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	require.NoError(t, store.Close())
	snapshot := filepath.Join(dir, "snapshots", "2-40-1")
	require.NoError(t, os.Mkdir(snapshot, 0o700))

	for _, path := range []string{dir, filepath.Dir(snapshot), snapshot} {
		for _, command := range []string{"log dump --data-dir", "recover --single --data-dir", "snapshot inspect"} {
			require.NoError(t, os.Chmod(path, 0))
			r := at(t).run(command, dir)
			require.NoError(t, os.Chmod(path, 0o700))
			r.expect(ctl.ExitError, path, "permission denied", "chown").lacks("damaged", "new cluster", "chown -")
		}
	}
}
