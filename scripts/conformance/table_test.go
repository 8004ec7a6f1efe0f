package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// root is the module's directory.
var root = filepath.Join("..", "..")

// The table satisfies every rule that needs no test run.
func TestTable(t *testing.T) {
	_, problems, err := checkTable(root)
	require.NoError(t, err)
	assert.Empty(t, strings.Join(problems, "\n"), "problems in %s", tableFile)
}

func TestNumbersFile(t *testing.T) {
	numbers, mustBeFixed := parseNumbers(numbersFile)
	count := map[byte]int{}
	for i, n := range numbers {
		assert.Regexp(t, numberPattern, n)
		assert.NotContains(t, numbers[:i], n)
		count[n[0]]++
	}
	assert.Equal(t, 151, count['B'])
	assert.Equal(t, 78, count['G'])
	assert.Equal(t, 29, count['S'])
	assert.Equal(t, 14, count['R'])
	assert.Len(t, mustBeFixed, 46)
}

// module creates a small module with a table and one package with tests.
func module(t *testing.T, table string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"docs/CONFORMANCE.md": table,
		"cluster/thing/thing_test.go": `package thing

import "testing"

type fake struct{}

func TestOne(t *testing.T)          {}
func TestLong(t *testing.T)         {}
func TestAll(t *testing.T)          {}
func TestWorse(t *testing.T)        {}
func TestMain(m *testing.M)         {}
func TestHelper(t *testing.T, n int) {}
func (fake) TestMethod(t *testing.T) {}
`,
	} {
		path := filepath.Join(dir, filepath.FromSlash(name))
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	return dir
}

const header = "| number | about | verdict | tests |\n|---|---|---|---|\n"

// checkLine checks a one-row table against the numbers B-001, G-01 (must be fixed) and S01.
func checkLine(t *testing.T, line string) string {
	t.Helper()
	dir := module(t, "")
	rows, problems := parseTable(header + line + "\n")
	problems = append(problems, checkRows(rows, []string{"B-001", "G-01", "S01"}, map[string]bool{"G-01": true})...)
	problems = append(problems, checkSources(dir, rows)...)
	// The other two numbers have no row here.
	problems = slices.DeleteFunc(problems, func(p string) bool { return strings.HasSuffix(p, "has no row") })
	return strings.Join(problems, "\n")
}

func TestValidRows(t *testing.T) {
	for _, line := range []string{
		"| B-001 | order | same | `cluster/thing TestOne` |",
		"| B-001 | order | better: faster | `cluster/thing TestOne/sub_test`<br>`cluster/thing TestLong` |",
		"| B-001 | order | not applicable: worker side | none |",
		"| B-001 | order | not applicable: worker side | `cluster/thing TestAll` |",
		"| G-01 | ghosts | fixed | `cluster/thing TestOne` |",
		"| S01 | pause | shown | `cluster/thing TestOne` |",
		"| S01 | pause | left: needs hardware | none |",
	} {
		assert.Empty(t, checkLine(t, line), line)
	}
}

func TestInvalidRows(t *testing.T) {
	const test = "`cluster/thing TestOne`"
	row := func(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }
	for _, tt := range []struct{ line, want string }{
		{row("B-001", "order", "same"), "3 cells instead of 4"},
		{row("B-1", "order", "same", test), "invalid number"},
		{row("Q01", "order", "same", test), "invalid number"},
		{row("B-999", "order", "same", test), "is not a known number"},
		{row("B-001", "", "same", test), "description is empty"},
		{row("B-001", "order", "good", test), "invalid verdict"},
		{row("B-001", "order", "better", test), "invalid verdict"},
		{row("B-001", "order", "not applicable", "none"), "invalid verdict"},
		{row("B-001", "order", "fixed", test), "invalid verdict"},
		{row("S01", "pause", "same", test), "invalid verdict"},
		{row("S01", "pause", "left:", "none"), "invalid verdict"},
		{row("B-001", "order", "same", "none"), "needs a test"},
		{row("G-01", "ghosts", "fixed", "none"), "needs a test"},
		{row("G-01", "ghosts", "left: hard", "none"), "must be fixed"},
		{row("B-001", "order", "same", ""), "does not name a test"},
		{row("B-001", "order", "same", "to be written"), "does not name a test"},
		{row("B-001", "order", "same", "`cluster/thing One`"), "does not name a test"},
		{row("B-001", "order", "same", test+" (slow)"), "does not name a test"},
		{row("B-001", "order", "same", "`cluster/thing TestTwo`"), "there is no test TestTwo"},
		{row("B-001", "order", "same", "`cluster/other TestOne`"), "no test file"},
		{row("B-001", "order", "same", "`cluster/thing TestMain`"), "there is no test TestMain"},
		{row("B-001", "order", "same", "`cluster/thing TestHelper`"), "there is no test TestHelper"},
		{row("B-001", "order", "same", "`cluster/thing TestMethod`"), "there is no test TestMethod"},
		{row("B-001", "a", "same", test) + row("B-001", "b", "same", test), "has a row already"},
		{row("B-001", "order", "same", test+"<br>`cluster/thing TestTwo`"), "there is no test TestTwo"},
	} {
		assert.Contains(t, checkLine(t, tt.line), tt.want, tt.line)
	}
}

func TestMissingRow(t *testing.T) {
	rows, _ := parseTable(header + "| B-001 | order | not applicable: x | none |\n")
	problems := checkRows(rows, []string{"B-001", "B-002"}, nil)
	assert.Equal(t, []string{"B-002 has no row"}, problems)
}
