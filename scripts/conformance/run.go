package main

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

const modulePrefix = "raftmaster/"

// outcomes maps package and test name to "pass", "fail" or "skip". The empty test name stands for the package itself.
type outcomes map[string]map[string]string

// severity orders outcomes. If a test ran more than once, the most severe outcome counts.
var severity = map[string]int{"skip": 1, "pass": 2, "fail": 3}

// addEvents reads a "go test -json" stream (see "go doc test2json").
func (o outcomes) addEvents(r io.Reader) error {
	for decoder := json.NewDecoder(r); decoder.More(); {
		var event struct{ Action, Package, Test string }
		if err := decoder.Decode(&event); err != nil {
			return err
		}
		pkg := strings.TrimPrefix(event.Package, modulePrefix)
		if o[pkg] == nil {
			o[pkg] = map[string]string{}
		}
		if severity[event.Action] > severity[o[pkg][event.Test]] {
			o[pkg][event.Test] = event.Action
		}
	}
	return nil
}

// of returns the outcome of a test, or "" if it did not finish. A test counts as skipped if its parent was skipped or
// all its subtests were, although go test reports the latter as passed.
func (o outcomes) of(ref testRef) string {
	tests := o[ref.pkg]
	if parent, _, _ := strings.Cut(ref.name, "/"); tests[parent] == "skip" {
		return "skip"
	}
	outcome := tests[ref.name]
	if outcome != "pass" {
		return outcome
	}
	for name, result := range tests {
		if strings.HasPrefix(name, ref.name+"/") {
			if result != "skip" {
				return "pass"
			}
			outcome = "skip"
		}
	}
	return outcome
}

// scope says which tests a run must have passed.
type scope struct {
	packages  []string       // import paths; none stands for all
	run, skip *regexp.Regexp // match the names of top-level tests
	partial   bool           // a selected test may have skipped itself
}

func (s scope) selects(ref testRef) bool {
	if len(s.packages) > 0 && !slices.Contains(s.packages, modulePrefix+ref.pkg) {
		return false
	}
	name, _, _ := strings.Cut(ref.name, "/")
	return s.run.MatchString(name) && !s.skip.MatchString(name)
}

// checkRun reports the tests of the table that did not pass, and counts those that the run was allowed to omit.
func checkRun(rows []row, results outcomes, s scope) (problems []string, omitted int) {
	seen := map[testRef]bool{}
	for _, r := range rows {
		for _, ref := range r.tests {
			if seen[ref] {
				continue
			}
			seen[ref] = true
			outcome := results.of(ref)
			if outcome == "pass" {
				continue
			}
			switch {
			case !s.selects(ref), s.partial && outcome == "skip":
				omitted++
			case outcome == "":
				problems = append(problems, fmt.Sprintf("line %d: %s: %s did not run", r.line, r.number, ref))
			default:
				problems = append(problems,
					fmt.Sprintf("line %d: %s: %s did not pass: %s", r.line, r.number, ref, outcome))
			}
		}
	}
	return problems, omitted
}
