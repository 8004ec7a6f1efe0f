package wait

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestFinishesWithin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := make(chan struct{})
		defer close(hung)
		assert.False(t, FinishesWithin(time.Second, func() { <-hung }), "a blocked function is reported as finished")
		assert.True(t, FinishesWithin(time.Second, func() {}), "a quick function is reported as timed out")
	})
}
