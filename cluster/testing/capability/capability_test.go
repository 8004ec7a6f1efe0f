package capability

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// recorder records how a test ends.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Skipf(format string, args ...any) {
	r.outcome = "skip: " + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.outcome = "fail: " + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func outcomeOf(t *testing.T, test func(testing.TB)) string {
	r := &recorder{TB: t, outcome: "pass"}
	var wg sync.WaitGroup
	wg.Go(func() { test(r) })
	wg.Wait()
	return r.outcome
}

func TestMissingProgramNamesItsPackage(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	require.EqualError(t, FindProgram("nft"), "nft is not installed (Debian: apt-get install nftables)")
	require.EqualError(t, FindProgram("zip"), "zip is not installed (Debian: apt-get install zip)")
}

func TestMissingCapabilitySkipsUnlessRequired(t *testing.T) {
	self, err := os.Executable()
	require.NoError(t, err)
	noRoot := "root is needed to mount"
	if os.Geteuid() == 0 {
		noRoot = ""
	}
	for _, tt := range []struct {
		name    string
		test    func(testing.TB)
		missing string // empty if the test can run
	}{
		{"missing", func(t testing.TB) { Missing(t, "no %s", "namespaces") }, "no namespaces"},
		{"absent program", func(t testing.TB) { NeedProgram(t, "no-such-program") }, "no-such-program is not installed"},
		{"present program", func(t testing.TB) { NeedProgram(t, self) }, ""},
		{"root", func(t testing.TB) { NeedRoot(t, "mount") }, noRoot},
	} {
		for required, prefix := range map[string]string{"": "skip: LEFT OUT: ", "1": "fail: missing capability: "} {
			t.Setenv(RequiredEnv, required)
			want := prefix + tt.missing
			if tt.missing == "" {
				want = "pass"
			}
			if got := outcomeOf(t, tt.test); !strings.HasPrefix(got, want) {
				t.Errorf("%s with %s=%q: got %q, want %q", tt.name, RequiredEnv, required, got, want)
			}
		}
	}
}
