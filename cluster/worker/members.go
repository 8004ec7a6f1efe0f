package worker

import (
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	// maxMembers bounds the masters that the worker learns. Raft clusters usually have three or five.
	maxMembers = 32
	// membersInterval is the time between two requests for the members.
	membersInterval = time.Minute
	// membersDelay postpones the request after a failover, while the new leader re-attaches its peers.
	membersDelay = time.Second
)

// knownMasters returns every address that the worker trusts to be a master.
func (c *Core) knownMasters() []sparkmsg.Address {
	return c.mastersWith(slices.Concat(c.members, c.migration.successors), c.master.to)
}

// registrationCandidates returns the known masters that the worker registers with. The successors of a migration are
// left out, and at the first attempt so are the members, which may be the configured masters under other names.
func (c *Core) registrationCandidates() []sparkmsg.Address {
	if c.attempts == 0 {
		return c.mastersWith(nil, c.master.reconnect)
	}
	return c.mastersWith(c.members, c.master.reconnect)
}

// mastersWith returns the configured masters, the learned ones and the given address of the last active master, if
// there was one, without duplicates.
func (c *Core) mastersWith(learned []sparkmsg.Address, last sparkmsg.Address) []sparkmsg.Address {
	all := slices.Concat(c.cfg.Masters, learned)
	if c.master.known() {
		all = append(all, last)
	}
	var masters []sparkmsg.Address
	for _, addr := range all {
		if !slices.Contains(masters, addr) {
			masters = append(masters, addr)
		}
	}
	return masters
}

// watchMembers starts to request the members from a master that has become active.
func (c *Core) watchMembers() {
	if len(c.members) == 0 {
		c.refreshMembersAfter(0) // The worker may know no other master.
	} else {
		c.refreshMembersAfter(membersDelay)
	}
}

// refreshMembersAfter replaces the members with the active master's list after delay, and then periodically. It
// supersedes any earlier refresh.
func (c *Core) refreshMembersAfter(delay time.Duration) {
	c.membersRefresh.Stop()
	c.membersRefresh = c.after(delay, func() {
		if !c.master.connected() || c.stopping() {
			return
		}
		refresh := c.membersRefresh
		c.askMembers(c.master.to, c.cfg.AskTimeout, func(members []sparkmsg.Address, err error) {
			if c.membersRefresh != refresh {
				return // superseded
			}
			if err == nil && len(members) == 0 {
				return // Spark's master has no list, so it is not asked again.
			}
			if err == nil {
				c.members = members
			}
			c.refreshMembersAfter(membersInterval)
		})
	})
}

// askMembers requests the members from a known master. The request takes a dialed or verified connection, and so does
// the response. done receives neither members nor an error if the master has no list.
func (c *Core) askMembers(master sparkmsg.Address, timeout time.Duration, done func([]sparkmsg.Address, error)) {
	query := &sparkmsg.RequestDriverStatus{DriverID: sparkmsg.MembersQuery}
	c.deps.Network.Ask(master, endpointMaster, query, timeout, func(response sparkmsg.Message, err error) {
		var members []sparkmsg.Address
		if s, ok := response.(*sparkmsg.DriverStatusResponse); ok && !s.Found && s.WorkerHostPort != nil {
			members, err = parseMembers(*s.WorkerHostPort)
		}
		if err != nil {
			c.log.Debug("failed to request the members of the cluster", "master", master.String(), "error", err)
		}
		done(members, err)
	})
}

// parseMembers returns the first maxMembers addresses of a comma-separated list.
func parseMembers(list string) (members []sparkmsg.Address, _ error) {
	for item := range strings.SplitSeq(list, ",") {
		parsed, err := config.ParseCluster(item)
		if err != nil {
			return nil, err
		}
		members = append(members, parsed[0].RPC())
		if len(members) == maxMembers {
			break
		}
	}
	return members, nil
}
