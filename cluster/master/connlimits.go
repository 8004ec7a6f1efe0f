package master

import (
	"raftmaster/cluster/master/node"
	"raftmaster/transport/portmux"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/web/httpserver"
)

const (
	// reservedFiles is the number of file descriptors kept for everything except workers and applications: the two HTTP
	// ports, other masters, unidentified connections and the Raft log.
	reservedFiles = 4096
	wantedFiles   = sparkrpc.DefaultMaxConns + reservedFiles
	// Each HTTP port and the unidentified connections get at most 1/untrustedShare of all descriptors. With a low
	// limit, that leaves a fifth for other masters and the log.
	untrustedShare = 10
	// Connections from masters with an unfinished handshake get at most 1/handshakeShare, out of that remainder.
	handshakeShare = 16
)

// connLimits holds the numbers of connections that the process can accept without running out of file descriptors.
type connLimits struct {
	spark      int // from workers and applications
	http       int // to each of the two HTTP ports
	silent     int // to the cluster port, before the protocol is identified
	handshakes int // from masters, before the handshake is complete
}

// connLimitsFor divides a number of file descriptors.
func connLimitsFor(files int) connLimits {
	n := min(files, wantedFiles)
	return connLimits{
		spark:      max(n-reservedFiles, n/2),
		http:       min(n/untrustedShare, httpserver.MaxConns),
		silent:     min(n/untrustedShare, portmux.MaxUnidentified),
		handshakes: min(max(n/handshakeShare, 1), node.MaxHandshakes),
	}
}
