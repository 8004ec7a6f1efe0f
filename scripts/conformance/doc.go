// Conformance checks docs/CONFORMANCE.md, the table that maps Spark's behaviours (B), its gaps (G) and scenarios
// (S, R) to raftmaster's behaviour and tests.
//
// Usage:
//
//	conformance [-partial] [-packages PATHS] [-run REGEXP] [-skip REGEXP] FILE...
//
// Each FILE holds the output of "go test -json", and -packages, -run and -skip repeat its selection of top-level tests.
// The rules are:
//
//   - Every number in testdata/numbers.txt has exactly one row, and there are no other rows.
//   - Every row has a valid verdict, with a reason where one is required.
//   - Every row names a test, unless its verdict is "not applicable", "not ours" or "left".
//   - Every named test exists.
//   - Every named test that is selected has passed. With -partial it may have been skipped.
//
// This package's own test applies the rules that need no test run, so "go test" alone detects a renamed test.
package main
