package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// unitRun runs a unit's command with an environment file and returns its output. The shell splits the variables as
// systemd does.
func unitRun(t *testing.T, dir, unit, env string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "env")
	require.NoError(t, os.WriteFile(file, []byte(env), 0o600))
	start := strings.ReplaceAll(settings(t, unit)["ExecStart"][0], "/usr/bin/", dir+"/")
	cmd := exec.Command("sh", "-c", "set -a; . "+file+"; set +a; exec "+start)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil {
		require.ErrorAs(t, err, &exit)
	}
	return string(out)
}

// Every flag can be set in the environment file, also one that has no variable of its own.
func TestFlagsFromTheEnvironmentFile(t *testing.T) {
	slow(t)
	dir := binaries(t)
	flagLine := regexp.MustCompile(`(?m)^ +(?:-\w, )?--([a-z-]+)[ []`)
	for _, c := range []struct{ unit, env, command string }{
		{"systemd/raftmaster.service", "config/master.env", "server"},
		{"systemd/raftmaster-worker.service", "config/worker.env", "worker"},
	} {
		names := make(map[string]bool)
		for _, m := range flagLine.FindAllStringSubmatch(output(t, filepath.Join(dir, "raftmaster"),
			c.command, "--help"), -1) {
			names[m[1]] = true
			// An error about the unknown flag shows that the flag before it was accepted.
			got := unitRun(t, dir, c.unit, fmt.Sprintf("RAFTMASTER_OPTS=\"--%s=1 --no-such-flag\"\n", m[1]))
			assert.NotContains(t, got, "unknown flag: --"+m[1], c.unit)
			assert.Regexp(t, "no-such-flag|--"+m[1], got, c.unit)
		}
		require.GreaterOrEqual(t, len(names), 8, "%s: only the flags %v were found", c.command, names)
		// The example in the file works.
		for line := range strings.Lines(read(t, c.env)) {
			if value, ok := strings.CutPrefix(line, "#RAFTMASTER_OPTS="); ok {
				for _, m := range regexp.MustCompile(`--([a-z-]+)`).FindAllStringSubmatch(value, -1) {
					if !names[m[1]] {
						t.Errorf("%s mentions unknown flag --%s", c.env, m[1])
					}
				}
				names = nil
			}
		}
		assert.Nil(t, names, "%s shows no RAFTMASTER_OPTS", c.env)
	}
	for want, env := range map[string]string{
		"2h": "RAFTMASTER_OPTS=\"--failover-timeout 2h --enable-drills\"\nSPARK_MASTER_HOST=127.0.0.1\n",

		"needs an argument: --host": "RAFTMASTER_OPTS=\"--enable-drills --host\"\n",
	} {
		assert.Contains(t, unitRun(t, dir, "systemd/raftmaster.service", env), want, env)
	}
}
