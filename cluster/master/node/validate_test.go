package node

import (
	"bytes"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/transport/raftnet"
)

func encodeServers(servers ...raft.Server) []byte {
	return raft.EncodeConfiguration(raft.Configuration{Servers: servers})
}

// Each of these requests makes Raft panic, at once or at the next start, or leaves the node without a usable state.
func TestInvalidRequestsAreRejected(t *testing.T) {
	t.Parallel()
	c := startAll(t, 1, nil)
	m := c.members[0]
	c.proposeMany(3)
	n := m.node
	transport := forgingTransport(t, nil, m, m.hello(raftnet.KindRaft, "forger", m.addr))
	defer transport.Close()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("forger"), Addr: []byte("f:1")}
	term, last := n.raft().CurrentTerm(), n.raft().LastIndex()
	var state bytes.Buffer
	require.NoError(t, n.Snapshot().Write(&state))
	check := func(name string, err error) {
		t.Helper()
		assert.ErrorContains(t, err, "invalid Raft request", name)
	}

	type snapshot = raft.InstallSnapshotRequest
	for name, edit := range map[string]func(*snapshot){
		"no configuration":       func(r *snapshot) { r.Configuration = nil },
		"undecodable":            func(r *snapshot) { r.Configuration = []byte{0xC1} },
		"no servers":             func(r *snapshot) { r.Configuration = encodeServers() },
		"duplicate ID":           func(r *snapshot) { r.Configuration = encodeServers(voter("a", "a"), voter("a", "b")) },
		"duplicate address":      func(r *snapshot) { r.Configuration = encodeServers(voter("a", "a"), voter("b", "a")) },
		"empty ID":               func(r *snapshot) { r.Configuration = encodeServers(voter("", "a")) },
		"late configuration":     func(r *snapshot) { r.ConfigurationIndex = r.LastLogIndex + 1 },
		"version 0":              func(r *snapshot) { r.SnapshotVersion = 0 },
		"negative size":          func(r *snapshot) { r.Size = -1 },
		"truncated state":        func(r *snapshot) { r.Size = 10 },
		"index overflow":         func(r *snapshot) { r.LastLogIndex = math.MaxUint64 },
		"future term":            func(r *snapshot) { r.LastLogTerm = r.Term + 1 },
		"state beyond the index": func(r *snapshot) { r.LastLogIndex = last - 1 },
		"replaces a commit":      func(r *snapshot) { r.LastLogIndex, r.LastLogTerm = last, term+1 },
		"second leader":          func(r *snapshot) { r.Term = term },
	} {
		r := &snapshot{
			RPCHeader: header, SnapshotVersion: raft.SnapshotVersionMax, Term: term + 1, LastLogIndex: last + 10,
			LastLogTerm: term, Configuration: encodeServers(voter("a", "a")), ConfigurationIndex: 1,
			Size: int64(state.Len()),
		}
		edit(r)
		data := bytes.NewReader(state.Bytes()[:max(r.Size, 0)])
		check("snapshot: "+name, transport.InstallSnapshot("", "", r, &raft.InstallSnapshotResponse{}, data))
	}

	type request = raft.AppendEntriesRequest
	for name, edit := range map[string]func(*request){
		"nil entry":          func(r *request) { r.Entries[0] = nil },
		"gap":                func(r *request) { r.Entries[0].Index++ },
		"unknown type":       func(r *request) { r.Entries[0].Type = 99 },
		"deprecated type":    func(r *request) { r.Entries[0].Type = raft.LogAddPeerDeprecated },
		"bad configuration":  func(r *request) { r.Entries[0].Type = raft.LogConfiguration },
		"bad checksum":       func(r *request) { r.Entries[0].Data[0]++ },
		"decreasing term":    func(r *request) { r.Entries[0].Term = term - 1 },
		"future term":        func(r *request) { r.Entries[0].Term = r.Term + 1 },
		"replaces a commit":  func(r *request) { r.PrevLogEntry, r.Entries[0].Index = last-1, last },
		"anonymous":          func(r *request) { r.ID = nil },
		"overlong sender ID": func(r *request) { r.ID = make([]byte, 1<<20) },
	} {
		r := &request{
			RPCHeader: header, Term: term + 1, PrevLogEntry: last, PrevLogTerm: term, LeaderCommitIndex: last + 2,
			Entries: []*raft.Log{{Index: last + 1, Term: term + 1, Data: raftstore.AddChecksum([]byte("x"))}},
		}
		edit(r)
		check("append: "+name, transport.AppendEntries("", "", r, &raft.AppendEntriesResponse{}))
	}

	// Raft does not check that a candidate without an ID is a member.
	anonymous := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	check("vote", transport.RequestVote("", "", &raft.RequestVoteRequest{
		RPCHeader: anonymous, Term: term + 1, LeadershipTransfer: true,
	}, &raft.RequestVoteResponse{}))
	check("TimeoutNow",
		transport.TimeoutNow("", "", &raft.TimeoutNowRequest{RPCHeader: anonymous}, &raft.TimeoutNowResponse{}))

	assert.True(t, n.instance.Load().leadsIn(term), "a rejected request deposed the leader")
	m.kill()
	m.start()
	c.propose()
}

// discardFSM is a state machine without state.
type discardFSM struct{ raft.FSM }

func (discardFSM) Apply(*raft.Log) any         { return nil }
func (discardFSM) Restore(io.ReadCloser) error { return nil }

// FuzzValidateRequest decodes a request as Raft's transport does. If it is valid, Raft must process it without a panic.
func FuzzValidateRequest(f *testing.F) {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("a"), Addr: []byte("a:1")}
	servers := encodeServers(voter("a", "a:1"), voter("b", "b:1"))
	for _, seed := range []any{
		raft.AppendEntriesRequest{RPCHeader: header, Term: 2, LeaderCommitIndex: 3, Entries: []*raft.Log{
			{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: servers},
			{Index: 2, Term: 2, Type: raft.LogNoop},
			{Index: 3, Term: 2, Data: raftstore.AddChecksum([]byte("x"))},
		}},
		raft.InstallSnapshotRequest{
			RPCHeader: header, SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: 9, LastLogTerm: 2,
			Configuration: servers, ConfigurationIndex: 1, Size: 1,
		},
	} {
		var encoded []byte
		require.NoError(f, codec.NewEncoderBytes(&encoded, &codec.MsgpackHandle{}).Encode(seed))
		f.Add(encoded)
	}
	f.Add([]byte("\x81\xa7Entries\xdd\x7f\xff\xff\xff\xc0"))  // announces 2^31 entries
	f.Add([]byte("\x81\xa1x" + strings.Repeat("\x91", 2000))) // deeply nested
	f.Fuzz(func(t *testing.T, encoded []byte) {
		for _, request := range []any{&raft.AppendEntriesRequest{}, &raft.InstallSnapshotRequest{}} {
			if codec.NewDecoder(bytes.NewReader(encoded), &codec.MsgpackHandle{}).Decode(request) == nil &&
				validateRequest(request) == nil {
				passToRaft(t, request)
			}
		}
	})
}

// scriptedTransport lets a test deliver RPCs.
type scriptedTransport struct {
	raft.Transport
	rpcs chan raft.RPC
}

func (s scriptedTransport) Consumer() <-chan raft.RPC { return s.rpcs }

// passToRaft lets a new Raft node process a request.
func passToRaft(t *testing.T, request any) {
	conf := raft.DefaultConfig()
	conf.LocalID, conf.Logger = "b", hclog.NewNullLogger()
	store, transport := raft.NewInmemStore(), scriptedTransport{offlineTransport(), make(chan raft.RPC)}
	r, err := raft.NewRaft(conf, discardFSM{}, store, store, raft.NewInmemSnapshotStore(), transport)
	require.NoError(t, err)
	response := make(chan raft.RPCResponse, 1)
	transport.rpcs <- raft.RPC{Command: request, Reader: strings.NewReader("s"), RespChan: response}
	<-response
	assert.NoError(t, r.Shutdown().Error())
}
