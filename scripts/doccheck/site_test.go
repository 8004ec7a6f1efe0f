package doccheck

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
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

// machines are the computers of a site: a simulation, or real hosts.
type machines interface {
	// execute runs a bash script on one machine. The operator's shell keeps its state for the next script.
	execute(machine, script string) (output string, code int)
	// path returns the real path of a machine's file.
	path(machine, name string) string
}

// A site follows the procedures of the documents on its machines.
type site struct {
	machines
	t          *testing.T
	documented procedures
	values     string // the operator's values, as shell assignments
	driver     string // the ID of a driver that the cluster must know at the end of a scenario
}

// newSite reads the procedures from README.md and docs in documents, and defines retry for the operator.
func newSite(t *testing.T, m machines, documents fs.FS) *site {
	s := &site{machines: m, t: t, documented: readProcedures(t, documents)}
	guide, err := fs.ReadFile(documents, "docs/operations/README.md")
	require.NoError(t, err)
	retry := matches("(?s)<!-- retry -->\n```bash\n(.*?)```", string(guide))
	require.Len(t, retry, 1, "definitions of retry")
	_, code := m.execute(operator, retry[0])
	require.Zero(t, code, "exit code of the definition of retry")
	return s
}

// set gives values to all later commands, on every machine.
func (s *site) set(assignments string) { s.values += assignments + "\n" }

// try runs a command on one machine.
func (s *site) try(machine, command string) (output string, code int) {
	s.t.Helper()
	output, code = s.execute(machine, s.values+command)
	s.t.Logf("%s$ %s\n%s", machine, command, output)
	return output, code
}

// machinesOf returns the machines that a prompt stands for.
func (s *site) machinesOf(prompt string) []string {
	if prompt == "" {
		return []string{operator}
	}
	if strings.ContainsAny(prompt, "0123456789") {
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

// await waits for up to a minute until a command succeeds.
func (s *site) await(prompt, command string) {
	s.t.Helper()
	s.run(prompt, "(for _ in {1..600}; do "+command+" && exit; sleep 0.1; done; exit 1)")
}

// find returns the first group of a pattern in the output of a command.
func (s *site) find(prompt, command, pattern string) string {
	s.t.Helper()
	found := matches(pattern, s.run(prompt, command))
	require.Len(s.t, found, 1, "matches of %s in the output of %s", pattern, command)
	return found[0]
}

// follow runs the steps of a procedure.
func (s *site) follow(name string) {
	s.t.Helper()
	require.NotEmpty(s.t, s.documented[name], "steps of the procedure %s", name)
	for _, st := range s.documented[name] {
		s.do(st)
	}
}

// A shell is a bash process that runs one script after another, and ends with the test.
type shell struct {
	t       *testing.T
	scripts io.Writer
	codes   *bufio.Scanner
	output  string
}

// startShell starts cmd, which must be a bash whose $HOME/output is the file output.
func startShell(t *testing.T, cmd *exec.Cmd, output string) *shell {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	timeout := time.AfterFunc(5*time.Minute, func() {
		assert.NoError(t, syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL))
	})
	t.Cleanup(func() {
		stdin.Close()
		assert.NoError(t, cmd.Wait(), "shell")
		timeout.Stop()
	})
	return &shell{t: t, scripts: stdin, codes: bufio.NewScanner(stdout), output: output}
}

func (sh *shell) run(script string) (output string, code int) {
	sh.t.Helper()
	_, err := fmt.Fprintf(sh.scripts, "{ %s\n} < /dev/null &> $HOME/output; echo $?\n", script)
	require.NoError(sh.t, err)
	finished := sh.codes.Scan()
	data, err := os.ReadFile(sh.output)
	require.NoError(sh.t, err)
	require.True(sh.t, finished, "the shell has exited or timed out in:\n%s\n%s", script, data)
	code, err = strconv.Atoi(sh.codes.Text())
	require.NoError(sh.t, err)
	return string(data), code
}
