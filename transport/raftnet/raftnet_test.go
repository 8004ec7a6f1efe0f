package raftnet

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var fullHello = Hello{
	Kind: KindWatch, Target: "t", Refusal: &Refusal{RefusedKind, "reason"}, ClusterID: "c", NodeID: "n", BootID: "b",
	Address: "a:7077", Cluster: []string{"a:7077", "b:7077"}, WebURL: "http://a:8080", RESTURL: "http://a:6066",
	Release: "1.0", MaxVersion: 3, ClusterVersion: 2, LeaderID: "l", TransferTo: "n", Disk: DiskHealth{"full", true},
}

var watchMessages = []WatchMessage{
	{}, {Update: &fullHello}, {Goodbye: true}, {NotMember: true}, {Campaign: math.MaxUint64},
	{LeaderQuery: &LeaderQuery{Seq: 1, BootID: "b"}},
	{LeaderReport: &LeaderReport{Seq: 1, Exited: true, Term: 9, LastIndex: 300, LastTerm: 8}},
	{Digest: &Digest{Index: 1 << 60, Hash: "d"}}, {MajorityDigest: &Digest{Term: 3, Index: 4, Hash: "d"}},
	{ProbeQuery: &ProbeQuery{Seq: 1, Host: "w", Port: 7078}}, {ProbeReport: &ProbeReport{Seq: 1, Reached: true}},
}

func encode[T any](t testing.TB, write func(io.Writer, T) error, v T) []byte {
	var b bytes.Buffer
	require.NoError(t, write(&b, v))
	return b.Bytes()
}

func frame(body string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

func helloFrame(body string) []byte { return append([]byte{Magic, ProtocolVersion}, frame(body)...) }

func TestHelloRoundTrip(t *testing.T) {
	for _, want := range []Hello{fullHello, {}} {
		r := bytes.NewReader(append(encode(t, WriteHello, want), "rest"...))
		got, err := ReadHello(r)
		require.NoError(t, err)
		assert.Equal(t, want, got)
		assert.Equal(t, len("rest"), r.Len(), "bytes left after the Hello")
	}
}

// Other releases send and expect exactly these bytes.
func TestWireFormat(t *testing.T) {
	const hello = `{"kind":"watch","target":"t","refusal":{"code":"kind","reason":"reason"},"cluster_id":"c",` +
		`"node_id":"n","boot_id":"b","address":"a:7077","cluster":["a:7077","b:7077"],"web_url":"http://a:8080",` +
		`"rest_url":"http://a:6066","release":"1.0","max_version":3,"cluster_version":2,` +
		`"failover_timeout_ns":0,"leader_id":"l","transfer_to":"n","disk":{"problem":"full","unwritable":true}}`
	got := encode(t, WriteHello, fullHello)
	assert.Equal(t, helloFrame(hello), got, "Hello")
	for i, want := range []string{
		`{}`, `{"update":` + hello + `}`, `{"goodbye":true}`, `{"not_member":true}`,
		`{"campaign":18446744073709551615}`,
		`{"leader_query":{"seq":1,"boot_id":"b"}}`,
		`{"leader_report":{"seq":1,"exited":true,"leaderless":false,"term":9,"last_index":300,"last_term":8}}`,
		`{"digest":{"index":1152921504606846976,"hash":"d"}}`, `{"majority_digest":{"term":3,"index":4,"hash":"d"}}`,
		`{"probe_query":{"seq":1,"host":"w","port":7078}}`,
		`{"probe_report":{"seq":1,"reached":true,"isolated":false}}`,
	} {
		assert.Equal(t, string(frame(want)), string(encode(t, WriteWatch, watchMessages[i])))
		got, err := ReadWatch(bytes.NewReader(frame(want)))
		require.NoError(t, err, want)
		assert.Equal(t, watchMessages[i], got)
	}
}

func TestUnknownFieldsAreIgnored(t *testing.T) {
	h, err := ReadHello(bytes.NewReader(helloFrame(`{"node_id":"n","later":[1]}`)))
	require.NoError(t, err)
	assert.Equal(t, "n", h.NodeID)
	later := bytes.NewReader(frame(`{"later":{}}`))
	m, err := ReadWatch(later)
	require.NoError(t, err)
	assert.Equal(t, WatchMessage{}, m)
}

func TestReadHelloRejectsInvalidInput(t *testing.T) {
	for name, tc := range map[string]struct {
		input []byte
		want  error
	}{
		"magic":    {append([]byte{0, ProtocolVersion}, frame("{}")...), ErrProtocol},
		"version":  {append([]byte{Magic, ProtocolVersion + 1}, frame("{}")...), ErrProtocol},
		"too long": {[]byte{Magic, ProtocolVersion, 0xFF, 0, 0, 0}, ErrProtocol},
		"empty":    {helloFrame(""), ErrProtocol},
		"long ID": {helloFrame(`{"node_id":"` + strings.Repeat("x", maxIdentityBytes+1) + `"}`),
			ErrProtocol},
		"wrong type":             {helloFrame(`{"node_id":1}`), ErrProtocol},
		"refusal without a code": {helloFrame(`{"refusal":{}}`), ErrProtocol},
		"truncated":              {helloFrame("{}")[:7], io.ErrUnexpectedEOF},
	} {
		h, err := ReadHello(bytes.NewReader(tc.input))
		assert.ErrorIs(t, err, tc.want, "%s: got %+v", name, h)
	}
}

// fuzzRoundTrip checks that a value that was read survives being written and read again.
func fuzzRoundTrip[T any](f *testing.F, read func(io.Reader) (T, error), write func(io.Writer, T) error, seeds ...T) {
	for _, seed := range seeds {
		f.Add(encode(f, write, seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := read(bytes.NewReader(b))
		if err != nil {
			return
		}
		encoded := encode(t, write, v)
		again, err := read(bytes.NewReader(encoded))
		if len(encoded) <= maxFrameBytes {
			require.NoError(t, err)
			assert.Empty(t, cmp.Diff(v, again), "changed in a round trip")
		}
	})
}

func FuzzReadHello(f *testing.F) { fuzzRoundTrip(f, ReadHello, WriteHello, fullHello, Hello{}) }

func FuzzReadWatch(f *testing.F) { fuzzRoundTrip(f, ReadWatch, WriteWatch, watchMessages...) }

// testConfig returns a configuration without Dial that admits all requests and retries none.
func testConfig(id raft.ServerID, addr string) TransportConfig {
	return TransportConfig{
		LocalID: id, LocalAddress: addr, Logger: hclog.NewNullLogger(),
		Timeout: time.Minute, TimeoutNowTTL: time.Minute, Now: BootTime,
		Resolve:     func(_ raft.ServerID, addr raft.ServerAddress) raft.ServerAddress { return addr },
		State:       func() (raft.RaftState, uint64) { return raft.Follower, 0 },
		Snapshot:    func() (index, term uint64) { return 0, 0 },
		Replicating: func(raft.ServerID, uint64) bool { return false },
		Spool: func(_ *raft.InstallSnapshotRequest, data io.Reader) (io.ReadCloser, error) {
			b, err := io.ReadAll(data)
			return io.NopCloser(bytes.NewReader(b)), err
		},
		BeforeSend: func(raft.ServerID, any) error { return nil },
		OnAck:      func(Ack) {},
		Admit:      func(any) error { return nil },
		Inspect:    func(any) error { return nil },
	}
}

// endpoint is a listening transport without a Raft behind it.
type endpoint struct {
	addr  string
	id    raft.ServerID
	trans *Transport
}

func newEndpoint(t *testing.T, id string, edits ...func(*TransportConfig)) *endpoint {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	e := &endpoint{id: raft.ServerID(id), addr: ln.Addr().String()}
	var served sync.WaitGroup
	cfg := testConfig(e.id, e.addr)
	cfg.Dial = func(target, addr string, _ time.Duration) (net.Conn, error) {
		c, _, err := Network{}.Dial(t.Context(), addr, Hello{Kind: KindRaft, NodeID: id, Target: target})
		return c, err
	}
	for _, edit := range edits {
		edit(&cfg)
	}
	e.trans = NewTransport(cfg)
	served.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			c, _, err = Network{}.Accept(c, func(h Hello) Hello {
				if h.Target != id {
					return Hello{Refusal: Refusef(RefusedWrongNode, "not %s", h.Target)}
				}
				return Hello{NodeID: id}
			})
			if err == nil {
				e.trans.Serve(c)
			}
		}
	})
	t.Cleanup(func() {
		ln.Close()
		served.Wait()
		assert.NoError(t, e.trans.Close())
	})
	return e
}

func (e *endpoint) timeoutNow(to *endpoint) error {
	return e.trans.TimeoutNow(to.id, raft.ServerAddress(to.addr), &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
}

// respond handles the endpoint's incoming RPCs until the test ends.
func (e *endpoint) respond(t *testing.T, handle func(request any) any) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case rpc := <-e.trans.Consumer():
				rpc.Respond(handle(rpc.Command), nil)
			case <-done:
				return
			}
		}
	})
	t.Cleanup(func() {
		close(done)
		wg.Wait()
	})
}

func TestAckCarriesSendTime(t *testing.T) {
	var acks []Ack
	a := newEndpoint(t, "a", func(cfg *TransportConfig) { cfg.OnAck = func(ack Ack) { acks = append(acks, ack) } })
	b := newEndpoint(t, "b")
	responses := map[uint64]raft.AppendEntriesResponse{
		10: {Term: 5, Success: true},
		20: {Term: 5, NoRetryBackoff: true},
		30: {Term: 6, Success: true},
	}
	var received atomic.Int64
	b.respond(t, func(request any) any {
		received.CompareAndSwap(0, int64(BootTime()))
		return responses[request.(*raft.AppendEntriesRequest).PrevLogEntry]
	})
	start := BootTime()
	for _, prev := range []uint64{10, 20, 30} {
		req := &raft.AppendEntriesRequest{Term: 5, PrevLogEntry: prev, Entries: []*raft.Log{{Index: prev + 1}}}
		err := a.trans.AppendEntries("b", raft.ServerAddress(b.addr), req, &raft.AppendEntriesResponse{})
		require.NoError(t, err)
	}
	require.Len(t, acks, 1, "want only the successful append in the same term")
	ack := acks[0]
	assert.Equal(t, Ack{Peer: "b", Term: 5, Sent: ack.Sent, Match: 11}, ack)
	assert.GreaterOrEqual(t, ack.Sent, start, "sent before the start")
	assert.LessOrEqual(t, int64(ack.Sent), received.Load(), "sent after it was received")
}

// A pipeline can deadlock (hashicorp/raft #612) and would not renew the lease.
func TestPipeliningIsOff(t *testing.T) {
	a := newEndpoint(t, "a")
	_, err := a.trans.AppendEntriesPipeline("b", "b:7077")
	assert.ErrorIs(t, err, raft.ErrPipelineReplicationNotSupported)
}

func TestRefusalReachesDialer(t *testing.T) {
	a, b := newEndpoint(t, "a"), newEndpoint(t, "b")
	err := a.trans.RequestVote("x", raft.ServerAddress(b.addr), &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
	assert.Equal(t, RefusedWrongNode, CodeOf(err), "got %v", err)
}

func TestInjectedAndInspectedRPCs(t *testing.T) {
	var a *endpoint
	a = newEndpoint(t, "a", func(cfg *TransportConfig) {
		// The sender must have seen the refusal before it stops: Inspect can run ahead of its last read of the data.
		cfg.Replicating = func(id raft.ServerID, _ uint64) bool { return a.trans.Replication(id).Err == nil }
	})
	refused := errors.New("rejected by the test")
	b := newEndpoint(t, "b", func(cfg *TransportConfig) {
		cfg.Inspect = func(any) error { return refused }
	})
	b.respond(t, func(command any) any {
		if c, ok := command.(*raft.TimeoutNowRequest); assert.True(t, ok, "injected a %T", command) {
			assert.EqualValues(t, 3, c.ProtocolVersion)
			assert.Equal(t, "b", string(c.ID))
			assert.Equal(t, b.addr, string(c.Addr))
		}
		return &raft.TimeoutNowResponse{}
	})
	assert.NoError(t, b.trans.InjectTimeoutNow(0))
	data := strings.NewReader(strings.Repeat("s", 1<<20))
	err := a.trans.InstallSnapshot("b", raft.ServerAddress(b.addr),
		&raft.InstallSnapshotRequest{Size: int64(data.Len())}, &raft.InstallSnapshotResponse{}, data)
	assert.ErrorContains(t, err, refused.Error(), "want the error from Inspect")
	assert.NoError(t, b.trans.Close())
	assert.ErrorIs(t, b.trans.InjectTimeoutNow(0), raft.ErrTransportShutdown, "after Close")
}

func TestBootTimeAdvances(t *testing.T) {
	a := BootTime()
	time.Sleep(time.Millisecond)
	b := BootTime()
	assert.Greater(t, b, a)
	assert.LessOrEqual(t, b-a, time.Hour)
}

func TestRequestVoteRetriesDeadConnection(t *testing.T) {
	a, b := newEndpoint(t, "a"), newEndpoint(t, "b")
	b.respond(t, func(any) any { return &raft.RequestVoteResponse{Granted: true} })
	vote := func() error {
		var resp raft.RequestVoteResponse
		return a.trans.RequestVote("b", raft.ServerAddress(b.addr), &raft.RequestVoteRequest{}, &resp)
	}
	require.NoError(t, vote())
	// Simulate a restart of the peer, which leaves a dead connection in the pool.
	b.trans.stream.mu.Lock()
	for c := range b.trans.stream.conns {
		c.Close()
	}
	b.trans.stream.mu.Unlock()
	assert.NoError(t, vote(), "the vote request was not retried")
}

// A voter with a slow disk can take longer than Timeout to save its vote, in every election.
func TestRequestVoteWaitsForSlowVoter(t *testing.T) {
	attempts := 0
	saved := make(chan struct{})
	a := newEndpoint(t, "a", func(cfg *TransportConfig) {
		cfg.Timeout = 100 * time.Millisecond
		cfg.State = func() (raft.RaftState, uint64) { return raft.Candidate, 7 }
		cfg.BeforeSend = func(raft.ServerID, any) error {
			if attempts++; attempts == 3 {
				close(saved)
			}
			return nil
		}
	})
	b := newEndpoint(t, "b")
	b.respond(t, func(any) any {
		select {
		case <-saved:
		case <-t.Context().Done():
		}
		return &raft.RequestVoteResponse{Granted: true}
	})
	var resp raft.RequestVoteResponse
	err := a.trans.RequestVote("b", raft.ServerAddress(b.addr), &raft.RequestVoteRequest{Term: 6}, &resp)
	assert.Error(t, err, "the request of an election that is over did not time out")
	err = a.trans.RequestVote("b", raft.ServerAddress(b.addr), &raft.RequestVoteRequest{Term: 7}, &resp)
	require.NoError(t, err)
	assert.True(t, resp.Granted, "the vote was not granted")
}

// Raft sends heartbeats until its replication to a follower has ended, even if it no longer leads.
func TestFormerLeaderSendsNoHeartbeats(t *testing.T) {
	var leading atomic.Bool
	a := newEndpoint(t, "a", func(cfg *TransportConfig) {
		cfg.Replicating = func(raft.ServerID, uint64) bool { return leading.Load() }
	})
	b := newEndpoint(t, "b")
	b.respond(t, func(any) any { return &raft.AppendEntriesResponse{Success: true} })
	heartbeat := func() error {
		return a.trans.AppendEntries("b", raft.ServerAddress(b.addr), &raft.AppendEntriesRequest{Term: 1},
			&raft.AppendEntriesResponse{})
	}
	leading.Store(true)
	require.NoError(t, heartbeat())
	leading.Store(false)
	assert.ErrorIs(t, heartbeat(), errNotReplicating, "heartbeat after stepping down")
}

// Raft's shutdown waits for its RPCs, which raft.NetworkTransport.Close leaves running.
func TestCloseEndsPendingRPC(t *testing.T) {
	patient := func(cfg *TransportConfig) { cfg.Timeout = time.Hour }
	a, b := newEndpoint(t, "a", patient), newEndpoint(t, "b", patient)
	done := make(chan error, 1)
	go func() {
		done <- a.trans.RequestVote("b", raft.ServerAddress(b.addr), &raft.RequestVoteRequest{},
			&raft.RequestVoteResponse{})
	}()
	<-b.trans.Consumer() // and never respond
	require.NoError(t, a.trans.Close())
	assert.Error(t, <-done, "the request succeeded without a response")
}
