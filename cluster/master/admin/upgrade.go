package admin

import (
	"context"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// FinalizeUpgrade implements masterui.Leadership. It counts as a membership change, so that no master of an older
// release is added while the members' versions are checked.
func (b *Backend) FinalizeUpgrade(ctx context.Context, req adminapi.FinalizeRequest) (adminapi.FinalizeResult, error) {
	_, unlock, err := b.beginChange(ctx, req.DryRun)
	defer unlock()
	if err != nil {
		return adminapi.FinalizeResult{}, err
	}

	from := b.cfg.Node.View().ProtocolVersion()
	var to fsm.ProtocolVersion
	if req.DryRun {
		to, err = b.cfg.Node.UpgradeTarget()
	} else {
		to, err = b.cfg.Node.FinalizeUpgrade(ctx)
	}
	if err != nil {
		return adminapi.FinalizeResult{}, membershipError("finalize upgrade", err)
	}
	return adminapi.FinalizeResult{From: int(from), To: int(to), DryRun: req.DryRun}, nil
}
