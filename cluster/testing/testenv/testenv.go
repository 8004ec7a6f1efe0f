// Package testenv keeps the caller's settings for Spark, PySpark, raftmaster and raftctl away from the programs under
// test. The function clear_settings in scripts/lib.sh does the same for the scripts.
package testenv

import (
	"os"
	"regexp"
	"strings"
)

var (
	setting = regexp.MustCompile(
		`^_?((SPARK|PYSPARK|HADOOP|YARN|RAFTMASTER|RAFTCTL)_.*|MASTER|DEPLOY_MODE|PYTHONPATH)$`)
	// ofTests matches the variables that the tests read themselves; see docs/TESTING.md.
	ofTests = regexp.MustCompile(`^RAFTMASTER_(TEST_.*|SCREENSHOTS|SPARK_RELEASES)$`)
)

// Clear removes the settings from this process's environment, and keeps raftctl from reading a configuration file.
// Call it from TestMain. It panics if the environment cannot be changed.
func Clear() {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if !setting.MatchString(name) || ofTests.MatchString(name) {
			continue
		}
		if err := os.Unsetenv(name); err != nil {
			panic(err)
		}
	}
	if err := os.Setenv("RAFTCTL_CONFIG", os.DevNull); err != nil {
		panic(err)
	}
}
