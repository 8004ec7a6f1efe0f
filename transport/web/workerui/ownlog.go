package workerui

import (
	"os"
	"path/filepath"
	"strconv"
)

// ProcessLogFiles returns the files to which this process's standard output and error are redirected, as Spark's start
// scripts do, by log type. Streams that do not go to a regular file are omitted. The names come from Linux's /proc, so
// on other systems the result is empty.
func ProcessLogFiles() map[string]string {
	out := map[string]string{}
	for fd, logType := range []string{"stdout", "stderr"} {
		path := fileOf(fd + 1)
		if path == "" {
			continue
		}
		out[logType] = path
		// Spark's start script sends both streams to one file, which has the log type "out".
		if filepath.Ext(path) == ".out" && out["out"] == "" {
			out["out"] = path
		}
	}
	return out
}

// fileOf returns the path of the regular file that is open as a descriptor, or "".
func fileOf(fd int) string {
	link := "/proc/self/fd/" + strconv.Itoa(fd)
	path, err := os.Readlink(link)
	if err != nil {
		return ""
	}
	open, err := os.Stat(link)
	if err != nil || !open.Mode().IsRegular() {
		return ""
	}
	// The name refers to another file, or to none, if the log has been deleted or rotated.
	named, err := os.Stat(path)
	if err != nil || !os.SameFile(open, named) {
		return ""
	}
	return path
}
