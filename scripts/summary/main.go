// Summary prints the end of a run of scripts/test: the figures and omissions that tests have reported, one line for
// each kind of skip, the failed tests, and the totals.
//
// Usage:
//
//	summary FILE...
//
// Each FILE holds the output of "go test -json" (see "go doc test2json"). Subtests count as tests. The exit code is 1
// only if a file cannot be read, because "go run" would print a line after the totals.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

var (
	notePattern    = regexp.MustCompile(`(LEFT OUT of|chaos: \d+ masters|rolling restart:).*`)
	leftOutPattern = regexp.MustCompile(`LEFT OUT:? (.*)`)
	messagePattern = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)
)

// kinds joins the reasons for a skip that have the same remedy. Any other reason is a kind of its own.
var kinds = []struct {
	reason *regexp.Regexp
	text   string
}{
	{regexp.MustCompile(`^under -short`), "slow tests; run scripts/test go"},
	{regexp.MustCompile(`^run go test `), "long tests; run scripts/test all, or a part that scripts/test --help lists"},
	{
		regexp.MustCompile(`^(root is needed|no permission to mount|(cannot create|network|a mount) namespace)`),
		"no permission; run as root, on a machine that allows mounts and namespaces",
	},
}

// severity orders outcomes. If a test ran more than once, the most severe outcome counts.
var severity = map[string]int{"skip": 1, "pass": 2, "fail": 3}

type event struct{ Action, Package, Test, Output string }

// testID names a test. The empty name stands for the package itself.
type testID struct{ pkg, name string }

type test struct {
	outcome string // a key of severity, or "" if the test has not ended
	running bool
	leftOut string // what follows the last "LEFT OUT" in its output
	message string // the last that it logged
}

type summary struct {
	tests map[testID]*test
	notes []string
}

func main() {
	s := summary{tests: map[testID]*test{}}
	for _, file := range os.Args[1:] {
		if err := s.readFile(file); err != nil {
			fmt.Fprintf(os.Stderr, "read the test events in %s: %v\n", file, err)
			os.Exit(1)
		}
	}
	s.print(os.Stdout)
}

func (s *summary) readFile(name string) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	return s.read(file)
}

func (s *summary) read(r io.Reader) error {
	decoder := json.NewDecoder(r)
	for {
		var e event
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		s.add(e)
	}
}

func (s *summary) add(e event) {
	if note := notePattern.FindString(e.Output); note != "" && !slices.Contains(s.notes, note) {
		s.notes = append(s.notes, note)
	}
	id := testID{e.Package, e.Test}
	if id.name == "" {
		if e.Action == "fail" {
			s.failPackage(id.pkg)
		}
		return
	}
	t := s.tests[id]
	if t == nil {
		t = &test{}
		s.tests[id] = t
	}
	if match := leftOutPattern.FindStringSubmatch(e.Output); match != nil {
		t.leftOut = match[1]
	}
	if match := messagePattern.FindStringSubmatch(e.Output); match != nil {
		t.message = match[1]
	}
	switch e.Action {
	case "run", "cont":
		t.running = true
	case "pause", "skip", "pass", "fail":
		t.running = false
	}
	if severity[e.Action] > severity[t.outcome] {
		t.outcome = e.Action
	}
}

// failPackage fails the tests that were running, because a timeout, a panic or a data race ends them without an event.
// If no test has failed, as after an error in the build or in TestMain, the package counts as one failure.
func (s *summary) failPackage(pkg string) {
	explained := false
	for id, t := range s.tests {
		if id.pkg != pkg {
			continue
		}
		if t.running {
			t.outcome = "fail"
		}
		if t.outcome == "fail" {
			explained = true
		}
	}
	if !explained {
		s.tests[testID{pkg: pkg}] = &test{outcome: "fail"}
	}
}

func (t *test) kindOfSkip() string {
	reason := cmp.Or(t.leftOut, t.message, "no reason given")
	for _, kind := range kinds {
		if kind.reason.MatchString(reason) {
			return kind.text
		}
	}
	return reason
}

func (s *summary) print(out io.Writer) {
	totals := map[string]int{}
	skips := map[string]int{}
	var failures []string
	for id, t := range s.tests {
		totals[t.outcome]++
		switch t.outcome {
		case "skip":
			skips[t.kindOfSkip()]++
		case "fail":
			failures = append(failures, strings.TrimSpace(id.pkg+" "+id.name))
		}
	}
	for _, note := range s.notes {
		fmt.Fprintln(out, note)
	}
	for _, kind := range slices.Sorted(maps.Keys(skips)) {
		fmt.Fprintf(out, "%4d skipped: %s\n", skips[kind], kind)
	}
	slices.Sort(failures)
	for _, failure := range failures {
		fmt.Fprintln(out, "--- FAIL:", failure)
	}
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", totals["pass"], totals["fail"], totals["skip"])
}
