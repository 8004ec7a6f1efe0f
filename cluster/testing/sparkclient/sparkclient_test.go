package sparkclient

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// fakeEnv is an environment, and its own connection to every master.
type fakeEnv struct {
	synthetic.Env
	synthetic.Conn
	timeout func()
	asks    []func(sparkmsg.Message, error)
}

func (e *fakeEnv) After(_ time.Duration, fn func()) { e.timeout = fn }

func (e *fakeEnv) Lookup(_ sparkmsg.Address, done func(synthetic.Conn, error)) { done(e, nil) }

func (e *fakeEnv) Ask(_ sparkmsg.Message, _ time.Duration, done func(sparkmsg.Message, error)) {
	e.asks = append(e.asks, done)
}

func TestAskMastersReportsOneOutcome(t *testing.T) {
	masters := []sparkmsg.Address{{Host: "a", Port: 7077}, {Host: "b", Port: 7077}}
	standby := &sparkmsg.KillDriverResponse{Message: "Current state is not alive: STANDBY."}
	leader := &sparkmsg.KillDriverResponse{Success: true}
	for name, test := range map[string]struct {
		responses []sparkmsg.Message
		want      error
	}{
		"leader first":  {[]sparkmsg.Message{leader, standby}, nil},
		"leader last":   {[]sparkmsg.Message{standby, leader}, nil},
		"only standbys": {[]sparkmsg.Message{standby, standby}, ErrNoLeader},
		"timeout":       {[]sparkmsg.Message{standby}, sparkrpc.ErrTimeout},
	} {
		env := &fakeEnv{}
		var outcomes []error
		AskMasters(env, masters, &sparkmsg.RequestKillDriver{}, func(response sparkmsg.Message, err error) {
			if err == nil && response != leader {
				t.Errorf("%s: response = %+v, want the leader's", name, response)
			}
			outcomes = append(outcomes, err)
		})
		for i, response := range test.responses {
			env.asks[i](response, nil)
		}
		env.timeout()
		require.Len(t, outcomes, 1, "%s: outcomes", name)
		assert.ErrorIs(t, outcomes[0], test.want, "%s: outcomes", name)
	}
}
