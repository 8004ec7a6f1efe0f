package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
)

func TestDrainEntryNamesHostAndDirection(t *testing.T) {
	for on, direction := range map[bool]string{true: "drain", false: "undrain"} {
		e := newLogEntry(node.LogEntry{Command: "DrainHost", Detail: fsm.DrainHost{Host: "w1", On: on}}, false)
		assert.Equal(t, []string{"host=w1", direction}, e.Subjects, "subjects")
	}
}
