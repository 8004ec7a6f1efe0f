package main

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

func TestVersionCommand(t *testing.T) {
	code, out := newFakeProgram(nil, stopAtOnce).main("version")
	assert.Equal(t, exitOK, code, "exit code")
	mustContain(t, out, "raftmaster ", "\n  commit      ", "\n  go          go1.", "\n  protocol    version 2\n",
		"\n  data        format 1\n", "\n  snapshots   format 1\n", "\n  handshake   version 1\n",
		"\n  Spark       3.1, 3.2, ")
	code, out = newFakeProgram(nil, stopAtOnce).main("version", "-o", "json")
	var v versionInfo
	require.NoError(t, json.Unmarshal([]byte(out), &v), out)
	require.Equal(t, exitOK, code, out)
	assert.NotEmpty(t, v.Version)
	assert.NotEmpty(t, v.Go)
	assert.NotEmpty(t, v.Platform)
	assert.Equal(t, int(fsm.CurrentProtocolVersion), v.ProtocolVersion)
	assert.Equal(t, 1, v.DataFormat)
	for _, line := range v.SparkReleases {
		_, ok := sparkmsg.WireVersionForRelease(line + ".0")
		assert.True(t, ok, "Spark %s has no wire version", line)
	}
	code, _ = newFakeProgram(nil, stopAtOnce).main("version", "-o", "xml")
	assert.Equal(t, exitConfig, code, "exit code for -o xml")
}

func TestVersionFlagAndSuggestion(t *testing.T) {
	code, out := newFakeProgram(nil, stopAtOnce).main("--version")
	mustContain(t, out, "raftmaster version "+versionString())
	assert.Equal(t, exitOK, code)
	p := newFakeProgram(nil, stopAtOnce)
	code, _ = p.main("sever")
	mustContain(t, p.log.String(), "Did you mean this?\n\tserver")
	assert.NotEqual(t, exitOK, code, "exit code 0 for an unknown command")
}
