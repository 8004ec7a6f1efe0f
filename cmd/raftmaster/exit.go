package main

import (
	"errors"
	"io/fs"
	"net"
	"syscall"

	"raftmaster/cluster/config"
	"raftmaster/cluster/config/sparkenv"
	"raftmaster/cluster/master"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/security"
	"raftmaster/fsm"
)

// usageError marks an invalid command line or configuration.
type usageError struct{ error }

func (e *usageError) Unwrap() error { return e.error }

// loggedError marks an error that has already been logged.
type loggedError struct{ error }

func (e *loggedError) Unwrap() error { return e.error }

// exitCode returns exitConfig for errors that a restart cannot fix, so that a supervisor does not retry forever.
func exitCode(err error) int {
	if _, usage := errors.AsType[*usageError](err); !isBootError(err) && (usage || isPermanent(err)) {
		return exitConfig
	}
	return exitFailed
}

// isBootError reports whether err may be caused by a freshly booted machine whose network, names or clock are not set
// up yet.
func isBootError(err error) bool {
	for _, early := range []error{config.ErrNoAddress, security.ErrNotValidNow, sparkenv.ErrTimeout} {
		if errors.Is(err, early) {
			return true
		}
	}
	_, unresolved := errors.AsType[*net.DNSError](err)
	return unresolved
}

// isPermanent reports whether the configuration or the data directory must be fixed before a start can succeed. A port
// or directory in use, an unassigned address and a full or read-only disk can be temporary.
func isPermanent(err error) bool {
	if errors.Is(err, raftstore.ErrInUse) {
		return false
	}
	for _, permanent := range []error{
		raftstore.ErrDamaged, raftstore.ErrForeign, raftstore.ErrOtherCluster, master.ErrStranded,
		master.ErrStateElsewhere, node.ErrWrongAddress, node.ErrBadEntry,
		fs.ErrPermission, fs.ErrExist, syscall.ENOTDIR, syscall.EISDIR, syscall.ENAMETOOLONG, syscall.ELOOP,
	} {
		if errors.Is(err, permanent) {
			return true
		}
	}
	// The data was written by a newer release.
	_, newerProtocol := errors.AsType[*fsm.ProtocolVersionError](err)
	return newerProtocol
}
