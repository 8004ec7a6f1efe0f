package node

import (
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
)

// fsmAdapter is the raft.BatchingFSM around fsm.Machine. Raft calls it from one goroutine at a time. The atomic fields
// may be read, and halt may be called, from any goroutine.
type fsmAdapter struct {
	hooks      Hooks
	maxVersion fsm.ProtocolVersion
	onDigest   func(raftnet.Digest)
	onHalt     func(error)

	applied uint64 // the last command applied since the last Restore
	// received is the last index that the running Raft instance has passed in. It is below the index of the state while
	// a restarted instance replays the log.
	received uint64

	machine  atomic.Pointer[fsm.Machine]
	view     atomic.Pointer[fsm.View]
	halted   atomic.Pointer[error]
	activity atomicState[fsmActivity]
}

// fsmActivity is the call that Raft is making to the state machine.
type fsmActivity int32

const (
	fsmIdle      fsmActivity = iota
	fsmApplying              // ApplyBatch
	fsmRestoring             // Restore
)

var _ raft.BatchingFSM = (*fsmAdapter)(nil)

func newFSMAdapter(hooks Hooks, maxVersion fsm.ProtocolVersion, onDigest func(raftnet.Digest), onHalt func(error),
) *fsmAdapter {
	a := &fsmAdapter{hooks: hooks, maxVersion: maxVersion, onDigest: onDigest, onHalt: onHalt}
	a.machine.Store(fsm.NewMachine())
	a.publishView()
	return a
}

func (a *fsmAdapter) currentView() fsm.View { return *a.view.Load() }

func (a *fsmAdapter) publishView() { a.view.Store(new(a.machine.Load().View())) }

// halt stops the state machine for good. Only the first call has an effect.
func (a *fsmAdapter) halt(err error) {
	if a.halted.CompareAndSwap(nil, &err) {
		a.onHalt(err)
	}
}

// err returns the reason why the state machine has halted, or nil.
func (a *fsmAdapter) err() error {
	if err := a.halted.Load(); err != nil {
		return *err
	}
	return nil
}

// Apply implements raft.FSM.
func (a *fsmAdapter) Apply(l *raft.Log) any { return a.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. The response is an fsm.Result for each entry that was applied, and nil for
// the others.
func (a *fsmAdapter) ApplyBatch(logs []*raft.Log) []any {
	a.activity.set(fsmApplying)
	defer a.activity.set(fsmIdle)
	start := time.Now()
	responses := make([]any, len(logs))
	entries := make([]fsm.Entry, 0, len(logs))
	positions := make([]int, 0, len(logs)) // of the entries in logs
	machine := a.machine.Load()
	stateIndex := machine.View().Index()
	for i, l := range logs {
		a.received = l.Index
		if l.Type != raft.LogCommand || l.Index <= stateIndex || a.err() != nil {
			continue
		}
		cmd, err := decodeEntry(l, a.maxVersion)
		if err != nil {
			a.halt(err)
			break
		}
		entries = append(entries, fsm.Entry{Index: l.Index, Term: l.Term, Cmd: cmd})
		positions = append(positions, i)
	}
	if len(entries) == 0 {
		return responses
	}
	results, err := applyEntries(machine, entries)
	if err != nil {
		a.halt(err)
		return responses
	}
	applied := make([]fsm.Applied, len(entries))
	for i, result := range results {
		e := entries[i]
		a.applied = e.Index
		responses[positions[i]] = result
		applied[i] = fsm.Applied{Index: e.Index, Term: e.Term, Cmd: e.Cmd, Result: result}
		if report, ok := result.Value.(fsm.DigestReport); ok {
			a.onDigest(raftnet.Digest{Index: e.Index, Hash: report.Digest.String()})
		}
	}
	a.publishView()
	if a.hooks.Measured != nil {
		a.hooks.Measured(time.Since(start))
	}
	a.hooks.Applied(applied)
	return responses
}

// applyEntries applies a batch. A panic would recur at every start of every master, so it becomes an error that names
// the entry, and its stack trace goes to standard error.
func applyEntries(machine *fsm.Machine, entries []fsm.Entry) (results []fsm.Result, err error) {
	defer func() {
		cause := recover()
		if cause == nil {
			return
		}
		if len(entries) == 1 {
			debug.PrintStack()
			index := entries[0].Index
			err = fmt.Errorf("%w %d: panic: %v; %s", ErrBadEntry, index, cause, raftstore.DiscardHint(index))
			return
		}
		for i, e := range entries {
			if e.Index <= machine.View().Index() {
				continue
			}
			_, err = applyEntries(machine, entries[i:i+1])
			if err != nil {
				return
			}
		}
		panic(cause) // no single entry causes it
	}()
	return machine.ApplyBatch(entries), nil
}

func decodeEntry(l *raft.Log, maxVersion fsm.ProtocolVersion) (fsm.Command, error) {
	data, err := raftstore.VerifyChecksum(l.Index, l.Data)
	if err != nil {
		return nil, err
	}
	cmd, err := fsm.DecodeCommandAt(data, maxVersion)
	if _, newer := errors.AsType[*fsm.ProtocolVersionError](err); newer {
		// The entry is valid, so discarding it would only lose data.
		return nil, fmt.Errorf("%w %d of term %d: %w", ErrBadEntry, l.Index, l.Term, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w %d of term %d: %w; install a release that supports it; %s",
			ErrBadEntry, l.Index, l.Term, err, raftstore.DiscardHint(l.Index))
	}
	return cmd, nil
}

// Snapshot implements raft.FSM in O(1). Raft labels the snapshot with the last index that it has passed in, so there is
// none while the state is ahead of that.
func (a *fsmAdapter) Snapshot() (raft.FSMSnapshot, error) {
	state := a.machine.Load().Snapshot()
	if err := a.err(); err != nil {
		return nil, err
	}
	if a.received < state.View().Index() {
		return nil, raft.ErrNothingNewToSnapshot
	}
	return fsmSnapshot{state}, nil
}

// Restore implements raft.FSM.
func (a *fsmAdapter) Restore(r io.ReadCloser) error {
	if err := a.err(); err != nil {
		return err
	}
	a.activity.set(fsmRestoring)
	defer a.activity.set(fsmIdle)
	machine, err := fsm.RestoreAt(r, a.maxVersion)
	if _, ok := errors.AsType[*fsm.ProtocolVersionError](err); ok {
		// Raft would fall back to an older snapshot, or request this one again and again.
		a.halt(fmt.Errorf("read snapshot: %w", err))
	}
	if err != nil {
		return err
	}
	a.applied, a.received = 0, 0
	a.machine.Store(machine)
	a.publishView()
	a.hooks.Restored(machine.View())
	return nil
}

// fsmSnapshot is the raft.FSMSnapshot. It is immutable, so it can be written while later entries are applied.
type fsmSnapshot struct{ state fsm.Snapshot }

// Persist implements raft.FSMSnapshot. If it fails, the caller cancels the sink.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.state.Write(sink); err != nil {
		return err
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (fsmSnapshot) Release() {}
