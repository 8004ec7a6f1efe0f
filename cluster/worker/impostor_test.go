package worker

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// forge sends one-way messages under another process's address on a new connection, which stays open. It returns when
// the receiver has read them.
func forge(t *testing.T, to, as frame.Address, endpoint string, messages ...sparkmsg.Message) {
	t.Helper()
	nc, err := net.Dial("tcp", to.String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	require.NoError(t, nc.SetDeadline(time.Now().Add(eventually.Timeout)))
	write := func(kind frame.Type, endpoint string, msg sparkmsg.Message) {
		head := frame.BeginRequest(nil, kind, 1, frame.Request{Sender: &as, Receiver: &to, Endpoint: endpoint})
		request, err := sparkmsg.Append(head, msg, sparkmsg.WireB)
		require.NoError(t, err)
		frame.EndRequest(request, 0)
		_, err = nc.Write(request)
		require.NoError(t, err)
	}
	for _, msg := range messages {
		write(frame.OneWayMessage, endpoint, msg)
	}
	write(frame.RPCRequest, endpointVerifier, &sparkmsg.CheckExistence{Name: endpoint})
	for frames := frame.NewReader(nc); ; {
		f, err := frames.Next()
		require.NoError(t, err)
		if f.Type == frame.RPCResponse {
			return
		}
	}
}

// The impostor's connections are open at every master before the failover, and never respond.
func TestImpostorDisturbsNeitherWorkerNorApplication(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 3)
	w := startWorker(t, settings(t, c.Addresses(), 4), fakeJava(t, sleepScript))
	first := startApp(t, c, 1)
	eventually.True(t, "the first executor", func() bool { return running(first) == 1 })
	attack := func() {
		self := w.Address()
		worker := sparkmsg.EndpointRef{Name: endpointWorker, Address: &self}
		for _, m := range c.Running() {
			master := m.Address()
			for _, id := range []string{w.id, "impostor"} {
				forge(t, master, self, endpointMaster,
					&sparkmsg.RegisterWorker{ID: id, Host: self.Host, Port: self.Port, Worker: worker},
					&sparkmsg.WorkerSchedulerStateResponse{ID: id},
					&sparkmsg.WorkerDecommissioning{ID: w.id, WorkerRef: worker})
			}
			forge(t, master, first.Address(), endpointMaster, &sparkmsg.UnregisterApplication{AppID: first.ID()})
			forged := launch("forged", 0, master)
			require.NoError(t, forged.AppDesc.Bind(sparkmsg.WireB))
			forge(t, self, master, endpointWorker, &sparkmsg.MasterChanged{Master: ref(master)}, forged)
		}
	}
	for _, step := range []func(){attack, func() { c.Leader().Kill() }, attack} {
		step()
		a := startApp(t, c, 1)
		eventually.True(t, "an executor of a new application", func() bool { return running(a) == 1 })
	}
	v := w.View()
	assert.Len(t, v.Executors, 4)
	assert.Empty(t, v.FinishedExecutors)
	assert.Empty(t, first.Removed())
	eventually.True(t, "a logged refusal", func() bool { return strings.Contains(w.log.String(), "message refused") })
}
