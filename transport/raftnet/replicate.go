package raftnet

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxAppendBytes limits the entries in one request, unless a single entry is larger. Raft only limits their number.
	maxAppendBytes = 256 << 10
	// appendSlice is how long AppendEntries keeps sending a batch before it lets Raft commit the part that was sent.
	appendSlice = 250 * time.Millisecond
	// The delay between two attempts doubles from minRetryDelay to maxRetryDelay.
	minRetryDelay = 5 * time.Millisecond
	maxRetryDelay = 100 * time.Millisecond
	// After a follower has rejected a snapshot, the delay doubles up to maxResendDelay: each attempt sends all of it.
	maxResendDelay = 5 * time.Second
)

var (
	errNotStored      = errors.New("the follower cannot write to its log")
	errNotReplicating = errors.New("no longer replicating to this follower")
	// errSnapshotRejected reaches the sender only as text.
	errSnapshotRejected = errors.New("snapshot rejected")
)

// Replication describes the replication to one follower. Times are on TransportConfig.Now.
type Replication struct {
	// Err is the error of the last attempt while a request is being retried, and FailingSince the time of the first.
	Err          error
	FailingSince time.Duration
	// Progress is when the follower last confirmed entries or a part of a snapshot, or 0. A repeated request counts only
	// once it has lasted longer than its earlier attempts.
	Progress time.Duration
}

// follower is the state of the replication to one node, which Raft drives from one goroutine.
type follower struct {
	Replication
	term  uint64
	needs uint64 // the first log entry that the leader must keep; 0 after a failed attempt
	// The number of keepaliveReceived bytes in the current attempt, and the most in any attempt of this request.
	keepalives, mostKeepalives int
}

// failAttempt records that the current request has failed and will be sent again.
func (f *follower) failAttempt(err error, now time.Duration) {
	if f.Err == nil {
		f.FailingSince = now
	}
	f.Err = err
	f.needs = 0
	f.keepalives = 0
}

// endRequest forgets the attempts of the current request.
func (f *follower) endRequest() {
	f.Err = nil
	f.FailingSince = 0
	f.keepalives = 0
	f.mostKeepalives = 0
}

type followers struct {
	mu   sync.Mutex
	byID map[raft.ServerID]follower
}

func (fs *followers) update(id raft.ServerID, change func(*follower)) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f := fs.byID[id]
	change(&f)
	fs.byID[id] = f
}

// Replication returns the state of the replication to a follower.
func (t *Transport) Replication(id raft.ServerID) Replication {
	t.followers.mu.Lock()
	defer t.followers.mu.Unlock()
	return t.followers.byID[id].Replication
}

// FirstNeeded returns the first log index that a follower needs to continue after the snapshot that it was sent last,
// or math.MaxUint64 if no follower does. Followers whose last request failed do not count.
func (t *Transport) FirstNeeded() uint64 {
	t.followers.mu.Lock()
	defer t.followers.mu.Unlock()
	first := uint64(math.MaxUint64)
	for id, f := range t.followers.byID {
		if f.needs > 0 && t.cfg.Replicating(id, f.term) {
			first = min(first, f.needs)
		}
	}
	return first
}

// onProgress records that a follower has received more of the current request.
func (t *Transport) onProgress(id raft.ServerID) {
	t.followers.update(id, func(f *follower) {
		f.keepalives++
		if f.keepalives > f.mostKeepalives {
			f.mostKeepalives = f.keepalives
			f.Progress = t.cfg.Now()
		}
	})
}

// retry calls send until it succeeds or this node stops replicating to the follower. After each error that it sees,
// Raft doubles a delay, up to 10 s, which the follower's return does not interrupt. So Raft must see none.
func (t *Transport) retry(id raft.ServerID, addr raft.ServerAddress, term uint64, request any,
	send func(target raft.ServerAddress) error,
) error {
	defer t.followers.update(id, (*follower).endRequest)
	attempt := func() error {
		target, err := t.prepare(id, addr, request)
		if err != nil {
			return err
		}
		return send(target + replicationSuffix)
	}
	failed := false
	for delay := minRetryDelay; ; delay = min(2*delay, maxRetryDelay) {
		err := attempt()
		if err == nil {
			if failed {
				t.cfg.Logger.Debug("replication resumed", "peer", addr)
			}
			return nil
		}
		if t.IsShutdown() || !t.cfg.Replicating(id, term) {
			return err
		}
		t.followers.update(id, func(f *follower) { f.failAttempt(err, t.cfg.Now()) })
		if !failed {
			failed = true
			t.cfg.Logger.Debug("replication failed, retrying", "peer", addr,
				"request", fmt.Sprintf("%T", request), "error", err)
		}
		select {
		case <-time.After(delay):
		case <-t.stream.closed:
			return raft.ErrTransportShutdown
		}
		if !t.cfg.Replicating(id, term) {
			return err
		}
	}
}

// AppendEntries implements raft.Transport. A heartbeat is sent once. Entries are sent in requests of limited size, each
// of which is retried. If that takes long, AppendEntries returns early and shortens req.Entries to those that were
// sent: Raft derives the follower's position from req after the call.
func (t *Transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse,
) error {
	isHeartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
	if isHeartbeat {
		target, err := t.prepare(id, addr, req)
		if err != nil {
			return err
		}
		// After stepping down, Raft sends heartbeats until its last transfer has ended. They would prevent an election.
		if !t.cfg.Replicating(id, req.Term) {
			return errNotReplicating
		}
		return t.appendOnce(id, target, req, resp)
	}
	start := t.cfg.Now()
	part := *req
	rest := req.Entries
	for {
		part.Entries, rest = splitEntries(rest)
		err := t.retry(id, addr, req.Term, &part, func(target raft.ServerAddress) error {
			if err := t.appendOnce(id, target, &part, resp); err != nil {
				return err
			}
			// A follower that rejects an append because of its term or a mismatch says so.
			if !resp.Success && !resp.NoRetryBackoff && resp.Term == req.Term {
				return errNotStored
			}
			return nil
		})
		if err != nil {
			return err
		}
		if !resp.Success || len(part.Entries) == 0 {
			return nil
		}
		last := part.Entries[len(part.Entries)-1]
		t.followers.update(id, func(f *follower) {
			f.Progress = t.cfg.Now()
			if f.needs > 0 {
				f.needs = last.Index
			}
		})
		if len(rest) == 0 || t.cfg.Now()-start >= appendSlice {
			req.Entries = req.Entries[:len(req.Entries)-len(rest)]
			return nil
		}
		part.PrevLogEntry, part.PrevLogTerm = last.Index, last.Term
	}
}

// splitEntries returns the entries for the next request and the remaining ones.
func splitEntries(entries []*raft.Log) (next, rest []*raft.Log) {
	size := 0
	for i, e := range entries {
		size += len(e.Data)
		if size > maxAppendBytes && i > 0 {
			return entries[:i], entries[i:]
		}
	}
	return entries, nil
}

// InstallSnapshot implements raft.Transport. The transfer is retried, so data must be an io.Seeker.
func (t *Transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	seeker, ok := data.(io.Seeker)
	if !ok {
		return fmt.Errorf("send snapshot: %T cannot seek", data)
	}
	// A deposed leader leaves the link to its successor's snapshot.
	whileLeading := readerFunc(func(p []byte) (int, error) {
		if !t.cfg.Replicating(id, req.Term) {
			return 0, errNotReplicating
		}
		return data.Read(p)
	})
	var rejection error
	var delay, resendAt time.Duration
	return t.retry(id, addr, req.Term, req, func(target raft.ServerAddress) error {
		if rejection != nil && t.cfg.Now() < resendAt {
			return rejection
		}
		if _, err := seeker.Seek(0, io.SeekStart); err != nil {
			return err
		}
		t.followers.update(id, func(f *follower) {
			f.term = req.Term
			f.needs = req.LastLogIndex
		})
		err := t.NetworkTransport.InstallSnapshot(id, target, req, resp, whileLeading)
		if err != nil && strings.HasPrefix(err.Error(), errSnapshotRejected.Error()) {
			delay = min(max(2*delay, maxRetryDelay), maxResendDelay)
			rejection = err
			resendAt = t.cfg.Now() + delay
		}
		return err
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// receiveAppend passes an append to Raft, and corrects Raft's handling of a log that diverges from the leader's.
func (t *Transport) receiveAppend(req *raft.AppendEntriesRequest) (any, error) {
	// Raft commits up to the end of the local log, which beyond this request may not be the leader's.
	prev := req.PrevLogEntry
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, prev+uint64(len(req.Entries)))
	response, err := t.submit(req, nil)
	resp, ok := response.(*raft.AppendEntriesResponse)
	if !ok || !resp.NoRetryBackoff || prev > resp.LastLog {
		return response, err
	}
	index, term := t.cfg.Snapshot()
	isSnapshot := func(e *raft.Log) bool { return e.Index == index && e.Term == term }
	i := slices.IndexFunc(req.Entries, isSnapshot)
	followsSnapshot := prev == index && req.PrevLogTerm == term
	if i >= 0 || followsSnapshot {
		// The request matches the snapshot, but Raft looked only in the log. It skips that check for index 0.
		req.PrevLogEntry, req.PrevLogTerm = 0, 0
		req.Entries = req.Entries[i+1:]
		return t.submit(req, nil)
	}
	// The leader continues after LastLog or goes back by one entry, whichever is further. Doubling the distance from the
	// end of the log finds a match in a logarithmic number of round trips.
	resp.LastLog = max(index, prev-min(prev, resp.LastLog-prev+1))
	return resp, err
}

// receiveSnapshot passes a snapshot to Raft once it has arrived completely. Raft reads it on its main goroutine, which
// takes no part in elections meanwhile.
func (t *Transport) receiveSnapshot(req *raft.InstallSnapshotRequest, data io.Reader) (any, error) {
	spooled, err := t.cfg.Spool(req, data)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errSnapshotRejected, err)
	}
	defer spooled.Close()
	return t.submit(req, spooled)
}
