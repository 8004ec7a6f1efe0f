package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
)

// bootScript starts a master on a machine without a network, whose /etc/hosts is $1. Then the network comes up and the
// names resolve as in $2, and it starts the master again.
const bootScript = `ip link set lo up && mount --bind "$1" /etc/hosts || exit
names=$2
shift 2
timeout 20 "$@"
echo "first exit code: $?"
ip address add 192.0.2.1/32 dev lo && cat "$names" >/etc/hosts && exec "$@"`

// A master that starts too early exits with the code after which systemd starts it again.
func TestMasterStartsBeforeItsNetwork(t *testing.T) {
	t.Parallel()
	capability.NeedProgram(t, "ip")
	isolate := []string{"--map-root-user", "--net", "--mount"}
	if out, err := exec.Command("unshare", append(isolate, "true")...).CombinedOutput(); err != nil {
		capability.Missing(t, "cannot create namespaces: %v: %s", err, out)
	}
	const (
		names   = "192.0.2.1 m1.example m1\n192.0.2.2 m2\n192.0.2.3 m3\n"
		byName  = " --cluster m1:7077,m2:7077,m3:7077"
		byIP    = " --cluster 192.0.2.1:7077,192.0.2.2:7077,192.0.2.3:7077"
		offline = "127.0.0.2 m1\n" // what systemd-resolved answers while the machine has no address
	)
	for name, c := range map[string]struct{ args, early, advertised string }{
		"wildcard":                  {"--host 0.0.0.0" + byName, names, "m1"},
		"no host":                   {byIP, "", "192.0.2.1"},
		"full name":                 {"--host m1.example" + byName, "", "m1"},
		"own name on loopback":      {"--host m1" + byName, offline, "m1"},
		"no host, name on loopback": {byName, offline, "m1"},
		"own name, listed by IP":    {"--host m1" + byIP, offline, "192.0.2.1"},
		"only master, by name":      {"--host m1 --cluster m1:7077", offline, "m1"},
		"only master, no address":   {"--host 0.0.0.0", "", "192.0.2.1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			early, late := filepath.Join(dir, "early"), filepath.Join(dir, "late")
			writeFile(t, early, c.early)
			writeFile(t, late, names)
			_, log := harness.NewLogger(t, name)
			cmd := exec.CommandContext(t.Context(), "unshare", slices.Concat(isolate,
				[]string{"sh", "-c", bootScript, "sh", early, late, os.Args[0], "server"}, strings.Fields(c.args))...)
			cmd.Env = append(command(t, nil).Env, "STATE_DIRECTORY="+dir)
			cmd.Stdout, cmd.Stderr = log, log
			require.NoError(t, cmd.Start())
			t.Cleanup(func() { _ = cmd.Wait() }) // the process was killed

			var second string
			eventually.True(t, "the second start", func() bool {
				_, second, _ = strings.Cut(log.String(), "first exit code: ")
				return strings.Contains(second, "Bound MasterWebUI")
			})
			code, _, _ := strings.Cut(second, "\n")
			assert.Equal(t, "1", code, "first exit code")
			assert.Contains(t, second, "Starting Spark master at spark://"+c.advertised+":7077")
		})
	}
}
