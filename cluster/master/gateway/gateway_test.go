package gateway

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
)

// A full queue is reported as a failed submission, not as a malformed request.
func TestRESTOfAFullQueue(t *testing.T) {
	got := submissionResponse(leader.DriverSubmission{Message: "too many", Full: true})
	require.Nil(t, got.Invalid, "full queue")
	assert.False(t, got.Submitted.Success, "full queue: Success")
	assert.Equal(t, "too many", got.Submitted.Message)
	got = submissionResponse(leader.DriverSubmission{Message: "no"})
	require.NotNil(t, got.Invalid, "invalid submission")
	assert.Equal(t, "no", got.Invalid.Reason)
}

// G-65: only the variables that the operator has listed are exposed.
func TestRESTPlaceholders(t *testing.T) {
	t.Setenv("REST_TEST_ZONE", "z")
	t.Setenv("REST_TEST_SECRET", "hunter2")
	listed := placeholders{"REST_TEST_ZONE", "REST_TEST_UNSET"}
	for name, want := range map[string]string{"REST_TEST_ZONE": "z", "REST_TEST_SECRET": "", "REST_TEST_UNSET": ""} {
		v, ok := listed.lookup(name)
		assert.Equal(t, want, v, name)
		assert.Equal(t, want != "", ok, "whether %s is found", name)
	}
}
