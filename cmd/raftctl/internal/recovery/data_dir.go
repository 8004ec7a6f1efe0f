package recovery

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cmd/raftctl/internal/ctl"
)

const dataDirUsage = "data directory of the stopped master"

// checkDataDir rejects a path that is not a data directory, because opening it would create one.
func checkDataDir(dir string) error {
	if dir == "" {
		return ctl.ExitUsage.Errorf("--data-dir is required")
	}
	_, err := os.Stat(filepath.Join(dir, "identity.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return ctl.ExitUsage.Errorf("%s is not a data directory: %w", dir, err)
	}
	return dataDirError(err)
}

// dataDirError adds an exit code and advice to the error of an offline operation. It returns nil for nil.
func dataDirError(err error) error {
	switch {
	case errors.Is(err, raftstore.ErrInUse):
		return ctl.ExitRefused.Errorf("%w\nnext: stop that master first", err)
	case errors.Is(err, node.ErrUnsafe):
		return ctl.ExitRefused.Wrap(err)
	case errors.Is(err, node.ErrBackupFailed) && errors.Is(err, fs.ErrPermission):
		return ctl.WithHint(err, "choose another location with --backup-dir; if the file is in the data directory, "+
			raftstore.PermissionHint)
	case errors.Is(err, node.ErrBackupFailed):
		return ctl.WithHint(err, "retry, or choose another location with --backup-dir")
	case errors.Is(err, fs.ErrPermission):
		return ctl.WithHint(err, "run this under the master's account; if you did, "+raftstore.PermissionHint)
	}
	return err
}

func parseAddress(flag, text string) (config.Address, error) {
	list, err := config.ParseCluster(text)
	if err != nil || len(list) != 1 {
		return config.Address{}, ctl.ExitUsage.Errorf("invalid %s %q: expected HOST:PORT", flag, text)
	}
	return list[0], nil
}
