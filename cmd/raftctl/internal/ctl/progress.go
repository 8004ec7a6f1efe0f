package ctl

import (
	"io"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
)

const (
	// progressSteps is the resolution of the bar.
	progressSteps = 1000
	// progressLogInterval is the time between progress lines when standard error is not a terminal.
	progressLogInterval = 10 * time.Second
)

// Progress reports the progress of a long operation on standard error. It is safe for concurrent use.
type Progress struct {
	env *Env
	bar *progressbar.ProgressBar

	mu     sync.Mutex
	stage  string
	logged time.Time
}

// NewProgress returns a Progress, which the caller must close before printing the result.
func (e *Env) NewProgress() *Progress {
	return &Progress{env: e, bar: progressbar.NewOptions(progressSteps,
		progressbar.OptionSetWriter(e.Err), progressbar.OptionSetVisibility(e.ErrTTY), progressbar.OptionSetWidth(16),
		progressbar.OptionSetPredictTime(false), progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionClearOnFinish())}
}

// Update moves the bar to fraction, between 0 and 1. Without a terminal it prints a line for each new stage and then
// every ten seconds.
func (p *Progress) Update(stage, detail string, fraction float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.env.ErrTTY {
		p.bar.Describe(Sprintf("%-52.52s", stage+": "+detail))
		// A full bar stops rendering, but another stage may follow. A failure to draw must not stop the operation.
		_ = p.bar.Set(min(int(fraction*progressSteps), progressSteps-1))
	} else if stage != p.stage || time.Since(p.logged) > progressLogInterval {
		p.stage = stage
		p.logged = time.Now()
		p.env.Notef("%s: %s", stage, detail)
	}
}

// Close removes the bar.
func (p *Progress) Close() { _ = p.bar.Finish() }

// Reader returns a reader that shows on a terminal how much of about total bytes has been read from r.
func (p *Progress) Reader(r io.Reader, stage string, total int64) io.Reader {
	if !p.env.ErrTTY {
		return r
	}
	var done int64
	return ReaderFunc(func(b []byte) (int, error) {
		n, err := r.Read(b)
		done += int64(n)
		p.Update(stage, Bytes(done), float64(done)/float64(max(total, done, 1)))
		return n, err
	})
}

// ReaderFunc adapts a function to io.Reader.
type ReaderFunc func([]byte) (int, error)

// Read calls f.
func (f ReaderFunc) Read(b []byte) (int, error) { return f(b) }
