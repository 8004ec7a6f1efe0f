package sim

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// epoch is the wall clock time at which every simulation starts.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// maxEvents stops a simulation that does not terminate.
const maxEvents = 3_000_000

// Sim is one simulated cluster. It is used once, by one goroutine.
type Sim struct {
	seed uint64
	opt  Options
	rng  *rand.Rand

	now    time.Duration // since epoch
	events eventHeap
	seq    uint64
	steps  int

	net         *network
	raft        *raft
	masters     []*masterNode            // by number: the current or last process
	workers     []*worker                // including terminated ones
	apps        []*application           // including terminated ones
	clients     []*client                // all submission clients
	disks       map[int]*disk            // by master number
	addressUses map[sparkmsg.Address]int // number of processes that have had each address
	check       *checker
	trace       *trace

	ports   int32
	healed  bool // activity and faults are over
	failure error
	settled time.Duration // time from healing to convergence

	cutUntil time.Duration // the end of the last cutLeaderFromPeers
}

// Result is the outcome of a simulation.
type Result struct {
	Events   int
	Commands int
	Settled  time.Duration // time from the end of the faults to convergence
	Err      error
	Trace    string // the last events, if tracing was enabled
}

// NewSim prepares a simulation.
func NewSim(seed uint64, opt Options, tracing bool) *Sim {
	s := &Sim{
		seed:        seed,
		opt:         opt,
		disks:       map[int]*disk{},
		addressUses: map[sparkmsg.Address]int{},
		rng:         rand.New(rand.NewPCG(seed, 0x5eed)),
	}
	if tracing {
		s.trace = &trace{}
	}
	s.net = newNetwork(s)
	s.raft = &raft{s: s}
	s.check = newChecker(s)
	return s
}

// Run simulates until the cluster has settled after the faults, or a check fails.
func (s *Sim) Run() Result {
	s.start()
	s.runUntil(s.opt.Active)
	s.heal()
	s.settle()
	r := Result{Events: s.steps, Commands: len(s.raft.log), Settled: s.settled, Err: s.failure}
	if s.trace != nil {
		r.Trace = s.trace.String()
	}
	return r
}

// start starts the masters, and schedules the initial peers and the faults.
func (s *Sim) start() {
	for i := range s.opt.Masters {
		s.masters = append(s.masters, newMaster(s, i))
	}
	s.startProtocolVersion()
	s.raft.elect(s.between(0, 300*time.Millisecond))
	for range s.opt.Workers {
		s.after(s.between(0, 10*time.Second), func() { s.newWorker(nil) })
	}
	for range s.opt.Apps {
		s.after(s.between(0, 15*time.Second), func() { s.newApp(nil) })
	}
	s.startFaults()
}

// runUntil runs all events up to end.
func (s *Sim) runUntil(end time.Duration) {
	for s.failure == nil && len(s.events) > 0 && s.events[0].at <= end {
		e := heap.Pop(&s.events).(event)
		s.now = e.at
		s.steps++
		if s.steps > maxEvents {
			s.fail("livelock: more than %d events", maxEvents)
			return
		}
		e.fn()
	}
	if s.failure == nil {
		s.now = end
	}
}

// fail records a violation. The first one ends the simulation.
func (s *Sim) fail(format string, args ...any) {
	if s.failure == nil {
		s.failure = fmt.Errorf("at %v: %s", s.now, fmt.Sprintf(format, args...))
		s.tracef("sim", "FAILURE: %v", s.failure)
	}
}

// tracef adds a line to the trace if tracing is enabled.
func (s *Sim) tracef(source, format string, args ...any) {
	if s.trace != nil {
		s.trace.add(s.now, source, fmt.Sprintf(format, args...))
	}
}

// at schedules fn for time t, or for now if t has passed.
func (s *Sim) at(t time.Duration, fn func()) {
	s.seq++
	heap.Push(&s.events, event{at: max(t, s.now), seq: s.seq, fn: fn})
}

func (s *Sim) after(d time.Duration, fn func()) { s.at(s.now+d, fn) }

// Now returns the wall clock time, which is the same for all masters.
func (s *Sim) Now() time.Time { return epoch.Add(s.now) }

// between draws a duration in [lo, hi).
func (s *Sim) between(lo, hi time.Duration) time.Duration {
	if hi <= lo {
		return lo
	}
	return lo + time.Duration(s.rng.Int64N(int64(hi-lo)))
}

// exponential draws an exponentially distributed duration.
func (s *Sim) exponential(mean time.Duration) time.Duration {
	return time.Duration(s.rng.ExpFloat64() * float64(mean))
}

func (s *Sim) chance(p float64) bool { return p > 0 && s.rng.Float64() < p }

// pick draws one element. It returns false if there is none.
func pick[T any](s *Sim, of []T) (T, bool) {
	if len(of) == 0 {
		var zero T
		return zero, false
	}
	return of[s.rng.IntN(len(of))], true
}

// newAddress returns an address that has not been used before.
func (s *Sim) newAddress(host string) sparkmsg.Address {
	s.ports++
	return sparkmsg.Address{Host: host, Port: 20000 + s.ports}
}

type event struct {
	at  time.Duration
	seq uint64 // orders events that are due at the same time
	fn  func()
}

// eventHeap implements heap.Interface.
type eventHeap []event

func (h eventHeap) Len() int      { return len(h) }
func (h eventHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *eventHeap) Push(e any)   { *h = append(*h, e.(event)) }

func (h eventHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].seq < h[j].seq
}

func (h *eventHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
