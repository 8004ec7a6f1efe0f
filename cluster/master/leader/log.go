package leader

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/hashicorp/go-hclog"

	"raftmaster/fsm"
	"raftmaster/transport/limit"
	"raftmaster/transport/spark/sparkmsg"
)

// maxLogText bounds each string in a log line. A peer can choose names as long as a frame.
const maxLogText = 1024

// logger writes log lines and events. They may quote peers, so it sanitizes the message and all values.
//
// Messages that start with a capital letter are those of Spark's master. Operators grep for them; do not reword them.
type logger struct {
	out      hclog.Logger
	throttle *limit.Throttle
	observer Observer
	remote   string // added to each line and event if set; see causedBy
}

func (l *logger) Debug(msg string, args ...any) { l.write(l.out, hclog.Debug, msg, args) }
func (l *logger) Info(msg string, args ...any)  { l.write(l.out, hclog.Info, msg, args) }
func (l *logger) Warn(msg string, args ...any)  { l.write(l.out, hclog.Warn, msg, args) }
func (l *logger) Error(msg string, args ...any) { l.write(l.out, hclog.Error, msg, args) }

// InfoThrottled and WarnThrottled are for lines that a peer can trigger at will. They log at most once a minute for
// each combination of message and first field.
func (l *logger) InfoThrottled(msg string, args ...any) { l.writeThrottled(hclog.Info, msg, args) }
func (l *logger) WarnThrottled(msg string, args ...any) { l.writeThrottled(hclog.Warn, msg, args) }

func (l *logger) writeThrottled(level hclog.Level, msg string, args []any) {
	out := l.throttle.Logger(l.out, msg+fmt.Sprint(args[:min(len(args), 2)]...))
	l.write(out, level, msg, args)
}

func (l *logger) write(out hclog.Logger, level hclog.Level, msg string, args []any) {
	for i, arg := range args {
		switch arg.(type) {
		case string, error, fmt.Stringer:
			args[i] = sanitize(fmt.Sprint(arg))
		}
	}
	if l.remote != "" {
		args = append(args, "remote", l.remote)
	}
	out.Log(level, sanitize(msg), args...)
}

// event records an event for operators.
func (l *logger) event(kind, subject, message, reason string) {
	l.observer.Event(fsm.Event{
		Kind: kind, Subject: sanitize(subject), Message: sanitize(message), Reason: sanitize(reason),
		Remote: l.remote,
	})
}

// refused records that a message from conn was refused.
func (l *logger) refused(conn Conn, message, reason string) {
	l.causedBy(conn.RemoteAddr(), func() {
		l.WarnThrottled("message refused", "source", conn.RemoteHost(), "message", message, "reason", reason)
		l.event(EventRefused, conn.RemoteHost(), message+": "+reason, "")
	})
}

// causedBy runs fn, and adds remote, the source address of a message, to the events and log lines that fn produces.
func (l *logger) causedBy(remote string, fn func()) {
	outer := l.remote
	l.remote = remote
	fn()
	l.remote = outer
}

// keepCause wraps a callback so that it is attributed to the message that is being handled now. fn may be nil.
func keepCause[T any](l *logger, fn func(T)) func(T) {
	if fn == nil {
		return nil
	}
	remote := l.remote
	return func(arg T) { l.causedBy(remote, func() { fn(arg) }) }
}

// sanitize truncates text and escapes unprintable characters, so that it cannot forge log lines.
func sanitize(text string) string {
	if len(text) > maxLogText {
		text = truncate(text, maxLogText) + "..."
	}
	if !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return text
	}
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// truncate shortens text to at most size bytes of valid UTF-8.
func truncate(text string, size int) string {
	if len(text) > size {
		text = strings.Clone(text[:size]) // A slice would keep all of text in memory.
	}
	return strings.ToValidUTF8(text, "")
}

// maxRedacted bounds the text that is searched for secrets, which takes up to 5 µs per byte on the event loop.
const maxRedacted = 2 * fsm.MaxTextBytes

// redacted returns a peer's text as it may be stored and shown.
func (c *Config) redacted(text string) string {
	if len(text) > maxRedacted {
		text = truncate(text, maxRedacted)
	}
	return c.Redactor.Text(text)
}

// redactException redacts an exception and its causes, which clients receive as the worker sent them.
func (c *Config) redactException(x *sparkmsg.Exception) {
	x.Message = c.redacted(x.Message)
	if x.Graph == nil {
		return
	}
	remaining := 4 * maxRedacted
	x.Graph.EditStrings(func(s string) string {
		if remaining < 0 {
			return "..."
		}
		remaining -= len(s)
		return c.redacted(s)
	})
}
