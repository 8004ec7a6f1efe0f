package app

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// fuzzEndpoints are the endpoints that a fuzzed message can be sent to.
var fuzzEndpoints = []string{"CoarseGrainedScheduler", "BlockManagerMaster", "HeartbeatReceiver", "AppClient",
	"endpoint-verifier"}

func refuseDial(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("dialing is disabled")
}

// scriptedConn reads its script and then io.EOF, and discards what is written.
type scriptedConn struct {
	net.Conn
	script io.Reader
}

func (c scriptedConn) Read(p []byte) (int, error) { return c.script.Read(p) }

func (scriptedConn) Write(p []byte) (int, error) { return len(p), nil }

// An arbitrary message, sent as a request and one-way, before and after an executor's registration, must not crash the
// application or drop an executor.
func FuzzDriverEndpoint(f *testing.F) {
	for _, release := range []string{"3.5.9", "4.3.0"} {
		files, err := filepath.Glob(filepath.Join("..", "..", "..", "transport", "spark", "sparkmsg", "testdata",
			"executor-"+release, "*.bin"))
		require.NoError(f, err)
		require.NotEmpty(f, files)
		for i, name := range files {
			raw, err := os.ReadFile(name)
			require.NoError(f, err)
			fr, err := frame.NewReader(bytes.NewReader(raw)).Next()
			require.NoError(f, err)
			if req, err := frame.ParseRequest(fr.Body); err == nil && fr.Type != frame.RPCResponse {
				f.Add(byte(i), req.Content)
			} else {
				f.Add(byte(i), fr.Body)
			}
		}
	}
	for _, msg := range []sparkmsg.Message{
		&sparkmsg.RegisteredApplication{AppID: "x", Master: sparkmsg.EndpointRef{Name: "Master"}},
		&sparkmsg.ExecutorUpdated{ID: -1, State: sparkmsg.ExecutorLost}, &sparkmsg.ApplicationRemoved{Message: "x"},
		&sparkmsg.ExecutorAdded{ID: 1 << 30, HostPort: ":"}, &sparkmsg.MasterChanged{},
	} {
		content, err := sparkmsg.Encode(msg, sparkmsg.WireB)
		require.NoError(f, err)
		f.Add(byte(3), content)
	}
	register, err := sparkmsg.Encode(&sparkmsg.RegisterExecutor{ExecutorID: "0",
		Executor: sparkmsg.EndpointRef{Name: "Executor"}}, sparkmsg.WireB)
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, endpoint byte, content []byte) {
		if len(content) == 0 || len(content) > 64<<10 {
			return
		}
		a, err := New(Config{Masters: []string{"127.0.0.1:1"}, Host: "127.0.0.1", Release: "3.5.9",
			Dial: refuseDial, Timers: Timers{RegisterEvery: time.Nanosecond}})
		require.NoError(t, err)
		defer a.Close()
		a.update(func() { a.executorAddedLocked(&sparkmsg.ExecutorAdded{ID: 0, HostPort: "h:1"}) })
		name := fuzzEndpoints[int(endpoint)%len(fuzzEndpoints)]
		var script []byte
		for _, c := range [][]byte{content, register, content} {
			body := frame.AppendRequest(nil, frame.Request{Endpoint: name, Content: c})
			script = frame.Append(script, frame.Frame{Type: frame.RPCRequest, RequestID: 1, Body: body})
			script = frame.Append(script, frame.Frame{Type: frame.OneWayMessage, Body: body})
		}
		ours, theirs := net.Pipe()
		defer theirs.Close()
		a.rpc.ServeConn(scriptedConn{Conn: ours, script: bytes.NewReader(script)})
		list := a.Executors()
		assert.True(t, slices.ContainsFunc(list, func(e Executor) bool { return e.ID == 0 }), "executor 0 was dropped")
	})
}
