package limit

import (
	"container/list"
	"sync"
)

// Pool divides a quantity, such as connections or bytes, among keys, which are normally remote IP addresses. A key may
// use as much as is free. Once the pool is full, the key that holds the most loses a reservation, so a flood from one
// address hurts only that address. A Pool is safe for concurrent use.
type Pool struct {
	total, perKey int

	mu      sync.Mutex
	used    int
	clock   uint64 // orders reservations by age
	holders map[string]*holder
}

// holder holds the reservations of one key. It exists only while one of them is not empty.
type holder struct {
	used         int
	unpinned     int
	exempt       bool
	reservations [Pinned + 1]list.List // of *Reservation by State, oldest first
}

// State determines when a reservation may be evicted.
type State uint8

// States of a reservation.
const (
	// Idle reservations are evicted first, even for a reservation with the same key.
	Idle State = iota
	// Active reservations are evicted only for a key that holds less.
	Active
	// Pinned reservations are never evicted and do not count when keys are compared.
	Pinned
)

// Reservation is the part of a Pool that one user holds.
type Reservation struct {
	pool   *Pool
	key    string
	exempt bool
	evict  func()

	// Guarded by pool.mu.
	size     int
	state    State
	since    uint64
	element  *list.Element // nil while size is 0
	released bool
}

// NewPool returns a Pool of the given size. perKey is a hard cap for each key, or 0 for none.
func NewPool(total, perKey int) *Pool {
	return &Pool{total: total, perKey: perKey, holders: map[string]*holder{}}
}

// Used returns the sum of all reservations.
func (p *Pool) Used() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// Reserve returns an empty reservation. If another reservation displaces it, it is released and evict is called, on the
// goroutine of that reservation's user. evict must not block, and must make the user of this reservation free its
// resources.
func (p *Pool) Reserve(key string, state State, evict func()) *Reservation {
	return &Reservation{pool: p, key: key, state: state, evict: evict}
}

// Grow adds n to the reservation and evicts others as needed. It returns false if the reservation is released, or has
// to give way itself, which releases it.
func (r *Reservation) Grow(n int) bool {
	victims, ok := r.grow(n)
	for _, v := range victims {
		v.evict()
	}
	return ok
}

// grow is like Grow, but leaves it to the caller to notify the victims.
func (r *Reservation) grow(n int) (victims []*Reservation, ok bool) {
	p := r.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	r.update(r.size+n, r.state)
	for r.size > 0 {
		v := p.victimFor(r)
		if v == nil {
			break
		}
		v.release()
		if v != r {
			victims = append(victims, v)
		}
	}
	return victims, !r.released
}

// Shrink subtracts n from the reservation.
func (r *Reservation) Shrink(n int) {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	r.update(r.size-n, r.state)
}

// SetState changes the state of the reservation and makes it the youngest one in that state. A pinned reservation stays
// pinned.
func (r *Reservation) SetState(state State) {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	if r.state != Pinned {
		r.update(r.size, state)
	}
}

// Release empties the reservation for good. r may be nil or already released.
func (r *Reservation) Release() {
	if r == nil {
		return
	}
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	r.release()
}

func (r *Reservation) release() {
	r.update(0, r.state)
	r.released = true
}

// update sets the size and the state of a reservation that is not released.
func (r *Reservation) update(size int, state State) {
	if r.released {
		return
	}
	p := r.pool
	h := p.holders[r.key]
	if h == nil {
		h = &holder{}
		p.holders[r.key] = h
	}
	if r.element != nil {
		h.reservations[r.state].Remove(r.element)
		r.element = nil
	}
	if r.state != Pinned {
		h.unpinned -= r.size
	}
	if state != Pinned {
		h.unpinned += size
	}
	h.used += size - r.size
	p.used += size - r.size
	p.clock++
	r.size = size
	r.state = state
	r.since = p.clock
	if size > 0 {
		r.element = h.reservations[state].PushBack(r)
		h.exempt = r.exempt
	}
	if h.used == 0 {
		delete(p.holders, r.key)
	}
}

// victimFor returns the reservation to evict now that r has grown, which may be r itself, or nil if no cap is exceeded.
func (p *Pool) victimFor(r *Reservation) *Reservation {
	own := p.holders[r.key]
	best, victim := own, own.oldest(Idle)
	if victim == nil {
		victim = r
	}
	switch {
	case p.perKey > 0 && own.used > p.perKey:
		return victim
	case p.used <= p.total:
		return nil
	}
	for _, h := range p.holders {
		v := h.oldest(Idle)
		if v == nil && h.unpinned > own.unpinned {
			v = h.oldest(Active)
		}
		if v == nil {
			continue
		}
		better := h.unpinned > best.unpinned || h.unpinned == best.unpinned && v.since < victim.since
		if h.exempt != best.exempt {
			better = best.exempt // an exempt key loses last, whatever it holds
		}
		if better {
			best, victim = h, v
		}
	}
	return victim
}

// oldest returns the reservation that has been in the state the longest without a change, or nil.
func (h *holder) oldest(state State) *Reservation {
	if e := h.reservations[state].Front(); e != nil {
		return e.Value.(*Reservation)
	}
	return nil
}
