package doccheck

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	simulated   = []string{operator, "m1", "m2", "m3", "m4", "m5", "m6"}
	machineName = regexp.MustCompile(`\bm([0-6])\b`)
	machinePath = regexp.MustCompile(`(/etc|/var/lib)\b`)
)

// A simulation is a shell with the machines of testdata/machines.sh. They share its variables, but no files.
type simulation struct {
	shell       *shell
	dir, subnet string
}

// freeSubnet finds a /24 of loopback addresses for the simulation with this number.
func freeSubnet(t *testing.T, number int) string {
	t.Helper()
	for i := range 100 {
		subnet := fmt.Sprintf("127.%d.%d", 140+(os.Getpid()+i)%100, 1+number)
		// The listener reserves the subnet against other runs of this test.
		if ln, err := net.Listen("tcp", subnet+".254:7077"); err == nil {
			t.Cleanup(func() { ln.Close() })
			return subnet
		}
	}
	t.Fatal("no free loopback addresses")
	return ""
}

// simulate returns machines on which the programs in a directory are installed.
func simulate(t *testing.T, programs string, number int) *simulation {
	s := &simulation{dir: t.TempDir(), subnet: freeSubnet(t, number)}
	for _, m := range simulated {
		for _, dir := range []string{"/etc/raftmaster", "/var/lib/raftmaster"} {
			require.NoError(t, os.MkdirAll(s.path(m, dir), 0o700))
		}
		sample := machinePath.ReplaceAllString(read(t, "scripts/packaging/config/master.env"), s.path(m, "$1"))
		require.NoError(t, os.WriteFile(s.path(m, "/etc/raftmaster/master.env"), []byte(sample), 0o600))
	}
	t.Cleanup(func() {
		if t.Failed() {
			s.showLogs(t)
		}
	})
	cmd := exec.Command("bash")
	cmd.Dir = s.path(operator, "")
	cmd.Env = []string{
		"PATH=" + programs + ":" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "ROOT=" + s.dir, "SUBNET=" + s.subnet,
	}
	s.shell = startShell(t, cmd, s.path(operator, "output"))
	output, code := s.shell.run(read(t, "scripts/doccheck/testdata/machines.sh"))
	require.Zero(t, code, "exit code of machines.sh: %s", output)
	return s
}

func (s *simulation) showLogs(t *testing.T) {
	for _, m := range simulated {
		if log, err := os.ReadFile(s.path(m, "log")); err == nil {
			t.Logf("log of %s:\n%s", m, log[max(0, len(log)-3000):])
		}
	}
}

func (s *simulation) path(machine, name string) string { return filepath.Join(s.dir, machine, name) }

// execute replaces the names of machines with their addresses in the script, and the reverse in the output.
func (s *simulation) execute(machine, script string) (output string, code int) {
	script = machineName.ReplaceAllString("enter "+machine+"\n"+script, s.subnet+".$1")
	output, code = s.shell.run(machinePath.ReplaceAllString(script, "$$AT$1"))
	return strings.ReplaceAll(output, s.subnet+".", "m"), code
}
