package doccheck

import (
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// tablePackages are the directories of the packages that the tables of places and tests name.
var tablePackages = map[string]string{
	"admin":     "cluster/master/admin",
	"leader":    "cluster/master/leader",
	"node":      "cluster/master/node",
	"raftstore": "cluster/master/raftstore",
	"raftnet":   "transport/raftnet",
}

func TestRaftDocumentNamesVersionInUse(t *testing.T) {
	versions := matches(`(?m)^\s*github.com/(hashicorp/raft v\S+)`, read(t, "go.mod"))
	require.Len(t, versions, 1, "versions of hashicorp/raft in go.mod")
	assert.Contains(t, read(t, "docs/RAFT.md"), versions[0]+",", "docs/RAFT.md must describe the version in go.mod")
}

func TestRaftDocumentGivesEachPurpose(t *testing.T) {
	_, table, found := strings.Cut(read(t, "docs/RAFT.md"), "--- |\n")
	require.True(t, found, "docs/RAFT.md must have a table")
	table, _, _ = strings.Cut(table, "\n\n")
	for row := range strings.Lines(table) {
		require.Regexp(t, `^\| \w+ \|( (safety|liveness|speed|diagnostics),?)+ \|`, row, "purpose in docs/RAFT.md")
	}
}

func TestTablesNameCodeAndTests(t *testing.T) {
	tests := make(map[string]string) // the source of each directory's tests
	for _, name := range files(t, checkout, ".go") {
		if strings.HasSuffix(name, "_test.go") {
			tests[path.Dir(name)] += read(t, name)
		}
	}
	for _, document := range []string{"docs/RAFT.md", "docs/ARCHITECTURE.md"} {
		checkTable(t, document, tests)
	}
}

// checkTable checks that the entries of a document's table with the last columns Place and Test exist.
func checkTable(t *testing.T, document string, tests map[string]string) {
	t.Helper()
	_, table, _ := strings.Cut(read(t, document), "| Place | Test |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := regexp.MustCompile(`(?m)^\|.*\| (.*) \| (.*) \|$`).FindAllStringSubmatch(table, -1)
	require.GreaterOrEqual(t, len(rows), 2, "%s has no table with the columns Place and Test", document)
	for _, row := range rows[1:] { // the first is the line below the header
		for place := range strings.SplitSeq(row[1], "<br>") {
			file, name, _ := strings.Cut(strings.Trim(place, "`"), " ")
			pkg, file, _ := strings.Cut(file, "/")
			assert.True(t, declares(read(t, path.Join(tablePackages[pkg], file)), name),
				"%s: %s does not exist", document, place)
		}
		for test := range strings.SplitSeq(row[2], "<br>") {
			pkg, name, _ := strings.Cut(strings.Trim(test, "`"), " ")
			assert.Regexp(t, "^Test", name, document)
			assert.True(t, declares(tests[tablePackages[pkg]], name), "%s: %s does not exist", document, test)
		}
	}
}

// declares reports whether Go source declares a function, method or type.
func declares(source, name string) bool {
	return regexp.MustCompile(`(?m)^(type|func( \(.*?\))?) ` + regexp.QuoteMeta(name) + `[ (\[]`).MatchString(source)
}
