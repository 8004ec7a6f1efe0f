package node

import (
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
)

// LogEntry is a decoded log entry, for display.
type LogEntry struct {
	Index, Term uint64
	// Type is Raft's entry type: LogCommand, LogConfiguration, LogNoop or LogBarrier.
	Type       string
	AppendedAt time.Time
	// Size is the size of the entry's data in bytes.
	Size int
	// Command, RequestID and NowMillis are set for a LogCommand.
	Command   string
	RequestID string
	NowMillis int64
	// Detail is the fsm.Command, or the []raft.Server of a configuration.
	Detail any
	// Problem is set if the entry is damaged or cannot be decoded.
	Problem string
}

// DumpLog calls visit for the entries from and including one index to another in the log of a stopped master. If to is
// 0, it reads to the end. It does not modify the data directory.
func DumpLog(dataDir string, from, to uint64, log hclog.Logger, visit func(LogEntry) error) error {
	store, err := raftstore.Open(raftstore.Options{Dir: dataDir, Logger: log, ReadOnly: true, UnverifiedFrom: 1})
	if err != nil {
		return err
	}
	err = readLog(store, from, to, func(l *raft.Log, damage error) error { return visit(describeEntry(l, damage)) })
	return errors.Join(err, store.Close())
}

// readLog calls visit for a range of entries. If damage is not nil, only the entry's index is reliable.
func readLog(store *raftstore.Store, from, to uint64, visit func(l *raft.Log, damage error) error) error {
	first, last, err := store.Bounds()
	if err != nil {
		return err
	}
	if to == 0 || to > last {
		to = last
	}
	for i := max(first, from, 1); i <= to; i++ {
		var l raft.Log
		damage := store.Logs().GetLog(i, &l)
		if errors.Is(damage, raft.ErrLogNotFound) {
			continue // covered by a snapshot, unless the store was opened without verifying it
		}
		l.Index = i
		if err := visit(&l, damage); err != nil {
			return err
		}
	}
	return nil
}

func describeEntry(l *raft.Log, damage error) LogEntry {
	e := LogEntry{Index: l.Index, Term: l.Term, Type: l.Type.String(), AppendedAt: l.AppendedAt, Size: len(l.Data)}
	if damage != nil {
		e.Problem = damage.Error()
		return e
	}
	switch l.Type {
	case raft.LogCommand:
		cmd, err := decodeEntry(l, fsm.CurrentProtocolVersion)
		if err != nil {
			e.Problem = err.Error()
			break
		}
		meta := cmd.Header()
		e.Command = fsm.TypeOf(cmd).String()
		e.RequestID = meta.RequestID
		e.NowMillis = meta.NowMillis
		e.Detail = cmd
	case raft.LogConfiguration:
		e.Detail = raft.DecodeConfiguration(l.Data).Servers
	}
	return e
}
