package harness_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/harness"
)

func TestKillAndRestart(t *testing.T) {
	c := harness.Start(t, 3)
	first := c.Leader()
	first.Kill()
	require.NotEqual(t, first.String(), c.Leader().String(), "the killed master leads")
	require.Len(t, c.Standbys(), 1)
	c.StartAll()
	assert.Len(t, c.Running(), 3, "masters running")
	assert.Equal(t, 2, strings.Count(c.At(first.String()).Log(), "Bound MasterWebUI"), "starts in the log")
}

func TestNewHostIsUnique(t *testing.T) {
	seen := map[string]bool{}
	for range 600 {
		host := harness.NewHost(t)
		require.False(t, seen[host], "host %s returned twice", host)
		seen[host] = true
	}
}
