package canary

import (
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

func TestAdviceQuotesArguments(t *testing.T) {
	w := &adminapi.Worker{ID: "w$(id)", State: workerAlive, Draining: true}
	require.Contains(t, whyUnavailable(w, 1), "raftctl undrain 'w$(id)'")
	w.State = workerDead
	require.Contains(t, whyUnavailable(w, 1), "--skip 'w$(id)'")
}
