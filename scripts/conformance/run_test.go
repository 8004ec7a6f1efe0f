package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var events = strings.ReplaceAll(`{"Action":"start","Package":"MODULE/cluster/thing"}
{"Action":"output","Package":"MODULE/cluster/thing","Test":"TestOne","Output":"=== RUN   TestOne\n"}
{"Action":"pass","Package":"MODULE/cluster/thing","Test":"TestOne"}
{"Action":"fail","Package":"MODULE/cluster/thing","Test":"TestFails"}
{"Action":"pass","Package":"MODULE/cluster/thing","Test":"TestFails"}
{"Action":"skip","Package":"MODULE/cluster/thing","Test":"TestSkipped"}
{"Action":"skip","Package":"MODULE/cluster/thing","Test":"TestEmpty/a"}
{"Action":"pass","Package":"MODULE/cluster/thing","Test":"TestEmpty"}
{"Action":"skip","Package":"MODULE/cluster/thing","Test":"TestHalf/a"}
{"Action":"pass","Package":"MODULE/cluster/thing","Test":"TestHalf/b"}
{"Action":"pass","Package":"MODULE/cluster/thing","Test":"TestHalf"}
{"Action":"output","Package":"MODULE/cluster/thing","Test":"TestPanics","Output":"panic: boom\n"}
{"Action":"fail","Package":"MODULE/cluster/thing"}
{"Action":"fail","Package":"MODULE/cluster/broken","FailedBuild":"MODULE/cluster/broken"}
`, "MODULE/", modulePrefix)

func testScope(partial bool) scope {
	return scope{
		packages: []string{
			modulePrefix + "cluster/thing", modulePrefix + "cluster/other", modulePrefix + "cluster/broken",
		},
		run:     regexp.MustCompile("Test"),
		skip:    regexp.MustCompile("Elsewhere"),
		partial: partial,
	}
}

func TestCheckRun(t *testing.T) {
	results := outcomes{}
	require.NoError(t, results.addEvents(strings.NewReader(events)))
	const pkg = "cluster/thing"
	for name, tt := range map[string]struct {
		ref     testRef
		partial bool
		want    string
	}{
		"passed":                  {testRef{pkg, "TestOne"}, false, ""},
		"failed once":             {testRef{pkg, "TestFails"}, false, "did not pass: fail"},
		"skipped":                 {testRef{pkg, "TestSkipped"}, false, "did not pass: skip"},
		"all subtests skipped":    {testRef{pkg, "TestEmpty"}, false, "did not pass: skip"},
		"one subtest passed":      {testRef{pkg, "TestHalf"}, false, ""},
		"subtest passed":          {testRef{pkg, "TestHalf/b"}, false, ""},
		"subtest skipped":         {testRef{pkg, "TestHalf/a"}, false, "did not pass: skip"},
		"unknown subtest":         {testRef{pkg, "TestHalf/c"}, false, "did not run"},
		"unfinished":              {testRef{pkg, "TestPanics"}, false, "did not run"},
		"package missing":         {testRef{"cluster/other", "TestOne"}, false, "did not run"},
		"package not selected":    {testRef{"fsm", "TestOne"}, false, "omitted"},
		"partial, build failed":   {testRef{"cluster/broken", "TestOne"}, true, "did not run"},
		"partial, skipped":        {testRef{pkg, "TestSkipped"}, true, "omitted"},
		"partial, failed":         {testRef{pkg, "TestFails"}, true, "did not pass: fail"},
		"partial, unknown test":   {testRef{pkg, "TestNone"}, true, "did not run"},
		"not matched by -run":     {testRef{pkg, "Other/Test"}, false, "omitted"},
		"matched by -skip":        {testRef{pkg, "TestElsewhere/a"}, false, "omitted"},
		"-skip ignores subtests":  {testRef{pkg, "TestOne/Elsewhere"}, false, "did not run"},
		"partial, parent skipped": {testRef{pkg, "TestSkipped/3.3.4"}, true, "omitted"},
	} {
		rows := []row{{number: "B-001", tests: []testRef{tt.ref, tt.ref}}}
		problems, omitted := checkRun(rows, results, testScope(tt.partial))
		got := strings.Join(problems, "\n") + strings.Repeat("omitted", omitted)
		assert.LessOrEqual(t, len(problems)+omitted, 1, "%s: %s", name, got)
		if tt.want == "" {
			assert.Empty(t, got, name)
		}
		assert.Contains(t, got, tt.want, name)
	}
}

func TestCheckRunExpectsAllPackagesByDefault(t *testing.T) {
	s := testScope(true)
	s.packages = nil
	rows := []row{{number: "B-001", line: 3, tests: []testRef{{"fsm", "TestOne"}}}}
	problems, _ := checkRun(rows, outcomes{}, s)
	assert.Equal(t, []string{"line 3: B-001: fsm TestOne did not run"}, problems)
}

func TestCheckReportsLineAndNumber(t *testing.T) {
	dir := module(t, header+"| B-001 | order | same | `cluster/thing TestOne` |\n")
	file := filepath.Join(dir, "events")
	require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(events, `"pass"`, `"fail"`)), 0o644))
	var out bytes.Buffer
	assert.Error(t, check(&out, dir, []string{file}, testScope(false)))
	for _, want := range []string{"line 3: B-001: cluster/thing TestOne did not pass: fail", "S43 has no row"} {
		assert.Contains(t, out.String(), want)
	}
	for _, file := range []string{"missing", tableFile} {
		assert.ErrorContains(t, check(&out, dir, []string{filepath.Join(dir, file)}, scope{}), file)
	}
}
