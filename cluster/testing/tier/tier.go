// Package tier defines the flag -tier, which turns on the tests of real Spark, chaos, the browser and packaging.
// Without it they are skipped, so that "go test ./..." needs only Go.
package tier

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// Tier is a set of tests. Each includes those before it.
type Tier int

// The tiers.
const (
	None  Tier = iota
	Smoke      // what scripts/test runs by default
	CI         // what .ci/run runs
	Full       // every ordinary test
	Long       // what "scripts/test all" runs: also the longest tests, more rounds and more Spark releases
)

var (
	names    = []string{"none", "smoke", "ci", "full", "long"}
	selected Tier
)

func init() {
	flag.Func("tier", fmt.Sprintf("also run the tests up to this `tier`, one of %v", names), func(name string) error {
		i := slices.Index(names, name)
		if i < 0 {
			return fmt.Errorf("must be one of %v", names)
		}
		selected = Tier(i)
		return nil
	})
}

// Includes reports whether the tests of a tier run.
func Includes(tier Tier) bool { return selected >= tier }

// Need skips the test unless its tier runs. The message is the command that runs the test.
func Need(t testing.TB, tier Tier) {
	t.Helper()
	if Includes(tier) {
		return
	}
	pkg := "."
	if info, ok := debug.ReadBuildInfo(); ok {
		pkg += strings.TrimPrefix(strings.TrimSuffix(info.Path, ".test"), info.Main.Path)
	}
	t.Skipf("LEFT OUT: run go test %s -v -timeout 0 -tier %s -run '%s$'", pkg, names[tier], t.Name())
}
