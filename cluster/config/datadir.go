package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	// loneName is the data directory of a lone master in Spark's recovery directory.
	loneName = "raftmaster"
	// systemRoot holds the default data directories of root.
	systemRoot = "/var/lib/raftmaster"
)

// chooseDataDir decides where the master keeps its state, and whether it keeps any.
func (l *masterLoader) chooseDataDir() (err error) {
	c := &l.cfg
	mode := strings.ToUpper(l.properties[keyRecoveryMode])
	recoveryDir := l.properties[keyRecoveryDir]
	// These recovery modes imply several masters. Without a list, each would lead a cluster of its own.
	if !l.listed && (mode == "ZOOKEEPER" || mode == "CUSTOM") {
		return invalid(keyRecoveryMode, l.properties[keyRecoveryMode],
			"accompanied by the list of masters, or each would form its own cluster: "+
				"set --cluster or "+clusterNames.env+" (for a single master, --cluster "+
				adminapi.ShellQuote(c.MasterURL())+"); "+TakeOverHint)
	}
	sparkWouldKeep := mode != "NONE" && (mode != "" || recoveryDir != "")
	keep := sparkWouldKeep || l.listed || c.AwaitRestore || l.env(envStateDir) != ""
	switch {
	case c.DataDir != "":
		if recoveryDir != "" {
			l.warn("%s has no effect: --data-dir overrides it", keyRecoveryDir)
		}
	case !keep:
		c.Ephemeral = true
	case recoveryDir != "":
		c.DataDir = l.subdirectory(recoveryDir)
	default:
		c.DataDir, err = l.defaultDataDir()
		c.DataDirIsDefault = true
	}
	c.DataRoots = l.dataRoots()
	return err
}

// addressName returns a file name that differs between masters.
func (c Config) addressName() string {
	return strings.ReplaceAll(hosts.Bare(c.AdvertiseHost), ":", "_") + "-" + strconv.Itoa(c.Port)
}

// subdirectory returns this master's directory in Spark's recovery directory, which masters may share. Spark ignores
// it, because it reads entries by prefix. The name of a lone master's omits the address, which in a container changes.
func (l *masterLoader) subdirectory(dir string) string {
	name := loneName
	if len(l.cfg.Cluster) > 1 {
		name += "-" + l.cfg.addressName()
	}
	entries, _ := os.ReadDir(dir) // opening the data directory reports a failure
	has := func(prefixes ...string) bool {
		return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
			return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(e.Name()+"/", p) })
		})
	}
	// These are the names in Spark's FILESYSTEM store and in RocksDB.
	if has(sparkmsg.AppKeyPrefix, sparkmsg.DriverKeyPrefix, sparkmsg.WorkerKeyPrefix, "CURRENT/") {
		l.warn("%s holds the state of Spark's master, which is not read: move a running cluster with raftctl migrate",
			dir)
	}
	return filepath.Join(dir, name)
}

// envStateDir is set by systemd for a unit with StateDirectory=.
const envStateDir = "STATE_DIRECTORY"

// NewMasterHint is the last resort if the data directory is not found. Masters that all start empty kill the jobs.
const NewMasterHint = "set --data-dir to a new directory only if this master has never run"

// TakeOverHint accompanies advice to start a master where Spark's may have run.
const TakeOverHint = "a start in place of Spark's master kills the running jobs unless you follow " +
	"docs/operations/migrate.md#move-a-running-cluster"

const rootHint = "if this master last ran as root, its state is in " + systemRoot + ", and a start without it can " +
	"kill the running jobs: follow docs/operations/install.md#move-the-data-directory"

// HomeHint returns the next step if the default data directory in home cannot be used. A supervisor may change the
// account without setting HOME.
func HomeHint(home string) string {
	return fmt.Sprintf("the default data directory comes from HOME, which is %q; %s; otherwise set HOME as it was "+
		"when this master last ran, normally to the account's home", home, rootHint)
}

// defaultDataDir returns a directory that survives reboots and differs between masters on one machine.
func (l *masterLoader) defaultDataDir() (string, error) {
	roots, err := l.defaultRoots()
	if len(roots) == 0 {
		return "", fmt.Errorf("find default data directory: %w; %s; %s", err, HomeHint(""), NewMasterHint)
	}
	if home, err := l.HomeDir(); err == nil && len(roots) == 1 { // HOME applies only if there is no other place.
		l.cfg.DataDirHome = home
	}
	return filepath.Join(roots[0], l.cfg.addressName()), nil
}

// unitRoot returns the first state directory of the systemd unit, or "".
func (l *masterLoader) unitRoot() string {
	first, _, _ := strings.Cut(l.env(envStateDir), ":")
	return first
}

// defaultRoots returns the places for a default data directory, the preferred one first. If the home directory is
// unknown, it returns the others and the error.
func (l *masterLoader) defaultRoots() ([]string, error) {
	var roots []string
	if dir := l.unitRoot(); dir != "" {
		roots = append(roots, dir)
	}
	if dir := l.env("XDG_STATE_HOME"); dir != "" {
		roots = append(roots, filepath.Join(dir, "raftmaster"))
	}
	if os.Getuid() == 0 {
		roots = append(roots, systemRoot)
	}
	home, err := l.HomeDir()
	if err != nil {
		return roots, err
	}
	return append(roots, Account{Home: home}.DataRoot()), nil
}

func (l *masterLoader) dataRoots() DataRoots {
	roots := DataRoots{Recovery: absolute(l.properties[keyRecoveryDir]), Unit: absolute(l.unitRoot())}
	defaults, _ := l.defaultRoots() // without a home directory, there is no state in it
	for _, dir := range defaults {
		roots.All = append(roots.All, absolute(dir))
	}
	if roots.Recovery != "" {
		roots.All = append(roots.All, roots.Recovery)
	}
	if dir := absolute(l.cfg.DataDir); dir != "" {
		roots.All = append(roots.All, dir, filepath.Dir(dir))
	}
	return roots
}
