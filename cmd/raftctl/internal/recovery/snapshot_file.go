package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/fsm"
)

// snapshotFile is a validated backup file.
type snapshotFile struct {
	backup.Info
	content []byte // the whole file
	state   []byte // in fsm's format
}

// loadSnapshot reads a backup file, standard input if path is "-", or a path that raftstore.FindSnapshot accepts.
func loadSnapshot(env *ctl.Env, path string) (snapshotFile, error) {
	r, err := openSnapshot(env, path)
	if err != nil {
		return snapshotFile{}, snapshotError(err)
	}
	defer r.Close()
	var content bytes.Buffer
	info, state, err := backup.Read(io.TeeReader(r, &content))
	if err != nil {
		return snapshotFile{}, snapshotError(fmt.Errorf("%s: %w", snapshotName(path), err))
	}
	return snapshotFile{info, content.Bytes(), state}, nil
}

// snapshotName returns the name of a path in messages.
func snapshotName(path string) string {
	if path == "-" {
		return "standard input"
	}
	return path
}

// openSnapshot opens the snapshot at path as a backup file.
func openSnapshot(env *ctl.Env, path string) (io.ReadCloser, error) {
	if path == "-" {
		if env.InTTY {
			return nil, ctl.ExitUsage.Errorf("stdin is a terminal: pass a file or a pipe")
		}
		return io.NopCloser(env.In), nil
	}
	file, err := convertStored(path)
	if err != nil {
		return nil, dataDirError(err)
	}
	if file != nil {
		return io.NopCloser(file), nil
	}
	return backup.Open(path)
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
