// Bench measures masters and workers that it starts itself. scripts/bench builds and runs it, and docs/PERFORMANCE.md
// explains the results.
//
// It exits with status 2 after a usage error, and with 1 if a measurement fails or, except with --quick, if a ratio of
// "compare" is below its floor. A missed floor of "finish" is only printed.
package main
