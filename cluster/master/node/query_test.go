package node

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestQueryGetsOnlyItsOwnResponses(t *testing.T) {
	var qs queries[string]
	ended := qs.begin("a")
	qs.end(ended)
	q := qs.begin("a", "b")
	qs.receive("a", ended.seq, "late")
	qs.receive("c", q.seq, "not asked")
	for range 2 * maxPeers { // must not block
		qs.receive("b", q.seq, "wanted")
	}
	got := <-q.responses
	assert.Equal(t, "b", got.from)
	assert.Equal(t, "wanted", got.value)
	assert.Empty(t, ended.responses)
}
