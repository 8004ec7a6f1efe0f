package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
)

// loadSnapshot is like backup.Load, but also accepts the paths that raftstore.FindSnapshot does.
func loadSnapshot(path string) (backup.Info, []byte, error) {
	file, err := convertStored(path)
	if err != nil {
		return backup.Info{}, nil, err
	}
	if file != nil {
		return backup.Read(file)
	}
	return backup.Load(path)
}

// openSnapshot opens the snapshot at path as a backup file.
func openSnapshot(path string) (io.ReadCloser, error) {
	file, err := convertStored(path)
	if err != nil {
		return nil, err
	}
	if file != nil {
		return io.NopCloser(file), nil
	}
	return os.Open(path)
}

// convertStored returns a snapshot of a data directory as a backup file, or nil if path refers to none.
func convertStored(path string) (*bytes.Buffer, error) {
	stored, err := raftstore.FindSnapshot(path)
	if err != nil || stored.StateFile == "" {
		return nil, err
	}
	f, err := os.Open(stored.StateFile)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	machine, err := fsm.Restore(f)
	if tooNew, newer := errors.AsType[*fsm.ProtocolVersionError](err); newer {
		return nil, fmt.Errorf("%s: %w", f.Name(), backup.NewerError(tooNew))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", f.Name(), backup.ErrDamaged, err)
	}
	header := backup.Header{
		ClusterID: stored.Identity.ClusterID, Node: stored.Identity.NodeID, TakenMillis: info.ModTime().UnixMilli(),
	}
	var file bytes.Buffer
	_, err = backup.Write(&file, header, machine.Snapshot())
	return &file, err
}
