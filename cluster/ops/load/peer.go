package load

import (
	"errors"
	"fmt"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

var (
	errStandby = errors.New("master is in standby")
	errRefused = errors.New("refused by the master")
)

// peer is the part of synthetic.Env that workers and applications share. A peer knows only the leader, so that it
// needs one connection; after a failover it relies on MasterChanged.
type peer struct {
	*synthetic.Process
	g      *generator
	leader sparkmsg.Address

	// Guarded by the lock of the Process.
	conn         synthetic.Conn // opened by connect, and not yet used by the model
	onRegistered func(error)    // set until the first registration has an outcome
	masterLost   bool           // from the loss of the connection until a master accepts or calls the peer
}

// newPeer returns the index-th peer in 127.subnet.0.0/16. The caller adds it to the server once it has a model.
func (g *generator) newPeer(subnet, index int, endpoint string, leader sparkmsg.Address, r synthetic.Receiver) *peer {
	return &peer{g: g, leader: leader, Process: synthetic.NewProcess(synthetic.ProcessConfig{
		Addr:          sparkmsg.Address{Host: peerHost(subnet, index), Port: int32(g.server.rpcPort)},
		Endpoint:      endpoint,
		Version:       g.version,
		LookupTimeout: g.cfg.Timeout,
		Auth:          g.cfg.Auth,
		Log:           g.cfg.Log,
	}, r)}
}

func peerHost(subnet, index int) string {
	return fmt.Sprintf("127.%d.%d.%d", subnet, 1+index/250, 1+index%250)
}

func (p *peer) webURL() string {
	return fmt.Sprintf("http://%s:%d", p.Address().Host, p.g.server.webPort)
}

// connect looks up the leader ahead of the registration, so that the two are measured separately.
func (p *peer) connect(done func(error)) {
	p.Process.Lookup(p.leader, func(conn synthetic.Conn, err error) {
		if err == nil {
			p.conn = conn
		}
		done(err)
	})
}

// register starts the model's registration and calls done with its outcome.
func (p *peer) register(start func(), done func(error)) {
	p.Do(func() {
		if p.conn == nil {
			done(sparkrpc.ErrConnClosed)
			return
		}
		p.onRegistered = done
		start()
	})
}

func (p *peer) finishRegistration(err error) {
	if done := p.onRegistered; done != nil {
		p.onRegistered = nil
		done(err)
	}
}

// Lookup implements synthetic.Env. The first lookup returns the connection that connect opened.
func (p *peer) Lookup(addr sparkmsg.Address, done func(synthetic.Conn, error)) {
	if conn := p.conn; conn != nil {
		p.conn = nil
		done(conn, nil)
		return
	}
	if p.onRegistered != nil {
		p.countError("registration retried")
	}
	p.Process.Lookup(addr, done)
}

// Exit implements synthetic.Env.
func (p *peer) Exit(reason string) {
	p.countError(reason)
	p.finishRegistration(errRefused)
}

// handled counts the errors that one received message reveals. err is the result of the model's Handle method.
func (p *peer) handled(msg sparkmsg.Message, err error) {
	switch msg := msg.(type) {
	case *sparkmsg.RegisteredWorker:
		p.attach(msg.Master)
	case *sparkmsg.MasterChanged:
		p.attach(msg.Master)
		p.countFailover("leader changed")
	case *sparkmsg.ReconnectWorker:
		p.countError("asked to reconnect")
	}
	if err != nil {
		p.countError(msg.MessageName() + ": " + err.Error())
	}
}

// disconnected counts the loss of a connection to the peer's master.
func (p *peer) disconnected(master *synthetic.MasterRef, addr sparkmsg.Address) {
	own := p.leader
	if master != nil {
		own = master.Addr
	}
	if addr == own {
		p.masterLost = true
		p.countFailover("connection lost")
		p.finishRegistration(sparkrpc.ErrConnClosed)
	}
}

// attach records that master has contacted the peer as the leader.
func (p *peer) attach(master sparkmsg.EndpointRef) {
	p.masterLost = false
	p.g.lastLeader.Store(master.Address)
}

// detached reports whether the peer has lost its master, or has missed a change of the leader.
func (p *peer) detached(master *synthetic.MasterRef) bool {
	leader := p.g.lastLeader.Load()
	if master == nil || leader == nil {
		return false // the failed registration was counted
	}
	return p.masterLost || master.Addr != *leader
}

// countFailover counts a sign of a failover as an error, because it spoils a measurement. PhaseHold checks the outcome
// instead.
func (p *peer) countFailover(class string) {
	if !p.g.holding.Load() {
		p.countError(class)
	}
}

// countError counts an error, unless the run is being torn down.
func (p *peer) countError(class string) {
	if !p.g.stopping.Load() {
		p.g.countError(class)
	}
}

// barrier calls done when the master has processed all earlier messages on its connection. The Process must be locked.
func barrier(master *synthetic.MasterRef, done func(error)) {
	if master == nil {
		done(sparkrpc.ErrConnClosed)
		return
	}
	master.Conn.Ask(&sparkmsg.RequestDriverStatus{DriverID: unknownDriver}, synthetic.AskTimeout,
		func(_ sparkmsg.Message, err error) { done(err) })
}

// accepted converts a Boolean response to an error.
func accepted(ok bool, err error) error {
	if err == nil && !ok {
		return errRefused
	}
	return err
}
