package doccheck

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// operator is the machine of commands whose prompt names none.
const operator = "m0"

var (
	machines    = []string{operator, "m1", "m2", "m3", "m4", "m5", "m6"}
	machineName = regexp.MustCompile(`\bm([0-6])\b`)
	machinePath = regexp.MustCompile(`(/etc/raftmaster|/var/lib|/srv)\b`)
)

// A site is a shell with the machines of testdata/machines.sh. They share its variables, but no files.
type site struct {
	t           *testing.T
	dir, subnet string
	commands    io.Writer
	codes       *bufio.Scanner
}

// freeSubnet finds a /24 of loopback addresses for the site with this number.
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

// newSite returns machines on which the programs in a directory are installed.
func newSite(t *testing.T, programs string, number int) *site {
	s := &site{t: t, dir: t.TempDir(), subnet: freeSubnet(t, number)}
	for _, m := range machines {
		for _, dir := range []string{"/etc/raftmaster", "/var/lib/raftmaster", "/srv"} {
			require.NoError(t, os.MkdirAll(s.path(m, dir), 0o700))
		}
		sample := machinePath.ReplaceAllString(read(t, "scripts/packaging/config/master.env"), s.path(m, "$1"))
		require.NoError(t, os.WriteFile(s.path(m, "/etc/raftmaster/master.env"), []byte(sample), 0o600))
	}
	s.startShell(programs)
	retry := matches("(?s)<!-- retry -->\n```bash\n(.*?)```", read(t, "docs/operations/README.md"))
	require.Len(t, retry, 1, "definitions of retry")
	_, err := io.WriteString(s.commands, read(t, "scripts/doccheck/testdata/machines.sh")+retry[0])
	require.NoError(t, err)
	return s
}

func (s *site) startShell(programs string) {
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Minute)
	s.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash")
	cmd.Dir = s.path(operator, "")
	cmd.Env = []string{
		"PATH=" + programs + ":" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "ROOT=" + s.dir, "SUBNET=" + s.subnet,
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	stdin, err := cmd.StdinPipe()
	require.NoError(s.t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	s.commands = stdin
	s.codes = bufio.NewScanner(stdout)
	s.t.Cleanup(func() {
		stdin.Close()
		assert.NoError(s.t, cmd.Wait(), "shell")
		if s.t.Failed() {
			s.showLogs()
		}
	})
}

func (s *site) showLogs() {
	for _, m := range machines {
		if log, err := os.ReadFile(s.path(m, "log")); err == nil {
			s.t.Logf("log of %s:\n%s", m, log[max(0, len(log)-3000):])
		}
	}
}

// path returns the real path of a machine's file.
func (s *site) path(machine, name string) string { return filepath.Join(s.dir, machine, name) }

// try runs a command on one machine. Machines have their names in the command and the output.
func (s *site) try(machine, command string) (output string, code int) {
	s.t.Helper()
	script := fmt.Sprintf("enter %s\n{ %s\n} < /dev/null &> $ROOT/output; echo $?\n", machine, command)
	script = machineName.ReplaceAllString(script, s.subnet+".$1")
	_, err := io.WriteString(s.commands, machinePath.ReplaceAllString(script, "$$AT$1"))
	require.NoError(s.t, err)
	finished := s.codes.Scan()
	data, err := os.ReadFile(filepath.Join(s.dir, "output"))
	require.NoError(s.t, err)
	output = strings.ReplaceAll(string(data), s.subnet+".", "m")
	s.t.Logf("%s$ %s\n%s", machine, command, output)
	require.True(s.t, finished, "the shell has exited or timed out")
	code, err = strconv.Atoi(s.codes.Text())
	require.NoError(s.t, err)
	return output, code
}

// machinesOf returns the machines that a prompt stands for.
func (s *site) machinesOf(prompt string) []string {
	if prompt == "" {
		return []string{operator}
	}
	if machineName.MatchString(prompt) {
		return strings.Split(prompt, ",")
	}
	return strings.Fields(s.run(operator, "echo ${"+strings.ToUpper(prompt)+":?}"))
}

// do runs a step and checks its exit code and output on each machine. It returns the last output.
func (s *site) do(st step) (output string) {
	s.t.Helper()
	for _, m := range s.machinesOf(st.prompt) {
		var code int
		output, code = s.try(m, st.command)
		require.Equal(s.t, st.code, code, "%s: exit code of %s", st.position, st.command)
		require.Empty(s.t, missingLine(st.expected, output), "%s: missing output of %s", st.position, st.command)
		require.NotContains(s.t, output, "Gave up.", "%s: a loop hides the failure of retry", st.position)
	}
	return output
}

// run runs a command that is not in the documents, and must succeed.
func (s *site) run(prompt, command string) string {
	s.t.Helper()
	return s.do(step{position: "scenario", prompt: prompt, command: command})
}

// find returns the first group of a pattern in the output of a command.
func (s *site) find(prompt, command, pattern string) string {
	s.t.Helper()
	found := matches(pattern, s.run(prompt, command))
	require.Len(s.t, found, 1, "matches of %s in the output of %s", pattern, command)
	return found[0]
}

// follow runs the steps of a procedure.
func (s *site) follow(steps []step) {
	s.t.Helper()
	for _, st := range steps {
		s.do(st)
	}
}
