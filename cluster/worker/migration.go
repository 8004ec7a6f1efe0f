package worker

import "raftmaster/transport/spark/sparkmsg"

// migration is the worker's part in raftctl migrate (ADR 0039). It lasts until the next master becomes active.
type migration struct {
	announced bool
	// successors may verify a connection. The worker does not register with them, because they would kill its
	// processes if they have no state yet.
	successors []sparkmsg.Address
	heldBy     uint64 // ID of the command's open connection, or 0; the worker does not register meanwhile
}

// holding reports whether raftctl migrate holds the worker.
func (m *migration) holding() bool { return m.heldBy != 0 }

// announceMigration handles the list of new masters that the active master has relayed; see sparkmsg.MigrationPrefix.
func (c *Core) announceMigration(list string) {
	var successors []sparkmsg.Address
	if list != "" {
		var err error
		successors, err = parseMembers(list)
		if err != nil {
			c.log.Warn("ignoring invalid announcement of a migration", "error", err)
			return
		}
	}
	c.log.Info("migration announced", "masters", successors)
	c.migration = migration{announced: true, successors: successors}
}

// reportToMigration responds to the MasterChanged of raftctl migrate. The sender cannot be verified, so it only gets
// the list of processes, and it can hold the worker only after an announcement.
func (c *Core) reportToMigration(conn Conn) {
	c.refusals.Logger(c.deps.Log, conn.RemoteHost()).Info("sending the list of processes to a migration",
		"remote", conn.RemoteAddr())
	conn.Push(endpointMaster, c.cfg.WireVersion, c.schedulerState())
	if c.migration.announced {
		c.migration.heldBy = conn.ID()
	}
}
