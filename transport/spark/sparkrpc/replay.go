package sparkrpc

import (
	"errors"
	"slices"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

// A connection remembers the IDs of its first firstIDs requests, which include a submission or a registration, and of
// its latest latestIDs.
const firstIDs, latestIDs = 256, 256

var errReplayed = errors.New("the request was already received on this connection")

// requestIDs holds the IDs that a connection remembers. Only its reader goroutine uses it.
type requestIDs struct {
	ids  []int64
	next int // the next of the latest IDs to be replaced
}

// add remembers an ID and reports whether it is new.
func (r *requestIDs) add(id int64) bool {
	if slices.Contains(r.ids, id) {
		return false
	}
	if len(r.ids) < firstIDs+latestIDs {
		r.ids = append(r.ids, id)
		return true
	}
	r.ids[firstIDs+r.next] = id
	r.next = (r.next + 1) % latestIDs
	return true
}

// isReplay reports whether the frame that was just read has been received before. Spark's AES-GCM has no sequence
// numbers, so anyone on the path can repeat a message. An ask is recognized by its request ID, and a one-way message,
// which has none, by its encryption.
func (c *Conn) isReplay(f frame.Frame, msg sparkmsg.Message) bool {
	if isRepeatable(msg) {
		return false
	}
	if f.Type == frame.RPCRequest {
		return !c.seen.add(f.RequestID)
	}
	id, replayable := c.sock.NextFrameID()
	return replayable && !c.seen.add(id)
}

// isRepeatable reports whether a message changes nothing. These are sent periodically, and would displace other IDs.
func isRepeatable(msg sparkmsg.Message) bool {
	switch msg.(type) {
	case *sparkmsg.Heartbeat, *sparkmsg.CheckExistence, *sparkmsg.RequestDriverStatus, *sparkmsg.RequestMasterState,
		*sparkmsg.RequestReadyz:
		return true
	}
	return false
}
