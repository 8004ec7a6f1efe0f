package admin

import (
	"fmt"
	"testing"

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
		if adminapi.ErrorCode(err) != adminapi.CodeRefused {
			t.Errorf("dry run %t, with a member down: %v", dryRun, err)
		}
	}

	n.upgradeErr = nil
	for _, want := range []adminapi.FinalizeResult{{From: 1, To: 2, DryRun: true}, {From: 1, To: 2}, {From: 2, To: 2}} {
		got, err := b.FinalizeUpgrade(t.Context(), adminapi.FinalizeRequest{DryRun: want.DryRun})
		if err != nil || got != want {
			t.Errorf("FinalizeUpgrade() = %+v, %v, want %+v", got, err, want)
		}
	}

	n.set(following("n2"))
	_, err := b.FinalizeUpgrade(t.Context(), adminapi.FinalizeRequest{})
	if adminapi.ErrorCode(err) != adminapi.CodeNotLeader {
		t.Errorf("on a standby: %v", err)
	}
}
