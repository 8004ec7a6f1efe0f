package adminapi

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestPeerWaitIsBounded(t *testing.T) {
	for millis, want := range map[int64]time.Duration{
		0: DefaultPeerWait, -5: DefaultPeerWait, 1500: 1500 * time.Millisecond, 1 << 62: MaxPeerWait,
	} {
		assert.Equal(t, want, (AddPeerRequest{WaitMillis: millis}).Wait(), "Wait() for %d ms", millis)
	}
}

func TestVotesText(t *testing.T) {
	for votes, want := range map[Votes]string{
		NewVotes(3, 2): "2 of 3 voters in contact, 2 needed, tolerance left 0",
		NewVotes(3, 1): "1 of 3 voters in contact, 2 needed, no quorum, 1 more master needed",
		NewVotes(5, 1): "1 of 5 voters in contact, 3 needed, no quorum, 2 more masters needed",
	} {
		assert.Equal(t, want, votes.Text())
	}
}

func TestNewVotes(t *testing.T) {
	for _, want := range []Votes{{1, 1, 1, 0}, {2, 2, 2, 0}, {3, 2, 3, 1}, {3, 2, 1, -1}, {4, 3, 4, 1}, {5, 3, 4, 1}} {
		assert.Equal(t, want, NewVotes(want.Voters, want.Reachable))
	}
}
