package raftnet

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// sparesPerPeer is what a new leader needs: one connection for its vote request and heartbeats, and one for entries.
const sparesPerPeer = 2

// Link identifies a period of contact with another node. Connections from an earlier one may have died unnoticed.
type Link struct {
	ID      raft.ServerID
	Address string
	Since   time.Time
}

// spares holds connections that were opened in advance. A handshake takes up to four round trips and may need a name
// server, and elections and transfers have no time for that.
type spares struct {
	mu    sync.Mutex
	slots []*spare
}

// spare is a connection that no RPC has used yet.
type spare struct {
	link Link
	conn *dialedConn // nil while it is being dialed
}

// KeepSpares opens spare connections on the given links, as far as they are missing, and closes all others. It does
// not block, and returns the number of those that are not open yet.
func (t *Transport) KeepSpares(links []Link) (missing int) {
	s := &t.stream.spares
	s.mu.Lock()
	defer s.mu.Unlock()
	if isDone(t.stream.closed) {
		return 0
	}
	count := make(map[Link]int)
	s.slots = slices.DeleteFunc(s.slots, func(slot *spare) bool {
		broken := slot.conn != nil && slot.conn.ended.Load()
		if broken || !slices.Contains(links, slot.link) {
			slot.close()
			return true
		}
		count[slot.link]++
		if slot.conn == nil {
			missing++
		}
		return false
	})
	for _, link := range links {
		for range sparesPerPeer - count[link] {
			slot := &spare{link: link}
			s.slots = append(s.slots, slot)
			missing++
			go t.stream.fill(slot)
		}
	}
	return missing
}

func (slot *spare) close() {
	if slot.conn != nil {
		_ = slot.conn.Close() // nothing was written after the handshake
	}
}

// fill dials the connection of a spare.
func (s *streamLayer) fill(slot *spare) {
	c, err := s.dial(string(slot.link.ID), slot.link.Address, s.timeout)
	s.spares.mu.Lock()
	defer s.spares.mu.Unlock()
	i := slices.Index(s.spares.slots, slot)
	if err == nil {
		slot.conn = newDialedConn(c, s.timeout)
	}
	if i < 0 {
		slot.close()
	} else if err != nil { // the next call of KeepSpares tries again
		s.spares.slots = slices.Delete(s.spares.slots, i, i+1)
	}
}

// take removes and returns an open connection to a node, or nil.
func (s *spares) take(id raft.ServerID, address string) *dialedConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, slot := range s.slots {
		open := slot.conn != nil && !slot.conn.ended.Load()
		if open && slot.link.ID == id && slot.link.Address == address {
			s.slots = slices.Delete(s.slots, i, i+1)
			return slot.conn
		}
	}
	return nil
}

func (s *spares) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, slot := range s.slots {
		slot.close()
	}
	s.slots = nil
}
