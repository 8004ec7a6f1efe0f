package browser

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/testenv"
	"raftmaster/cluster/testing/tier"
)

func TestMain(m *testing.M) {
	testenv.Clear()
	realspark.QuickJVMs = true
	code := m.Run()
	if err := realspark.RemoveBinaries(); err != nil {
		fmt.Fprintln(os.Stderr, "binaries under test:", err)
		code = max(code, 1)
	}
	os.Exit(code)
}

func skipUnlessFull(t *testing.T) {
	t.Helper()
	tier.Need(t, tier.Full)
}

// newestSpark installs the release that the browser tests use.
func newestSpark(t *testing.T) realspark.Spark {
	t.Helper()
	spark, err := realspark.Install(t.Context(), "4.3.0", t.Logf)
	require.NoError(t, err)
	return spark
}
