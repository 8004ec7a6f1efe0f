package node

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
)

// Raft trusts its peers. It panics on a configuration that it cannot decode, on an unknown type of entry, and on an
// entry that it has committed but cannot read. The checks in this file reject the requests that lead there. No master
// sends one.

const (
	// maxLogIndex keeps arithmetic on indexes from overflowing.
	maxLogIndex = math.MaxInt64
	// maxSenderBytes limits the ID and address in a request, which Raft logs and saves with a vote.
	maxSenderBytes = 1 << 10
)

var errInvalidRequest = errors.New("invalid Raft request")

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", errInvalidRequest, fmt.Errorf(format, args...))
}

// validateRequest checks that a request is well formed.
func validateRequest(request any) error {
	if r, ok := request.(raft.WithRPCHeader); ok {
		h := r.GetRPCHeader()
		if len(h.ID) == 0 || len(h.Addr) == 0 || len(h.ID)+len(h.Addr) > maxSenderBytes {
			return invalidf("the sender's ID or address is missing or too long")
		}
	}
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		return validateEntries(r)
	case *raft.InstallSnapshotRequest:
		readable := r.SnapshotVersion == raft.SnapshotVersionMax && r.Size > 0
		plausible := r.LastLogTerm <= r.Term && r.LastLogIndex <= maxLogIndex && r.ConfigurationIndex <= r.LastLogIndex
		if !readable || !plausible {
			return invalidf("snapshot of version %d and %d bytes at index %d of term %d, with configuration %d",
				r.SnapshotVersion, r.Size, r.LastLogIndex, r.LastLogTerm, r.ConfigurationIndex)
		}
		return validateConfiguration(r.Configuration)
	}
	return nil
}

func validateEntries(r *raft.AppendEntriesRequest) error {
	index, term := r.PrevLogEntry, r.PrevLogTerm
	for _, e := range r.Entries {
		isNext := e != nil && index < maxLogIndex && e.Index == index+1
		if !isNext || e.Term < term || e.Term > r.Term {
			return invalidf("the entry after %d is missing or has an impossible term", index)
		}
		index, term = e.Index, e.Term
		switch e.Type {
		case raft.LogNoop, raft.LogBarrier:
		case raft.LogCommand:
			if _, err := raftstore.VerifyChecksum(index, e.Data); err != nil {
				return invalidf("checksum mismatch in entry %d", index) // err advises repairing the local disk
			}
		case raft.LogConfiguration:
			if err := validateConfiguration(e.Data); err != nil {
				return err
			}
		default:
			return invalidf("entry %d has the unknown type %d", index, e.Type)
		}
	}
	return nil
}

// validateConfiguration applies the rules by which Raft checks its own changes of the configuration.
func validateConfiguration(encoded []byte) (err error) {
	defer func() {
		if cause := recover(); cause != nil { // Raft's decoder has no other way to fail
			err = invalidf("%v", cause)
		}
	}()
	servers := members(raft.DecodeConfiguration(encoded).Servers)
	ids := make(map[raft.ServerID]bool)
	addresses := make(map[raft.ServerAddress]bool)
	for _, s := range servers {
		if s.ID == "" || s.Address == "" || ids[s.ID] || addresses[s.Address] {
			return invalidf("configuration with an empty or duplicate ID or address")
		}
		ids[s.ID] = true
		addresses[s.Address] = true
	}
	if len(servers.voters()) == 0 {
		return invalidf("configuration without voters")
	}
	return nil
}

// checkAgainstLog rejects a request that would replace committed entries, or a snapshot from a second leader of this
// node's term. Raft itself rejects requests from earlier terms.
func (w *workarounds) checkAgainstLog(in *instance, request any) error {
	current := in.raft.CurrentTerm()
	commit := in.raft.CommitIndex()
	check := func(index, term uint64) error {
		if index > commit {
			return nil
		}
		local, err := w.store.Term(index)
		if err != nil {
			return err
		}
		if local != 0 && local != term {
			return invalidf("entry %d was committed in term %d, not %d", index, local, term)
		}
		return nil
	}
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		for _, e := range r.Entries {
			if err := check(e.Index, e.Term); err != nil && r.Term >= current {
				return err
			}
		}
	case *raft.InstallSnapshotRequest:
		if in.leadsIn(r.Term) {
			return invalidf("snapshot from another leader of term %d", r.Term)
		}
		if r.Term >= current {
			return check(r.LastLogIndex, r.LastLogTerm)
		}
	}
	return nil
}

// spoolSnapshot writes an incoming snapshot to a temporary file, and checks that it can be restored. Raft replaces the
// log with a snapshot before it tries that.
func (n *Node) spoolSnapshot(r *raft.InstallSnapshotRequest, data io.Reader) (_ io.ReadCloser, err error) {
	f, err := n.store.TempFile(r.Size)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	if _, err := io.CopyN(f, data, r.Size); err != nil {
		return nil, fmt.Errorf("receive snapshot: %w", err)
	}
	if err := checkSnapshot(io.NewSectionReader(f, 0, r.Size), r.LastLogIndex, n.cfg.Faults.maxVersion); err != nil {
		return nil, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	return f, nil
}

// checkSnapshot returns an error if a snapshot is damaged or holds entries beyond index.
func checkSnapshot(data io.Reader, index uint64, maxVersion fsm.ProtocolVersion) error {
	machine, err := fsm.RestoreAt(data, maxVersion)
	if _, tooNew := errors.AsType[*fsm.ProtocolVersionError](err); tooNew {
		return nil // fsmAdapter.Restore halts the node
	}
	if err != nil {
		return invalidf("read snapshot: %w", err)
	}
	if machine.View().Index() > index {
		return invalidf("snapshot of index %d holds the state of %d", index, machine.View().Index())
	}
	return nil
}

// admit runs the checks of an incoming request that do not block.
func (w *workarounds) admit(in *instance, request any) error {
	if err := w.checkTerm(in, request); err != nil {
		return err
	}
	err := validateRequest(request)
	if err != nil {
		w.throttle.Logger(w.log, "invalid request").Error("rejected Raft request", "error", err)
	}
	return err
}
