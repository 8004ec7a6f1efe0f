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

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/worker/launcher"
)

// accountTimeout keeps a directory service that does not answer from holding up a start.
const accountTimeout = 5 * time.Second

const moveAdvice = `  In conf/spark-env.sh, set RAFTMASTER_DATA_DIR to a directory outside it.
  If this master has run before, first move its state there, or the jobs are lost. After an upgrade, the state may be in
  the previous installation. Follow docs/operations/install.md#move-the-data-directory`

var errInsideSpark = errors.New("inside Spark's installation, where an upgrade leaves it behind")

// checkDataDir returns lines that say where the master keeps its state, and whether it has any there. A default
// directory in an installation gives errInsideSpark, or only a warning if it holds state or is the owner's.
func (p *program) checkDataDir(cfg config.Config, owner config.Account) (advice string, hasRun bool, err error) {
	if cfg.DataDir == "" {
		return "", false, nil
	}
	dirs := []string{cfg.DataDir}
	advice = fmt.Sprintf("Under this account, the master keeps its state in %s.\n", cfg.DataDir)
	if cfg.DataDirIsDefault && owner.Home != "" { // Root may install for the owner.
		dir := filepath.Join(owner.DataRoot(), filepath.Base(cfg.DataDir))
		dirs = append(dirs, dir)
		advice += fmt.Sprintf("Under the account %s, the default is %s.\n", owner.Name, dir)
	}
	advice += "The data directory must outlast upgrades of Spark. Always start the master under the same account.\n"
	for _, dir := range dirs {
		if !cfg.DataDirIsDefault || !insideSpark(dir) {
			continue
		}
		err := fmt.Errorf("the default data directory %s is %w.\n%s", dir, errInsideSpark, moveAdvice)
		if dir == cfg.DataDir && !holdsState(dir) {
			return "", false, fmt.Errorf("%w\n  Do not start the master until install has succeeded", err)
		}
		fmt.Fprintf(p.stderr, "Warning: %v\n", err)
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
		if _, err := os.Stat(filepath.Join(path, "bin", "spark-class")); err != nil {
			continue
		}
		if _, err := launcher.OpenHome(path); err == nil {
			return true
		}
	}
	return false
}

// sparkOwner returns the account that owns the installation, if root runs this and the owner is another known account.
func sparkOwner(ctx context.Context, sparkHome string, log hclog.Logger) config.Account {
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
	const notFound = 2 // An archive that root has unpacked often belongs to no account.
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == notFound {
		return config.Account{}
	}
	fields := strings.Split(string(entry), ":")
	if err != nil || len(fields) != 7 {
		log.Warn("cannot look up the owner of Spark's installation, whose home may hold this master's state",
			"uid", uid, "error", err)
		return config.Account{}
	}
	return config.Account{Name: fields[0], Home: fields[5]}
}
