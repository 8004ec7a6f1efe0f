package main

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/security/redact"
)

// The pipelines of a job's scripts rely on the signal.
func TestChildrenOfADaemonDieOfSIGPIPE(t *testing.T) {
	p := &program{stderr: t.Output()}
	p.logger(workerLogger, "info", false, redact.Default)
	err := exec.Command("sh", "-c", "kill -PIPE $$").Run()
	require.EqualError(t, err, "signal: broken pipe")
}
