package runner

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/gofrs/flock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWorkDirectoryWithoutLocks(t *testing.T) {
	t.Cleanup(func() { tryLock = (*flock.Flock).TryLock })
	for _, errno := range []syscall.Errno{syscall.ENOSYS, syscall.EOPNOTSUPP, syscall.ENOLCK} {
		tryLock = func(*flock.Flock) (bool, error) { return false, errno }
		work := t.TempDir()
		open := func() *Runner {
			r, err := openRunner(work, "host")
			require.NoError(t, err)
			t.Cleanup(func() { stop(t, r) })
			require.NoError(t, r.KillOrphans(t.Context()))
			return r
		}
		first := open()
		child := start(t, first, shell(first, "app/0", "exec sleep 60"))
		open()
		tryLock = (*flock.Flock).TryLock // locks can return, as when the lock daemon of NFS is started
		open()
		require.True(t, running(child.Pid()), "%v: the child of a running worker was killed", errno)

		// The first worker has died, and another process has its PID.
		path := filepath.Join(first.ledger.dir, ownerName)
		owner, err := readRecord(path)
		require.NoError(t, err)
		owner.Start++
		require.NoError(t, writeJSON(path, owner))
		tryLock = func(*flock.Flock) (bool, error) { return false, errno }
		open()
		waitFor(t, child)
		assert.False(t, exists(first.ledger.dir), "%v: the ledger of the dead worker is left", errno)
	}
}
