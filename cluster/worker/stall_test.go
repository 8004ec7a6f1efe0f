package worker

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/config"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkrpc"
)

// An executor exits if its worker closes the connection, so a pause before its first message must not cause that.
func TestConnectionOfStalledExecutorStaysOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		endpoint := sparkrpc.New(sparkrpc.Config{
			Exists: func(string) bool { return true }, Log: hclog.NewNullLogger(),
			Limits: rpcLimits(&config.Worker{AskTimeout: time.Second}, 100),
		}, ignoreClose{})
		defer endpoint.Close()
		executor, accepted := net.Pipe()
		go endpoint.ServeConn(accepted)
		time.Sleep(119 * time.Second)
		_, err := executor.Write([]byte{0})
		assert.NoError(t, err, "the worker has closed the connection")
	})
}

type ignoreClose struct{ sparkrpc.Handler }

func (ignoreClose) Closed(*sparkrpc.Conn, frame.Address, bool) {}
