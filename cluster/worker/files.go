package worker

import (
	"fmt"
	"syscall"
)

// Connections that a worker takes. Of other machines only masters have something to say to it, and files that strangers
// hold are missing for executors.
const (
	// maxConns bounds those of other machines to the RPC port, and all to the web UI.
	maxConns = 1024
	// portShare is the part of all files that either may take where files are few: an eighth.
	portShare = 8
	// hostShare is the part of the RPC port's connections that one address may take: an eighth.
	hostShare = 8
	// maxOwnConns bounds those of its own machine. Every executor and driver holds one for life, and ends with it.
	maxOwnConns = 16384
)

// limitConns finds out how many connections each port may take, at least hostShare, and warns if they are few.
func (w *Worker) limitConns() int {
	var limit syscall.Rlimit // Go has raised it to the hard limit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		w.log.Warn("the limit of open files is not known", "error", err)
		return maxConns
	}
	conns := int(min(max(limit.Cur/portShare, hostShare), maxConns))
	if conns < maxConns {
		w.log.Warn(fmt.Sprintf("this process may open %d files only, and so takes at most %d connections at each port instead of %d, "+
			"beside those of its executors and drivers: for more set LimitNOFILE to %d or more in its systemd unit, or ulimit -n",
			limit.Cur, conns, maxConns, maxConns*portShare))
	}
	return conns
}
