package master_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/adminapi"
)

// awaitFailure waits until every master has exactly one replicated failure of the given kind, and returns it.
func (c *cluster) awaitFailure(kind string) (found adminapi.Event) {
	c.t.Helper()
	eventually.NoError(c.t, "a failure of kind "+kind+" on every master", func() error {
		for _, m := range c.masters {
			var got adminapi.EventsResponse
			m.getJSON(c.t, "/v1/events?failed=true", &got)
			events := slices.DeleteFunc(got.Events, func(e adminapi.Event) bool {
				return e.Kind != kind || e.Node != ""
			})
			if len(events) != 1 {
				return fmt.Errorf("%s has %+v", m, m.sharedEvents())
			}
			found = events[0]
		}
		return nil
	})
	return found
}

func TestLostQuorumIsRecorded(t *testing.T) {
	t.Parallel()
	c := start(t, 3, shortFailover)
	c.settle()
	survivor := c.leader()
	down := c.standbys()
	for _, m := range down {
		m.Kill()
	}
	eventually.True(t, "the survivor's warning", func() bool { return strings.Contains(survivor.Log(), "quorum lost") })
	for _, m := range down {
		m.Start()
	}
	e := c.awaitFailure("outage")
	assert.Regexp(t, `^no leader for `, e.Message)
	require.Contains(t, e.Reason, down[0].String())
	assert.Contains(t, e.Reason, down[1].String())
	assert.Regexp(t, ` were down$`, e.Reason)
	duration := strings.TrimPrefix(e.Message, "no leader for ")
	_, page := down[0].get("/masters/")
	assert.Contains(t, page, e.Reason[1:])
	assert.Contains(t, page, duration)
}
