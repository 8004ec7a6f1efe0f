package realspark

import (
	"errors"
	"fmt"
	"sync/atomic"
)

// standaloneTB replaces testing.TB outside tests. Fatalf panics, and WithTB turns the panic into an error.
type standaloneTB struct {
	name     string
	progress func(format string, args ...any)
	failed   atomic.Bool
	cleanups []func()
}

type fatal struct{ error }

func (h *standaloneTB) Helper()                      {}
func (h *standaloneTB) Name() string                 { return h.name }
func (h *standaloneTB) Failed() bool                 { return h.failed.Load() }
func (h *standaloneTB) Cleanup(f func())             { h.cleanups = append(h.cleanups, f) }
func (h *standaloneTB) Logf(format string, a ...any) { h.progress(format, a...) }
func (h *standaloneTB) Errorf(format string, a ...any) {
	h.failed.Store(true)
	h.progress("ERROR: "+format, a...)
}

func (h *standaloneTB) Fatalf(format string, a ...any) {
	h.failed.Store(true)
	panic(fatal{fmt.Errorf(format, a...)})
}

// WithTB runs f, which drives clusters outside a test, and then its cleanups. It returns a fatal failure as an error
// and sends log output to progress.
func WithTB(name string, progress func(format string, args ...any), f func(tb TB) error) (err error) {
	h := &standaloneTB{name: name, progress: progress}
	defer func() {
		if r := recover(); r != nil {
			f, ok := r.(fatal)
			if !ok {
				h.failed.Store(true)
				h.runCleanups()
				panic(r)
			}
			err = errors.Join(err, f.error)
		}
		if err != nil {
			h.failed.Store(true)
		}
		h.runCleanups()
	}()
	return f(h)
}

func (h *standaloneTB) runCleanups() {
	for i := len(h.cleanups) - 1; i >= 0; i-- {
		h.cleanups[i]()
	}
	h.cleanups = nil
}
