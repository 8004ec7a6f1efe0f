package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// The console shows the stored 3250 ms, which round down.
func TestOutageEventRoundsLikeTheConsole(t *testing.T) {
	e := Election{Cause: CauseOutage, Leaderless: 3250*time.Millisecond + time.Microsecond}
	assert.Equal(t, "no leader for 3.2 s", e.events("master1:7077")[0].Message)
}
