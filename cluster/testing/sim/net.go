package sim

import (
	"slices"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// TCP timeouts.
const (
	masterUserTimeout = 30 * time.Second // sparkrpc's TCP_USER_TIMEOUT
	masterKeepAlive   = time.Minute      // sparkrpc's keep-alive, including its retries
	peerUserTimeout   = 15 * time.Minute // Linux's default limit for unacknowledged data
)

// dialResult is the outcome of a connection attempt.
type dialResult int

const (
	dialConnected dialResult = iota
	dialRefused
	dialUnreachable
)

type packetKind int

const (
	oneWay packetKind = iota
	request
	response
	fin // the sender has closed its end
)

// packet is one frame. Messages are passed as values, not encoded.
type packet struct {
	kind     packetKind
	id       int64
	sender   *sparkmsg.Address
	endpoint string
	msg      sparkmsg.Message
	version  sparkmsg.WireVersion    // the encoding that a master chose
	versions sparkmsg.WireVersionSet // the wire versions that a peer's message is consistent with
	err      error
}

// socket is one end of a TCP connection.
type socket struct {
	owner     *process
	remote    *socket
	open      bool
	vanished  bool          // its machine is gone and does not even send a reset
	hungUp    bool          // it was closed by a FIN or a reset from the other side
	reset     bool          // packets in flight are lost
	queue     []*packet     // packets held back by a partition
	arrival   time.Duration // of the last packet; keeps packets in order
	watched   bool          // the user timeout is running
	healCount int           // incremented whenever the route heals
	onPacket  func(*packet)
	onClose   func()
}

// process is an operating system process with a listening address.
type process struct {
	s        *Sim
	name     string
	addr     sparkmsg.Address
	isMaster bool
	up       bool
	vanished bool
	paused   bool
	deferred []func()
	sockets  []*socket
	accept   func(*socket)
	// afterEvent, if set, runs after each event in the process.
	afterEvent func()
	// undialable is the outcome when a master dials the process, as behind a firewall.
	undialable dialResult
	// wasUndialable stays set after the faults are healed.
	wasUndialable bool
}

// run runs fn in the process: now, when the process resumes, or never if it has terminated.
func (p *process) run(fn func()) {
	if !p.up {
		return
	}
	if p.paused {
		p.deferred = append(p.deferred, fn)
		return
	}
	fn()
	if p.afterEvent != nil {
		p.afterEvent()
	}
}

// after runs fn in the process after d. The clock keeps running while the process is paused.
func (p *process) after(d time.Duration, fn func()) { p.s.after(d, func() { p.run(fn) }) }

func (p *process) tracef(format string, args ...any) { p.s.tracef(p.name, format, args...) }

// pause models SIGSTOP: the sockets stay open and events are deferred.
func (p *process) pause() { p.paused = true }

// resume runs the deferred events in order.
func (p *process) resume() {
	p.paused = false
	deferred := p.deferred
	p.deferred = nil
	for _, fn := range deferred {
		p.run(fn)
	}
}

// route is one direction between two addresses.
type route struct{ from, to sparkmsg.Address }

// network models TCP between all processes.
type network struct {
	s         *Sim
	listeners map[sparkmsg.Address]*process // the current or last process at each address
	blocked   map[route]int                 // number of faults that block each route
	sockets   []*socket
}

func newNetwork(s *Sim) *network {
	return &network{s: s, listeners: map[sparkmsg.Address]*process{}, blocked: map[route]int{}}
}

// listen starts a process at its address.
func (n *network) listen(p *process) {
	p.up = true
	n.listeners[p.addr] = p
}

// latency draws the transit time of one packet.
func (n *network) latency() time.Duration {
	d := n.s.between(n.s.opt.MinLatency, n.s.opt.MaxLatency)
	if n.s.chance(n.s.opt.SlowShare) {
		d *= time.Duration(1 + n.s.rng.IntN(max(n.s.opt.SlowFactor, 1)))
	}
	return d
}

func (n *network) isBlocked(from, to *process) bool {
	return len(n.blocked) > 0 && n.blocked[route{from.addr, to.addr}] > 0
}

// unacknowledged reports whether data sent on sock now would go unacknowledged.
func (n *network) unacknowledged(sock *socket) bool {
	return sock.remote.vanished || n.isBlocked(sock.owner, sock.remote.owner) ||
		n.isBlocked(sock.remote.owner, sock.owner)
}

// dial connects a process to an address; done runs in the process.
func (n *network) dial(from *process, to sparkmsg.Address, timeout time.Duration, done func(*socket, dialResult)) {
	n.s.after(n.latency(), func() {
		target := n.listeners[to]
		result := dialConnected
		switch {
		case target == nil:
			result = dialRefused
		case n.isBlocked(from, target) || n.isBlocked(target, from):
			result = dialUnreachable
		case !target.up && target.vanished:
			result = dialUnreachable
		case !target.up:
			result = dialRefused
		case from.isMaster && target.undialable != dialConnected:
			result = target.undialable
		}
		switch result {
		case dialRefused:
			from.after(n.latency(), func() { done(nil, dialRefused) })
		case dialUnreachable:
			from.after(timeout, func() { done(nil, dialUnreachable) })
		case dialConnected:
			local := n.connect(from, target)
			from.after(n.latency(), func() { done(local, dialConnected) })
		}
	})
}

// connect creates a connection and returns the dialer's end. The listener accepts it at once.
func (n *network) connect(from, to *process) *socket {
	local := &socket{owner: from, open: true}
	remote := &socket{owner: to, open: true, remote: local}
	local.remote = remote
	from.sockets = append(from.sockets, local)
	to.sockets = append(to.sockets, remote)
	n.sockets = append(n.sockets, local, remote)
	to.run(func() { to.accept(remote) })
	return local
}

// send writes a packet. It returns false if the socket is closed.
func (n *network) send(sock *socket, p *packet) bool {
	if !sock.open {
		return false
	}
	n.transmit(sock, p)
	if n.unacknowledged(sock) {
		n.watch(sock)
	}
	return true
}

func (n *network) transmit(sock *socket, p *packet) {
	if len(sock.queue) > 0 || n.isBlocked(sock.owner, sock.remote.owner) {
		sock.queue = append(sock.queue, p)
		return
	}
	sock.arrival = max(n.s.now+n.latency(), sock.arrival)
	n.s.at(sock.arrival, func() { n.arrive(sock, p) })
}

// arrive delivers a packet that was sent on sock.
func (n *network) arrive(sock *socket, p *packet) {
	remote := sock.remote
	senderVanished := !sock.open && sock.owner.vanished
	if sock.reset || senderVanished {
		return
	}
	switch {
	case remote.vanished:
		if n.listeners[remote.owner.addr].up && sock.open {
			n.s.after(n.latency(), func() { n.closeByPeer(sock) }) // the machine has rebooted and sends a reset
		}
	case !remote.open:
		if p.kind != fin && sock.open {
			n.s.after(n.latency(), func() { n.closeByPeer(sock) })
		}
	case p.kind == fin:
		n.closeByPeer(remote)
	default:
		remote.owner.run(func() {
			if remote.onPacket != nil && !remote.reset {
				remote.onPacket(p)
			}
		})
	}
}

// closeByPeer closes an end that has received a FIN or a reset.
func (n *network) closeByPeer(sock *socket) {
	if sock.open {
		sock.hungUp = true
		n.closeLocal(sock)
	}
}

// closeLocal closes one end and notifies its owner, without sending anything.
func (n *network) closeLocal(sock *socket) {
	if !sock.open {
		return
	}
	sock.open = false
	sock.queue = nil
	n.s.after(0, func() {
		sock.owner.run(func() {
			if sock.onClose != nil {
				sock.onClose()
			}
		})
	})
}

// close closes a socket gracefully: pending data is delivered, followed by FIN.
func (n *network) close(sock *socket) {
	if !sock.open {
		return
	}
	waiting := sock.queue
	n.closeLocal(sock)
	sock.queue = waiting
	n.transmit(sock, &packet{kind: fin})
	if gen := sock.healCount; sock.owner.isMaster && len(sock.queue) > 0 {
		n.s.after(masterUserTimeout, func() {
			if sock.healCount == gen {
				sock.queue = nil
			}
		})
	}
}

// abort closes a socket and discards its pending data.
func (n *network) abort(sock *socket) {
	if !sock.open {
		return
	}
	n.closeLocal(sock)
	n.transmit(sock, &packet{kind: fin})
}

// reset breaks a connection: both ends are closed and packets in flight are lost.
func (n *network) reset(sock *socket) {
	for _, end := range []*socket{sock, sock.remote} {
		end.reset = true
		n.s.after(n.latency(), func() { n.closeByPeer(end) })
	}
}

// watch starts the user timeout, which aborts a connection whose data stays unacknowledged.
func (n *network) watch(sock *socket) {
	if sock.watched {
		return
	}
	sock.watched = true
	timeout := peerUserTimeout
	if sock.owner.isMaster {
		timeout = masterUserTimeout
	}
	n.abortIfStalled(sock, timeout)
}

func (n *network) abortIfStalled(sock *socket, timeout time.Duration) {
	gen := sock.healCount
	n.s.after(timeout, func() {
		healed := sock.healCount != gen && !sock.remote.vanished
		if sock.open && !healed && n.unacknowledged(sock) {
			n.s.check.cleanups.reset[sock.remote.owner] = true
			n.abort(sock)
		}
	})
}

// block blocks one direction between two addresses.
func (n *network) block(from, to sparkmsg.Address) {
	n.blocked[route{from, to}]++
	n.eachSocket(from, to, func(sock *socket) {
		if sock.owner.isMaster {
			n.abortIfStalled(sock, masterKeepAlive)
		}
	})
}

// unblock undoes one block. When none is left on the route, the held packets are delivered.
func (n *network) unblock(from, to sparkmsg.Address) {
	w := route{from, to}
	n.blocked[w]--
	if n.blocked[w] > 0 {
		return
	}
	delete(n.blocked, w)
	n.eachSocket(from, to, func(sock *socket) {
		sock.healCount++
		sock.watched = false
		if n.isBlocked(sock.owner, sock.remote.owner) {
			return
		}
		queue := sock.queue
		sock.queue = nil
		for _, p := range queue {
			n.transmit(sock, p)
		}
	})
}

// eachSocket visits both ends of every connection between two addresses, including closed ends with pending data.
func (n *network) eachSocket(a, b sparkmsg.Address, fn func(*socket)) {
	n.sockets = slices.DeleteFunc(n.sockets, func(sock *socket) bool {
		return !sock.open && len(sock.queue) == 0 && !sock.remote.open
	})
	for _, sock := range n.sockets {
		ends := route{sock.owner.addr, sock.remote.owner.addr}
		if ends == (route{a, b}) || ends == (route{b, a}) {
			fn(sock)
		}
	}
}

// terminate ends a process. With FIN, its kernel closes the sockets; without, the whole machine vanishes.
func (n *network) terminate(p *process, withFIN bool) {
	if !p.up {
		return
	}
	p.up = false
	p.deferred = nil
	p.vanished = !withFIN
	p.paused = false
	for _, sock := range p.sockets {
		if !sock.open {
			continue
		}
		if withFIN {
			n.close(sock) // the kernel still delivers pending data
			continue
		}
		sock.open = false
		sock.vanished = true
		sock.queue = nil
		if sock.remote.owner.isMaster {
			n.abortIfStalled(sock.remote, masterKeepAlive)
		}
	}
	p.sockets = nil
}
