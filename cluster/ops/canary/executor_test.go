package canary

import (
	"bytes"
	"context"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkmsgtest"
)

const threadDumpCapture = "../../../transport/spark/sparkmsg/testdata/executor-4.3.0/executor-to-driver-ThreadDump.bin"

// fakeExecutor imitates an executor JVM.
type fakeExecutor struct {
	cluster *fakeCluster
	app     *fakeApp
	worker  *fakeWorker
	id      int32
	ctx     context.Context
	kill    context.CancelFunc
}

func newExecutor(c *fakeCluster, app *fakeApp, w *fakeWorker) *fakeExecutor {
	e := &fakeExecutor{cluster: c, app: app, worker: w, id: app.nextID}
	e.ctx, e.kill = context.WithCancel(context.Background())
	app.nextID++
	app.executors[e.id] = e
	return e
}

func (e *fakeExecutor) exit(state sparkmsg.ExecutorState, status int32) {
	e.cluster.Do(func() { e.cluster.remove(e, state, status) })
}

// run registers with the driver, responds with a thread dump, and exits on StopExecutor.
func (e *fakeExecutor) run() {
	if e.worker.hangs {
		return
	}
	if e.worker.crashes {
		time.Sleep(20 * time.Millisecond) // no real process exits sooner
		e.exit(sparkmsg.ExecutorFailed, 1)
		return
	}
	_, driver, _ := strings.Cut(e.app.driverURL, "@")
	raw, err := net.Dial("tcp", driver)
	if err != nil {
		return // the canary has finished
	}
	context.AfterFunc(e.ctx, func() { raw.Close() })
	conn, err := sparkauth.Client(e.ctx, raw, e.cluster.auth)
	if err != nil {
		return // the canary has finished, or reports this executor as failed
	}

	startup := e.startupFrames()
	next := func() (f []byte) {
		if len(startup) > 0 {
			f, startup = startup[0], startup[1:]
		}
		return f
	}
	for reader, out := frame.NewReader(conn), next(); ; {
		if _, err := conn.Write(out); err != nil {
			return
		}
		in, err := reader.Next()
		if err != nil {
			return
		}
		switch in.Type {
		case frame.RPCResponse:
			out = next()
		case frame.RPCRequest: // the canary requests only a thread dump
			out = frame.Append(nil, frame.Frame{Type: frame.RPCResponse, RequestID: in.RequestID, Body: e.threadDump()})
		case frame.OneWayMessage: // StopExecutor
			e.exit(sparkmsg.ExecutorExited, 0)
			return
		default:
			e.cluster.t.Errorf("the driver rejected executor %d: %s", e.id, in.Body)
			return
		}
	}
}

// startupFrames returns the messages that an executor sends at startup, each after the response to the previous one.
func (e *fakeExecutor) startupFrames() (frames [][]byte) {
	add := func(kind frame.Type, endpoint string, msg sparkmsg.Message) {
		content, err := sparkmsg.Encode(msg, e.app.version)
		assert.NoError(e.cluster.t, err)
		body := frame.AppendRequest(nil, frame.Request{Endpoint: endpoint, Content: content})
		frames = append(frames,
			frame.Append(nil, frame.Frame{Type: kind, RequestID: int64(len(frames) + 1), Body: body}))
	}
	const scheduler = "CoarseGrainedScheduler"
	id := strconv.Itoa(int(e.id))
	add(frame.RPCRequest, scheduler, &sparkmsg.RetrieveSparkAppConfig{})
	add(frame.RPCRequest, scheduler, &sparkmsg.RegisterExecutor{
		ExecutorID: id, Hostname: "127.0.0.1", Cores: 1,
		Executor:   sparkmsg.EndpointRef{Name: "Executor"},
		Attributes: []sparkmsg.StringPair{e.app.attribute},
	})
	add(frame.RPCRequest, "BlockManagerMaster", sparkmsgtest.RegisterBlockManager(id, e.app.version))
	add(frame.OneWayMessage, scheduler, &sparkmsg.LaunchedExecutor{ExecutorID: id})
	return frames
}

// threadDump returns the recorded response of a real executor.
func (e *fakeExecutor) threadDump() []byte {
	raw, err := os.ReadFile(threadDumpCapture)
	if !assert.NoError(e.cluster.t, err) {
		return nil
	}
	f, err := frame.NewReader(bytes.NewReader(raw)).Next()
	assert.NoError(e.cluster.t, err)
	return f.Body
}
