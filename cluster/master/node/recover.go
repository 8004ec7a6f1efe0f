package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/sockerr"
)

// offlineProbeTimeout limits the probe of one master by an offline tool.
const offlineProbeTimeout = 2 * time.Second

// Member is a server in a Raft configuration.
type Member struct{ NodeID, Address string }

// RecoverOptions configure Recover.
type RecoverOptions struct {
	DataDir string
	// Members are the new voters. Every surviving master must be given the same ones. If empty, this node becomes the
	// only voter, at Address or, if that is empty too, at its old address.
	Members []Member
	Address string
	// KeepVoters keeps the old voters, instead of Members.
	KeepVoters bool
	// DiscardFrom, if not 0, discards the log entry with this index and all later ones. Every surviving master must be
	// given the same index.
	DiscardFrom uint64
	// BackupDir is where the data directory is copied to. The default is its parent directory, which is of no use in a
	// container where only the data directory is a volume.
	BackupDir string
	// DryRun runs all checks and fills in the report without changing anything.
	DryRun bool
	// Force proceeds even if the old cluster may be alive, and accepts new members that are not in the old
	// configuration.
	Force bool
	// TLSAt, if set, returns the TLS settings for probing the old members, given this node's new address.
	TLSAt  func(self string) (*raftnet.Security, error)
	Logger hclog.Logger
}

// RecoverReport describes the state before and after a recovery.
type RecoverReport struct {
	NodeID string
	// ClusterID is the ID before the recovery. ClusterAfter is the new one, which is the same on all survivors.
	ClusterID, ClusterAfter string
	Before, After           []Member
	// LastIndex is the end of the log. All entries up to it count as committed afterwards. With DiscardFrom it equals
	// that index, at which the state is rewound (see fsm.Rewind).
	LastIndex uint64
	// Digest, Workers, Active (applications) and Drivers (unfinished) describe the recovered state.
	Digest                   string
	Workers, Active, Drivers int
	// Replayed is the state after the entries that are kept, and Rewound the result of fsm.Rewind on it. Both are empty
	// if the state is not rewound.
	Replayed, Rewound fsm.View
	// AlreadyDiscarded is set if an earlier recovery with the same DiscardFrom was completed. Nothing is changed then.
	AlreadyDiscarded bool
	// Backup is the path of the copy. It is empty if the data directory has not been changed.
	Backup string
	// Reachable and Unreachable are the addresses of the other old and new members.
	Reachable, Unreachable []string

	oldVoters []string // node IDs
	lastTerm  uint64   // the term at LastIndex
}

// MayLoseWrites reports whether acknowledged writes can be lost: voters were dropped, and the new ones can elect a
// leader without the survivor that has the longest log.
func (r RecoverReport) MayLoseWrites() bool { return len(r.After) > 2 && !r.keepsVoters() }

// keepsVoters reports whether only addresses change. Any two majorities, old or new, then overlap.
func (r RecoverReport) keepsVoters() bool {
	return slices.Equal(slices.Sorted(slices.Values(r.oldVoters)), slices.Sorted(slices.Values(nodeIDs(r.After))))
}

func nodeIDs(members []Member) (ids []string) {
	for _, m := range members {
		ids = append(ids, m.NodeID)
	}
	return ids
}

func addressIn(members []Member, nodeID string) string {
	if i := slices.Index(nodeIDs(members), nodeID); i >= 0 {
		return members[i].Address
	}
	return ""
}

// Recover rewrites the Raft configuration of a stopped master whose cluster has lost its majority for good, or discards
// the end of its log. Entries that are kept become committed, even if they never were.
//
// It fails with ErrUnsafe if the old cluster may still be alive. It copies the data directory first and changes nothing
// until the copy is complete.
func Recover(ctx context.Context, o RecoverOptions) (report RecoverReport, err error) {
	store, err := raftstore.Open(raftstore.Options{
		Dir: o.DataDir, Logger: o.Logger, ReadOnly: true, UnverifiedFrom: o.DiscardFrom,
	})
	if err != nil {
		return report, err
	}
	defer func() {
		err = errors.Join(err, store.Close())
		if report.Backup != "" {
			err = errors.Join(err, restoreOwnership(o.DataDir, o.DataDir))
		}
	}()
	id := store.Identity()
	report.NodeID = id.NodeID
	report.ClusterID = id.ClusterID
	machine, err := report.replay(store, o.DiscardFrom)
	if err != nil {
		return report, err
	}
	if err := report.chooseMembers(o); err != nil {
		return report, err
	}
	if report.AlreadyDiscarded {
		report.ClusterAfter = id.ClusterID
		moved := func(m Member) bool { return !slices.Contains(report.Before, m) }
		if !report.keepsVoters() || slices.ContainsFunc(report.After, moved) {
			return report, unsafef("the log was already discarded from entry %d on; omit --discard-from to change the "+
				"voters", o.DiscardFrom)
		}
		return report, nil
	}
	if o.DiscardFrom == 0 && !report.keepsVoters() && count(machine.View().Drivers) > 0 {
		// The lost voters may have committed launches that this log lacks.
		machine = report.rewind(machine.View())
	}
	view := machine.View()
	report.Digest = view.Digest().String()
	report.Workers = count(view.Workers)
	report.Active = count(view.ActiveApplications)
	report.Drivers = count(view.Drivers)
	var cut string
	if o.DiscardFrom != 0 {
		cut = fmt.Sprintf("%d-%d-%s", report.lastTerm, report.LastIndex, report.Digest)
	}
	report.ClusterAfter = id.AfterRecovery(nodeIDs(report.After), report.LastIndex, cut).ClusterID
	if err := report.checkClusterIsDown(ctx, o); err != nil {
		return report, err
	}
	if o.DryRun {
		return report, nil
	}
	report.Backup, err = backUp(o.DataDir, o.BackupDir, time.Now())
	if err != nil {
		return report, err
	}
	return report, report.rewrite(store, machine, o.DiscardFrom, cut)
}

// rewrite replaces the content of the data directory with a snapshot of the recovered state.
func (r *RecoverReport) rewrite(store *raftstore.Store, machine *fsm.Machine, discardFrom uint64, cut string) error {
	if err := store.EnableWrites(); err != nil {
		return err
	}
	// The new ID is saved first. After a crash in between, the node is cut off from the old voters and cannot lead.
	if err := store.MarkRecovered(nodeIDs(r.After), r.LastIndex, cut); err != nil {
		return err
	}
	// Discarded entries go before the snapshot is written, or they would be applied to it after a crash.
	if discardFrom != 0 {
		if err := store.TruncateFrom(discardFrom); err != nil {
			return err
		}
	}
	if err := writeSnapshot(store, machine, r.LastIndex, r.lastTerm, r.After); err != nil {
		return err
	}
	return store.TruncateFrom(1)
}

// writeSnapshot saves a state as the snapshot at index, with the given voters.
func writeSnapshot(store *raftstore.Store, machine *fsm.Machine, index, term uint64, voters []Member) error {
	var c raft.Configuration
	for _, m := range voters {
		c.Servers = append(c.Servers, voter(m.NodeID, m.Address))
	}
	const configIndex = 1 // as in raft.RecoverCluster
	sink, err := store.Snapshots().Create(raft.SnapshotVersionMax, index, term, c, configIndex, offlineTransport())
	if err != nil {
		return err
	}
	if err := (fsmSnapshot{machine.Snapshot()}).Persist(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return nil
}

// newOfflineFSM returns a state machine that is not connected to a node.
func newOfflineFSM() *fsmAdapter {
	hooks := Hooks{Applied: func([]fsm.Applied) {}, Restored: func(fsm.View) {}}
	return newFSMAdapter(hooks, fsm.CurrentProtocolVersion, func(raftnet.Digest) {}, func(error) {})
}

// offlineTransport returns the transport that Raft's offline functions need to encode addresses.
func offlineTransport() raft.Transport {
	_, transport := raft.NewInmemTransport("")
	return transport
}

// replay returns the recovered state: the newest snapshot, and the log up to discardFrom or its end. It also reads the
// old configuration, for which discarded entries count too.
func (r *RecoverReport) replay(store *raftstore.Store, discardFrom uint64) (*fsm.Machine, error) {
	replica := newOfflineFSM()
	snap, err := store.NewestSnapshot()
	if err != nil {
		return nil, err
	}
	if snap.ID != "" {
		if err := loadSnapshot(store, snap.ID, replica); err != nil {
			return nil, fmt.Errorf("read snapshot %s in %s: %w", snap.ID, store.Dir(), err)
		}
	}
	machine := replica.machine.Load()
	servers := snap.Configuration.Servers
	// New entries must follow the state even if the snapshot's label is older.
	r.LastIndex = max(snap.Index, machine.View().Index())
	r.lastTerm = max(snap.Term, machine.View().Term())
	if discardFrom != 0 && discardFrom <= r.LastIndex {
		if done := store.Identity().Recovery; done != nil && done.Cut != "" && done.LastIndex == discardFrom {
			return machine, r.repeatDiscard(store, discardFrom, servers)
		}
		return nil, unsafef("the snapshot in %s includes the entries up to %d, so entry %d cannot be discarded there; "+
			"if this master starts, recover it with --single and replace the others", store.Dir(), r.LastIndex,
			discardFrom)
	}
	err = readLog(store, snap.Index+1, 0, func(l *raft.Log, damage error) error {
		if damage == nil && l.Type == raft.LogConfiguration {
			servers = raft.DecodeConfiguration(l.Data).Servers
		}
		discarded := discardFrom != 0 && l.Index >= discardFrom
		if discarded || l.Index <= r.LastIndex {
			return nil
		}
		r.LastIndex, r.lastTerm = l.Index, l.Term
		if damage != nil {
			return damage
		}
		replica.Apply(l)
		return replica.err()
	})
	r.setOldMembers(servers)
	switch {
	case err != nil:
		return nil, err
	case len(servers) == 0:
		return nil, unsafef("%s has no configuration: this master was never part of a cluster", store.Dir())
	case discardFrom == 0:
		return machine, nil
	case r.LastIndex == 0:
		return nil, unsafef("no entry would remain; follow docs/operations/backup.md#restore-a-backup instead")
	case r.LastIndex < discardFrom-1:
		return nil, unsafef("the log ends at entry %d, before entry %d; check the index, or recover the other masters "+
			"and replace this one", r.LastIndex, discardFrom)
	}
	r.LastIndex = discardFrom
	return r.rewind(machine.View()), nil
}

func loadSnapshot(store *raftstore.Store, id string, replica *fsmAdapter) error {
	_, state, err := store.Snapshots().Open(id)
	if err != nil {
		return err
	}
	err = replica.Restore(state)
	return errors.Join(err, state.Close())
}

// repeatDiscard fills in the report if the snapshot already reflects the discard at index. The state must not be
// rewound again, and later entries belong to the recovered cluster. Work remains only if the earlier run was
// interrupted before it removed the entries that precede its snapshot.
func (r *RecoverReport) repeatDiscard(store *raftstore.Store, index uint64, servers []raft.Server) error {
	r.setOldMembers(servers)
	last, err := store.Logs().LastIndex()
	if err != nil {
		return err
	}
	r.AlreadyDiscarded = r.LastIndex > index || last == 0 || last >= index
	return nil
}

func (r *RecoverReport) setOldMembers(servers []raft.Server) {
	for _, s := range servers {
		r.Before = append(r.Before, Member{string(s.ID), string(s.Address)})
		if s.Suffrage == raft.Voter {
			r.oldVoters = append(r.oldVoters, string(s.ID))
		}
	}
}

// rewind rewinds the state at r.LastIndex and records both states.
func (r *RecoverReport) rewind(before fsm.View) *fsm.Machine {
	machine := fsm.Rewind(before, r.LastIndex, r.lastTerm)
	r.Replayed = before
	r.Rewound = machine.View()
	return machine
}

func count[T any](all func(yield func(T) bool)) (n int) {
	for range all {
		n++
	}
	return n
}

// chooseMembers validates the new configuration and stores it in r.After.
func (r *RecoverReport) chooseMembers(o RecoverOptions) error {
	if o.KeepVoters {
		o.Members = slices.DeleteFunc(slices.Clone(r.Before), func(m Member) bool {
			return !slices.Contains(r.oldVoters, m.NodeID)
		})
	}
	if len(o.Members) == 0 {
		address := o.Address
		if address == "" {
			address = addressIn(r.Before, r.NodeID)
		}
		if address == "" {
			return unsafef("this node, %s, is not in the old configuration; specify its address", r.NodeID)
		}
		r.After = []Member{{r.NodeID, address}}
		return nil
	}
	if addressIn(o.Members, r.NodeID) == "" {
		return unsafef("this node, %s, is not among the new members", r.NodeID)
	}
	for _, m := range o.Members {
		if !o.Force && addressIn(r.Before, m.NodeID) == "" {
			return unsafef("%s is not a member according to this data directory, and a voter that does not exist can "+
				"prevent an election; check the ID, and add new masters once there is a leader", m.NodeID)
		}
	}
	r.After = o.Members
	return nil
}

// checkClusterIsDown probes the other members at their old and new addresses. Unless o.Force is set, it fails if one of
// them knows a leader or might, or if enough voters respond to elect one alongside the recovered cluster.
func (r *RecoverReport) checkClusterIsDown(ctx context.Context, o RecoverOptions) error {
	self := addressIn(r.After, r.NodeID)
	var network raftnet.Network
	if o.TLSAt != nil {
		security, err := o.TLSAt(self)
		if err != nil {
			return err
		}
		network.TLS = security
	}
	// The address must not be that of a running master, but its host must match the certificate.
	local := raftnet.Hello{ClusterID: r.ClusterID, NodeID: r.NodeID, Address: net.JoinHostPort(hostOf(self), "0")}
	running := map[string]bool{r.NodeID: true}
	for _, m := range slices.Concat(r.Before, r.After) {
		probed := slices.Contains(r.Reachable, m.Address) || slices.Contains(r.Unreachable, m.Address)
		if probed || m.NodeID == r.NodeID {
			continue
		}
		remote, err := probeOffline(ctx, network, m.Address, local)
		if ctx.Err() != nil { // a canceled dial looks like a master that is down
			return fmt.Errorf("probe %s: %w", m.Address, ctx.Err())
		}
		if unsafe := r.checkProbe(m, remote, err); unsafe != nil && !o.Force {
			return unsafe
		}
		if raftstore.SameOrigin(remote.ClusterID, r.ClusterID) { // even if it refused, because this node was removed
			r.Reachable = append(r.Reachable, m.Address)
			if err == nil {
				running[remote.NodeID] = true
			}
		} else {
			r.Unreachable = append(r.Unreachable, m.Address)
		}
	}
	alive := len(slices.DeleteFunc(slices.Clone(r.oldVoters), func(id string) bool { return !running[id] }))
	canElect := len(r.Reachable) > 0 && alive > len(r.oldVoters)/2
	if canElect && !o.Force && !r.keepsVoters() {
		return unsafef("%s responded, so with this master %d of %d voters are available and can elect a leader; start "+
			"this master instead", strings.Join(r.Reachable, ", "), alive, len(r.oldVoters))
	}
	return nil
}

// checkProbe returns an error if the result of probing a member shows that it has a leader, or leaves that open.
func (r *RecoverReport) checkProbe(m Member, remote raftnet.Hello, err error) error {
	op, isNetError := errors.AsType[*net.OpError](err)
	lookup, isLookupError := errors.AsType[*net.DNSError](err)
	switch {
	case isLookupError && !lookup.IsNotFound:
		return unsafef("cannot tell whether %s (node %s) is running: %w; repair the name servers or add the name to "+
			"/etc/hosts", m.Address, m.NodeID, err)
	case errors.Is(err, raftnet.ErrAuthentication):
		return unsafef("a master runs at %s, but cannot be asked whether it knows a leader: %w; pass the "+
			"same secret or files for TLS between masters as that master uses", m.Address, err)
	case isNetError && op.Op == "dial", errors.Is(err, sockerr.Refused):
		return nil
	case err != nil && raftnet.CodeOf(err) == "": // the kernel accepts connections for a stopped process
		return unsafef("%s (node %s) accepts connections but does not respond: %w; a hanging master can resume and "+
			"lead, so kill the process or disconnect the machine permanently", m.Address, m.NodeID, err)
	case remote.LeaderID == "":
		return nil
	case supersedes(remote, r.ClusterID):
		return unsafef("%s (node %s) knows a leader, %s: %v; to rejoin this master, %s",
			m.Address, remote.NodeID, remote.LeaderID, errFenced, rejoinHint)
	case !raftstore.SameOrigin(remote.ClusterID, r.ClusterID):
		return nil
	}
	return unsafef("%s (node %s) knows a leader, %s: the cluster is alive; start this master instead",
		m.Address, remote.NodeID, remote.LeaderID)
}

// probeOffline probes a master on behalf of a tool that runs no node.
func probeOffline(ctx context.Context, network raftnet.Network, address string, local raftnet.Hello,
) (raftnet.Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, offlineProbeTimeout)
	defer cancel()
	local.BootID = raftstore.NewID()
	local.MaxVersion = uint8(fsm.CurrentProtocolVersion)
	return network.Probe(ctx, address, local)
}
