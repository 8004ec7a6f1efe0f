package diagnostics

import (
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/adminapi"
)

const (
	// logRingBytes bounds the log kept in memory for /v1/logs and raftctl debug, and maxRingLine one line of it.
	logRingBytes = 512 << 10
	maxRingLine  = 4 << 10
)

// LogRing keeps the most recent lines of a master's log. It works only with an hclog.InterceptLogger.
type LogRing struct {
	log  hclog.Logger
	to   hclog.SinkAdapter
	from hclog.InterceptLogger // nil if the logger does not support sinks

	mu      sync.Mutex
	lines   []string // oldest first
	bytes   int
	dropped int64 // the offset of the first line
}

// NewLogRing starts to keep the lines of log. The caller must call Close.
func NewLogRing(log hclog.Logger) *LogRing {
	r := &LogRing{log: log}
	r.to = hclog.NewSinkAdapter(&hclog.LoggerOptions{Level: hclog.Trace, Output: r})
	if from, ok := log.(hclog.InterceptLogger); ok {
		r.from = from
		from.RegisterSink(r)
	}
	return r
}

// Accept implements hclog.SinkAdapter. It ignores the lines of other masters in the same process.
func (r *LogRing) Accept(name string, level hclog.Level, msg string, args ...any) {
	own := r.log.Name()
	isOwn := own == "" || name == own || strings.HasPrefix(name, own+".")
	if isOwn && level >= r.log.GetLevel() {
		r.to.Accept(name, level, msg, args...)
	}
}

// Write appends one line.
func (r *LogRing) Write(p []byte) (int, error) {
	line := string(p[:min(len(p), maxRingLine)])
	if len(p) > maxRingLine {
		line += "...\n"
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, line)
	r.bytes += len(line)
	for r.bytes > logRingBytes {
		r.bytes -= len(r.lines[0])
		r.dropped += int64(len(r.lines[0]))
		// Reslicing drops the oldest line in O(1); append copies the rest only occasionally.
		r.lines[0] = ""
		r.lines = r.lines[1:]
	}
	return len(p), nil
}

// text returns the retained lines, or false if the logger does not support sinks.
func (r *LogRing) text() (string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.lines, ""), r.from != nil
}

// read returns the lines that overlap length bytes from offset, or from the end if offset is negative. The lines are
// complete, because a part of a secret could not be redacted.
func (r *LogRing) read(offset, length int64) adminapi.Log {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := adminapi.Log{First: r.dropped, Start: r.dropped, End: r.dropped, Size: r.dropped + int64(r.bytes)}
	if offset < 0 {
		offset = out.Size - length
	}
	offset = max(offset, r.dropped)
	var text strings.Builder
	for _, line := range r.lines {
		if out.End-offset >= length {
			break
		}
		out.End += int64(len(line))
		if out.End <= offset {
			out.Start = out.End
		} else {
			text.WriteString(line)
		}
	}
	out.Text = text.String()
	return out
}

// Reader returns a function for masterui.Options.OwnLog. address names the master, and redact hides secrets.
func (r *LogRing) Reader(address string, redact func(string) string) func(offset, length int64) adminapi.Log {
	return func(offset, length int64) adminapi.Log {
		log := r.read(offset, length)
		log.Name = "master " + address
		log.Text = redact(log.Text)
		return log
	}
}

// Close stops keeping lines.
func (r *LogRing) Close() {
	if r.from != nil {
		r.from.DeregisterSink(r)
	}
}
