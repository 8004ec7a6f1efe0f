package uibase

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/transport/adminapi"
)

// LogRange returns the parameter "offset", or -1 without one, and the length in the parameter lengthName, with its
// default and its limit. As in Spark, a negative offset means the beginning.
func LogRange(q url.Values, lengthName string) (offset, length int64, err error) {
	invalid := adminapi.Errorf(adminapi.CodeBadRequest, "offset and %s must be numbers of bytes", lengthName)
	offset = -1
	if text := q.Get("offset"); text != "" {
		offset, err = strconv.ParseInt(text, 10, 64)
		if err != nil {
			return 0, 0, invalid
		}
		offset = max(0, offset)
	}
	length = adminapi.DefaultLogBytes
	if text := q.Get(lengthName); text != "" {
		length, err = strconv.ParseInt(text, 10, 64)
		if err != nil || length < 0 {
			return 0, 0, invalid
		}
	}
	return offset, min(length, adminapi.MaxLogBytes), nil
}

// SparkLog formats a part of the log at path as the body of Spark's /log/.
func SparkLog(log adminapi.Log, path string) []byte {
	return fmt.Appendf(nil, "==== Bytes %d-%d of %d of %s ====\n%s", log.Start, log.End, log.Size, path, log.Text)
}

// DownloadTimeout limits the download of a log.
const DownloadTimeout = 2 * time.Hour

var unsafeInName = regexp.MustCompile(`[^-.\w]+`)

// NewLogDownload sets the headers for the download of a log, and returns the writer for its content.
func NewLogDownload(w http.ResponseWriter, log adminapi.Log) *PacedWriter {
	name := unsafeInName.ReplaceAllString(strings.TrimSpace(log.Name+" "+log.Stream), "-")
	w.Header().Set("Content-Type", PlainText)
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+`.txt"`)
	return NewPacedWriter(w, DownloadTimeout)
}

// LogView is the data of the template "log" in assets/log.html.
type LogView struct {
	adminapi.Log
	Entries []LogEntry
	// Query identifies the log and holds the filters.
	Query url.Values
	// Tail is true if the view shows the end of the log, also when it grows.
	Tail bool
	// Err is the reason why the log could not be read.
	Err error
}

// LogEntry is a line with a level and the following lines without one, such as a stack trace.
type LogEntry struct {
	// Severity is a value of severities, or 0 for a single line without a level.
	Severity int
	Text     string
	offset   int64
}

var severities = map[string]int{"TRACE": 1, "DEBUG": 1, "INFO": 2, "WARN": 3, "ERROR": 4, "FATAL": 4, "CRITICAL": 4}

// levelPattern finds the level at the start of a line or after its time, in text and in JSON. An uncaught exception of
// Java or Python has no level.
var levelPattern = regexp.MustCompile(
	`^(?:(?:[\d{\[].{0,60}?\b)?(TRACE|DEBUG|INFO|WARN|ERROR|FATAL|CRITICAL)|Exception in thread|Traceback \()`)

// ViewLog reads the part of a log that a page's parameters select: byteLength bytes from offset, up to before, or at
// the end. The parameters q and level select the entries that contain a text and have at least a level.
func ViewLog(q url.Values, read func(offset, length int64) (adminapi.Log, error)) LogView {
	offset, maxShown, err := LogRange(q, "byteLength")
	search := strings.ToLower(q.Get("q"))
	severity := severities[q.Get("level")]
	length := maxShown
	forward := offset >= 0
	if search != "" || severity > 0 {
		length = adminapi.MaxLogBytes
	}
	if before, err := strconv.ParseInt(q.Get("before"), 10, 64); err == nil && before >= 0 {
		length = min(before, length)
		offset = before - length
		forward = false
	}
	q.Del("offset")
	q.Del("before")
	v := LogView{Query: q, Tail: offset < 0, Err: err}
	if err == nil {
		v.Log, v.Err = read(offset, length)
	}
	if _, rest, _ := strings.Cut(v.Text, "\n"); !forward && v.Start > v.First && rest != "" {
		// The first line may be incomplete.
		v.Start += int64(len(v.Text) - len(rest))
		v.Text = rest
	}
	v.Entries = slices.DeleteFunc(splitLog(v.Text, v.Start), func(e LogEntry) bool {
		return e.Severity < severity || !strings.Contains(strings.ToLower(e.Text), search)
	})
	v.truncate(int(maxShown), forward)
	return v
}

// splitLog splits the text at an offset into its entries.
func splitLog(text string, offset int64) (entries []LogEntry) {
	var last LogEntry
	end := 0
	for line := range strings.Lines(text) {
		severity, uncaught := lineSeverity(line)
		// A traceback belongs to the warning or error that quotes it.
		quoted := uncaught && last.Severity >= severities["WARN"]
		if last.Severity == 0 || severity > 0 && !quoted {
			last = LogEntry{Severity: severity, offset: offset + int64(end)}
			entries = append(entries, last)
		}
		end += len(line)
		entries[len(entries)-1].Text = text[last.offset-offset : end]
	}
	return entries
}

// lineSeverity returns the severity of a line, or 0 without a level, and whether it starts an uncaught exception.
func lineSeverity(line string) (severity int, uncaught bool) {
	m := levelPattern.FindStringSubmatch(line)
	switch {
	case m == nil:
		return 0, false
	case m[1] == "":
		return severities["ERROR"], true
	}
	return severities[m[1]], false
}

// truncate keeps about maxBytes of the first or the last entries, and narrows the range to them.
func (v *LogView) truncate(maxBytes int, keepFirst bool) {
	for i := range v.Entries {
		next := len(v.Entries) - 1 - i
		switch {
		case maxBytes < 0 && keepFirst:
			v.End = v.Entries[i].offset
			v.Entries = v.Entries[:i]
			return
		case maxBytes < 0:
			v.Start = v.Entries[next+1].offset
			v.Entries = v.Entries[next+1:]
			return
		case keepFirst:
			next = i
		}
		maxBytes -= len(v.Entries[next].Text)
	}
}

// Link returns the relative URL of this log with one parameter set.
func (v LogView) Link(name string, value any) string {
	q := maps.Clone(v.Query)
	q.Set(name, fmt.Sprint(value))
	return "?" + q.Encode()
}
