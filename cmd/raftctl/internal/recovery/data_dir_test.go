package recovery

import (
	"fmt"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/master/node"
)

// A master runs with an events.log that it cannot read, so the copy before a recovery is the first to fail on it.
func TestBackupWithoutPermissionNamesBothRemedies(t *testing.T) {
	err := dataDirError(fmt.Errorf("%w: open events.log: %w", node.ErrBackupFailed, fs.ErrPermission))
	assert.ErrorContains(t, err, "--backup-dir")
	assert.ErrorContains(t, err, "chown")
}
