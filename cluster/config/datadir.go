package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"raftmaster/transport/spark/sparkmsg"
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
				"set --cluster or "+clusterNames.env+" (for a single master, --cluster "+c.MasterURL()+")")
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
	}
	return err
}

// addressName returns a file name that differs between masters.
func (c Config) addressName() string {
	return strings.ReplaceAll(unbracket(c.AdvertiseHost), ":", "_") + "-" + strconv.Itoa(c.Port)
}

// subdirectory returns this master's directory in Spark's recovery directory, which masters may share. Spark ignores
// it, because it reads entries by prefix. The name of a lone master's omits the address, which in a container changes.
func (l *masterLoader) subdirectory(dir string) string {
	const lone = "raftmaster"
	name := lone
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
	if has(lone+"/") && !has(name+"/") {
		l.warn("%s holds the state of a lone master, which is not read: to keep it, set --data-dir to it",
			filepath.Join(dir, lone))
	}
	return filepath.Join(dir, name)
}

// envStateDir is set by systemd for a unit with StateDirectory=.
const envStateDir = "STATE_DIRECTORY"

// defaultDataDir returns a directory that survives reboots and differs between masters on one machine.
func (l *masterLoader) defaultDataDir() (string, error) {
	name := l.cfg.addressName()
	if dirs := l.env(envStateDir); dirs != "" {
		first, _, _ := strings.Cut(dirs, ":")
		return filepath.Join(first, name), nil
	}
	if dir := l.env("XDG_STATE_HOME"); dir != "" {
		return filepath.Join(dir, "raftmaster", name), nil
	}
	if os.Getuid() == 0 {
		return filepath.Join("/var/lib/raftmaster", name), nil
	}
	home, err := l.HomeDir()
	if err != nil {
		return "", fmt.Errorf("find default data directory: %w; set --data-dir", err)
	}
	return filepath.Join(home, ".local", "state", "raftmaster", name), nil
}
