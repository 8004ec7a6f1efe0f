package wait

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestFinishesWithin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := make(chan struct{})
		defer close(hung)
		if FinishesWithin(time.Second, func() { <-hung }) {
			t.Error("a blocked function is reported as finished")
		}
		if !FinishesWithin(time.Second, func() {}) {
			t.Error("a quick function is reported as timed out")
		}
	})
}
