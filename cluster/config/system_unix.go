//go:build unix

package config

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// signalNumber returns the signal with the given name, without SIG, or 0 if this system has none.
func signalNumber(name string) syscall.Signal { return unix.SignalNum("SIG" + name) }

// openToOthers reports whether every user may read or write a file.
func openToOthers(mode fs.FileMode) bool { return mode.Perm()&0o006 != 0 }
