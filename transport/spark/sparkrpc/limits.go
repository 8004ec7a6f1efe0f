package sparkrpc

import (
	"time"

	"raftmaster/transport/spark/frame"
)

// DefaultMaxConns is the default of Limits.MaxConns.
const DefaultMaxConns = 32768

// Limits bounds the resources that peers can consume. A zero field selects the default given in its comment.
type Limits struct {
	MaxConns        int // accepted connections; 32768
	MaxConnsPerHost int // accepted connections from one IP address; 4096
	// MaxOwnConns, if not zero, exempts connections from this machine from the two caps above and caps them
	// separately. The machine's addresses are listed once, by New.
	MaxOwnConns   int
	MaxHandshakes int // accepted connections in their handshake; 2048

	MaxFrame        int // frame size before Conn.SetTrusted; 1 MiB
	MaxTrustedFrame int // frame size after Conn.SetTrusted; 16 MiB
	// MaxMasterState, if not zero, raises MaxTrustedFrame and MaxPartialBytes to fit a response of this size, and
	// selects sparkmsg.DecodeLarge for responses. It is for a tool that sends RequestMasterState, never for a server.
	MaxMasterState int
	// MaxPartialBytes bounds the total size of unwritten responses and of large frames that are incomplete or not yet
	// handled; 64 MiB. Beyond it, the address that holds the most loses a connection.
	MaxPartialBytes int
	// MaxDecodingBytes bounds the total size of large frames being decoded or handled, beyond which others wait; 4 MiB.
	// One address gets a quarter of it, or one frame at a time.
	MaxDecodingBytes   int64
	MaxOpenRequests    int // requests on one connection that the Handler has not answered; 8192
	MaxReplyQueueBytes int // unwritten responses on one connection; 8 MiB

	MaxQueue      int // messages in one outbox; 16384
	MaxQueueBytes int // estimated size of one outbox; 32 MiB
	MaxQueuedHeap int // memory of all outboxes, beyond which the largest one is dropped; 256 MiB
	MaxAsks       int // pending asks to one peer; 4096

	MaxDials int // concurrent dials, at most half of them retries, and separately concurrent probes; 256

	FirstFrame time.Duration // for an accepted connection's handshake, and again for its first frame; 10 s
	Frame      time.Duration // from the first to the last byte of a frame; 60 s
	Write      time.Duration // writing one batch of about 64 KiB; 10 s
	Dial       time.Duration // one dial, without its handshake; 5 s
	DialMin    time.Duration // backoff after the first failed dial, doubled after each further one; 100 ms
	DialMax    time.Duration // maximum backoff; 5 s
	GiveUp     time.Duration // how long dials may fail before the outbox is dropped; 30 s
	// GiveUpAbsent shortens GiveUp if every dial was refused, which means that the peer has exited; 5 s. Otherwise a
	// thousand workers that exit together would each accumulate a message for every application that finishes.
	GiveUpAbsent time.Duration
}

func (l Limits) withDefaults() Limits {
	if l.MaxConns == 0 {
		l.MaxConns = DefaultMaxConns
	}
	if l.MaxConnsPerHost == 0 {
		l.MaxConnsPerHost = 4096
	}
	if l.MaxHandshakes == 0 {
		l.MaxHandshakes = 2048
	}
	if l.MaxFrame == 0 {
		l.MaxFrame = frame.DefaultMax
	}
	if l.MaxTrustedFrame == 0 {
		l.MaxTrustedFrame = frame.RegisteredMax
	}
	if l.MaxPartialBytes == 0 {
		l.MaxPartialBytes = 64 << 20
	}
	if l.MaxDecodingBytes == 0 {
		l.MaxDecodingBytes = 4 << 20
	}
	if l.MaxOpenRequests == 0 {
		l.MaxOpenRequests = 8192
	}
	if l.MaxReplyQueueBytes == 0 {
		l.MaxReplyQueueBytes = 8 << 20
	}
	if l.MaxQueue == 0 {
		l.MaxQueue = 16384
	}
	if l.MaxQueueBytes == 0 {
		l.MaxQueueBytes = 32 << 20
	}
	if l.MaxQueuedHeap == 0 {
		l.MaxQueuedHeap = 256 << 20
	}
	if l.MaxAsks == 0 {
		l.MaxAsks = 4096
	}
	if l.MaxDials == 0 {
		l.MaxDials = 256
	}
	if l.FirstFrame == 0 {
		l.FirstFrame = 10 * time.Second
	}
	if l.Frame == 0 {
		l.Frame = time.Minute
	}
	if l.Write == 0 {
		l.Write = 10 * time.Second
	}
	if l.Dial == 0 {
		l.Dial = 5 * time.Second
	}
	if l.DialMin == 0 {
		l.DialMin = 100 * time.Millisecond
	}
	if l.DialMax == 0 {
		l.DialMax = 5 * time.Second
	}
	if l.GiveUp == 0 {
		l.GiveUp = 30 * time.Second
	}
	if l.GiveUpAbsent == 0 {
		l.GiveUpAbsent = 5 * time.Second
	}

	l.MaxTrustedFrame = max(l.MaxTrustedFrame, l.MaxMasterState)
	l.MaxPartialBytes += l.MaxMasterState
	return l
}
