package doccheck

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const root = "../.."

var checkout = os.DirFS(root)

// read returns a file by its path from the module root.
func read(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(root, name))
	require.NoError(t, err)
	return string(data)
}

// files returns the paths of all files in the tree with one of the extensions.
func files(t *testing.T, tree fs.FS, extensions ...string) []string {
	t.Helper()
	var names []string
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && name != "." && strings.HasPrefix(entry.Name(), ".") {
			return fs.SkipDir
		}
		if slices.Contains(extensions, filepath.Ext(name)) {
			names = append(names, name)
		}
		return err
	})
	require.NoError(t, err)
	require.NotEmpty(t, names, "files with the extensions %v", extensions)
	return names
}

// matches returns the sorted, distinct values of the pattern's first group.
func matches(pattern, text string) []string {
	var out []string
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		out = append(out, m[1])
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// checkTarget checks that a file exists and, if target has a fragment, that it has such a heading.
func checkTarget(t *testing.T, from, target string) {
	t.Helper()
	name, fragment, _ := strings.Cut(target, "#")
	if _, err := os.Stat(filepath.Join(root, name)); err != nil {
		t.Errorf("%s: broken reference to %s", from, target)
		return
	}
	if fragment == "" {
		return
	}
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, heading := range matches(`(?m)^#+ (.*)$`, read(t, name)) {
		if strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-") == fragment {
			return
		}
	}
	t.Errorf("%s: %s has no heading #%s", from, name, fragment)
}

func TestLinksResolve(t *testing.T) {
	for _, name := range files(t, checkout, ".md") {
		for _, link := range matches(`\]\(([^):\s]+)\)`, read(t, name)) {
			if strings.HasPrefix(link, "#") {
				link = filepath.Base(name) + link
			}
			checkTarget(t, name, filepath.Join(filepath.Dir(name), link))
		}
	}
}

// Error messages, comments, alert rules and units refer to documents by their path.
func TestDocumentPathsResolve(t *testing.T) {
	for _, name := range files(t, checkout, ".go", ".md", ".yml", ".json", ".service", ".env", ".8") {
		for _, target := range matches(`[^/](docs/[\w/-]+\.md(?:#[\w-]+)?)`, read(t, name)) {
			checkTarget(t, name, target)
		}
	}
}

func TestAlarmsAreDocumented(t *testing.T) {
	source := read(t, "cluster/master/node/alarm.go") + read(t, "transport/adminapi/alarm.go")
	want := matches(`(?m)^\s+Alarm\w+(?: +AlarmCode)? += "(\w+)"`, source)

	_, section, _ := strings.Cut(read(t, "docs/operations/troubleshooting.md"), "\n## Alarms\n")
	section, _, _ = strings.Cut(section, "\n## ")
	firstColumn := strings.Join(matches(`(?m)^\| ([^|]+)\|`, section), " ")
	require.NotEmpty(t, want, "alarm codes in the source")
	assert.Empty(t, cmp.Diff(want, matches("`(\\w+)`", firstColumn)), "alarm codes (-source +troubleshooting.md)")
}

func TestAlertsAreDocumented(t *testing.T) {
	want := matches(`- alert: (\w+)`, read(t, "docs/monitoring/alerts.yml"))
	got := matches("(?m)^\\| `(Raftmaster\\w+)` \\|", read(t, "docs/operations/monitoring.md"))
	require.NotEmpty(t, want, "alerts in alerts.yml")
	assert.Empty(t, cmp.Diff(want, got), "alerts (-alerts.yml +monitoring.md)")
}
