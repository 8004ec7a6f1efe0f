// Package logqueue decouples a daemon from the reader of its log. An output that blocks or fails costs log lines, which
// are counted, and delays no goroutine that logs.
package logqueue

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// maxBytes bounds the queue. It holds the burst of a takeover in a large cluster.
const maxBytes = 4 << 20

// droppedTotal belongs to the process, as its standard error does.
var droppedTotal atomic.Uint64

// NewCollector returns the counter NAMESPACE_log_lines_dropped_total, which covers every Queue of this process.
func NewCollector(namespace string) prometheus.Collector {
	opts := prometheus.CounterOpts{
		Namespace: namespace,
		Name:      "log_lines_dropped_total",
		Help:      "Log lines lost because standard error was blocked or closed.",
	}
	return prometheus.NewCounterFunc(opts, func() float64 { return float64(droppedTotal.Load()) })
}

// Queue is an io.Writer that passes each write on to its output, whole and in order, from another goroutine. That
// goroutine runs only while there are lines to write. A Queue is safe for concurrent use.
type Queue struct {
	out        io.Writer
	onDropped  func(lines uint64)
	unreported atomic.Uint64

	mu      sync.Mutex
	lines   [][]byte // oldest first
	size    int
	drained chan struct{} // closed when the goroutine ends; nil while there is none
}

// New returns a Queue that writes to out. When out works again after a loss, onDropped receives the number of lost
// lines. It may write to the Queue.
func New(out io.Writer, onDropped func(lines uint64)) *Queue {
	return &Queue{out: out, onDropped: onDropped}
}

// Write queues one line. It neither blocks nor fails. A full queue drops its oldest lines, because the last ones
// explain an exit.
func (q *Queue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lines = append(q.lines, bytes.Clone(line))
	q.size += len(line)
	for q.size > maxBytes {
		q.popLocked()
		q.countDropped()
	}
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
	return len(line), nil
}

// Flush waits until the queue is empty, for at most timeout.
func (q *Queue) Flush(timeout time.Duration) {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(timeout):
	}
}

func (q *Queue) drain() {
	for {
		line, ok := q.next()
		if !ok {
			return
		}
		if _, err := q.out.Write(line); err != nil {
			q.countDropped()
			continue
		}
		// While the output is behind, a report would only displace other lines.
		if q.unreported.Load() > 0 && q.empty() {
			q.onDropped(q.unreported.Swap(0))
		}
	}
}

// next takes the oldest line. If there is none, it records that the goroutine ends.
func (q *Queue) next() (line []byte, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == 0 {
		close(q.drained)
		q.drained = nil
		return nil, false
	}
	return q.popLocked(), true
}

func (q *Queue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.lines) == 0
}

func (q *Queue) popLocked() []byte {
	line := q.lines[0]
	q.lines[0] = nil
	q.lines = q.lines[1:]
	q.size -= len(line)
	return line
}

func (q *Queue) countDropped() {
	q.unreported.Add(1)
	droppedTotal.Add(1)
}
