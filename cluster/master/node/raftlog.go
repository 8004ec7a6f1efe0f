package node

import (
	"errors"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"raftmaster/transport/limit"
)

// raftLogger is Raft's logger. Raft warns about normal steps of elections and replication, and logs an error for each
// attempt to reach a master that is down. The node logs the outcomes, so only local failures stay above debug level.
type raftLogger struct {
	hclog.Logger
	throttle *limit.Throttle
}

// Info implements hclog.Logger.
func (l raftLogger) Info(msg string, args ...any) { l.Debug(msg, args...) }

// Warn implements hclog.Logger.
func (l raftLogger) Warn(msg string, args ...any) { l.Debug(msg, args...) }

// Error implements hclog.Logger.
func (l raftLogger) Error(msg string, args ...any) {
	expected := slices.ContainsFunc(args, func(arg any) bool {
		err, _ := arg.(error) // a follower that needs a compacted entry gets a snapshot
		return arg == "peer" || arg == "target" || errors.Is(err, raft.ErrLogNotFound)
	})
	if expected {
		l.Debug(msg, args...)
	} else {
		l.throttle.Logger(l.Logger, msg).Error(msg, args...)
	}
}
