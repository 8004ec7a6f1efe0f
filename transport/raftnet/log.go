package raftnet

import "github.com/hashicorp/go-hclog"

// transportLogger is the logger of raft.NetworkTransport, which logs an error whenever a connection breaks. That is
// normal when either master stops, and the sender retries, so these lines are lowered to debug level.
type transportLogger struct{ hclog.Logger }

// Error implements hclog.Logger.
func (l transportLogger) Error(msg string, args ...any) { l.Debug(msg, args...) }
