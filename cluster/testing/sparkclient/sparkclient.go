// Package sparkclient models Spark's submission client, org.apache.spark.deploy.Client, for the simulator and the test
// peers. It runs in the same environments as the models of package synthetic.
package sparkclient

import (
	"errors"
	"strings"
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// Endpoint is the name of the client's RPC endpoint.
const Endpoint = "client"

// clientTimeout is the value of spark.rpc.askTimeout that deploy.Client sets for itself.
const clientTimeout = 10 * time.Second

// ErrNoLeader reports that every master was a standby or failed to respond.
var ErrNoLeader = errors.New("no master responded as leader")

// AskMasters models Spark's submission client. It sends a driver request to all masters in parallel, without retries,
// and calls done once: with the first response that is not a standby's, or with ErrNoLeader. masters must not be empty.
// Unlike Spark's client, it does not require that all masters are reachable.
func AskMasters(
	env synthetic.Env, masters []sparkmsg.Address, msg sparkmsg.Message, done func(sparkmsg.Message, error),
) {
	finished := false
	finish := func(response sparkmsg.Message, err error) {
		if !finished {
			finished = true
			done(response, err)
		}
	}
	var failures []error
	collect := func(response sparkmsg.Message, err error) {
		if err == nil && !fromStandby(response) {
			finish(response, nil)
			return
		}
		failures = append(failures, err)
		if len(failures) == len(masters) {
			finish(nil, errors.Join(ErrNoLeader, errors.Join(failures...)))
		}
	}
	env.After(clientTimeout, func() { finish(nil, errors.Join(ErrNoLeader, sparkrpc.ErrTimeout)) })
	for _, master := range masters {
		env.Lookup(master, func(conn synthetic.Conn, err error) {
			switch {
			case err != nil:
				collect(nil, err)
			case !finished:
				conn.Ask(msg, synthetic.AskTimeout, collect)
			}
		})
	}
}

// fromStandby recognizes a standby's response as Spark's client does, by Utils.BACKUP_STANDALONE_MASTER_PREFIX.
func fromStandby(response sparkmsg.Message) bool {
	var text string
	switch r := response.(type) {
	case *sparkmsg.SubmitDriverResponse:
		text = r.Message
	case *sparkmsg.KillDriverResponse:
		text = r.Message
	case *sparkmsg.KillAllDriversResponse:
		text = r.Message
	case *sparkmsg.DriverStatusResponse:
		if !r.Found && r.Exception != nil {
			text = r.Exception.Message
		}
	}
	return strings.HasPrefix(text, "Current state is not alive")
}
