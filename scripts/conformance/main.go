package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const tableFile = "docs/CONFORMANCE.md"

func main() {
	s := scope{run: new(regexp.Regexp), skip: new(regexp.Regexp)}
	flag.BoolVar(&s.partial, "partial", false, "allow tests that were skipped")
	flag.TextVar(s.run, "run", regexp.MustCompile("."), "check only the tests that match this `regexp`")
	flag.TextVar(s.skip, "skip", regexp.MustCompile("^$"), "do not check the tests that match this `regexp`")
	packages := flag.String("packages", "", "check only these import `paths`, separated by white space")
	flag.Parse()
	s.packages = strings.Fields(*packages)
	if err := check(os.Stdout, ".", flag.Args(), s); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// check compares the table in the module at root with the test events in files and prints each problem.
func check(out io.Writer, root string, files []string, s scope) error {
	results := outcomes{}
	for _, file := range files {
		events, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if err := results.addEvents(bytes.NewReader(events)); err != nil {
			return fmt.Errorf("read %s: %w", file, err)
		}
	}
	rows, problems, err := checkTable(root)
	if err != nil {
		return err
	}
	failures, omitted := checkRun(rows, results, s)
	problems = append(problems, failures...)
	for _, problem := range problems {
		fmt.Fprintf(out, "%s: %s\n", tableFile, problem)
	}
	if len(problems) > 0 {
		return fmt.Errorf("%s: %d problems", tableFile, len(problems))
	}
	fmt.Fprintf(out, "%s: %d rows; %d of its tests were not part of this run, all others passed\n",
		tableFile, len(rows), omitted)
	return nil
}

// checkTable applies the rules that need no test run.
func checkTable(root string) ([]row, []string, error) {
	text, err := os.ReadFile(filepath.Join(root, tableFile))
	if err != nil {
		return nil, nil, err
	}
	rows, problems := parseTable(string(text))
	numbers, mustBeFixed := parseNumbers(numbersFile)
	problems = append(problems, checkRows(rows, numbers, mustBeFixed)...)
	problems = append(problems, checkSources(root, rows)...)
	return rows, problems, nil
}
