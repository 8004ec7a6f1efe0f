package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// An operator's restore goes through the log (ADR 0026): the leader stages the snapshot in chunks and then commits it
// with one command, so all replicas switch at the same index. As in etcd, the target cluster must be empty.

const (
	// MaxStageBytes bounds the data of one StageRestore, so that the command fits into MaxCommandBytes.
	MaxStageBytes = 480 << 10
	// MaxRestoreBytes bounds a whole snapshot. Every master holds it in memory until the restore is committed.
	MaxRestoreBytes = 512 << 20

	// restoreGap is added to every id counter by a restore. The lost cluster may have assigned ids after the snapshot
	// was taken, and ids must never repeat (G-06).
	restoreGap = 1000

	reasonRestored = "the cluster was restored to a time when the driver was waiting, and it may have run since"
)

// StageRestore adds one chunk of a snapshot. Seq 0 starts a new restore; any other chunk must directly follow the
// previous one of the same RestoreID. LeaderElected discards staged chunks. Value: int, the bytes staged so far.
type StageRestore struct {
	Meta
	RestoreID string
	Seq       int
	Data      []byte
}

// CommitRestore replaces the state with the staged snapshot, which must have Chunks chunks. The cluster keeps its
// settings, protocol version, election history and operator actions. It fails with ErrNotEmpty if the cluster has a
// live worker or an unfinished application or driver. Value: nil.
type CommitRestore struct {
	Meta
	RestoreID string
	Chunks    int
}

// stagedChunk is one chunk of a restore in progress. It is immutable.
type stagedChunk struct {
	Seq  int    `codec:",omitempty"`
	Data []byte `codec:",omitempty"`

	sum digestSum
}

func (t *tx) stageRestore(c StageRestore) (any, error) {
	if err := checkID("restore id", c.RestoreID); err != nil {
		return nil, invalid(c, "%w", err)
	}
	if len(c.Data) == 0 || len(c.Data) > MaxStageBytes {
		return nil, invalid(c, "chunk has %d bytes, the limit is %d", len(c.Data), MaxStageBytes)
	}
	g := t.editGlobals()
	switch {
	case c.Seq == 0:
		t.dropStaged()
		g.StagedID = c.RestoreID
	case c.RestoreID != g.StagedID || c.Seq != g.StagedChunks:
		return nil, invalid(c, "chunk %d of restore %s is out of sequence", c.Seq, c.RestoreID)
	case g.StagedBytes+len(c.Data) > MaxRestoreBytes:
		return nil, fmt.Errorf("%w: snapshot exceeds %d bytes", ErrTooLarge, MaxRestoreBytes)
	}
	t.putStaged(&stagedChunk{Seq: c.Seq, Data: c.Data})
	g.StagedChunks++
	g.StagedBytes += len(c.Data)
	return g.StagedBytes, nil
}

func (t *tx) putStaged(s *stagedChunk) {
	s.sum = t.sums.sum(kindStaged, s)
	t.digest.add(s.sum)
	t.tables.staged.set(numberKey(uint64(s.Seq)), s)
}

// dropStaged discards the chunks of an uncommitted restore.
func (t *tx) dropStaged() {
	for _, s := range t.tables.staged.collect(anyKey) {
		t.digest.subtract(s.sum)
		t.tables.staged.del(numberKey(uint64(s.Seq)))
	}
	g := t.editGlobals()
	g.StagedID = ""
	g.StagedChunks = 0
	g.StagedBytes = 0
}

func (t *tx) commitRestore(c CommitRestore) (any, error) {
	if c.RestoreID == "" || c.RestoreID != t.globals.StagedID || c.Chunks != t.globals.StagedChunks {
		return nil, invalid(c, "restore %s with %d chunks is not staged: the leader changed or another restore started",
			truncate(c.RestoreID), c.Chunks)
	}
	var chunks []io.Reader
	for _, s := range t.tables.staged.collect(anyKey) {
		chunks = append(chunks, bytes.NewReader(s.Data))
	}
	snapshot, err := readForRestore(t.base, io.MultiReader(chunks...))
	if err != nil {
		return nil, err
	}
	t.replacement = adopt(snapshot, t.base, t.index, t.term, c.NowMillis)
	return nil, nil
}

// CheckRestore returns the error with which CommitRestore would reject the snapshot in state v, or nil.
func CheckRestore(v View, snapshot io.Reader) error {
	_, err := readForRestore(v.state(), snapshot)
	return err
}

func readForRestore(target *state, snapshot io.Reader) (*state, error) {
	n := target.totals
	workers := n.Workers.Alive + n.Workers.Decommissioned
	apps, drivers := n.AppsWaiting+n.AppsRunning, n.DriversWaiting+n.DriversRunning
	if workers+apps+drivers > 0 {
		return nil, fmt.Errorf("%w (live workers: %d, active applications: %d, active drivers: %d)",
			ErrNotEmpty, workers, apps, drivers)
	}
	// The limit is the cluster's version, not this release's, so that all replicas decide alike.
	m, err := RestoreAt(snapshot, target.globals.ProtocolVersion)
	if _, newer := errors.AsType[*ProtocolVersionError](err); newer {
		return nil, fmt.Errorf("%w: %w, and run raftctl upgrade finalize", ErrInvalidCommand, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidCommand, err)
	}
	return m.current.Load(), nil
}

// Rewind returns the Machine that continues from v after the log entries from index on were discarded. Those entries
// may have assigned ids and launched drivers, so the result is that of restoring v at that index. It depends on the
// arguments alone, because every master computes it separately.
func Rewind(v View, index, term uint64) *Machine {
	var nowMillis int64 // the state has no clock; drivers that end here must not end before they were submitted
	for d := range v.Drivers {
		nowMillis = max(nowMillis, d.SubmittedAtMillis)
	}
	return machineAt(adopt(v.state(), v.state(), index, term, nowMillis))
}

// adopt returns the state of the target cluster after it has restored the snapshot.
func adopt(snapshot, target *state, index, term uint64, nowMillis int64) *state {
	t := newTx(snapshot, NewEncoder(), index, term, Meta{NowMillis: nowMillis})
	t.dropStaged()
	own := target.globals
	g := t.editGlobals()
	g.Settings = own.Settings
	g.Leaders = own.Leaders
	g.ProtocolVersion = own.ProtocolVersion
	g.HandedOver = own.HandedOver
	if snapshot.index == 0 { // an imported state has no such setting
		g.Sharing = own.Sharing
	} else if g.ProtocolVersion >= OvercommitVersion && g.Sharing.Overcommit == 0 {
		g.Sharing.Overcommit = DefaultOvercommit // or the first election could take the setting for an absent one
	}
	for _, e := range t.tables.actions.collect(anyKey) { // they are numbered by the log of the snapshot's cluster
		t.deleteAction(e)
	}
	for _, e := range target.tables.actions.collect(anyKey) {
		t.putAction(e)
	}
	g.NextAppNumber = max(g.NextAppNumber, own.NextAppNumber) + restoreGap
	g.NextDriverNumber = max(g.NextDriverNumber, own.NextDriverNumber) + restoreGap
	for _, id := range t.tables.queue.collect(anyKey) {
		a := t.editApp(id)
		if finished, ok := target.tables.apps.get(idKey(id)); ok {
			a.NextExecutorID = max(a.NextExecutorID, finished.NextExecutorID)
		}
		a.NextExecutorID += restoreGap
		t.forgetHosts(id) // It may have had executors after the snapshot was taken, or before it was imported.
	}
	// Any driver may have been launched after the snapshot was taken, so none is queued and none can be requeued.
	// An imported state is the exception: its cluster has had no master since.
	for _, d := range t.listDrivers(&t.tables.driverActive, anyKey) {
		if d.running() {
			t.deliverDriver(d)
		} else if snapshot.index > 0 {
			t.endDriver(d, driverEnding{state: DriverStateUnknown, reason: reasonRestored})
		}
	}
	next := t.finish()
	next.tables.commit()
	next.fleet = target.fleet + 1
	return next
}
