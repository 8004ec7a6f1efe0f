package raftstore

import (
	"slices"
	"sync"
)

// spanBytes is the resolution of logSizes.
const spanBytes = 1 << 20

// span is a run of consecutive entries of about spanBytes.
type span struct {
	first, last uint64
	bytes       int64
}

// logSizes tracks the size of the log by index. A span counts in full until its last entry is removed, so sizes are
// overestimated by up to spanBytes at each end. The zero value describes an empty log.
type logSizes struct {
	mu    sync.Mutex
	spans []span // ordered by index
}

// add counts an appended entry. Raft removes conflicting entries before it replaces them, so indexes only grow.
func (s *logSizes) add(index uint64, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.spans); n == 0 || s.spans[n-1].bytes >= spanBytes {
		s.spans = append(s.spans, span{first: index})
	}
	tail := &s.spans[len(s.spans)-1]
	tail.last = index
	tail.bytes += bytes
}

// remove accounts for the removal of a prefix or a suffix of the log.
func (s *logSizes) remove(from, to uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spans = slices.DeleteFunc(s.spans, func(x span) bool { return from <= x.first && x.last <= to })
	for i, x := range s.spans {
		switch {
		case from <= x.first && x.first <= to:
			s.spans[i].first = to + 1
		case from <= x.last && x.last <= to:
			s.spans[i].last = from - 1
		}
	}
}

// after returns the size of the entries after index.
func (s *logSizes) after(index uint64) (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.spans {
		if x.last > index {
			bytes += x.bytes
		}
	}
	return bytes
}

// excessThrough returns the last index to remove so that at most maxBytes remain, or 0 if the log is small enough.
func (s *logSizes) excessThrough(maxBytes int64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range slices.Backward(s.spans) {
		maxBytes -= x.bytes
		if maxBytes < 0 {
			return x.last
		}
	}
	return 0
}
