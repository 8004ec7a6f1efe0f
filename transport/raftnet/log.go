package raftnet

import (
	"errors"
	"net"
	"slices"

	"github.com/hashicorp/go-hclog"
)

// closingLogger is the logger of raft's transport, which reports a connection that this process has closed as an error.
// Operators alert on errors, and an orderly stop is none. The port's connections may be closed before the transport is.
type closingLogger struct {
	hclog.Logger
	closed <-chan struct{} // with the transport
}

// Error implements hclog.Logger.
func (l closingLogger) Error(msg string, args ...any) {
	select {
	case <-l.closed:
	default:
		if !slices.ContainsFunc(args, closedHere) {
			l.Logger.Error(msg, args...)
			return
		}
	}
	l.Debug(msg, args...)
}

func closedHere(arg any) bool {
	err, ok := arg.(error)
	return ok && errors.Is(err, net.ErrClosed)
}
