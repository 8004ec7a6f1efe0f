package masters

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/adminapi"
)

// In a busy cluster the masters may never be at the same index at the same time, so earlier responses count.
func TestDigestsRememberEarlierIndexes(t *testing.T) {
	seen := digests{}
	for _, step := range []struct{ a, b, common uint64 }{{5, 6, 0}, {7, 6, 0}, {9, 7, 7}, {10, 9, 9}} {
		got, ok := seen.add([]adminapi.Status{
			{NodeID: "a", StateIndex: step.a, CommitIndex: step.a},
			{NodeID: "b", StateIndex: step.b, CommitIndex: step.b},
		})
		assert.Equal(t, step.common, got, "after indexes %d and %d", step.a, step.b)
		assert.Equal(t, step.common > 0, ok, "after indexes %d and %d", step.a, step.b)
	}
}

func TestStatesThatAreNotLoadedAreNotEqual(t *testing.T) {
	_, ok := digests{}.add([]adminapi.Status{{NodeID: "a"}, {NodeID: "b"}})
	assert.False(t, ok, "there is a common index")
}
