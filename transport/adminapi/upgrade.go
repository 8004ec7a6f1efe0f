package adminapi

// FinalizeRequest is the body of POST /v1/upgrade/finalize. It raises the cluster's protocol version to that of its
// masters, after which none of them can be rolled back.
type FinalizeRequest struct {
	DryRun bool `json:"dry_run"`
}

// FinalizeResult is the outcome of finalizing an upgrade.
type FinalizeResult struct {
	// From and To are the cluster's protocol version before and after. They are equal if there is nothing to finalize.
	From   int  `json:"from"`
	To     int  `json:"to"`
	DryRun bool `json:"dry_run"`
}
