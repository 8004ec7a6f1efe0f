package sparknet

import (
	"raftmaster/cluster/master/leader"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// MayForward reports whether a standby with --forward passes a message on to the leader (ADR 0043).
func MayForward(c *sparkrpc.Conn, in sparkrpc.Inbound) bool {
	switch m := in.Msg.(type) {
	case *sparkmsg.RegisterWorker, *sparkmsg.RegisterApplication, *sparkmsg.RequestKillDriver,
		*sparkmsg.RequestKillAllDrivers, *sparkmsg.RequestClearCompletedDriversAndApps:
		return true
	case *sparkmsg.RequestDriverStatus:
		return m.DriverID != sparkmsg.MembersQuery
	case *sparkmsg.RequestSubmitDriver:
		// The client submits to every master, right after connecting. The leader recognizes the copies by their sender,
		// but only for a limited time, and a pause or a partition may have delayed this one.
		return in.Sender != nil && c.Age()+sparkrpc.RelayTimeout < leader.DuplicateWindow
	}
	return false
}
