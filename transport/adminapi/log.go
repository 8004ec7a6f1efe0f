package adminapi

import (
	"strings"
	"time"
	"unicode"
)

// LogTimeout limits a master's read from a worker, which may have to decompress rolled files.
const LogTimeout = 10 * time.Second

// DefaultLogBytes and MaxLogBytes are the default and the limit of LogQuery.Length. Spark has the same default.
const (
	DefaultLogBytes = 100 << 10
	MaxLogBytes     = 1 << 20
)

// LogQuery holds the parameters of /v1/logs, whose names are those of the fields in lower case. Without App and Driver
// it selects the log of the responding master.
type LogQuery struct {
	// An empty Executor selects the last one that failed, if executors keep exiting or the application has ended.
	// Otherwise it selects the oldest running executor, or else the one that ended last.
	App, Executor, Driver string
	// Stream is stderr, the default, or stdout.
	Stream string
	// Length bytes are read from Offset, or from the end of the log if Offset is negative or absent.
	Offset, Length int64
}

// Log is a part of a log, and the body of /v1/logs. To follow a log, request Offset End until Ended is true and End
// equals Size.
type Log struct {
	// The IDs identify the process and its worker. All are empty for a master.
	AppID      string `json:"app_id"`
	ExecutorID string `json:"executor_id"`
	DriverID   string `json:"driver_id"`
	WorkerID   string `json:"worker_id"`
	// Name describes the process, as in "executor 0 of app-1". State is Spark's name for its state.
	Name   string `json:"name"`
	State  string `json:"state"`
	Ended  bool   `json:"ended"`
	Stream string `json:"stream"`
	// Text is the content from byte Start up to End, out of the available bytes from First up to Size. Its length can
	// differ, because invalid UTF-8 is replaced.
	First int64  `json:"first"`
	Start int64  `json:"start"`
	End   int64  `json:"end"`
	Size  int64  `json:"size"`
	Text  string `json:"text"`
}

// PrintableLog replaces invalid UTF-8 and control characters other than newline and tab: those of ASCII with their
// pictures (from U+2400), the rest with U+FFFD.
func PrintableLog(text string) string {
	return strings.Map(func(c rune) rune {
		switch {
		case c == '\n', c == '\t', !unicode.IsControl(c):
			return c
		case c < ' ':
			return 0x2400 + c
		}
		return unicode.ReplacementChar
	}, strings.ReplaceAll(text, "\r\n", "\n"))
}
