package doccheck

import (
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A procedure consists of all blocks of this form that have its name:
//
//	<!-- runbook: NAME -->
//	```console
//	m1,m2$ command        # runs on each machine in turn
//	lost$ command         # runs on each machine in the variable LOST
//	$ command             # runs on the operator's machine
//	> continuation line
//	expected output       # "..." matches anything; runs of spaces are equivalent
//	```
//
// A trailing "# exit code N" sets the expected exit code. The expected lines must appear in order, but other lines may
// come between them.
type procedures map[string][]step

type step struct {
	position string // file and line
	prompt   string
	command  string
	code     int
	expected []string
}

var (
	markerLine  = regexp.MustCompile(`^<!-- runbook: (\S+) -->$`)
	commandLine = regexp.MustCompile(`^([a-z0-9,]*)\$ (.*?)(?:\s+# exit code (\d+))?$`)
)

// readProcedures returns the procedures of the checkout, or of the documents in a package.
func readProcedures(t *testing.T, documents fs.FS) procedures {
	t.Helper()
	p := procedures{}
	for _, name := range files(t, documents, ".md") {
		text, err := fs.ReadFile(documents, name)
		require.NoError(t, err)
		require.NoError(t, p.parse(name, string(text)))
	}
	return p
}

// parse adds the procedures of a document.
func (p procedures) parse(file, text string) error {
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		if !strings.HasPrefix(lines[i], "<!-- runbook") {
			continue
		}
		m := markerLine.FindStringSubmatch(lines[i])
		if m == nil {
			return fmt.Errorf("%s:%d: invalid marker: %s", file, i+1, lines[i])
		}
		i++
		if i == len(lines) || lines[i] != "```console" {
			return fmt.Errorf("%s:%d: no console block after the marker of %s", file, i+1, m[1])
		}
		for i++; i < len(lines) && lines[i] != "```"; i++ {
			if err := p.add(m[1], fmt.Sprintf("%s:%d", file, i+1), lines[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p procedures) add(name, position, line string) error {
	steps := p[name]
	if m := commandLine.FindStringSubmatch(line); m != nil {
		code, _ := strconv.Atoi(m[3]) // 0 if there is none
		p[name] = append(steps, step{position: position, prompt: m[1], command: m[2], code: code})
		return nil
	}
	if len(steps) == 0 {
		return fmt.Errorf("%s: output before any command: %s", position, line)
	}
	last := &steps[len(steps)-1]
	if more, ok := strings.CutPrefix(line, "> "); ok {
		last.command += "\n" + more
		return nil
	}
	last.expected = append(last.expected, line)
	return nil
}

// missingLine returns the first expected line that is not in output, or "".
func missingLine(expected []string, output string) string {
	squeeze := func(line string) string { return strings.Join(strings.Fields(line), " ") }
	for line := range strings.Lines(output) {
		if len(expected) == 0 {
			break
		}
		pattern := strings.ReplaceAll(regexp.QuoteMeta(squeeze(expected[0])), `\.\.\.`, ".*")
		if regexp.MustCompile("^" + pattern + "$").MatchString(squeeze(line)) {
			expected = expected[1:]
		}
	}
	if len(expected) == 0 {
		return ""
	}
	return expected[0]
}

func TestProceduresAreSafeToPaste(t *testing.T) {
	change := regexp.MustCompile(`raftctl (recover|snapshot restore|peers \w+|upgrade finalize) .*--(yes|dry-run)`)
	for _, steps := range readProcedures(t, checkout) {
		planned := map[string]bool{}
		for _, s := range steps {
			require.NotRegexp(t, `\b(until|while)\b`, s.command, "%s: wait with retry, which ends", s.position)
			require.NotRegexp(t, `^[A-Z_]+=`, s.command, "%s: leave the value to the operator", s.position)
			require.NotRegexp(t, `\$[A-Z]|\$\{[A-Z_]+(\}|:-)`, s.command, "%s: write ${NAME:?}", s.position)
			m := change.FindStringSubmatch(s.command)
			if m == nil {
				continue
			}
			if m[2] == "dry-run" {
				planned[m[1]] = true
			}
			require.True(t, planned[m[1]], "%s: %s has no dry run before it", s.position, m[1])
		}
	}
}

// The simulation would accept these mistakes, and the part systemd needs root.
func TestProceduresSuitDebian(t *testing.T) {
	for _, steps := range readProcedures(t, checkout) {
		for _, s := range steps {
			require.NotRegexp(t, `SPARK_MASTER_HOST=[^0]`, s.command, "%s: write 0.0.0.0", s.position)
			require.NotRegexp(t, `ssh [$m]| \$?m\d?:/`, s.command, "%s: log in as root", s.position)
			require.NotRegexp(t, `scp -r[^;]*[^/](;|$)`, s.command,
				"%s: copy into a directory, or a second run makes another one inside the first", s.position)
		}
	}
}

func TestParseProcedures(t *testing.T) {
	const start = "<!-- runbook: x -->\n```console\n"
	for text, want := range map[string]string{
		"<!-- runbook: x y -->":     "invalid marker",
		"<!-- runbook: x -->\ntext": "no console block",
		start + "z":                 "before any command",
	} {
		require.ErrorContains(t, procedures{}.parse("x.md", text), want)
	}
	p := procedures{}
	require.NoError(t, p.parse("x.md", start+"m1,m2$ a\n> b\n```\n"+start+"$ c   # exit code 4\nd\n```\n"))
	require.Equal(t, procedures{"x": {
		{position: "x.md:3", prompt: "m1,m2", command: "a\nb"},
		{position: "x.md:8", command: "c", code: 4, expected: []string{"d"}},
	}}, p)
}

func TestMissingLine(t *testing.T) {
	for output, want := range map[string]string{
		"m1   a b  yes\nmore\nlast\n": "",
		"m1 a no\nlast":               "m1 ... yes",
		"last\nm1 a yes":              "last",
	} {
		require.Equal(t, want, missingLine([]string{"m1 ... yes", "last"}, output), "output %q", output)
	}
}

// A missing value must end a procedure before it has stopped or removed anything. Each prompt is another shell.
func TestValuesAreCheckedFirst(t *testing.T) {
	disruptive := regexp.MustCompile(`systemctl (stop|disable|restart)|\b(rm|mv|sed -i) |--yes`)
	for _, steps := range readProcedures(t, checkout) {
		checked := map[string]bool{}
		begun := false
		for _, s := range steps {
			for _, name := range matches(`\$\{(\w+):\?\}`, s.command) {
				key := s.prompt + "$" + name
				if begun && !checked[key] {
					t.Errorf("%s: %s is first checked after a disruptive step", s.position, name)
				}
				checked[key] = true
			}
			if disruptive.MatchString(s.command) {
				begun = true
			}
		}
	}
}
