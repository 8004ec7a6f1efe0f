package canary

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/adminapi"
)

func TestWorkerIsNamedByItsIPv6Address(t *testing.T) {
	w := &adminapi.Worker{Host: "[fd00::21]", Port: 7078}
	assert.Equal(t, "[fd00::21]:7078", address(w))
	assert.True(t, hasName(w, "[fd00::21]:7078"), "the worker is not found by its address")
}
