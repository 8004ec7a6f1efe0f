package raftnet

import "github.com/hashicorp/go-hclog"

// closingLogger is the logger of raft's transport, which reports every connection that Close ends as an error. Operators
// alert on errors, and an orderly stop is none.
type closingLogger struct {
	hclog.Logger
	closed <-chan struct{}
}

// Error implements hclog.Logger.
func (l closingLogger) Error(msg string, args ...any) {
	select {
	case <-l.closed:
		l.Debug(msg, args...)
	default:
		l.Logger.Error(msg, args...)
	}
}
