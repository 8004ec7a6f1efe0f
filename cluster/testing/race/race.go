// Package race helps tests that must behave differently under the race detector.
//
// A test that is skipped or does less under the detector logs "LEFT OUT under -race" with the reason.
// "scripts/test ci" runs each such test again without the detector.
package race

import "testing"

// SkipAddressChange skips a test under the race detector if it changes a member's address while Raft replicates to that
// member. In hashicorp/raft 1.7.3, updateLastAppended reads the peer's ID without the lock under which
// startStopReplication rewrites the peer. The ID keeps its value, so the race is harmless, but the detector reports it.
func SkipAddressChange(t testing.TB) {
	t.Helper()
	if Enabled {
		t.Skip("LEFT OUT under -race: hashicorp/raft has a data race when a member's address changes")
	}
}
