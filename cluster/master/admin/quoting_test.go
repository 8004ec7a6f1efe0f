package admin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

func TestAdviceQuotesArguments(t *testing.T) {
	b := newScene(t).b
	workers := newCandidates(b.newForecast(b.local()))
	app := &fsm.Application{ID: "a$(id)", State: fsm.AppFinished}
	require.Contains(t, b.diagnoseApp(app, workers).Next, "raftctl app 'a$(id)'")
	require.ErrorContains(t, neverRan(app.ID, false), "raftctl why-waiting 'a$(id)'")
}
