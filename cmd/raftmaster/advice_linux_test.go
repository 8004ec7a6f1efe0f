package main

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master"
	"raftmaster/cluster/testing/capability"
)

func TestMasterWithoutPermissionAdvisesChown(t *testing.T) {
	capability.DropRoot(t)
	h := newStateHost(t)
	id := h.lead(inDir)
	for name, modes := range map[string][]os.FileMode{
		"": {0}, "lock": {0, 0o400}, "identity.json": {0}, "raft.db": {0, 0o400}, "stable.db": {0, 0o400},
		"snapshots": {0, 0o500},
	} {
		path := filepath.Join(h.dir, name)
		for _, mode := range modes {
			require.NoError(t, os.Chmod(path, mode))
			_, err := h.start(inDir)
			require.NoError(t, os.Chmod(path, 0o700))
			require.ErrorContains(t, err, path)
			assert.ErrorContains(t, err, "chown")
			assert.NotRegexp(t, "damaged|another directory|--data-dir|chown -|HOME", err.Error())
			assert.Equal(t, exitConfig, exitCode(err), "exit code for %v", err)
		}
	}
	for _, name := range []string{"events.log", "last-leader"} {
		writeFile(t, filepath.Join(h.dir, name), "")
		require.NoError(t, os.Chmod(filepath.Join(h.dir, name), 0))
	}
	assert.Equal(t, id, h.lead(inDir), "node ID")
}

func TestNewerDataDirectoryIsToBeKept(t *testing.T) {
	h := newStateHost(t)
	writeFile(t, filepath.Join(h.dir, "identity.json"), `{"format":99,"node_id":"x"}`)
	_, err := h.start(inDir)
	require.ErrorContains(t, err, "keep the data directory")
	assert.NotRegexp(t, "chown|--data-dir", err.Error())
}

// rootFirst matches an error that warns of root's data directory first, and only then advises setting HOME.
const rootFirst = "as root.*/var/lib/raftmaster.*kill the running jobs.*install.md#move-the-data-directory.*set HOME"

func TestMasterWithAnotherAccountsHomeNamesIt(t *testing.T) {
	capability.DropRoot(t)
	h := newStateHost(t)
	require.NoError(t, os.Chmod(h.dir, 0))
	t.Setenv("HOME", h.dir)
	const inHome = ofThree + " XDG_STATE_HOME="
	_, startErr := h.start(inHome)
	checkErr := master.Check(t.Context(), h.config(inHome), hclog.NewNullLogger())
	for _, err := range []error{startErr, checkErr} {
		assert.ErrorContains(t, err, "HOME, which is "+strconv.Quote(h.dir))
		assert.Regexp(t, rootFirst, err)
		assert.ErrorContains(t, err, "account's home")
		assert.ErrorContains(t, err, "only if this master has never run")
	}

	_, err := h.start(ofThree)
	require.ErrorIs(t, err, os.ErrPermission)
	assert.NotContains(t, err.Error(), "HOME", "directory from XDG_STATE_HOME")
}

func TestMasterWithoutHomeAsksForIt(t *testing.T) {
	capability.DropRoot(t)
	t.Setenv("HOME", "")
	b := newFakeProgram(nil, stopAtOnce)
	code, _ := b.main("server", "--host", "127.0.0.1", "--cluster", "127.0.0.1:7077")
	assert.Equal(t, exitConfig, code)
	mustContain(t, b.log.String(), `HOME, which is ""`, "account's home", "only if this master has never run")
	assert.Regexp(t, rootFirst, b.log.String())
}

// The token is read first, so this error hides the one about the data directory.
func TestMasterWithRootsTokenWarnsOfItsState(t *testing.T) {
	capability.DropRoot(t)
	t.Setenv("HOME", t.TempDir())
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, nil, 0))
	b := newFakeProgram(nil, stopAtOnce)
	code, _ := b.main("server", "--host", "127.0.0.1", "--cluster", "127.0.0.1:7077", "--token-file", token)
	assert.Equal(t, exitConfig, code)
	mustContain(t, b.log.String(), "permission denied", "kill the running jobs", "install.md#move-the-data-directory")
}
