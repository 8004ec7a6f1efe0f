// Package sparkenv runs conf/spark-env.sh as Spark's scripts do, to learn the environment that it sets up.
package sparkenv

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"raftmaster/cluster/config"
	"raftmaster/cluster/internal/script"
)

// ErrTimeout means that the script has not ended in time. It may be waiting for the network.
var ErrTimeout = script.ErrTimeout

// Load returns the environment that a daemon's JVM would have if spark-class started it from base. It runs
// bin/load-spark-env.sh of the Spark installation in home, and thereby conf/spark-env.sh, under bash. If home is empty,
// as for a master, which needs no Spark installation, it runs only the file that Path returns. It fails if the script
// hangs, exits the shell or has a syntax error, and on Windows if there is a script. Settings such as
// SPARK_WORKER_CORES may be set in spark-env.sh, so load the configuration from the result.
//
// warnings holds the last lines of the standard error of the script.
func Load(ctx context.Context, home string, base []string) (env, warnings []string, err error) {
	s := scripts{sparkEnv: Path(home, base)}
	if home != "" {
		s.loader = filepath.Join(home, "bin", "load-spark-env.sh")
		if _, err := os.Stat(s.loader); err != nil {
			return nil, nil, fmt.Errorf("incomplete Spark installation %s: %w", home, err)
		}
		base = append(slices.Clone(base), "SPARK_HOME="+home)
	}
	if s.name() == "" {
		return base, nil, nil
	}
	return s.run(ctx, base)
}

// Path returns the path of the spark-env.sh that Load runs. It is empty if there is none, or if SPARK_ENV_LOADED shows
// that Spark's scripts have already run it. If home is empty, SPARK_HOME in base is used.
func Path(home string, base []string) string {
	if getenv(base, "SPARK_ENV_LOADED") != "" {
		return ""
	}
	path := Location(home, base)
	// A file that cannot be read must fail the start, because it may hold security settings.
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return path
}

// Location returns where Spark's scripts look for spark-env.sh, whether or not it exists. It is empty if neither home,
// SPARK_HOME nor SPARK_CONF_DIR is set.
func Location(home string, base []string) string {
	if dir := getenv(base, "SPARK_CONF_DIR"); dir != "" {
		return dir + "/spark-env.sh"
	}
	if home == "" {
		home = getenv(base, "SPARK_HOME")
	}
	if home == "" {
		return ""
	}
	return home + "/conf/spark-env.sh"
}

// scripts holds the paths of spark-env.sh and of the load-spark-env.sh that runs it. Either may be empty.
type scripts struct{ sparkEnv, loader string }

// name returns the script that messages refer to.
func (s scripts) name() string {
	if s.sparkEnv != "" {
		return s.sparkEnv
	}
	return s.loader
}

func getenv(env []string, name string) string {
	value, _ := config.LookupIn(env)(name)
	return value
}
