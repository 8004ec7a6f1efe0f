package load

import (
	"errors"
	"fmt"
	"net"
	"sync"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/limit"
)

// server accepts the inbound connections of all peers: RPC on one port and HTTP on another. Both listeners are bound
// to the wildcard address, because a socket cannot be bound to a whole /16.
type server struct {
	rpc              net.Listener
	stopWeb          func()
	rpcPort, webPort int
	wg               sync.WaitGroup

	mu        sync.Mutex
	processes map[string]*synthetic.Process // by host
}

// checkLoopback checks that the peers can use their addresses. Linux and Windows accept all of 127.0.0.0/8, but macOS
// has only 127.0.0.1 unless each of the others is added to lo0.
func checkLoopback(subnet int) error {
	host := peerHost(subnet, 0)
	ln, err := net.Listen("tcp4", net.JoinHostPort(host, "0"))
	if err != nil {
		return fmt.Errorf("use the loopback address %s: %w; each peer needs its own, so generate the load on Linux",
			host, err)
	}
	return ln.Close()
}

func startServer(cfg *Config) (*server, error) {
	if err := checkLoopback(cfg.Net); err != nil {
		return nil, err
	}
	rpc, err := net.ListenTCP("tcp4", &net.TCPAddr{Port: cfg.Port})
	if err != nil {
		return nil, fmt.Errorf("listen for masters: %w", err)
	}
	web, err := net.ListenTCP("tcp4", nil)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen for release queries: %w", err), rpc.Close())
	}
	s := &server{
		rpc:       rpc,
		stopWeb:   synthetic.ServeRelease(web, cfg.Release, cfg.Log),
		rpcPort:   rpc.Addr().(*net.TCPAddr).Port,
		webPort:   web.Addr().(*net.TCPAddr).Port,
		processes: map[string]*synthetic.Process{},
	}
	s.wg.Go(func() { limit.Serve(rpc, cfg.Log, s.route) })
	return s, nil
}

// add routes connections for the process's address to it. The server closes the process.
func (s *server) add(p *synthetic.Process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes[p.Address().Host] = p
}

// remove closes a process that was added.
func (s *server) remove(p *synthetic.Process) {
	s.mu.Lock()
	delete(s.processes, p.Address().Host)
	s.mu.Unlock()
	p.Close()
}

// route passes a connection to the process at its local address.
func (s *server) route(conn net.Conn) {
	s.mu.Lock()
	p := s.processes[conn.LocalAddr().(*net.TCPAddr).IP.String()]
	s.mu.Unlock()
	if p == nil {
		_ = conn.Close() // not addressed to a peer
		return
	}
	p.ServeConn(conn)
}

// close stops the listeners and all peers. It must not run concurrently with add or remove.
func (s *server) close() error {
	err := s.rpc.Close()
	s.stopWeb()
	for _, p := range s.processes {
		p.Close()
	}
	s.wg.Wait()
	return err
}
