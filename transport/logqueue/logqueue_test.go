package logqueue

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// output records its lines without their padding. before can delay or fail a write.
type output struct {
	before func() error
	lines  []string
}

func (o *output) Write(p []byte) (int, error) {
	if err := o.before(); err != nil {
		return 0, err
	}
	o.lines = append(o.lines, strings.TrimSpace(string(p)))
	return len(p), nil
}

func newQueue(before func() error) (q *Queue, out *output) {
	out = &output{before: before}
	q = New(out, func(lines uint64) { fmt.Fprintln(q, "dropped", lines) })
	return q, out
}

func TestFlushWaitsForSlowOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, out := newQueue(func() error {
			time.Sleep(time.Second)
			return nil
		})
		for i := range 3 {
			fmt.Fprintln(q, i)
		}
		q.Flush(time.Minute)
		require.Equal(t, []string{"0", "1", "2"}, out.lines)
	})
}

func TestBlockedOutputCostsTheOldestLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan error)
		q, out := newQueue(func() error { return <-unblock })
		before := droppedTotal.Load()
		for i := range 6 {
			fmt.Fprint(q, i, strings.Repeat(" ", maxBytes/2-1))
			synctest.Wait()
		}
		q.Flush(time.Minute)
		require.Equal(t, before+3, droppedTotal.Load(), "counter")

		close(unblock)
		q.Flush(time.Minute)
		require.Equal(t, []string{"0", "4", "5", "dropped 3"}, out.lines)
	})
}

func TestFailedWritesAreReportedLater(t *testing.T) {
	var failure error = syscall.ENOSPC
	q, out := newQueue(func() error { return failure })
	fmt.Fprintln(q, "lost")
	q.Flush(time.Minute)
	failure = nil
	fmt.Fprintln(q, "kept")
	q.Flush(time.Minute)
	require.Equal(t, []string{"kept", "dropped 1"}, out.lines)
}
