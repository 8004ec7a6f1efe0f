package node

import (
	"errors"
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
	if n.probeSelf(recorded) == nil {
		if err := n.probeSelf(n.cfg.Self); err != nil && !n.stopping() {
			return fmt.Errorf("%w: this master advertises %s (%w), but responds only at %s, its address in the "+
				"cluster's configuration; correct --advertise-host and --cluster",
				ErrWrongAddress, n.cfg.Self, err, recorded)
		}
	}
	n.moveChecked.Store(true)
	return nil
}

// probeSelf returns the reason why address does not lead to this process, or nil.
func (n *Node) probeSelf(address string) error {
	var failure error
	for range 2 { // a short pause of this process can fail one probe
		remote, err := n.conns.probe(address, selfProbeTimeout)
		if remote.BootID == n.bootID { // a node refuses its own probe, but identifies itself
			return nil
		}
		failure = err
	}
	if failure == nil {
		return errors.New("another master responds there")
	}
	return failure
}

// haltIfAddressIsWrong halts the node if checkAddress fails, and returns that error.
func (n *Node) haltIfAddressIsWrong() error {
	err := n.checkAddress()
	if err != nil {
		n.halt(err)
	}
	return err
}
