package sim

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
)

// maxTrace is the number of lines that a trace keeps.
const maxTrace = 4000

// pointers matches memory addresses, which differ between runs.
var pointers = regexp.MustCompile(`0x[0-9a-f]{6,}`)

// trace holds the most recent events of a simulation.
type trace struct{ lines []string }

func (t *trace) add(now time.Duration, source, text string) {
	line := fmt.Sprintf("%12.6f %-10s %s", now.Seconds(), source, pointers.ReplaceAllString(text, "ptr"))
	t.lines = append(t.lines[max(0, len(t.lines)+1-maxTrace):], line)
}

// String returns the lines, oldest first.
func (t *trace) String() string { return strings.Join(t.lines, "\n") }

// logger returns a logger that writes to the trace.
func (s *Sim) logger(name string) hclog.Logger {
	if s.trace == nil {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Debug, Output: &logWriter{s: s, name: name}, DisableTime: true})
}

type logWriter struct {
	s    *Sim
	name string
}

func (w *logWriter) Write(p []byte) (int, error) {
	w.s.tracef(w.name, "log %s", strings.TrimSpace(string(p)))
	return len(p), nil
}

// describe formats a message or command on one line.
func describe(msg any) string {
	// Addresses differ in length too, so they are masked before the line is cut.
	text := pointers.ReplaceAllString(fmt.Sprintf("%T%+v", msg, msg), "ptr")
	text = strings.ReplaceAll(strings.TrimPrefix(text, "*sparkmsg."), "&", " ")
	if len(text) > 220 {
		text = text[:220] + "..."
	}
	return text
}
