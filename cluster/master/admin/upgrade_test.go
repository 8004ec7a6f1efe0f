package admin

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/transport/adminapi"
)

func TestFinalizeUpgrade(t *testing.T) {
	n := newNode()
	n.upgradeTarget = 2
	b := newBackend(n, leader.Status{})

	n.upgradeErr = fmt.Errorf("%w: c:7077 is unreachable", node.ErrProtocolVersion)
	for _, dryRun := range []bool{true, false} {
		_, err := b.FinalizeUpgrade(t.Context(), adminapi.FinalizeRequest{DryRun: dryRun})
		assert.Equal(t, adminapi.CodeRefused, adminapi.ErrorCode(err),
			"dry run %t, with a member down: %v", dryRun, err)
	}

	n.upgradeErr = nil
	for _, want := range []adminapi.FinalizeResult{{From: 1, To: 2, DryRun: true}, {From: 1, To: 2}, {From: 2, To: 2}} {
		got, err := b.FinalizeUpgrade(t.Context(), adminapi.FinalizeRequest{DryRun: want.DryRun})
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}

	n.set(following("n2"))
	_, err := b.FinalizeUpgrade(t.Context(), adminapi.FinalizeRequest{})
	assert.Equal(t, adminapi.CodeNotLeader, adminapi.ErrorCode(err), "on a standby: %v", err)
}
