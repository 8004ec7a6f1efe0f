package master

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/adminapi"
)

// logLevels shows and changes the level of a master's logger. Masters that share a logger share its level.
type logLevels struct {
	log        hclog.Logger
	node       string
	configured hclog.Level
	record     func(adminapi.Event)

	mu        sync.Mutex
	permanent hclog.Level // the level to return to when a temporary one expires
	until     time.Time   // when the temporary level expires; zero if there is none
	timer     *time.Timer
	closed    bool
}

func newLogLevels(log hclog.Logger, node string, record func(adminapi.Event)) *logLevels {
	return &logLevels{log: log, node: node, configured: log.GetLevel(), permanent: log.GetLevel(), record: record}
}

// LogLevel implements masterui.LogLevels.
func (l *logLevels) LogLevel() adminapi.LogLevel {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.statusLocked()
}

func (l *logLevels) statusLocked() adminapi.LogLevel {
	out := adminapi.LogLevel{Node: l.node, Level: l.log.GetLevel().String(), Configured: l.configured.String()}
	if !l.until.IsZero() {
		out.RevertsTo, out.UntilMillis = l.permanent.String(), l.until.UnixMilli()
	}
	return out
}

// SetLogLevel implements masterui.LogLevels.
func (l *logLevels) SetLogLevel(_ context.Context, req adminapi.LogLevelRequest) (adminapi.LogLevel, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	level, before := hclog.LevelFromString(req.Level), l.log.GetLevel()
	switch {
	case level < hclog.Trace || level > hclog.Error:
		return adminapi.LogLevel{}, badRequest("the level must be trace, debug, info, warn or error")
	case req.ForMillis < 0 || req.ForMillis > adminapi.MaxLogLevelMillis:
		return adminapi.LogLevel{}, badRequest("the duration must be between 0 and one day")
	case l.closed:
		return adminapi.LogLevel{}, errStopping
	case !req.DryRun:
		l.setLocked(level, time.Duration(req.ForMillis)*time.Millisecond)
	}
	out := l.statusLocked()
	out.Level, out.Before, out.DryRun = level.String(), before.String(), req.DryRun
	return out, nil
}

// setLocked sets the level for the given duration, or permanently if that is 0.
func (l *logLevels) setLocked(level hclog.Level, duration time.Duration) {
	if l.timer != nil {
		l.timer.Stop()
	}
	l.log.SetLevel(level)
	if duration == 0 {
		l.permanent, l.until = level, time.Time{}
		return
	}
	l.until, l.timer = time.Now().Add(duration), time.AfterFunc(duration, l.expire)
}

// expire ends a temporary level, unless it has been replaced since the timer fired.
func (l *logLevels) expire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until.IsZero() || time.Now().Before(l.until) {
		return
	}
	l.setLocked(l.permanent, 0)
	l.record(adminapi.Event{
		Kind: "log-level", Message: "log level reset to " + l.permanent.String(), Reason: "temporary level expired",
	})
}

// close ends a temporary level, because another master may be started with the same logger.
func (l *logLevels) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.until.IsZero() {
		l.setLocked(l.permanent, 0)
	}
	l.closed = true
}

const (
	// logRingBytes bounds the log kept in memory for /v1/logs and raftctl debug, and maxRingLine one line of it.
	logRingBytes = 512 << 10
	maxRingLine  = 4 << 10
)

// logRing keeps the most recent lines of a master's log. It works only with an hclog.InterceptLogger.
type logRing struct {
	log  hclog.Logger
	to   hclog.SinkAdapter
	from hclog.InterceptLogger // nil if the logger does not support sinks

	mu      sync.Mutex
	lines   []string // oldest first
	bytes   int
	dropped int64 // the offset of the first line
}

func newLogRing(log hclog.Logger) *logRing {
	r := &logRing{log: log}
	r.to = hclog.NewSinkAdapter(&hclog.LoggerOptions{Level: hclog.Trace, Output: r})
	if from, ok := log.(hclog.InterceptLogger); ok {
		r.from = from
		from.RegisterSink(r)
	}
	return r
}

// Accept implements hclog.SinkAdapter. It ignores the lines of other masters in the same process.
func (r *logRing) Accept(name string, level hclog.Level, msg string, args ...any) {
	own := r.log.Name()
	if level >= r.log.GetLevel() && (name == own || strings.HasPrefix(name, own+".") || own == "") {
		r.to.Accept(name, level, msg, args...)
	}
}

// Write appends one line.
func (r *logRing) Write(p []byte) (int, error) {
	line := string(p[:min(len(p), maxRingLine)])
	if len(p) > maxRingLine {
		line += "...\n"
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines, r.bytes = append(r.lines, line), r.bytes+len(line)
	for r.bytes > logRingBytes {
		r.bytes -= len(r.lines[0])
		r.dropped += int64(len(r.lines[0]))
		// Reslicing drops the oldest line in O(1); append copies the rest only occasionally.
		r.lines[0], r.lines = "", r.lines[1:]
	}
	return len(p), nil
}

// text returns the retained lines, or false if the logger does not support sinks.
func (r *logRing) text() (string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.lines, ""), r.from != nil
}

// read returns the lines that overlap length bytes from offset, or from the end if offset is negative. The lines are
// complete, because a part of a secret could not be redacted.
func (r *logRing) read(offset, length int64) adminapi.Log {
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
		if out.End += int64(len(line)); out.End <= offset {
			out.Start = out.End
		} else {
			text.WriteString(line)
		}
	}
	out.Text = text.String()
	return out
}

// ownLog implements masterui.Options.OwnLog.
func (s *Server) ownLog(offset, length int64) adminapi.Log {
	log := s.logRing.read(offset, length)
	log.Name, log.Text = "master "+s.node.Status().Address, s.redactor.Text(log.Text)
	return log
}

func (r *logRing) close() {
	if r.from != nil {
		r.from.DeregisterSink(r)
	}
}
