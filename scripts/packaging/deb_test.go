package packaging

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/capability"
)

// The packages have the expected files and modes. The part systemd of scripts/test installs them.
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
		"usr/lib/systemd/system-preset/80-raftmaster.preset":  "-rw-r--r-- root/root",
		"usr/share/raftmaster/master.env":                     "-rw-r--r-- root/root",
		"usr/share/raftmaster/worker.env":                     "-rw-r--r-- root/root",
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
	assert.NoFileExists(t, filepath.Join(control, "conffiles"), "files that dpkg may ask about")
	for _, name := range []string{"postinst", "prerm", "postrm"} {
		output(t, "sh", "-n", filepath.Join(control, name))
	}
}
