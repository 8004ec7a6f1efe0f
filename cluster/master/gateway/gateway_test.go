package gateway

import (
	"testing"

	"raftmaster/cluster/master/leader"
)

// A full queue is reported as a failed submission, not as a malformed request.
func TestRESTOfAFullQueue(t *testing.T) {
	got := submissionResponse(leader.DriverSubmission{Message: "too many", Full: true})
	if got.Invalid != nil || got.Submitted.Success || got.Submitted.Message != "too many" {
		t.Errorf("full queue: %+v", got)
	}
	got = submissionResponse(leader.DriverSubmission{Message: "no"})
	if got.Invalid == nil || got.Invalid.Reason != "no" {
		t.Errorf("invalid submission: %+v", got)
	}
}

// G-65: only the variables that the operator has listed are exposed.
func TestRESTPlaceholders(t *testing.T) {
	t.Setenv("REST_TEST_ZONE", "z")
	t.Setenv("REST_TEST_SECRET", "hunter2")
	listed := placeholders{"REST_TEST_ZONE", "REST_TEST_UNSET"}
	for name, want := range map[string]string{"REST_TEST_ZONE": "z", "REST_TEST_SECRET": "", "REST_TEST_UNSET": ""} {
		if v, ok := listed.lookup(name); v != want || ok != (want != "") {
			t.Errorf("%s: %q, %v", name, v, ok)
		}
	}
}
