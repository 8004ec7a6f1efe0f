package workerui

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
)

// ProcessLogFiles returns the files to which this process's standard output and error are redirected, as Spark's start
// scripts do, by log type. Streams that do not go to a regular file are omitted.
func ProcessLogFiles() map[string]string {
	out := map[string]string{}
	for fd, logType := range []string{"stdout", "stderr"} {
		link := "/proc/self/fd/" + strconv.Itoa(fd+1)
		path, linkErr := os.Readlink(link)
		open, openErr := os.Stat(link)
		named, namedErr := os.Stat(path)
		// The name refers to another file, or to none, if the log has been deleted or rotated.
		if errors.Join(linkErr, openErr, namedErr) != nil || !open.Mode().IsRegular() || !os.SameFile(open, named) {
			continue
		}
		// Spark's start script sends both streams to one file, which has the log type "out".
		if out[logType] = path; filepath.Ext(path) == ".out" && out["out"] == "" {
			out["out"] = path
		}
	}
	return out
}
