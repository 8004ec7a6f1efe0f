package tier

import (
	"flag"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

type recorder struct {
	testing.TB
	skips []string
}

func (r *recorder) Skipf(format string, args ...any) {
	r.skips = append(r.skips, fmt.Sprintf(format, args...))
}

func TestNeed(t *testing.T) {
	require.Error(t, flag.Set("tier", "all"))
	require.NoError(t, flag.Set("tier", "ci"))
	r := &recorder{TB: t}
	Need(r, Smoke)
	Need(r, CI)
	Need(r, Full)
	want := "LEFT OUT: run go test ./cluster/testing/tier -v -timeout 0 -tier full -run 'TestNeed$'"
	require.Equal(t, []string{want}, r.skips)
}
