package packaging

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
)

// The packages have the expected files and modes, and the one for this machine can be installed and purged.
func TestDeb(t *testing.T) {
	dist := sharedRelease(t).dist
	capability.NeedProgram(t, "dpkg-deb")
	for _, arch := range []string{"amd64", "arm64"} {
		deb := filepath.Join(dist, "raftmaster_"+testVersion+"_"+arch+".deb")
		info := output(t, "dpkg-deb", "--field", deb)
		for _, want := range []string{"Package: raftmaster", "Architecture: " + arch, "Suggests: bash-completion"} {
			assert.Contains(t, info, want)
		}
		version := strings.TrimSpace(output(t, "dpkg-deb", "--field", deb, "Version"))
		output(t, "dpkg", "--compare-versions", version, "gt", "1.2.2")
		output(t, "dpkg", "--compare-versions", version, "lt", "1.2.3")
		checkDebFiles(t, deb)

		dir := t.TempDir()
		output(t, "dpkg-deb", "--extract", deb, dir)
		for _, name := range []string{"raftmaster", "raftctl"} {
			checkProgram(t, filepath.Join(dir, "usr/bin", name), "linux", arch,
				filepath.Join(dir, "usr/share/doc/raftmaster/copyright"))
		}
		completion := read(t, filepath.Join(dir, "usr/share/bash-completion/completions/raftctl"))
		assert.Contains(t, completion, "complete ", "%s has no completion script", deb)
		if arch == runtime.GOARCH {
			install(t, deb)
		}
	}
}

func checkDebFiles(t *testing.T, deb string) {
	t.Helper()
	list := output(t, "dpkg-deb", "-c", deb)
	for path, mode := range map[string]string{
		"usr/bin/raftmaster": "-rwxr-xr-x root/root", "usr/bin/raftctl": "-rwxr-xr-x root/root",
		"usr/lib/systemd/system/raftmaster.service":           "-rw-r--r-- root/root",
		"usr/lib/systemd/system/raftmaster-worker.service":    "-rw-r--r-- root/root",
		"usr/lib/sysusers.d/raftmaster.conf":                  "-rw-r--r-- root/root",
		"usr/lib/tmpfiles.d/raftmaster.conf":                  "-rw-r--r-- root/root",
		"etc/raftmaster/master.env":                           "-rw-r----- root/root",
		"etc/raftmaster/worker.env":                           "-rw-r--r-- root/root",
		"usr/share/man/man8/raftmaster.8.gz":                  "-rw-r--r-- root/root",
		"usr/share/doc/raftmaster/docs/operations/install.md": "-rw-r--r-- root/root",
		"usr/share/doc/raftmaster/docs/monitoring/alerts.yml": "-rw-r--r-- root/root",
		"usr/share/doc/raftmaster/README.md":                  "-rw-r--r-- root/root",
		"usr/share/bash-completion/completions/raftctl":       "-rw-r--r-- root/root",
	} {
		assert.Regexp(t, "(?m)^"+mode+".*"+regexp.QuoteMeta(" ./"+path)+"$", list)
	}
	control := t.TempDir()
	output(t, "dpkg-deb", "--control", deb, control)
	got := read(t, filepath.Join(control, "conffiles"))
	assert.Equal(t, "/etc/raftmaster/master.env\n/etc/raftmaster/worker.env\n", got, "conffiles")
	for _, name := range []string{"postinst", "prerm", "postrm"} {
		output(t, "sh", "-n", filepath.Join(control, name))
	}
}

// install installs, upgrades and purges the package in a temporary root.
func install(t *testing.T, deb string) {
	t.Helper()
	capability.NeedProgram(t, "fakeroot")
	dir := t.TempDir()
	state := filepath.Join(dir, "var/lib/dpkg")
	require.NoError(t, os.MkdirAll(filepath.Join(state, "updates"), 0o755))
	require.NoError(t, os.MkdirAll(filepath.Join(state, "info"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(state, "status"), nil, 0o644))
	dpkg := func(args ...string) {
		t.Helper()
		output(t, "fakeroot",
			append([]string{"dpkg", "--root=" + dir, "--force-script-chrootless", "--force-not-root",
				"--log=" + filepath.Join(dir, "log")}, args...)...)
	}
	dpkg("--install", deb)
	if got := output(t, filepath.Join(dir, "usr/bin/raftmaster"), "version"); !strings.HasPrefix(got,
		"raftmaster "+testVersion+"\n") {
		t.Errorf("installed: %s", got)
	}
	config := filepath.Join(dir, "etc/raftmaster/master.env")
	require.NoError(t, os.WriteFile(config, []byte("SPARK_MASTER_HOST=mine\n"), 0o640))
	dpkg("--force-confold", "--install", deb)
	assert.Equal(t, "SPARK_MASTER_HOST=mine\n", read(t, config), "the configuration after an upgrade")
	dpkg("--purge", "raftmaster")
	assert.NoFileExists(t, filepath.Join(dir, "usr/bin/raftmaster"), "after a purge")
}
