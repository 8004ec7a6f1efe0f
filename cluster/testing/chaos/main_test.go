package chaos

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/testenv"
	"raftmaster/cluster/testing/tier"
)

var (
	binDir   = flag.String("bin", "", "use the programs in this `directory`, and build them only if it does not exist")
	loopback = flag.Bool("loopback", false, "use no namespaces, as on a machine that does not permit them")
)

// forced holds the values of the flag -conditions.
var forced []conditions

func addConditions(text string) error {
	c, err := parseConditions(text)
	forced = append(forced, c)
	return err
}

// available holds the capabilities of this process.
var available capabilities

func TestMain(m *testing.M) {
	testenv.Clear()
	flag.Func("conditions", "use these `conditions` instead of drawing them: none, or any of "+
		"sync=30ms,rtt=50ms,dns=ok,dns=dead,workers=lost; may be repeated", addConditions)
	flag.Parse()
	code, err := runTests(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// runTests builds the programs while modules can still be downloaded, and then runs the tests in private namespaces.
func runTests(m *testing.M) (int, error) {
	if !startsProcesses() || flag.Lookup("test.list").Value.String() != "" {
		return m.Run(), nil
	}
	if os.Getenv(isolatedEnv) != "" {
		var missing []string
		available, missing = detectCapabilities()
		return runWithout(m, missing...)
	}
	if *binDir == "" {
		parent, err := os.MkdirTemp("", "chaos-")
		if err != nil {
			return 0, err
		}
		defer os.RemoveAll(parent)
		*binDir = parent + "/bin"
	}
	if err := os.Mkdir(*binDir, 0o755); err == nil {
		if err := buildPrograms(*binDir); err != nil {
			return 0, err
		}
	} else if !os.IsExist(err) {
		return 0, err
	}
	const isolatedFaults = "packet filters, slow links, power losses, real full disks and all hostile conditions"
	if *loopback {
		fmt.Println(leftOut, isolatedFaults+": -loopback")
		return m.Run(), nil
	}
	if out, err := isolate("true").CombinedOutput(); err != nil {
		return runWithout(m, fmt.Sprintf("%s: no namespaces, run as root with iproute2 (%v: %s)",
			isolatedFaults, err, strings.TrimSpace(string(out))))
	}
	cmd := isolate(append(os.Args, "-bin", *binDir)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return 0, cmd.Run()
}

func buildPrograms(dir string) error {
	patches := append([]realspark.Patch{blockableLoop}, frequentSnapshots...)
	if *singleFaults {
		patches = nil
	}
	_, err := realspark.BuildPatched(dir, patches)
	return err
}

// leftOut starts the lines that scripts/test copies to its summary.
const leftOut = "LEFT OUT of the chaos test:"

// runWithout runs the tests without the faults that this machine cannot inject, unless all are required.
func runWithout(m *testing.M, missing ...string) (int, error) {
	if len(missing) > 0 && capability.Required() {
		return 0, fmt.Errorf("missing capability for %s; provide it, or unset %s to leave these faults out",
			strings.Join(missing, "; "), capability.RequiredEnv)
	}
	for _, faults := range missing {
		fmt.Println(leftOut, faults)
	}
	return m.Run(), nil
}

// startsProcesses reports whether the flags select more than the unit tests.
func startsProcesses() bool { return tier.Includes(tier.Smoke) || *singleFaults }

// programs returns the programs under test, or skips the test if none were built.
func programs(t *testing.T) realspark.Programs {
	t.Helper()
	if !*singleFaults {
		tier.Need(t, tier.Smoke)
	}
	return realspark.ProgramsIn(*binDir)
}
