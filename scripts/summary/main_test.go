package main

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// ran returns the events of a test in package p that logs the messages. Without an outcome it does not end.
func ran(name, outcome string, messages ...string) []event {
	events := []event{{"run", "p", name, ""}}
	for _, message := range messages {
		events = append(events, event{"output", "p", name, "    p_test.go:12: " + message + "\n"})
	}
	if outcome != "" {
		events = append(events, event{outcome, "p", name, ""})
	}
	return events
}

func TestSummary(t *testing.T) {
	packageFails := []event{{Action: "fail", Package: "p"}}
	const lacksNft = `LEFT OUT of the chaos test: packet filters: exec of "nft" failed`
	for _, tc := range []struct {
		name   string
		events [][]event
		want   []string
	}{
		{
			"packages are not tests",
			[][]event{ran("A", "pass"), {{Action: "pass", Package: "p"}, {Action: "skip", Package: "no tests"}}},
			[]string{"1 passed, 0 failed, 0 skipped"},
		},
		{
			"one line for each kind of skip",
			[][]event{
				ran("A", "skip", "LEFT OUT under -short: a slow test"),
				ran("B", "skip", "LEFT OUT: run go test ./p -v -timeout 0 -tier ci -run 'B$'"),
				ran("C", "skip", "LEFT OUT: run go test ./p -v -timeout 0 -tier long -run 'C$'"),
				ran("D", "skip", "LEFT OUT: root is needed to mount"),
				ran("E", "skip", "LEFT OUT: cannot create namespaces: exit status 1"),
				ran("F", "skip", "LEFT OUT: zip is not installed", "cleaning up"),
				ran("G", "skip", "starting", "an unusual reason"),
				ran("H", "skip"),
			},
			[]string{
				"   1 skipped: an unusual reason",
				"   2 skipped: long tests; run scripts/test all, or a part that scripts/test --help lists",
				"   2 skipped: no permission; run as root, on a machine that allows mounts and namespaces",
				"   1 skipped: no reason given",
				"   1 skipped: slow tests; run scripts/test go",
				"   1 skipped: zip is not installed",
				"0 passed, 0 failed, 8 skipped",
			},
		},
		{
			"a test that runs twice counts once",
			[][]event{ran("A", "skip", "LEFT OUT under -race: x"), ran("B", "fail"), ran("A", "pass"), ran("B", "pass")},
			[]string{"--- FAIL: p B", "1 passed, 1 failed, 0 skipped"},
		},
		{
			"a failed test",
			[][]event{ran("A", "pass"), ran("B", "fail"), packageFails},
			[]string{"--- FAIL: p B", "1 passed, 1 failed, 0 skipped"},
		},
		{
			"a timeout ends the running test and not the paused one",
			[][]event{ran("A", "pause"), ran("B", ""), packageFails},
			[]string{"--- FAIL: p B", "0 passed, 1 failed, 0 skipped"},
		},
		{
			"a package that fails outside its tests",
			[][]event{ran("A", "pass"), packageFails},
			[]string{"--- FAIL: p", "1 passed, 1 failed, 0 skipped"},
		},
		{
			"a note is printed whole and once",
			[][]event{{{"output", "p", "", lacksNft + "\n"}}, ran("A", "pass", lacksNft)},
			[]string{lacksNft, "1 passed, 0 failed, 0 skipped"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var in, out bytes.Buffer
			for _, events := range tc.events {
				for _, e := range events {
					require.NoError(t, json.NewEncoder(&in).Encode(e))
				}
			}
			s := summary{tests: map[testID]*test{}}
			require.NoError(t, s.read(&in))
			s.print(&out)
			assert.Equal(t, strings.Join(tc.want, "\n")+"\n", out.String())
		})
	}
}

func TestTruncatedEventsAreAnError(t *testing.T) {
	s := summary{tests: map[testID]*test{}}
	assert.ErrorIs(t, s.read(strings.NewReader(`{"Action":"fa`)), io.ErrUnexpectedEOF)
}

func FuzzSummary(f *testing.F) {
	f.Add(`{"Action":"skip","Package":"p","Test":"A","Output":"LEFT OUT: x"}{"Action":"fail","Package":"p"}`)
	f.Fuzz(func(t *testing.T, events string) {
		s := summary{tests: map[testID]*test{}}
		if s.read(strings.NewReader(events)) != nil {
			return
		}
		var out strings.Builder
		s.print(&out)
		assert.Regexp(t, `(^|\n)\d+ passed, \d+ failed, \d+ skipped\n$`, out.String())
	})
}
