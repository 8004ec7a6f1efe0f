package browser

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/realspark"
)

var full = flag.Bool("full", false, "run all browser tests, not only the smoke test")

func TestMain(m *testing.M) {
	flag.Parse()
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
	if !*full {
		t.Skip("LEFT OUT without -full: not the smoke test")
	}
}

// newestSpark installs the release that the browser tests use.
func newestSpark(t *testing.T) realspark.Spark {
	t.Helper()
	spark, err := realspark.Install(t.Context(), "4.3.0", t.Logf)
	require.NoError(t, err)
	return spark
}
