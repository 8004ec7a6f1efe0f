package masters

import (
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

func TestAdviceQuotesArguments(t *testing.T) {
	text := problemText(adminapi.Problem{Kind: adminapi.ProblemWaitingApps, ID: "a$(id)"})
	require.Contains(t, text, "raftctl why-waiting 'a$(id)'")
}
