package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/worker/launcher"
)

const (
	moveDataDoc = "docs/operations/install.md#move-the-data-directory"
	// accountTimeout keeps a directory service that does not answer from holding up a start.
	accountTimeout = 5 * time.Second
)

var errInsideSpark = errors.New("inside Spark's installation, where an upgrade leaves it behind")

// checkDataDir returns lines that say where the master keeps its state, and whether it has any there. It returns
// errInsideSpark for a default directory in an installation, unless that holds state.
func checkDataDir(cfg config.Config, owner config.Account) (advice string, hasRun bool, err error) {
	if cfg.Ephemeral {
		return "", false, nil
	}
	if cfg.DataDirIsDefault && insideSpark(cfg.DataDir) && !holdsState(cfg.DataDir) {
		return "", false, fmt.Errorf("the default data directory %s is %w; set RAFTMASTER_DATA_DIR in "+
			"conf/spark-env.sh to a directory outside it.\nIf this master has run before, an empty directory loses "+
			"the jobs, so first fetch its state from the previous installation: see %s",
			cfg.DataDir, errInsideSpark, moveDataDoc)
	}
	dirs := []string{cfg.DataDir}
	advice = fmt.Sprintf("Under this account, the master keeps its state in %s.\n", cfg.DataDir)
	if cfg.DataDirIsDefault && owner.Name != "" {
		dir := filepath.Join(owner.DataRoot(), filepath.Base(cfg.DataDir))
		dirs = append(dirs, dir)
		advice += fmt.Sprintf("Under the account %s, the default is %s.\n", owner.Name, dir)
	}
	advice += "The data directory must outlast upgrades of Spark. Always start the master under the same account.\n"
	for _, dir := range dirs {
		if cfg.DataDirIsDefault && insideSpark(dir) {
			advice += fmt.Sprintf("Warning: %s is %v, which loses the jobs. Move the state, and only then set "+
				"RAFTMASTER_DATA_DIR: see %s\n", dir, errInsideSpark, moveDataDoc)
		}
	}
	return advice, slices.ContainsFunc(dirs, holdsState), nil
}

// holdsState reports whether a master in dir is known to have joined a cluster.
func holdsState(dir string) bool {
	id, err := raftstore.ReadIdentity(dir)
	return err == nil && id.ClusterID != ""
}

// insideSpark reports whether path, which need not exist, leads into a Spark installation. Any installation counts,
// because an upgrade may prepare the new one while a link still leads to the old.
func insideSpark(path string) bool {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			path = resolved
		}
		if _, err := launcher.OpenHome(path); err == nil {
			return true
		}
	}
	return false
}

// sparkOwner returns the account that owns the installation, if root runs this and the owner is another known account.
func sparkOwner(ctx context.Context, sparkHome string) config.Account {
	info, err := os.Stat(sparkHome)
	if err != nil {
		return config.Account{}
	}
	uid := info.Sys().(*syscall.Stat_t).Uid
	if os.Getuid() != 0 || uid == 0 {
		return config.Account{}
	}
	ctx, cancel := context.WithTimeout(ctx, accountTimeout)
	defer cancel()
	// In a static program, package os/user does not see accounts in LDAP.
	entry, err := exec.CommandContext(ctx, "getent", "passwd", fmt.Sprint(uid)).Output()
	fields := strings.Split(string(entry), ":")
	if err != nil || len(fields) != 7 { // An archive that root has unpacked often belongs to no account.
		return config.Account{}
	}
	return config.Account{Name: fields[0], Home: fields[5]}
}
