package doccheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/realspark"
)

// The procedures in docs/operations are run exactly as written. A procedure has this form:
//
//	<!-- runbook: NAME [after OTHER] -->
//	```console
//	m1,m2$ command        # runs on each machine in turn; "$ command" runs on the administrator's machine
//	> continuation line
//	expected output       # "..." matches anything; runs of spaces are equivalent
//	```
//
// A trailing "# exit code N" sets the expected exit code. A procedure runs in one shell, after the commands of OTHER.
// The expected lines must appear in order, but other lines may come between them.

// runbookHosts are the machines that a procedure may name.
var runbookHosts = []string{"m1", "m2", "m3", "m4", "m5", "m6"}

// runbookAdmin is the machine of commands that name none. Machines do not share files.
const runbookAdmin = "admin"

type runbookStep struct {
	position string // file and line
	hosts    []string
	command  string
	code     int
	expected []string
}

type runbook struct {
	name, after string
	steps       []runbookStep
}

var (
	runbookMarker = regexp.MustCompile(`^<!-- runbook: (\S+)(?: after (\S+))? -->$`)
	runbookPrompt = regexp.MustCompile(`^((?:m[1-9],)*m[1-9])?\$ (.*)$`)
	runbookCode   = regexp.MustCompile(`\s+# exit code (\d+)$`)
	runbookHost   = regexp.MustCompile(`\bm[1-6]\b`)
)

// readRunbooks returns the procedures in the text of the named document.
func readRunbooks(name, text string) ([]runbook, error) {
	var out []runbook
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		m := runbookMarker.FindStringSubmatch(lines[i])
		if m == nil {
			if strings.HasPrefix(lines[i], "<!-- runbook") {
				return nil, fmt.Errorf("line %d: invalid marker: %s", i+1, lines[i])
			}
			continue
		}
		if i++; i >= len(lines) || lines[i] != "```console" {
			return nil, fmt.Errorf("line %d: no console block after the marker of %s", i+1, m[1])
		}
		b := runbook{name: m[1], after: m[2]}
		for i++; i < len(lines) && lines[i] != "```"; i++ {
			if err := b.add(fmt.Sprintf("%s:%d", name, i+1), lines[i]); err != nil {
				return nil, err
			}
		}
		out = append(out, b)
	}
	return out, nil
}

func (b *runbook) add(position, line string) error {
	last := len(b.steps) - 1
	if m := runbookPrompt.FindStringSubmatch(line); m != nil {
		s := runbookStep{position: position, command: m[2]}
		if m[1] != "" {
			s.hosts = strings.Split(m[1], ",")
		}
		if c := runbookCode.FindStringSubmatch(s.command); c != nil {
			s.code, _ = strconv.Atoi(c[1])
			s.command = runbookCode.ReplaceAllString(s.command, "")
		}
		b.steps = append(b.steps, s)
		return nil
	}
	if last < 0 {
		return fmt.Errorf("%s: output before any command: %s", position, line)
	}
	if more, ok := strings.CutPrefix(line, "> "); ok {
		b.steps[last].command += "\n" + more
		return nil
	}
	b.steps[last].expected = append(b.steps[last].expected, line)
	return nil
}

// runbookMachines defines shell functions that simulate the machines. Each machine is a directory and a loopback
// address.
const runbookMachines = `
exec 2>&1
name_of() { for n in m1 m2 m3 m4 m5 m6; do [ "$(address_of $n)" != "$1" ] || echo $n; done; }
address_of() { echo "$SUBNET.${1#m}"; }
hostname() { echo "$HOST"; }
sleep() { command sleep 0.1; }
chown() { [ "$1 $2" = "-R raftmaster:" ] && [ -d "$3" ]; }
scp() { local to=${*: -1}; local path=${to#*:}; cp "${@:1:$#-1}" "$ROOT/$(name_of "${to%%:*}")${path#"$AT"}"; }
ssh() { local HOST=$1 AT; AT=$ROOT/$(name_of $HOST); shift; "$@"; }
systemctl() {
  case $1 in
    start)
      (
        set -a; . "$AT/etc/raftmaster/master.env"; set +a
        export SPARK_LOCAL_IP=$HOST
        exec raftmaster server --rest-port 0 $RAFTMASTER_OPTS < /dev/null >> "$AT/log" 2>&1
      ) &
      echo $! > "$AT/pid" ;;
    stop)
      local pid; pid=$(cat "$AT/pid")
      kill -TERM $pid && wait $pid
      rm "$AT/pid" ;;
    restart) systemctl stop raftmaster && systemctl start raftmaster ;;
  esac
}
`

// runbookScript returns the shell script that runs steps.
func runbookScript(steps []runbookStep, root, subnet string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "ROOT=%s\nSUBNET=%s\n%s", root, subnet, runbookMachines)
	at := regexp.MustCompile(`(/etc/raftmaster|/var/lib/raftmaster|/srv)\b`)
	for i, s := range steps {
		hosts := s.hosts
		if hosts == nil {
			hosts = []string{runbookAdmin}
		}
		fmt.Fprintf(&b, "echo '@@ %d'\n", i)
		for _, h := range hosts {
			command := at.ReplaceAllString(s.command, root+"/"+h+"$1")
			number, _ := strings.CutPrefix(h, "m")
			// This makes raftctl find the machine's /etc/raftmaster/raftctl/config.
			fmt.Fprintf(&b, "export XDG_CONFIG_HOME=%s/%s/etc/raftmaster\n", root, h)
			fmt.Fprintf(&b, "HOST=%s.%s AT=%s/%s\n%s\n", subnet, number, root, h, runbookNames(command, root, subnet))
			fmt.Fprintf(&b, "code=$?; [ $code = %d ] || { echo '@@ code' $code; exit 1; }\n", s.code)
		}
	}
	b.WriteString("echo '@@ end'\n")
	return b.String()
}

// runbookNames replaces machine names with their addresses, except in paths.
func runbookNames(text, root, subnet string) string {
	parts := strings.Split(text, root)
	for i, p := range parts {
		keep := ""
		if i > 0 { // the rest of a path
			end := strings.IndexAny(p, " ;\n\"")
			if end < 0 {
				end = len(p)
			}
			keep, p = p[:end], p[end:]
		}
		parts[i] = keep + runbookHost.ReplaceAllStringFunc(p, func(h string) string { return subnet + "." + h[1:] })
	}
	return strings.Join(parts, root)
}

// runbookMissing returns the first expected line that is not in output, or "".
func runbookMissing(expected []string, output, subnet string) string {
	rest := strings.Split(output, "\n")
next:
	for _, want := range expected {
		want = strings.Join(strings.Fields(runbookNames(want, "\x00", subnet)), " ")
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\.\.\.`, ".*") + "$")
		for len(rest) > 0 {
			line := strings.Join(strings.Fields(rest[0]), " ")
			rest = rest[1:]
			if pattern.MatchString(line) {
				continue next
			}
		}
		return want
	}
	return ""
}

// runbookSubnet finds a /24 of loopback addresses for a procedure.
func runbookSubnet(t *testing.T, number int) string {
	t.Helper()
	for i := range 100 {
		subnet := fmt.Sprintf("127.%d.%d", 140+os.Getpid()%100, 1+(number*7+i*31+os.Getpid()/100)%250)
		free := true
		for _, port := range []string{"7077", "8080", "7177", "8180", "6166"} {
			ln, err := net.Listen("tcp", net.JoinHostPort(subnet+".1", port))
			if err != nil {
				free = false
				break
			}
			if err := ln.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if free {
			return subnet
		}
	}
	t.Fatal("no free loopback addresses")
	return ""
}

func runProcedure(t *testing.T, programs string, number int, steps []runbookStep) {
	root, subnet := t.TempDir(), runbookSubnet(t, number)
	for _, h := range append([]string{runbookAdmin}, runbookHosts...) {
		if err := os.MkdirAll(filepath.Join(root, h, "srv"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { killMasters(t, root) })
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", runbookScript(steps, root, subnet))
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "SPARK_") && !strings.HasPrefix(e, "RAFT") {
			cmd.Env = append(cmd.Env, e)
		}
	}
	cmd.Env = append(cmd.Env, "PATH="+programs+":"+os.Getenv("PATH"), "XDG_STATE_HOME="+t.TempDir())
	cmd.Dir = filepath.Join(root, runbookAdmin)
	cmd.WaitDelay = time.Second
	var out bytes.Buffer
	cmd.Stdout = &out
	err := cmd.Run()
	if errors.Is(err, exec.ErrWaitDelay) {
		err = nil // the procedure's masters still hold the output pipe
	}
	parts := strings.Split("\n"+out.String(), "\n@@ ")
	for i, s := range steps {
		if i+1 >= len(parts) {
			break
		}
		_, output, _ := strings.Cut(parts[i+1], "\n")
		if missing := runbookMissing(s.expected, output, subnet); missing != "" {
			t.Errorf("%s: %s\noutput has no line %q:\n%s", s.position, s.command, missing, output)
		}
	}
	if last := parts[len(parts)-1]; err != nil || strings.TrimSpace(last) != "end" {
		at := steps[min(max(len(parts)-3, 0), len(steps)-1)]
		t.Errorf("%v; stopped at or after %s (%s):\n%s", err, at.position, at.command, tailOf(out.String(), 3000))
	}
}

func tailOf(text string, n int) string { return text[max(0, len(text)-n):] }

// killMasters kills the masters that a procedure left running.
func killMasters(t *testing.T, root string) {
	t.Helper()
	for _, h := range runbookHosts {
		if t.Failed() {
			if b, err := os.ReadFile(filepath.Join(root, h, "log")); err == nil {
				t.Logf("log of %s:\n%s", h, tailOf(string(b), 3000))
			}
		}
		b, err := os.ReadFile(filepath.Join(root, h, "pid"))
		if err != nil {
			continue // stopped or never started
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
		if err != nil {
			t.Error(err)
			continue
		}
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have exited
		for end := time.Now().Add(10 * time.Second); isRunning(pid) && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond) // its data directory is about to be removed
		}
	}
}

// isRunning reports whether a process is running. A zombie has no command line.
func isRunning(pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return err == nil && len(b) > 0
}

func TestRunbook(t *testing.T) {
	var books []runbook
	for _, name := range files(t, ".md") {
		found, err := readRunbooks(name, read(t, name))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		books = append(books, found...)
	}
	byName := make(map[string]runbook)
	for _, b := range books {
		if _, twice := byName[b.name]; twice || len(b.steps) == 0 {
			t.Errorf("procedure %s is empty or defined twice", b.name)
		}
		byName[b.name] = b
	}
	for _, name := range []string{
		"quorum", "restart", "upgrade", "replace", "replace-machine", "address", "stop-all", "backup", "lost-quorum",
		"all-lost", "roll-back", "new-addresses", "alarm", "zookeeper",
	} {
		if _, ok := byName[name]; !ok {
			t.Errorf("procedure %s is missing", name)
		}
	}
	capability.NeedProgram(t, "bash")
	programs := ""
	if !testing.Short() {
		programs = t.TempDir()
		if _, err := realspark.Build(programs, "-ldflags=-s -w"); err != nil {
			t.Fatal(err)
		}
	}
	for i, b := range books {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			steps := b.steps
			for name := b.after; name != ""; name = byName[name].after {
				if len(byName[name].steps) == 0 {
					t.Fatalf("unknown prerequisite procedure %s", name)
				}
				steps = slices.Concat(byName[name].steps, steps)
			}
			if out, err := exec.Command("bash", "-n", "-c",
				runbookScript(steps, "/nowhere", "127.1.1")).CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			capability.NeedTime(t)
			runProcedure(t, programs, i, steps)
		})
	}
}

func TestRunbookParser(t *testing.T) {
	for text, want := range map[string]string{
		"<!-- runbook: x y -->":              "invalid marker",
		"<!-- runbook: x -->\ntext":          "no console block",
		"<!-- runbook: x -->\n```console\nz": "before any command",
	} {
		if _, err := readRunbooks("x.md", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
	books, err := readRunbooks("x.md",
		"<!-- runbook: x after y -->\n```console\nm1,m2$ a <<END\n> b\n> END\n$ c   # exit code 4\nm1:7077 ... "+
			"yes\nlast\n```\n")
	if err != nil || len(books) != 1 || books[0].after != "y" || len(books[0].steps) != 2 {
		t.Fatalf("%+v, %v", books, err)
	}
	s := books[0].steps
	if s[0].command != "a <<END\nb\nEND" || len(s[0].hosts) != 2 || s[1].command != "c" || s[1].code != 4 ||
		len(s[1].expected) != 2 {
		t.Errorf("%+v", s)
	}
	for output, want := range map[string]string{
		"127.9.9.1:7077   a b  yes\nmore\nlast\n": "",
		"127.9.9.1:7077 a no\nlast":               "127.9.9.1:7077 ... yes",
		"last\n127.9.9.1:7077 a yes":              "last",
	} {
		if got := runbookMissing(s[1].expected, output, "127.9.9"); got != want {
			t.Errorf("%q: missing %q, want %q", output, got, want)
		}
	}
}
