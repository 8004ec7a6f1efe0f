// Package eventually polls a condition in a test until it holds. It imports nothing from this module, so the tests of
// any package can use it. It also works inside a testing/synctest bubble.
package eventually

import (
	"testing"
	"time"
)

// Timeout is how long a condition may take. It is generous so that a loaded machine does not fail a test.
const Timeout = 90 * time.Second

const interval = 5 * time.Millisecond

// True polls cond until it returns true. After Timeout it fails the test with "timed out waiting for <description>".
func True(t testing.TB, description string, cond func() bool) {
	t.Helper()
	if !poll(cond) {
		t.Fatalf("timed out after %s waiting for %s", Timeout, description)
	}
}

// NoError polls check until it returns nil. After Timeout it fails the test with the last error.
func NoError(t testing.TB, description string, check func() error) {
	t.Helper()
	var err error
	if !poll(func() bool { err = check(); return err == nil }) {
		t.Fatalf("timed out after %s waiting for %s: %v", Timeout, description, err)
	}
}

// poll waits between attempts for at least as long as the last one took, so an expensive condition leaves CPU time for
// the code under test.
func poll(cond func() bool) bool {
	deadline := time.Now().Add(Timeout)
	for {
		start := time.Now()
		if cond() {
			return true
		}
		if start.After(deadline) {
			return false
		}
		time.Sleep(min(max(interval, time.Since(start)), 100*time.Millisecond))
	}
}
