package config

import (
	"io/fs"
	"syscall"
)

// signalNumber returns 0, because Windows delivers none of the decommissionSignals.
func signalNumber(string) syscall.Signal { return 0 }

// openToOthers returns false. Windows controls access with ACLs, which are not checked, and Go reports the mode of
// every file there as 0666 or 0444.
func openToOthers(fs.FileMode) bool { return false }
