package node

import (
	"fmt"
	"time"
)

// selfProbeTimeout limits a node's probe of its own address.
const selfProbeTimeout = time.Second

// A member may move to a new address, which the leader then records (see updateAddresses). As leader it gives that
// address to workers and applications, so one that does not lead to it would cut them off.

// checkAddressIsFree returns an error if this node is a member and advertises the address of another one.
func (n *Node) checkAddressIsFree() error {
	members := n.members()
	self := members.find(n.nodeID)
	if self.ID == "" {
		return nil
	}
	for _, s := range members.without(n.nodeID) {
		if string(s.Address) == n.cfg.Self {
			return fmt.Errorf("%w: %s belongs to member %s, but %s holds member %s, which the cluster knows as %s; "+
				"correct --host, --advertise-host, --port or --data-dir; if the masters have exchanged addresses, "+
				"stop them all and run raftctl recover --peers", ErrWrongAddress, n.cfg.Self, s.ID, n.cfg.DataDir,
				n.nodeID, self.Address)
		}
	}
	return nil
}

// checkAddress is like checkAddressIsFree. It also returns an error if this node advertises a new address, but is
// reached only at the recorded one. If neither reaches it, as behind some NATs, the new address is accepted.
func (n *Node) checkAddress() error {
	if err := n.checkAddressIsFree(); err != nil {
		return err
	}
	recorded := string(n.members().find(n.nodeID).Address)
	moved := recorded != "" && recorded != n.cfg.Self
	if !moved || n.moveChecked.Load() {
		return nil
	}
	reachesSelf := func(address string) bool {
		for range 2 { // a short pause of this process can fail one probe
			// A node refuses its own probe, but identifies itself.
			if remote, _ := n.conns.probe(address, selfProbeTimeout); remote.BootID == n.bootID {
				return true
			}
		}
		return false
	}
	if reachesSelf(recorded) && !reachesSelf(n.cfg.Self) && !n.stopping() {
		return fmt.Errorf("%w: this master advertises %s, but responds only at %s, its address in the cluster's "+
			"configuration; correct --advertise-host and --cluster", ErrWrongAddress, n.cfg.Self, recorded)
	}
	n.moveChecked.Store(true)
	return nil
}

// haltIfAddressIsWrong halts the node if checkAddress fails, and returns that error.
func (n *Node) haltIfAddressIsWrong() error {
	err := n.checkAddress()
	if err != nil {
		n.halt(err)
	}
	return err
}
