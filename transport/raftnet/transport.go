package raftnet

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// maxIdleConns is the number of idle connections that are pooled per peer.
const maxIdleConns = 4

// ErrStaleTimeoutNow rejects a TimeoutNow request that is for an earlier term, and the vote requests that follow from
// one that is older than TimeoutNowTTL.
var ErrStaleTimeoutNow = errors.New("stale TimeoutNow request")

var (
	errTargetTimeout = errors.New("timed out waiting for the target of the leadership transfer")
	errRaftBusy      = errors.New("previous heartbeat is still queued")
)

// Ack records that a follower accepted an append or a heartbeat.
type Ack struct {
	Peer raft.ServerID
	Term uint64
	// Sent is the time on TransportConfig.Now just before the request was sent.
	Sent time.Duration
	// Match is the last index that the request proves to be on the follower's disk. It is 0 for a heartbeat.
	Match uint64
}

// TransportConfig configures a Transport. Fields are required unless noted. The functions are called concurrently.
type TransportConfig struct {
	LocalID      raft.ServerID
	LocalAddress string
	Logger       hclog.Logger
	// Timeout limits a heartbeat or an election RPC. Replication fails only if a connection is idle for this long.
	Timeout time.Duration
	// TimeoutNowTTL limits how long after the arrival of a TimeoutNow request this node may request votes because of
	// it, and how long its sender waits for the response.
	TimeoutNowTTL time.Duration
	// Now reads the boot clock.
	Now func() time.Duration

	// Dial opens a KindRaft connection to the node with the given ID.
	Dial func(id, address string, timeout time.Duration) (net.Conn, error)
	// Resolve returns the current address of a node, given the one in Raft's configuration.
	Resolve func(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress
	// State returns Raft's current role and term.
	State func() (raft.RaftState, uint64)
	// Snapshot returns the last entry of the snapshot that Raft has taken or installed last, or zeros.
	Snapshot func() (index, term uint64)
	// Replicating reports whether this node leads in the given term and the follower is a member.
	Replicating func(follower raft.ServerID, term uint64) bool
	// Spool stores the data of an incoming snapshot and returns a reader for it. It may block.
	Spool func(req *raft.InstallSnapshotRequest, data io.Reader) (io.ReadCloser, error)

	// BeforeSend can fail an outgoing RPC without sending it.
	BeforeSend func(to raft.ServerID, request any) error
	// AwaitTurn, which may be nil, delays a pre-vote request that has passed BeforeSend. If it returns false, the
	// request is not sent and counts as refused.
	AwaitTurn func() bool
	// OnAck is called for every Ack and must not block.
	OnAck func(Ack)
	// Admit can reject any incoming RPC before Raft sees it. It must not block.
	Admit func(request any) error
	// Inspect is like Admit, but is not called for heartbeats. It is called for one RPC at a time and may block.
	Inspect func(request any) error
}

// Transport wraps raft.NetworkTransport to report acknowledgements for the lease, filter RPCs in both directions, keep
// replication going over slow and failing links, and inject TimeoutNow requests for fast failover.
type Transport struct {
	*raft.NetworkTransport
	cfg       TransportConfig
	stream    *streamLayer
	consumer  chan raft.RPC
	forwarder sync.WaitGroup
	followers followers

	inspectMu       sync.Mutex   // held from the call of Inspect until the RPC has been handed to Raft
	deliverMu       sync.Mutex   // held while an RPC is handed to Raft
	heartbeatQueued atomic.Bool  // a heartbeat is waiting for deliverMu or for Raft
	timeoutNowAt    atomic.Int64 // arrival of the last TimeoutNow on the boot clock; 0 if it was injected
}

// NewTransport starts a transport.
func NewTransport(cfg TransportConfig) *Transport {
	stream := &streamLayer{
		local: address(cfg.LocalAddress), dial: cfg.Dial, accepted: make(chan net.Conn), closed: make(chan struct{}),
		conns: make(map[net.Conn]struct{}), timeout: cfg.Timeout,
	}
	t := &Transport{cfg: cfg, stream: stream, consumer: make(chan raft.RPC)}
	t.followers.byID = make(map[raft.ServerID]follower)
	stream.onProgress = t.onProgress
	t.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		// Timeout is not set, because the connections manage their own deadlines.
		Stream: stream, MaxPool: maxIdleConns, Logger: transportLogger{cfg.Logger},
		// This turns pipelining off. A pipeline can deadlock after a follower rejects an append (hashicorp/raft #612),
		// and it would bypass AppendEntries, which renews the lease.
		MaxRPCsInFlight: 1,
	})
	t.forwarder.Go(t.forward)
	return t
}

// Close implements raft.WithClose. It closes all connections and may be called more than once.
func (t *Transport) Close() error {
	defer t.forwarder.Wait()
	return t.NetworkTransport.Close()
}

// Serve takes ownership of an accepted KindRaft connection.
func (t *Transport) Serve(c net.Conn) {
	select {
	case t.stream.accepted <- c:
	case <-t.stream.closed:
		_ = c.Close() // the peer redials
	}
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.consumer }

// forward passes incoming RPCs, except heartbeats, to Raft.
func (t *Transport) forward() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			t.forwarder.Go(func() { // one per connection at most
				if response, err := t.receive(rpc); err != nil {
					reject(rpc, err)
				} else {
					rpc.Respond(response, nil)
				}
			})
		case <-t.stream.closed:
			return
		}
	}
}

// receive returns the response to an incoming RPC.
func (t *Transport) receive(rpc raft.RPC) (any, error) {
	if err := t.cfg.Admit(rpc.Command); err != nil {
		return nil, err
	}
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		return t.receiveAppend(req)
	case *raft.InstallSnapshotRequest:
		return t.receiveSnapshot(req, rpc.Reader)
	}
	return t.submit(rpc.Command, nil)
}

// submit passes an incoming request to Inspect and then to Raft, and waits for the response.
func (t *Transport) submit(request any, data io.Reader) (any, error) {
	response := make(chan raft.RPCResponse, 1)
	if err := t.inspectAndDeliver(raft.RPC{Command: request, Reader: data, RespChan: response}); err != nil {
		return nil, err
	}
	return t.await(response)
}

func (t *Transport) inspectAndDeliver(rpc raft.RPC) error {
	// Read both before Inspect, which may block.
	arrived := t.cfg.Now()
	_, term := t.cfg.State()
	t.inspectMu.Lock()
	defer t.inspectMu.Unlock()
	if err := t.cfg.Inspect(rpc.Command); err != nil {
		return err
	}
	t.deliverMu.Lock()
	defer t.deliverMu.Unlock()
	if _, ok := rpc.Command.(*raft.TimeoutNowRequest); ok {
		if err := t.checkNextTerm(term + 1); err != nil {
			return err
		}
		t.timeoutNowAt.Store(int64(arrived))
	}
	return t.deliver(rpc)
}

// SetHeartbeatHandler implements raft.Transport. Only a heartbeat for a follower in the same term takes Raft's fast
// path. Any other changes the term or the role, which is only safe on Raft's main goroutine.
func (t *Transport) SetHeartbeatHandler(fastPath func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if err := t.cfg.Admit(rpc.Command); err != nil {
			reject(rpc, err)
			return
		}
		role, term := t.cfg.State()
		req, ok := rpc.Command.(*raft.AppendEntriesRequest)
		if ok && role == raft.Follower && term == req.Term {
			fastPath(rpc)
			return
		}
		if err := t.queueHeartbeat(rpc); err != nil {
			reject(rpc, err)
		}
	})
}

// queueHeartbeat lets at most one heartbeat wait. Raft can be blocked on its disk for hours, while the leader times out
// and sends each new heartbeat on a new connection.
func (t *Transport) queueHeartbeat(rpc raft.RPC) error {
	if t.heartbeatQueued.Swap(true) {
		return errRaftBusy
	}
	defer t.heartbeatQueued.Store(false)
	t.deliverMu.Lock()
	defer t.deliverMu.Unlock()
	return t.deliver(rpc)
}

// InjectTimeoutNow makes Raft start an election at once and without a pre-vote, as at the end of a leadership transfer.
// This deposes a healthy leader, so the caller must know that there is none. If term is not 0 and is no longer the next
// term, because another node has started an election, it returns ErrStaleTimeoutNow.
func (t *Transport) InjectTimeoutNow(term uint64) error {
	t.deliverMu.Lock()
	defer t.deliverMu.Unlock()
	if term != 0 {
		if err := t.checkNextTerm(term); err != nil {
			return err
		}
	}
	t.timeoutNowAt.Store(0)
	return t.call(&raft.TimeoutNowRequest{RPCHeader: t.header()})
}

// checkNextTerm waits until Raft has processed all earlier RPCs, and then checks that an election would be for the
// given term. A TimeoutNow request carries no term, so a late one would depose a leader that has just been elected.
// The caller holds deliverMu.
func (t *Transport) checkNextTerm(want uint64) error {
	// Raft rejects an append for term 0 without side effects, unless it is still in term 0 itself.
	if _, term := t.cfg.State(); term > 0 {
		if err := t.call(&raft.AppendEntriesRequest{RPCHeader: t.header()}); err != nil {
			return err
		}
	}
	if _, term := t.cfg.State(); term+1 != want {
		return fmt.Errorf("%w: it was for term %d, but the next term is %d", ErrStaleTimeoutNow, want, term+1)
	}
	return nil
}

func (t *Transport) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.cfg.LocalID), Addr: []byte(t.cfg.LocalAddress),
	}
}

// deliver hands an RPC to Raft. The caller holds deliverMu.
func (t *Transport) deliver(rpc raft.RPC) error {
	select {
	case t.consumer <- rpc:
		return nil
	case <-t.stream.closed:
		return raft.ErrTransportShutdown
	}
}

// call hands a local request to Raft and waits for the response. The caller holds deliverMu.
func (t *Transport) call(request any) error {
	response := make(chan raft.RPCResponse, 1)
	if err := t.deliver(raft.RPC{Command: request, RespChan: response}); err != nil {
		return err
	}
	_, err := t.await(response)
	return err
}

func (t *Transport) await(response <-chan raft.RPCResponse) (any, error) {
	select {
	case r := <-response:
		return r.Response, r.Error
	case <-t.stream.closed:
		return nil, raft.ErrTransportShutdown
	}
}

// reject responds to an incoming RPC with an error.
func reject(rpc raft.RPC, err error) {
	if rpc.Reader != nil {
		_, _ = io.Copy(io.Discard, rpc.Reader) // the sender reads the response only after it has written the snapshot
	}
	rpc.Respond(struct{}{}, err) // decodes as the zero value of every response type, which grants nothing
}

// prepare applies BeforeSend and returns the address to dial, which is also the key of the connection pool.
func (t *Transport) prepare(id raft.ServerID, addr raft.ServerAddress, request any) (raft.ServerAddress, error) {
	if t.IsShutdown() {
		return "", raft.ErrTransportShutdown
	}
	if err := t.cfg.BeforeSend(id, request); err != nil {
		return "", err
	}
	return raft.ServerAddress(id) + targetSeparator + t.cfg.Resolve(id, addr), nil
}

// sendWithRetry sends an election RPC, and sends it again if its pooled connection turns out to be dead. The pool keeps
// connections to processes that have exited, and Raft counts a failed vote request as a rejection, which costs an
// election timeout.
func sendWithRetry[Req, Resp any](t *Transport, send func(raft.ServerID, raft.ServerAddress, Req, Resp) error,
	id raft.ServerID, addr raft.ServerAddress, req Req, resp Resp,
) error {
	target, err := t.prepare(id, addr, req)
	if err != nil {
		return err
	}
	for range maxIdleConns + sparesPerPeer + 1 {
		err = send(id, target, req, resp)
		if !isClosedByPeer(err) {
			break
		}
	}
	return err
}

// EncodePeer implements raft.Transport. This node advertises its current address, even if the configuration still has
// an older one.
func (t *Transport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	if id == t.cfg.LocalID {
		return []byte(t.cfg.LocalAddress)
	}
	return []byte(addr)
}

// appendOnce sends one append or heartbeat and reports its acknowledgement.
func (t *Transport) appendOnce(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse,
) error {
	ack := Ack{Peer: id, Term: req.Term, Sent: t.cfg.Now(), Match: req.PrevLogEntry + uint64(len(req.Entries))}
	err := t.NetworkTransport.AppendEntries(id, target, req, resp)
	if err == nil && resp.Success && resp.Term == req.Term {
		t.cfg.OnAck(ack)
	}
	return err
}

// RequestVote implements raft.Transport. A request that times out is repeated for as long as the election lasts: the
// voter may still be saving its vote, and then grants it again without another write.
func (t *Transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse,
) error {
	for {
		start := t.cfg.Now()
		err := t.requestVoteOnce(id, addr, req, resp)
		if err == nil || t.cfg.Now()-start < t.cfg.Timeout {
			return err
		}
		if role, term := t.cfg.State(); role != raft.Candidate || term != req.Term {
			return err
		}
	}
}

func (t *Transport) requestVoteOnce(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse,
) error {
	arrived := time.Duration(t.timeoutNowAt.Load())
	expired := arrived != 0 && t.cfg.Now()-arrived > t.cfg.TimeoutNowTTL
	if req.LeadershipTransfer && expired {
		return ErrStaleTimeoutNow
	}
	return sendWithRetry(t, t.NetworkTransport.RequestVote, id, addr, req, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse,
) error {
	if t.cfg.AwaitTurn != nil && t.cfg.BeforeSend(id, req) == nil && !t.cfg.AwaitTurn() {
		resp.Term = req.Term
		resp.Granted = false
		return nil
	}
	return sendWithRetry(t, t.NetworkTransport.RequestPreVote, id, addr, req, resp)
}

// TimeoutNow implements raft.Transport. Raft rejects writes until it returns, so it waits no longer than TimeoutNowTTL
// for a target that may be paused. It is up to the target's Inspect to reject the request when it resumes.
func (t *Transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, req *raft.TimeoutNowRequest,
	resp *raft.TimeoutNowResponse,
) error {
	var response raft.TimeoutNowResponse
	done := make(chan error, 1)
	// The goroutine exits after Timeout at the latest, or when the transport is closed.
	go func() { done <- sendWithRetry(t, t.NetworkTransport.TimeoutNow, id, addr, req, &response) }()
	select {
	case err := <-done:
		*resp = response
		return err
	case <-time.After(t.cfg.TimeoutNowTTL):
		return errTargetTimeout
	}
}
