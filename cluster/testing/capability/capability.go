// Package capability handles tests that need something from the machine, such as root, namespaces or a program.
//
// Where that is missing, the test is skipped with the reason. On a machine that is meant to have everything, a skip
// would hide that the test never runs, so there it fails instead. A test that an option leaves out, such as -short,
// is always skipped.
package capability

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// RequiredEnv is the environment variable that turns a missing capability into a failure, unless it is empty.
// .ci/run sets it when it runs as root.
const RequiredEnv = "RAFTMASTER_TEST_REQUIRE_CAPABILITIES"

// Required reports whether a missing capability is a failure.
func Required() bool { return os.Getenv(RequiredEnv) != "" }

// Missing ends a test that cannot run on this machine. The message says what is missing.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	reason := fmt.Sprintf(format, args...)
	if Required() {
		t.Fatalf("missing capability: %s; provide it, or unset %s to skip the test", reason, RequiredEnv)
	}
	t.Skipf("LEFT OUT: %s", reason)
}

// NeedRoot calls Missing unless the process runs as root. purpose completes "root is needed to".
func NeedRoot(t testing.TB, purpose string) {
	t.Helper()
	if os.Geteuid() != 0 {
		Missing(t, "root is needed to %s", purpose)
	}
}

// NeedProgram calls Missing unless the program is on the PATH.
func NeedProgram(t testing.TB, name string) {
	t.Helper()
	if err := FindProgram(name); err != nil {
		Missing(t, "%v", err)
	}
}

// debianPackages has the programs whose package has another name.
var debianPackages = map[string]string{
	"dpkg-deb": "dpkg", "ip": "iproute2", "mkfs.ext4": "e2fsprogs", "nft": "nftables", "script": "bsdutils",
	"setpriv": "util-linux", "systemd-analyze": "systemd", "tc": "iproute2",
}

// FindProgram returns an error that says what to install, unless the program is on the PATH.
func FindProgram(name string) error {
	if _, err := exec.LookPath(name); err != nil {
		return fmt.Errorf("%s is not installed (Debian: apt-get install %s)", name, cmp.Or(debianPackages[name], name))
	}
	return nil
}

// NeedTime skips a test under -short. It is for tests that take about ten seconds or more, or much CPU time.
func NeedTime(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("LEFT OUT under -short: a slow test")
	}
}
