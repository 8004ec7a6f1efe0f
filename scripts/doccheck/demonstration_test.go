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

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
)

// demonstration is the procedure of the README's "Try a quorum and a drill".
const demonstration = "demonstration"

// The distances of the ports of "raftmaster dev" from its base port.
const (
	devWebUIOffset = config.DefaultWebUIPort - config.DefaultPort
	devRESTOffset  = 1100
)

// varying matches the output that depends on the ports, the leader or the machine's speed.
var varying = regexp.MustCompile(`127\.0\.0\.1:\d+( +(ALIVE|STANDBY).*)?|\d+ ms`)

// freeBasePort returns a base port for "raftmaster dev" whose ports are below those of the other packages' tests.
func freeBasePort(t *testing.T) (base int) {
	attempt := os.Getpid()
	eventually.NoError(t, "free ports", func() error {
		attempt++
		base = 10000 + 3*(attempt%290)
		for _, first := range []int{base, base + devWebUIOffset, base + devRESTOffset} {
			for i := range 3 {
				ln, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", first+i))
				if err != nil {
					return err
				}
				require.NoError(t, ln.Close())
			}
		}
		return nil
	})
	return base
}

// A reader types the commands of the demonstration. Only the ports differ from the defaults.
type reader struct {
	t    *testing.T
	dir  string // contains bin
	base int
}

func (r reader) command(line string) *exec.Cmd {
	line, _, _ = strings.Cut(line, "#")
	args := strings.Fields(line)
	switch args[1] {
	case "dev":
		args = append(args, fmt.Sprint("--base-port=", r.base))
	case "load":
		args = append(args, fmt.Sprint("--masters=spark://127.0.0.1:", r.base))
	}
	cmd := exec.CommandContext(r.t.Context(), filepath.Join(r.dir, args[0]), args[1:]...)
	cmd.Env = []string{
		"HOME=" + r.dir, "TMPDIR=" + r.dir, "RAFTCTL_CONFIG=" + filepath.Join(r.dir, "config"),
		fmt.Sprint("RAFTCTL_ENDPOINTS=127.0.0.1:", r.base+devWebUIOffset),
	}
	return cmd
}

// checkShown checks that output has the lines that the README shows.
func checkShown(st step, output string) error {
	var expected []string
	for _, line := range st.expected {
		expected = append(expected, varying.ReplaceAllString(line, "..."))
	}
	if line := missingLine(expected, output); line != "" {
		return fmt.Errorf("%s: no line %q in:\n%s", st.position, line, output)
	}
	return nil
}

// start runs a command that keeps its terminal, and waits for its output. interrupt presses Ctrl-C.
func (r reader) start(st step) (output *harness.Log, interrupt func()) {
	cmd := r.command(st.command)
	_, output = harness.NewLogger(r.t, st.command)
	cmd.Stdout = output
	cmd.Stderr = output
	require.NoError(r.t, cmd.Start())
	r.t.Cleanup(func() { _ = cmd.Wait() }) // the process was killed or has been waited for
	eventually.NoError(r.t, st.command, func() error { return checkShown(st, output.String()) })
	return output, func() {
		require.NoError(r.t, cmd.Process.Signal(os.Interrupt))
		require.NoError(r.t, cmd.Wait(), "%s: %s", st.position, st.command)
	}
}

// run runs a command that must succeed at the first attempt.
func (r reader) run(st step) string {
	output, err := r.command(st.command).CombinedOutput()
	require.NoError(r.t, err, "%s: %s\n%s", st.position, st.command, output)
	require.NoError(r.t, checkShown(st, string(output)))
	return string(output)
}

// elect makes the i-th master the leader.
func (r reader) elect(i int) {
	address := fmt.Sprint("127.0.0.1:", r.base+i)
	eventually.True(r.t, address+" to lead", func() bool {
		_ = r.command("bin/raftctl transfer-leadership --yes --to " + address).Run() // it may lead already
		leader, err := r.command("bin/raftctl leader").Output()
		return err == nil && string(leader) == address+"\n"
	})
}

func (r reader) status(st step) {
	// On a busy machine, a master can take longer to respond than status waits.
	eventually.True(r.t, "the term and indexes of three masters", func() bool {
		return len(matches(`(\S+) +\w+ +(?:leader|follower) +\d+ +\d+ +\d+ `, r.run(st))) == 3
	})
}

func (r reader) drill(st step) {
	output := r.run(st)
	for _, state := range []string{"before", "after"} {
		require.Regexp(r.t, state+` +\S+ +\d+( +[1-9]\d*){3} `, output, "workers, applications and executors")
	}
}

func TestDemonstration(t *testing.T) {
	capability.NeedTime(t)
	steps := readProcedures(t, checkout)[demonstration]
	require.Len(t, steps, 5)
	dev, load, before, drill, after := steps[0], steps[1], steps[2], steps[3], steps[4]

	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "config"), nil, 0o600)) // hides that of the system
	var build string
	build, dev.command, _ = strings.Cut(dev.command, " && ")
	cmd := exec.Command("sh", "-c", strings.Replace(build, " bin/ ", ` "$0"/bin/ `, 1), dir)
	cmd.Dir = root
	output, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s\n%s", build, output)

	for leader := range 3 {
		t.Run(fmt.Sprint("master", leader+1), func(t *testing.T) {
			r := reader{t: t, dir: dir, base: freeBasePort(t)}
			devLog, stopDev := r.start(dev)
			r.elect(leader)
			_, stopLoad := r.start(load)
			r.status(before)
			r.drill(drill)
			r.status(after)
			stopLoad()
			stopDev()
			require.NotContains(t, devLog.String(), "master failed")
			require.NotContains(t, devLog.String(), "drill: action=")
			require.Contains(t, devLog.String(), "stopped by a drill")
			require.Contains(t, devLog.String(), "restarting master after a drill")
		})
	}
}
